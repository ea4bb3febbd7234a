-- seats.lua: a seat is held for a while, and is free again unless it is bought. See docs/use/lua.md.

-- A name with a brace would be a whole key.
local function check_seat(seat)
  if string.sub(seat, 1, 1) == "{" then kv.refuse("there is no such seat") end
end

function hold(a)
  check_seat(a.seat)
  if kv.get(a.seat) then kv.refuse("the seat is taken") end
  kv.put(a.seat, {user = a.user}, {ttl_ms = a.ms or 600000})
  return "held"
end

-- A plain put clears the TTL.
function buy(a)
  check_seat(a.seat)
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
