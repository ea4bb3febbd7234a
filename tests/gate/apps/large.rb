# Jobs for Sidekiq 7. It reads $REDIS_URL.
require "sidekiq"
require "sidekiq/api"
require_relative "holder"

raise "this is Sidekiq #{Sidekiq::VERSION}" if Sidekiq::MAJOR < 7

class CountedJob
  include Sidekiq::Job
  sidekiq_retry_in { 1 }

  def perform(number)
    hold
    raise "fails once" if number % 100 == 7 && Sidekiq.redis { |redis| redis.sadd("failed", number) } == 1
    Sidekiq.redis { |redis| redis.rpush("done", number) }
  end
end

Sidekiq.configure_server { |config| config[:poll_interval_average] = 0.2 }
