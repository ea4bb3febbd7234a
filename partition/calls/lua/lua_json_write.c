/* SPDX-License-Identifier: Apache-2.0 */
/* lua_json_write: writes a Lua value as JSON. See lua_json.h. */
#include <float.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "multicast/base/limits.h"
#include "partition/calls/lua/lua_json.h"

#define NUMBER_BYTES 32
/* One level of nesting has its keys, a key, a value and two metatables on the stack. */
#define LEVEL_SLOTS 8
/* The keys of an object with more are sorted in Lua's heap. */
#define FEW_KEYS 32
/* A chain of __index may be a circle. */
#define BASES_MAX 16

struct writer {
    lua_State *lua;
    struct lua_json_error *error;
    const char *field; /* the key of the innermost object's member, or NULL */
};

static struct {
    size_t size;
    uint8_t data[KV_VALUE_BYTES_MAX];
} output;

static bool refuse(struct writer *writer, const char *what, const char *remedy)
{
    struct lua_json_error *error = writer->error;
    if (writer->field == NULL) {
        snprintf(error->text, sizeof error->text, "it has %s; %s", what, remedy);
    } else {
        snprintf(error->text, sizeof error->text, "its field '%.64s' has %s; %s", writer->field,
                 what, remedy);
    }
    error->is_too_large = false;
    return false;
}

static bool add(struct writer *writer, const void *bytes, size_t size)
{
    if (size > sizeof output.data - output.size) {
        *writer->error = (struct lua_json_error){"it has more than 1 MiB", true};
        return false;
    }
    memcpy(output.data + output.size, bytes, size);
    output.size += size;
    return true;
}

static bool add_text(struct writer *writer, const char *text)
{
    return add(writer, text, strlen(text));
}

/* Integers are the commonest values, and snprintf is slow. */
static bool add_integer(struct writer *writer, lua_Integer number)
{
    char text[NUMBER_BYTES];
    char *first = text + sizeof text;
    uint64_t rest = number < 0 ? 0 - (uint64_t)number : (uint64_t)number;
    do {
        *--first = (char)('0' + rest % 10);
        rest /= 10;
    } while (rest > 0);
    if (number < 0) {
        *--first = '-';
    }
    return add(writer, first, (size_t)(text + sizeof text - first));
}

/* Use the fewest digits that give the same number, and never look like an integer. */
static bool add_float(struct writer *writer, double number)
{
    char text[NUMBER_BYTES];
    if (!isfinite(number)) {
        return refuse(writer, isnan(number) ? "NaN" : "an infinite number",
                      "look for a division by zero");
    }
    for (int digits = DBL_DIG; digits <= DBL_DECIMAL_DIG; digits++) {
        snprintf(text, sizeof text, "%.*g", digits, number);
        if (!islessgreater(strtod(text, NULL), number)) {
            break;
        }
    }
    return add_text(writer, text) && (strpbrk(text, ".e") != NULL || add_text(writer, ".0"));
}

static bool add_escape(struct writer *writer, uint8_t byte)
{
    static const char meanings[] = "\"\\\n\r\t";
    static const char letters[] = "\"\\nrt";
    char text[sizeof "\\u0000"];
    const char *meaning = memchr(meanings, byte, sizeof meanings - 1);
    if (meaning != NULL) {
        return add(writer, (char[]){'\\', letters[meaning - meanings]}, 2);
    }
    snprintf(text, sizeof text, "\\u%04x", byte);
    return add_text(writer, text);
}

static bool add_string(struct writer *writer, kv_slice string)
{
    const uint8_t *end = string.data + string.size;
    const uint8_t *plain = string.data;
    if (!add(writer, "\"", 1)) {
        return false;
    }
    for (const uint8_t *at = plain; at < end;) {
        const size_t size = *at < 0x80 ? 1 : lua_json_character_size(at, end);
        if (size == 0) {
            return refuse(writer, "a string that is not UTF-8", "store bytes with kv.put_bytes");
        }
        if (*at < ' ' || *at == '"' || *at == '\\') {
            if (!add(writer, plain, (size_t)(at - plain)) || !add_escape(writer, *at)) {
                return false;
            }
            plain = at + 1;
        }
        at += size;
    }
    return add(writer, plain, (size_t)(end - plain)) && add(writer, "\"", 1);
}

static kv_slice string_at(lua_State *lua, int index)
{
    size_t size = 0;
    const char *text = lua_tolstring(lua, index, &size);
    return kv_slice_of(text, size);
}

static int compare_keys(const void *left, const void *right)
{
    return kv_slice_compare(*(const kv_slice *)left, *(const kv_slice *)right);
}

/* The stack ends with a table's __index, and perhaps has more above it afterwards. */
static bool inherits_values(lua_State *lua, int table, bool is_empty)
{
    const int base = lua_gettop(lua);
    bool has_values = false;
    for (int depth = 0; depth < BASES_MAX && lua_istable(lua, base); depth++) {
        for (lua_pushnil(lua); lua_next(lua, base) != 0; lua_settop(lua, base + 1)) {
            if (lua_isfunction(lua, -1) && !is_empty) {
                return false; /* An object's state is its own fields, and not those of its class. */
            }
            if (!lua_isfunction(lua, -1) && (lua_type(lua, -2) != LUA_TSTRING ||
                                             strncmp(lua_tostring(lua, -2), "__", 2) != 0)) {
                lua_pushvalue(lua, -2);
                has_values |= lua_rawget(lua, table) == LUA_TNIL;
            }
        }
        if (luaL_getmetafield(lua, base, "__index") == LUA_TNIL) {
            break;
        }
        lua_replace(lua, base);
    }
    return has_values || (is_empty && lua_isfunction(lua, base));
}

/* A function may give anything, so it counts only for a proxy, which has no field of its own. */
bool lua_json_hides_values(lua_State *lua, int index)
{
    const int top = lua_gettop(lua);
    const int table = lua_absindex(lua, index);
    luaL_checkstack(lua, LEVEL_SLOTS, NULL);
    if (!lua_getmetatable(lua, table) || lua_json_is_object(lua, table)) {
        lua_settop(lua, top);
        return false;
    }
    lua_pushnil(lua);
    const bool is_empty = lua_next(lua, table) == 0;
    const bool hides = (is_empty && luaL_getmetafield(lua, table, "__pairs") != LUA_TNIL) ||
                       (luaL_getmetafield(lua, table, "__index") != LUA_TNIL &&
                        inherits_values(lua, table, is_empty));
    lua_settop(lua, top);
    return hides;
}

/* NOLINTBEGIN(misc-no-recursion): LUA_JSON_DEPTH_MAX bounds it */
static bool add_value(struct writer *writer, int depth);

static bool add_array(struct writer *writer, lua_Integer count, int depth)
{
    const int table = lua_gettop(writer->lua);
    if (!add(writer, "[", 1)) {
        return false;
    }
    for (lua_Integer i = 1; i <= count; i++) {
        lua_rawgeti(writer->lua, table, i);
        if ((i > 1 && !add(writer, ",", 1)) || !add_value(writer, depth)) {
            return false;
        }
        lua_settop(writer->lua, table);
    }
    return add(writer, "]", 1);
}

/* The table keeps the strings of its keys alive. */
static bool add_object(struct writer *writer, size_t count, int depth)
{
    lua_State *lua = writer->lua;
    const int table = lua_gettop(lua);
    const char *outer = writer->field;
    kv_slice few[FEW_KEYS];
    kv_slice *keys = count <= FEW_KEYS ? few : lua_newuserdatauv(lua, count * sizeof *keys, 0);
    const int top = lua_gettop(lua);
    size_t found = 0;
    for (lua_pushnil(lua); lua_next(lua, table) != 0; lua_pop(lua, 1)) {
        keys[found++] = string_at(lua, -2);
    }
    qsort(keys, found, sizeof *keys, compare_keys);
    if (!add(writer, "{", 1)) {
        return false;
    }
    for (size_t i = 0; i < found; i++) {
        if ((i > 0 && !add(writer, ",", 1)) || !add_string(writer, keys[i]) ||
            !add(writer, ":", 1)) {
            return false;
        }
        writer->field = (const char *)keys[i].data;
        lua_pushlstring(lua, (const char *)keys[i].data, keys[i].size);
        lua_rawget(lua, table);
        if (!add_value(writer, depth)) {
            return false;
        }
        writer->field = outer;
        lua_settop(lua, top);
    }
    return add(writer, "}", 1);
}

static bool add_table(struct writer *writer, int depth)
{
    lua_State *lua = writer->lua;
    const int table = lua_gettop(lua);
    size_t strings = 0;
    lua_Integer integers = 0;
    lua_Integer last = 0;
    if (depth == LUA_JSON_DEPTH_MAX) {
        return refuse(writer, "tables nested more than 100 deep",
                      "look for one that contains itself");
    }
    if (lua_json_hides_values(lua, table)) {
        return refuse(writer, "a table with values behind its metatable",
                      "copy them into a plain table");
    }
    luaL_checkstack(lua, LEVEL_SLOTS, NULL);
    for (lua_pushnil(lua); lua_next(lua, table) != 0; lua_pop(lua, 1)) {
        if (lua_type(lua, -2) == LUA_TSTRING) {
            strings++;
        } else if (lua_isinteger(lua, -2) && lua_tointeger(lua, -2) > 0) {
            integers++;
            last = lua_tointeger(lua, -2) > last ? lua_tointeger(lua, -2) : last;
        } else {
            return refuse(writer, "a key that is neither a string nor a position from 1",
                          "convert it with tostring");
        }
    }
    const bool is_object = strings > 0 || lua_json_is_object(lua, table);
    if (is_object && integers > 0) {
        return refuse(writer, "a table that mixes an object's keys with an array's",
                      "convert integer keys with tostring");
    }
    if (last != integers) {
        return refuse(writer, "an array with gaps",
                      "fill them with kv.null, or convert the keys with tostring");
    }
    return is_object ? add_object(writer, strings, depth + 1) : add_array(writer, last, depth + 1);
}

/* Write the value on top of the stack, and perhaps leave others above it. */
static bool add_value(struct writer *writer, int depth)
{
    lua_State *lua = writer->lua;
    const int type = lua_type(lua, -1);
    if (type == LUA_TNUMBER) {
        return lua_isinteger(lua, -1) ? add_integer(writer, lua_tointeger(lua, -1))
                                      : add_float(writer, lua_tonumber(lua, -1));
    }
    if (type == LUA_TSTRING) {
        return add_string(writer, string_at(lua, -1));
    }
    if (type == LUA_TTABLE) {
        return add_table(writer, depth);
    }
    if (type == LUA_TBOOLEAN) {
        return add_text(writer, lua_toboolean(lua, -1) ? "true" : "false");
    }
    if (type == LUA_TNIL || type == LUA_TLIGHTUSERDATA) {
        return add_text(writer, "null");
    }
    return refuse(writer, "a function", "use only tables, strings, numbers and booleans");
}
/* NOLINTEND(misc-no-recursion) */

bool lua_json_write(lua_State *lua, int index, kv_slice *ret, struct lua_json_error *error)
{
    struct writer writer = {lua, error, NULL};
    const int top = lua_gettop(lua);
    output.size = 0;
    luaL_checkstack(lua, 1, NULL);
    lua_pushvalue(lua, index);
    const bool is_written = add_value(&writer, 0);
    lua_settop(lua, top);
    if (is_written) {
        *ret = kv_slice_of(output.data, output.size);
    }
    return is_written;
}
