# A worker with $HOLD stops in its job, to be killed there. See holder.py.
def hold
  return unless ENV["HOLD"]
  File.write(ENV["HOLD"], "#{Process.pid} #{Time.now.to_f}\n")
  sleep 600
end
