-- files.lua: a tree of directories. See docs/guide/lua.md.
--
-- Each directory has a tag, such as {dir:0} for the root. Its rows map names to directory ids.
-- Call the procedures on any tag; they find the directories of a path, in whichever partitions.
kv.borrow("{dir:")

-- Return the key of a path's last name, and the set of the directories that lead to it.
local function resolve(path)
  local key, above = nil, {}
  for name in string.gmatch(path, "[^/]+") do
    local id = key == nil and 0 or kv.get(key) or kv.refuse("no such directory: " .. path)
    key, above[id] = "{dir:" .. id .. "}" .. name, true
  end
  return key or kv.refuse("the root has no name"), above
end

-- The caller chooses a new, positive id.
function mkdir(a)
  local key = resolve(a.path)
  if math.type(a.id) ~= "integer" or a.id < 1 then kv.refuse("the id must be a positive integer") end
  if kv.get(key) then kv.refuse("the name is taken") end
  kv.put(key, a.id)
end

function lookup(path)
  return kv.get((resolve(path)))
end

function rename(a)
  local from = resolve(a.from)
  local to, above = resolve(a.to)
  local id = kv.get(from) or kv.refuse("no such directory: " .. a.from)
  if above[id] then kv.refuse("a directory cannot move into itself") end
  if kv.get(to) then kv.refuse("the name is taken") end
  kv.remove(from)
  kv.put(to, id)
end
