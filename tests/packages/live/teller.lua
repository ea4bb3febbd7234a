-- The procedure `shift` of tests/system/lending.c: it moves 1 between two keys, and counts its calls.
kv.borrow("{live}")

local function add(name, amount)
  local sum = (kv.get(name) or 0) + amount
  kv.put(name, sum)
  return sum
end

return {
  shift = function(keys)
    add(keys[1], -1)
    kv.add(keys[2], 1)
    return add("shifts", 1)
  end,
  shifts = function() return kv.get("shifts") or 0 end,
}
