-- SPDX-License-Identifier: Apache-2.0
-- The globals that a script sees, as in Redis 7.0, and the function that runs a script.
-- One user's scripts share a process, so the globals are read-only. Users are kept apart by their
-- processes, not by this file.
-- luacheck: globals bit collectgarbage math.randomseed table.insert, read globals cmsgpack struct
local redis, cjson = ...
local getinfo = debug.getinfo
local READ_ONLY = "Attempt to modify a readonly table"
local COMPILED_MAX = 500
local FLAGS = {
    ["no-writes"] = true, ["allow-oom"] = true, ["allow-stale"] = true, ["no-cluster"] = true,
    ["allow-cross-slot-keys"] = true,
}

local protected = setmetatable({}, {__mode = "k"})

local function refuse()
    error(READ_ONLY, 2)
end

local function protect(index)
    local proxy = setmetatable({}, {__index = index, __newindex = refuse})
    protected[proxy] = true
    return proxy
end

local function unless_protected(change)
    return function(target, ...)
        if protected[target] then
            error(READ_ONLY, 2)
        end
        return change(target, ...)
    end
end

local function reply_of(field)
    return function(...)
        local text = ...
        if select("#", ...) ~= 1 or type(text) ~= "string" then
            return {err = "ERR wrong number or type of arguments"}
        end
        if field == "err" then
            text = text:gsub("^%-", "")
            text = text:find(" ") and text or "ERR " .. text
        end
        return {[field] = text}
    end
end

redis.error_reply, redis.status_reply = reply_of("err"), reply_of("ok")
redis.LOG_DEBUG, redis.LOG_VERBOSE, redis.LOG_NOTICE, redis.LOG_WARNING = 0, 1, 2, 3
redis.REPL_NONE, redis.REPL_AOF, redis.REPL_SLAVE, redis.REPL_REPLICA, redis.REPL_ALL = 0, 1, 2, 2, 3
redis.REDIS_VERSION, redis.REDIS_VERSION_NUM = "7.0.15", 0x07000f

-- The process has no log, and every write is replicated.
function redis.log() end
function redis.set_repl() end
function redis.replicate_commands()
    return true
end

-- table.insert writes past a proxy's metatable, as rawset does. Scripts often pass it nil, and Lua's
-- message names the variable through which it was called, so this does not use unless_protected.
local insert = table.insert
function table.insert(target, ...)
    if protected[target] then
        error(READ_ONLY, 2)
    end
    return insert(target, ...)
end

-- bit.tohex negates a negative width, which overflows for the least one (CVE-2024-31449).
if bit then
    local tohex, tobit = bit.tohex, bit.tobit
    function bit.tohex(...)
        local number, width = ...
        if tonumber(width) and tobit(width) == -2 ^ 31 then
            return tohex(number, -8)
        end
        return tohex(...)
    end
end

-- The settings of cjson and of the garbage collector, and the seed of math.random, belong to the
-- process. What a script changes of them is undone before the next one starts.
local undo = {}

local function with_undo(name, change, restore)
    return function(...)
        undo[name] = restore
        return change(...)
    end
end

-- Only OpenResty's cjson, which LuaRocks installs, has the last five.
for name in ([[decode_invalid_numbers decode_max_depth encode_invalid_numbers encode_keep_buffer
               encode_max_depth encode_number_precision encode_sparse_array
               decode_allow_comment decode_array_with_array_mt encode_empty_table_as_object
               encode_escape_forward_slash encode_skip_unsupported_value_types]]):gmatch("%S+") do
    local setting = cjson and cjson[name]
    if setting then
        local defaults = {setting()}
        cjson[name] = with_undo(name, setting, function() setting(unpack(defaults)) end)
    end
end

local randomseed, next_seed = math.randomseed, math.random(2 ^ 30)
math.randomseed = with_undo("randomseed", randomseed, function()
    randomseed(next_seed)
    next_seed = math.random(2 ^ 30)
end)

local collect = collectgarbage
collectgarbage = with_undo("collectgarbage", collect, function()
    collect("setpause", 200)
    collect("setstepmul", 200)
end)

local globals = {rawset = unless_protected(rawset), setmetatable = unless_protected(setmetatable)}
local environment = protect(setmetatable(globals, {__index = function(_, name)
    if name == "cjson" or name == "bit" then
        error("this kvgate was built without the Lua module '" .. name ..
              "'; install it for Lua 5.1, and build kvgate again", 2)
    end
    error("Script attempted to access nonexistent global variable '" .. tostring(name) .. "'", 2)
end}))
globals._G = environment
for name in ([[_VERSION assert collectgarbage error gcinfo ipairs next pairs rawequal rawget select
               tonumber tostring type unpack xpcall]]):gmatch("%S+") do
    globals[name] = _G[name]
end
for name, library in pairs({redis = redis, cjson = cjson, bit = bit, cmsgpack = cmsgpack,
                            struct = struct,
                            coroutine = coroutine, math = math, string = string, table = table}) do
    globals[name] = protect(library)
end
globals.server = globals.redis -- Valkey's name for it

function globals.getmetatable(value)
    if protected[value] or type(value) == "string" then
        return protect(function() end)
    end
    return getmetatable(value)
end

-- Lua does not verify bytecode, so only source is loaded.
function globals.loadstring(source, name)
    if type(source) == "string" and source:byte(1) == 27 then
        return nil, "bytecode is not allowed"
    end
    -- The parser does not protect its copy of the name from the collector (CVE-2025-49844). That
    -- copy ends at the first NUL. Equal strings are one object, so an equal argument protects it.
    name = name == nil and source or name
    local chunk, problem = loadstring(source, type(name) == "string" and name:match("^%Z*") or name)
    return chunk and setfenv(chunk, environment), problem
end

local function unwrap(ok, ...)
    local problem = ...
    if not ok and type(problem) == "table" and type(rawget(problem, "err")) == "string" then
        return false, problem.err
    end
    return ok, ...
end

function globals.pcall(...)
    return unwrap(pcall(...))
end

local function compile(source)
    local script = {}
    if source:sub(1, 2) == "#!" then
        local engine, options, rest = source:match("^#!(%S*)([^\n]*)(\n.*)$")
        if engine ~= "lua" then
            return nil, engine and "Unexpected engine in script shebang: #!" .. engine or "Invalid script shebang"
        end
        for option in options:gmatch("%S+") do
            if option:sub(1, 6) ~= "flags=" then
                return nil, "Unknown lua shebang option: " .. option
            end
            for flag in option:sub(7):gmatch("[^,]+") do
                if not FLAGS[flag] then
                    return nil, "Unexpected flag in script shebang: " .. flag
                end
                script[flag] = true
            end
        end
        source = rest
    end
    local chunk, problem = globals.loadstring(source, "@user_script")
    script.chunk = chunk
    return chunk and script, problem and "Error compiling script (new function): " .. problem
end

local compiled, compiled_count, running = {}, 0, nil

local function describe(problem)
    local text = type(problem) == "table" and rawget(problem, "err") or "ERR " .. tostring(problem)
    for level = 2, 10 do
        local place = getinfo(level, "Sl")
        if place and place.source == "@user_script" then
            -- A function that this file wraps blames the wrapper for the script's mistake.
            text = tostring(text):gsub("^ERR prelude:%d+:", "ERR user_script:" .. place.currentline .. ":")
            return ("%s script: %s, on @user_script:%d."):format(text, running, place.currentline)
        end
    end
    return text
end

-- Returns a script and whether it declares no-writes, or an error reply.
local function find(sha, source)
    if not compiled[sha] then
        local script, problem = compile(source)
        if not script then
            return {err = "ERR " .. problem}, false
        end
        if compiled_count == COMPILED_MAX then
            compiled, compiled_count = {}, 0
        end
        compiled[sha], compiled_count = script, compiled_count + 1
    end
    return compiled[sha].chunk, compiled[sha]["no-writes"] or false
end

local function run(chunk, sha, keys, arguments)
    for name, restore in pairs(undo) do
        undo[name] = nil
        restore()
    end
    running, globals.KEYS, globals.ARGV = sha, keys, arguments
    local ok, result = xpcall(chunk, describe)
    globals.KEYS, globals.ARGV = nil, nil
    if ok then
        return result
    end
    return {err = tostring(result)}
end

return find, run
