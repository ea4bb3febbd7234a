# Sidekiq's first example. It reads $REDIS_URL.
require "sidekiq"
require_relative "holder"

Redis.silence_deprecations = true # Debian's Sidekiq is older than its Redis client

class HardWorker
  include Sidekiq::Worker

  def perform(name, count)
    hold
    Sidekiq.redis { |redis| redis.rpush("done", "#{name} #{count}") }
  end
end

Sidekiq.options[:poll_interval_average] = 0.2
