-- SPDX-License-Identifier: Apache-2.0
-- luacheck: read globals VERSION KEYS REACH
-- The procedure `script` of procedures.h, for real Lua processes. mix_calls.c writes its argument,
-- and mix_programs.c defines VERSION, KEYS and REACH before this text.

for _, prefix in ipairs(REACH) do
  kv.borrow(prefix)
end

local function put(step, end_ms)
  kv.signal(step.key, 1000)
  if step.number == 0 then
    kv.remove(step.key)
  else
    kv.put(step.key, step.number, end_ms ~= 0 and {ttl_ms = end_ms - kv.now_ms()} or nil)
  end
  if step.number ~= 0 and step.number % 2 == 0 then
    kv.put(step.key, step.number, {keep_ttl = true})
  end
  return {}
end

local function get(step)
  return {{name = "", value = kv.get(step.key) or 0}}
end

local function await(step)
  if (kv.get(step.key) or 0) == step.known then
    kv.wait(step.key)
  end
  return get(step)
end

-- The step has the first name and the one after the last, such as "t2" and "t5".
local function list(step)
  local before_first = "t" .. string.char(step.key:byte(2) - 1, 255)
  return kv.list("t", {limit = step.number, reverse = step.is_descending,
                       after = step.is_descending and step.to or before_first,
                       before = step.is_descending and before_first or step.to})
end

local function add(step)
  kv.add(step.key, step.number)
  return {}
end

local function ttl(step)
  return {{name = "", value = kv.ttl_ms(step.key) or 0}}
end

local function replace(step)
  kv.put(step.key, step.number, {keep_ttl = true})
  return {}
end

local function follow(step)
  local pointer = kv.get(step.key) or 0
  local key, value = KEYS[pointer % #KEYS + 1], 0
  if step.number == 0 then
    value = kv.get(key) or 0
  else
    kv.put(key, step.number)
  end
  return {{name = "", value = pointer}, {name = "", value = value}}
end

local kinds = {get = get, put = put, await = await, list = list, add = add, ttl = ttl,
               replace = replace, follow = follow}

local function script(argument)
  local reads = {}
  for i, step in ipairs(argument.steps) do
    reads[i] = kinds[step.kind](step, argument.end_ms)
  end
  return {version = VERSION, reads = reads, time_ms = argument.is_timeless and 0 or kv.now_ms()}
end

return {script = script}
