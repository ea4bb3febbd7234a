"""A job queue that recovers as Dramatiq does. It stands in for that library, which Debian lacks.

Each worker has a heartbeat, and for each queue a set of the jobs that it has taken. A `send` with maintenance gives the
jobs of silent workers back. It forgets such a worker once KEYS, in the same script, finds no set of it for any queue."""
import time

SILENCE_S = 0.5

TAKE = """
local worker, queue, now, count = unpack(ARGV)
redis.call('zadd', 'app:heartbeats', now, worker)
local jobs = redis.call('lpop', 'app:' .. queue, count)
redis.call('sadd', 'app:taken.' .. worker .. '.' .. queue, unpack(jobs))
return jobs
"""

SEND = """
local queue, job, silent_since = unpack(ARGV)
for _, worker in ipairs(redis.call('zrangebyscore', 'app:heartbeats', 0, silent_since)) do
    local sets = 'app:taken.' .. worker
    for _, lost in ipairs(redis.call('smembers', sets .. '.' .. queue)) do
        redis.call('rpush', 'app:' .. queue, lost)
    end
    redis.call('del', sets .. '.' .. queue)
    if #redis.call('keys', sets .. '*') == 0 then
        redis.call('zrem', 'app:heartbeats', worker)
    end
end
redis.call('rpush', 'app:' .. queue, job)
"""


def take(redis, worker, queue, count):
    return redis.register_script(TAKE)(args=[worker, queue, time.time(), count])


def send(redis, queue, job, maintenance=False):
    redis.register_script(SEND)(args=[queue, job, time.time() - SILENCE_S if maintenance else 0])
