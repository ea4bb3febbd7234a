-- rate.lua: allows each user a number of requests in a minute. See docs/use/lua.md.

-- A user's first request begins the minute, and the row expires at its end.
function allow(a)
  local count = kv.get(a.user) or 0
  local options = count == 0 and {ttl_ms = 60000} or {keep_ttl = true}
  if count >= a.limit then return false end
  kv.put(a.user, count + 1, options)
  return true
end
