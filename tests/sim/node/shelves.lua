-- SPDX-License-Identifier: Apache-2.0
-- luacheck: read globals VERSION
-- A program that checks itself against docs/reference/lua.md; mix_programs.c calls it.
--
-- A *shelf* is the few rows with one prefix, and one more row, its *shadow*, which says what they
-- hold. A call takes random steps on one shelf, does the same to the shadow in plain Lua, and
-- refuses with "WRONG" if the two differ.

local random = math.random
local PREFIXES = {"a", "7", "b\xff", "\xff", "{"}
local KEY_BYTES_MAX, DEPTH_MAX = 480, 100

-- A call begins with these values, whatever an earlier one has done.
local prefix, shadow, names
local reported = 0 -- lines of a try

local function pick(list) return list[random(#list)] end
local function one_in(times) return random(times) == 1 end

local function check(holds, what, detail)
  if not holds then
    kv.refuse(("WRONG: %s: %q"):format(what, tostring(detail):sub(1, 200)))
  end
end

local function must_fail(word, run, ...)
  local succeeds, why = pcall(run, ...)
  check(not succeeds and why:find(word, 1, true), "no error says " .. word, why)
end

-- ---- JSON ----

local ESCAPES = {['"'] = '\\"', ["\\"] = "\\\\", ["\n"] = "\\n", ["\r"] = "\\r", ["\t"] = "\\t"}
local OTHER_ESCAPES = {["/"] = "\\/", ["\b"] = "\\b", ["\f"] = "\\f"}
local CODES = {0, 8, 9, 10, 12, 13, 31, 32, 34, 47, 92, 97, 127, 0x80, 0x7ff, 0x800, 0x2028, 0xd7ff,
               0xe000, 0xffff, 0x10000, 0x10ffff}
local NUMBERS = {0, 7, -1, 1234567, math.maxinteger, math.mininteger, 0.0, 2.0, -0.5, 0.1, 1e300,
                 1e-7, 1 / 3, 0.1 + 0.2, 2.0 ^ -44, 5e-324}
local OBJECT = getmetatable(kv.object())

local function draw_string()
  local codes = {}
  for i = 1, random(0, 3) do codes[i] = pick(CODES) end
  return utf8.char(table.unpack(codes))
end

local function draw_value(depth)
  local kind = random(depth < 2 and 6 or 4)
  if kind <= 4 then
    return pick({pick(NUMBERS), draw_string(), one_in(2)})
  end
  local value = kind == 5 and {} or kv.object()
  for i = 1, one_in(30) and 40 or random(0, 3) do
    value[kind == 5 and i or draw_string()] = kind == 5 and one_in(5) and kv.null
                                              or draw_value(depth + 1)
  end
  return value
end

local function float_text(number, is_loose)
  local text
  for digits = 15, 17 do
    text = ("%." .. digits .. "g"):format(number)
    if tonumber(text) == number then break end
  end
  text = text:find("[.e]") and text or text .. ".0"
  return is_loose and pick({text:upper(), ("%.16e"):format(number)}) or text
end

local function character_text(character, is_loose)
  local code = utf8.codepoint(character)
  if is_loose and one_in(2) then
    local form = pick({"\\u%04x", "\\u%04X"})
    return OTHER_ESCAPES[character] or code < 0x10000 and form:format(code)
           or form:rep(2):format(0xd800 + (code - 0x10000 >> 10), 0xdc00 + (code & 0x3ff))
  end
  return ESCAPES[character] or code < 32 and ("\\u%04x"):format(code) or character
end

-- Return the text that the store must write; or, loosely, any text that means the same.
local function text_of(value, is_loose)
  local function spaced(text)
    return is_loose and pick({"", " ", "\n\t"}) .. text .. pick({"", "\r "}) or text
  end
  if type(value) == "string" then
    local text = value:gsub(utf8.charpattern, function(c) return character_text(c, is_loose) end)
    return spaced('"' .. text .. '"')
  elseif math.type(value) == "float" then
    return spaced(float_text(value, is_loose))
  elseif type(value) ~= "table" then
    return spaced(value == kv.null and "null" or tostring(value))
  end
  local is_object, keys, parts = getmetatable(value) == OBJECT, {}, {}
  for key in pairs(value) do keys[#keys + 1] = key end
  table.sort(keys)
  for i, key in ipairs(keys) do
    parts[i] = (is_object and text_of(key, is_loose) .. ":" or "") .. text_of(value[key], is_loose)
  end
  return spaced((is_object and "{%s}" or "[%s]"):format(spaced(table.concat(parts, ","))))
end

-- Reduce a text by the grammar of RFC 8259: \1 stands for a string, and \2 for another value.
local function is_json(text)
  if not utf8.len(text) or text:find("[\0-\8]") then return false end
  text = text:gsub("\\(.)", function(letter) return letter:find('["\\/bfnrt]') and "\3" end)
  text = text:gsub("\\u[dD][89abAB]%x%x\\u[dD][c-fC-F]%x%x", "\3"):gsub("\\u[dD][89a-fA-F]", "\\")
  text = text:gsub("\\u%x%x%x%x", "\3"):gsub('"[^"\\\9-\31]*"', "\1")
  text = text:gsub("[%w.+-]+", function(word)
    local rest = word:match("^%-?0(.*)") or word:match("^%-?%d+(.*)")
    local is_number = rest and rest:gsub("^%.%d+", ""):gsub("^[eE][+-]?%d+", "") == ""
    return (is_number or word == "true" or word == "false" or word == "null") and "\2"
  end):gsub("[ \t\r\n]", "")
  repeat
    local before = text
    text = text:gsub("%[[\1\2],([\1\2][],])", "[%1"):gsub("%[[\1\2]?%]", "\2")
    text = text:gsub("{\1:[\1\2],\1", "{\1"):gsub("{\1:[\1\2]}", "\2"):gsub("{}", "\2")
  until text == before
  return text == "\1" or text == "\2"
end

local DAMAGE = {"", "", ",", ":", '"', "\\", "[", "]", "{", "}", "0", "-", ".", "e", "x", "\n",
                "\\u", "\\ud800", "\\udc00", "\x80", "\xc0\x80", "\xe0\x80\x80", "\xed\xa0\x80",
                "\xf4\x90\x80\x80", "\xf8\x90\x80\x80", "\xe2\x82"}

local function damaged(text)
  local at = random(#text + 1)
  return text:sub(1, at - 1) .. (one_in(4) and "" or pick(DAMAGE) .. text:sub(at + random(0, 1)))
end

-- ---- The shelf ----

local function list_names()
  local room = KEY_BYTES_MAX - #kv.tag() - #prefix
  names = {}
  for i, suffix in ipairs({"", "\1", "1", "1\1", ("1"):rep(room), "12", "2", "\xff", "\xff\xff",
                           ("\xff"):rep(room)}) do
    names[i] = prefix .. suffix
  end
end

local function listed(name) return name:sub(1, 1) == "{" and kv.tag() .. name or name end

-- Return one of the ways to write a name.
local function spelled(name)
  return pick({listed(name), kv.tag() .. name, name:find("^%d%d?%d?$") and tonumber(name) or nil})
end

local function entry_of(row)
  local entry = shadow.rows[row]
  return entry and (not entry.ends or kv.now_ms() < entry.ends) and entry or nil
end

local function bytes_of(row)
  local entry = entry_of(row)
  return entry and entry.text:rep(entry.times)
end

local function draw_put_options(row)
  local ttl_ms = pick({1, 5, 50, 3600000})
  local options = pick({{}, {keep_ttl = false}, {keep_ttl = true}, {ttl_ms = ttl_ms}, false, false})
  if options and options.ttl_ms then return options, kv.now_ms() + ttl_ms end
  return options or nil, options and options.keep_ttl and (entry_of(row) or {}).ends or nil
end

local function store(row, text, times, ends)
  shadow.rows[row] = text and {text = text, times = times, ends = ends} or false
  reported = reported + 1
end

local reads, writes = {}, {}

function reads.get(row)
  check(kv.get_bytes(spelled(names[row])) == bytes_of(row), "kv.get_bytes", row)
end

function reads.get_many()
  local rows, asked = {}, {}
  for i = 1, random(0, 4) do
    rows[i] = random(#names)
    asked[i] = spelled(names[rows[i]])
  end
  local found = kv.get_bytes(asked)
  for i, row in ipairs(rows) do check(found[asked[i]] == bytes_of(row), "a list of names", row) end
end

function reads.ttl(row)
  local ends = (entry_of(row) or {}).ends
  check(kv.ttl_ms(spelled(names[row])) == (ends and ends - kv.now_ms()), "kv.ttl_ms", row)
end

function reads.list(row)
  local start = one_in(2) and prefix or names[row]
  local after, before = one_in(2) and pick(names) or nil, one_in(3) and pick(names) or nil
  local options = {bytes = true, reverse = pick({true, false, nil}),
                   after = after and spelled(after), before = before and spelled(before),
                   limit = one_in(2) and random(0, 3) or nil}
  local low, high = after, before
  if options.reverse then low, high = high, low end
  local found, count = kv.list(spelled(start), options), 0
  for n = 1, #names do
    local i = options.reverse and #names + 1 - n or n
    local name = names[i]
    if entry_of(i) and name:sub(1, #start) == start and (not low or name > low)
       and (not high or name < high) and count ~= options.limit then
      count = count + 1
      local seen = found[count] or {}
      check(seen.name == listed(name) and seen.value == bytes_of(i), "kv.list lacks a row", i)
    end
  end
  check(#found == count, "kv.list has another row", #found)
end

function reads.list_all()
  local count = 0
  for _, row in ipairs(kv.list(pick({"", kv.tag(), false}) or nil, {bytes = true})) do
    count = count + (row.name:sub(1, #listed(prefix)) == listed(prefix) and 1 or 0)
  end
  for row = 1, #names do count = count - (entry_of(row) and 1 or 0) end
  check(count == 0, "a listing of the tag", count)
end

function reads.print()
  print(draw_string(), draw_value(1), nil)
  reported = reported + 1
end

function writes.put_bytes(row)
  local options, ends = draw_put_options(row)
  local text, times = pick({"", "7", "x" .. random(99)}), one_in(40) and 90000 or pick({1, 1, 1500})
  kv.put_bytes(spelled(names[row]), text:rep(times), options)
  store(row, text, times, ends)
end

function writes.remove(row)
  kv.remove(spelled(names[row]))
  store(row, nil)
end

function writes.add(row)
  local entry, amount = entry_of(row) or {text = "0", times = 1}, random(-9, 9)
  if entry.times == 1 and entry.text:find("^%-?%d%d?%d?$") then
    kv.add(spelled(names[row]), amount)
    store(row, tostring(tonumber(entry.text) + amount), 1, entry.ends)
  end
end

function writes.put_json(row)
  local options, ends = draw_put_options(row)
  local value = draw_value(0)
  local text = text_of(value)
  kv.put(spelled(names[row]), value, options)
  store(row, text, 1, ends)
  check(kv.get_bytes(spelled(names[row])) == text, "kv.put", text)
end

local function try_text(row, text)
  kv.put_bytes(spelled(names[row]), text)
  local succeeds, value = pcall(kv.get, spelled(names[row]))
  kv.remove(spelled(names[row]))
  store(row, nil)
  reported = reported + 1
  return succeeds, value
end

function writes.get_json(row)
  local value = draw_value(0)
  local text = text_of(value, true)
  local succeeds, read = try_text(row, pick({"", "", "\xef\xbb\xbf"}) .. text)
  check(succeeds and text_of(read) == text_of(value), "kv.get", text)
  for _ = 1, 4 do
    local other = damaged(text)
    succeeds, read = try_text(row, other)
    check(not succeeds and read:find("fit Lua's numbers") or succeeds == is_json(other),
          "damaged JSON", other)
    check(succeeds or read:find("at byte %d") or read:find("too early"), "its error", read)
  end
end

function writes.get_at_limits(row)
  local depth = DEPTH_MAX + random(0, 1)
  local text, fits = table.unpack(pick({
    {("["):rep(depth) .. ("]"):rep(depth), depth == DEPTH_MAX}, {'{"a":null}', true},
    {"9223372036854775808"}, {"-92233720368547758080"}, {"1e999"}, {"1e-999"}, {"4.1e-324"},
    {"1.234567890123456789"}, {"0.00100000000000000000000", true}, {"0." .. ("0"):rep(1200)}}))
  check(try_text(row, text) == (fits or false), "JSON at a limit", text)
end

-- ---- Mistakes, which must raise an error and change nothing ----

local function nested(depth) return depth == 0 and 1 or {nested(depth - 1)} end

local function wrong_name()
  return table.unpack(pick({{"a float", 1.5}, {"boolean", true}, {"is nil"}, {"zero byte", "a\0"},
                            {"480 bytes", ("n"):rep(KEY_BYTES_MAX + 1 - #kv.tag())}}), 1, 2)
end

local function wrong_value()
  local word, value = table.unpack(pick({
    {"NaN", 0 / 0}, {"infinite", 1 / 0}, {"a function", print}, {"gaps", {1, nil, 3}},
    {"mixes", {1, a = 2}}, {"neither", {[0] = 1}}, {"neither", {[1.5] = 1}}, {"UTF-8", "a\xff"},
    {"UTF-8", {["\xff"] = 1}}, {"100 deep", nested(DEPTH_MAX + 1)},
    {"metatable", setmetatable({}, {__index = print})},
    {"metatable", setmetatable({}, {__pairs = print})},
    {"metatable", setmetatable({a = 1}, {__index = setmetatable({}, {__index = {b = 2}})})}}))
  return word, pick({value, {1, value}, {a = 1, field = value}})
end

local WRONG_PUT_OPTIONS = {{"be a table", 5}, {"whole number", {ttl_ms = 0}},
  {"whole number", {ttl_ms = 1 << 50}}, {"options are", {ttl = 1}}, {"options are", {1}},
  {"true or false", {keep_ttl = 1}}, {"not both", {ttl_ms = 1, keep_ttl = true}}}
local WRONG_LIST_OPTIONS = {{"table expected", 5}, {"the limit", {limit = -1}},
  {"the limit", {limit = 1001}}, {"the limit", {limit = 0.5}}, {"options are", {from = "a"}},
  {"own tag", {after = "{other}a"}}, {"own tag", {before = "{"}}}
local WRONG_USES = {
  {"is nil", function(name) kv.put(name) end},
  {"string expected", function(name) kv.put_bytes(name, 5) end},
  {"an integer", function(name) kv.add(name, pick({"1", 0.5})) end},
  {"too many", function(name) pick({kv.get, kv.remove, kv.ttl_ms})(name, 1) end},
  {"a gap", function(name) kv.get({name, nil, name}) end},
  {"1000 names", function(name) kv.get({name:sub(1, 1):rep(1001):byte(1, -1)}) end},
  {"1 to 64", function() pick({kv.signal, kv.wait})(pick({"", ("s"):rep(65)})) end},
  {"negative", function() kv.signal("s", -1) end},
  {"cannot be JSON", function() kv.refuse({print}) end},
  {"not defined", function() return kv.nothing end},
  {"not defined", function() return _G.nothing end},
  {"not available", function() return _G[pick({"os", "load", "collectgarbage", "require"})] end},
  {"cannot set", function() _G[pick({"nothing", "VERSION"})] = 1 end},
  {"finalizers", function() setmetatable({}, {__gc = print}) end},
  {"nil value", function() ("").dump(pick) end}}

function reads.err(row)
  local name, kind = kv.tag() .. names[row], random(5)
  if kind == 1 then
    local word, wrong = wrong_name()
    must_fail(word, pick({kv.get, kv.remove, kv.ttl_ms}), wrong)
  elseif kind == 2 then
    local word, wrong = wrong_value()
    must_fail(word, kv.put, name, wrong)
  else
    local mistakes = ({WRONG_PUT_OPTIONS, WRONG_LIST_OPTIONS, WRONG_USES})[kind - 2]
    local word, wrong = table.unpack(pick(mistakes))
    must_fail(word, ({function() kv.put(name, 1, wrong) end, function() kv.list(name, wrong) end,
                      wrong})[kind - 2], name)
  end
end

-- ---- Calls ----

local READS = {reads.get, reads.get, reads.get_many, reads.ttl, reads.list, reads.list,
               reads.list_all, reads.print, reads.err, reads.err}
local WRITES = {writes.put_bytes, writes.put_bytes, writes.remove, writes.add, writes.put_json,
                writes.get_json, writes.get_at_limits}
local POINTS = {reads.get, reads.get_many, writes.put_bytes, writes.remove, writes.add}

local function helper(what) error(what) end

-- mix_programs.c knows how each of these ends the call.
local endings = {
  answers = function() end,
  refuses = function() kv.refuse("no") end,
  refuses_with_table = function() kv.refuse({why = "no"}) end,
  errs = function() helper("mistake \xff") end,
  errs_with_table = function() error({why = "mistake"}) end,
  errs_with_object = function()
    error(setmetatable({}, {__tostring = function() return "mistake" end}))
  end,
  returns_failure = function() return pick({false, 0}) and nil, "mistake" end,
  returns_function = function() return {print} end,
  reads_unborrowed = function() pcall(kv.get, "{other}a") end,
  adds_to_text = function()
    kv.put("sum", pick({"text", math.maxinteger}))
    pcall(kv.add, "sum", 1)
  end,
  waits = function() kv.wait("never") end,
  puts_too_much = function() pcall(pick({kv.put, kv.put_bytes}), "a", ("x"):rep((1 << 20) + 1)) end,
  changes_too_much = function()
    for i = 1, 1025 do kv.put("many" .. i, 1) end
  end,
  needs_memory = function() return #("x"):rep(1 << 27) end,
}

local function use(argument)
  check(prefix == nil and reported == 0, "a value has outlived its call", reported)
  check(kv.user() == nil or type(kv.user()) == "string", "kv.user", kv.user())
  local draws = {random(0)}
  for i = 2, 3 do
    math.randomseed()
    draws[i] = random(0)
  end
  check(draws[1] ~= draws[2] and draws[2] ~= draws[3], "math.randomseed repeats", draws[2])
  math.randomseed(argument.seed)
  prefix = PREFIXES[argument.shelf]
  list_names()
  shadow = kv.get("shadow" .. argument.shelf) or {count = 0, rows = {}}
  for row = 1, #names do shadow.rows[row] = shadow.rows[row] or false end
  local row, count = random(#names), shadow.count
  for _ = 1, argument.steps do
    row = one_in(2) and row or random(#names)
    local only_reads = argument.only_reads or one_in(2)
    pick(argument.is_plain and POINTS or only_reads and READS or WRITES)(row)
  end
  if not argument.only_reads then
    shadow.count = count + 1
    kv.put("shadow" .. argument.shelf, shadow)
    reported = reported + 1
  end
  local first, second = endings[argument.ending]()
  if first or second then return first, second end
  return {version = VERSION, count = count, reported = reported}
end

return {use = use}
