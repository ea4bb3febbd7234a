-- seats.lua: a seat is held for a while, and is free again unless it is bought. See docs/use/lua.md.

function hold(a)
  if kv.get(a.seat) then kv.refuse("the seat is taken") end
  kv.put(a.seat, {user = a.user}, {ttl_ms = a.ms or 600000})
  return "held"
end

-- A plain put clears the TTL.
function buy(a)
  local seat = kv.get(a.seat)
  if not seat or seat.user ~= a.user then kv.refuse("you do not hold this seat") end
  kv.put(a.seat, {user = a.user, bought = true})
  return "bought"
end

-- No code runs when a hold expires, so the free seats are counted, not stored.
function free(a)
  local taken, after = 0, nil
  repeat
    local rows = kv.list("", {limit = 1000, after = after})
    taken = taken + #rows
    after = rows[1000] and rows[1000].name
  until not after
  return a.seats - taken
end
