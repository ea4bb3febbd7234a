---@meta
-- The functions of Lua procedures, for the Lua language server. Do not load this file.
-- luacheck: globals kv, no unused args

---A row of the call's tag, such as "ann"; or a whole key, such as "{shop}till".
---@alias kv.Name string|integer

---@class kv.ListOptions
---@field limit? integer At most this many rows, up to 1000.
---@field reverse? boolean Begin with the last name.
---@field after? kv.Name Continue after this name.
---@field before? kv.Name Stop before this name.
---@field bytes? boolean Give the values as strings, without reading them as JSON.

---@class kv.PutOptions
---@field ttl_ms? integer The row expires this long after the call's time.
---@field keep_ttl? boolean A row that exists keeps its TTL or lease.

kv = {}

---JSON's null in an array. Elsewhere null is nil.
---@type lightuserdata
kv.null = nil

---Return a row's value, or nil. A list of up to 1000 names gives a table by name, and is faster.
---@param name kv.Name|kv.Name[]
---@return any
function kv.get(name) end

---As kv.get, but return the bytes of a row without reading them as JSON.
---@param name kv.Name|kv.Name[]
---@return any
function kv.get_bytes(name) end

---Store a value as JSON. Without options, the row has no TTL afterwards.
---@param name kv.Name
---@param value table|string|number|boolean|lightuserdata
---@param options? kv.PutOptions
function kv.put(name, value, options) end

---Store a string as it is.
---@param name kv.Name
---@param bytes string
---@param options? kv.PutOptions
function kv.put_bytes(name, bytes, options) end

---Add to a row's integer without reading it. An absent row counts as 0, and a row keeps its TTL.
---@param name kv.Name
---@param amount integer
function kv.add(name, amount) end

---At the top level: let calls use the keys of other tags that begin with one of these prefixes.
---@param prefix string
---@param ... string
function kv.borrow(prefix, ...) end

---Remove a row, if it exists.
---@param name kv.Name
function kv.remove(name) end

---Return the rows of the call's tag whose names begin with the prefix, in the order of their bytes.
---@param prefix? kv.Name
---@param options? kv.ListOptions
---@return {name: string, value: any}[]
function kv.list(prefix, options) end

---Return the milliseconds until a row expires, or nil if it has no TTL or does not exist.
---@param name kv.Name
---@return integer?
function kv.ttl_ms(name) end

---End the call. It changes nothing, and the caller gets DECLINED with this text or table.
---@param why string|table
function kv.refuse(why) end

---End the call without a change, and run it again when another call on its tag gives the signal.
---@param signal string
function kv.wait(signal) end

---If this call succeeds, wake the oldest calls that wait for the signal.
---@param signal string
---@param count? integer The default is 1.
function kv.signal(signal, count) end

---Return the time of the call, in milliseconds since 1970.
---@return integer
function kv.now_ms() end

---Return the call's tag, such as "{bank}".
---@return string
function kv.tag() end

---Return the name of the caller's user, or nil if an open cluster serves the caller without a login.
---@return string?
function kv.user() end

---Return an empty table that is {} in JSON, and not [].
---@return table
function kv.object() end
