-- Each global function is a procedure. Its argument, its result and its rows are JSON.
-- kv.meta.lua describes the functions of kv, also to the Lua language server.

-- Adds the argument to the row "sum", which never goes below 0.
function add(amount)
  if math.type(amount) ~= "integer" then kv.refuse("the argument must be an integer") end
  local sum = (kv.get("sum") or 0) + amount
  if sum < 0 then kv.refuse("the sum would be out of range") end
  print("the new sum is", sum) -- kvctl call --try shows this.
  kv.put("sum", sum)
  return sum
end
