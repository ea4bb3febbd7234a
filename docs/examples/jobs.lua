-- jobs.lua: a queue, whose takers wait for a job. See docs/use/lua.md.
local jobs = {}

function jobs.give(job)
  local id = (kv.get("last") or 0) + 1
  kv.put("last", id)
  kv.put(("job/%012d"):format(id), job)
  kv.signal("job")
  return id
end

function jobs.take()
  local oldest = kv.list("job/", {limit = 1})[1]
  if not oldest then kv.wait("job") end
  kv.remove(oldest.name)
  return oldest.value
end

return jobs
