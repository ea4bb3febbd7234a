-- rate.lua: allows each user a number of requests in a minute. See docs/use/lua.md.

function allow(a)
  local minute = kv.now_ms() // 60000
  local seen = kv.get(a.user)
  if not seen or seen.minute ~= minute then seen = {minute = minute, count = 0} end
  if seen.count >= a.limit then return false end
  seen.count = seen.count + 1
  kv.put(a.user, seen)
  return true
end
