/* SPDX-License-Identifier: Apache-2.0 */
/* values: the conversions of Redis 7.0 between RESP and Lua. Replies come from the gateway, so they
 * are well formed, and a NUL follows them. */
#include <stdlib.h>
#include <string.h>

#include "client/gate/redis/scripts/lua_internal.h"

/* A table may contain itself. */
#define DEPTH_MAX 1000

/* Replace the top value with a table that has it in this field. */
static void wrap(lua_State *lua, const char *field)
{
    lua_newtable(lua);
    lua_insert(lua, -2);
    lua_setfield(lua, -2, field);
}

static void push_elements(lua_State *lua, char type, long long count, kv_slice *resp)
{
    lua_newtable(lua);
    for (int i = 1; i <= count; i++) {
        if (type == '*') {
            lua_pushinteger(lua, i);
        }
        script_push_reply(lua, resp);
        if (type == '~') {
            lua_pushboolean(lua, true);
        } else if (type == '%') {
            script_push_reply(lua, resp);
        }
        lua_rawset(lua, -3);
    }
    if (type != '*') {
        wrap(lua, type == '%' ? "map" : "set");
    }
}

void script_push_reply(lua_State *lua, kv_slice *resp)
{
    const char *line = (const char *)resp->data + 1, *end = strchr(line, '\r'), *next = end + 2;
    const char type = line[-1];
    const long long number = strtoll(line, NULL, 10);
    const size_t taken =
        (size_t)(next - line) + 1 + (type == '$' && number >= 0 ? (size_t)number + 2 : 0);
    *resp = kv_slice_of(resp->data + taken, resp->size - taken);
    luaL_checkstack(lua, 4, "reply");
    if (type == '+' || type == '-') {
        lua_pushlstring(lua, line, (size_t)(end - line));
        wrap(lua, type == '+' ? "ok" : "err");
    } else if (type == ',') {
        lua_pushnumber(lua, strtod(line, NULL));
        wrap(lua, "double");
    } else if (type == ':') {
        lua_pushnumber(lua, (lua_Number)number);
    } else if (type == '_') {
        lua_pushnil(lua);
    } else if (number < 0) {
        lua_pushboolean(lua, false);
    } else if (type == '$') {
        lua_pushlstring(lua, next, (size_t)number);
    } else {
        push_elements(lua, type, number, resp);
    }
}

/* ---- From Lua ---- */

/* Push a field of the table on top, if it has this type. */
static bool push_field(lua_State *lua, const char *name, int type)
{
    lua_pushstring(lua, name);
    lua_rawget(lua, -2);
    const bool has = lua_type(lua, -1) == type;
    if (!has) {
        lua_pop(lua, 1);
    }
    return has;
}

static void add_line(struct redis_reply *reply, char type, kv_slice text)
{
    kv_buffer_append(&reply->bytes, &type, 1);
    for (size_t i = 0; i < text.size && text.data[i] != '\0'; i++) {
        const bool ends = text.data[i] == '\r' || text.data[i] == '\n';
        kv_buffer_append(&reply->bytes, ends ? (const uint8_t *)" " : &text.data[i], 1);
    }
    kv_buffer_append(&reply->bytes, "\r\n", 2);
}

static void pop_value(lua_State *lua, bool resp3, int depth, struct redis_reply *reply);

/* The keys of the table on top, and with `pairs` their values. */
static void add_entries(lua_State *lua, bool resp3, int depth, bool pairs,
                        struct redis_reply *reply)
{
    size_t count = 0;
    for (lua_pushnil(lua); lua_next(lua, -2) != 0; lua_pop(lua, 1)) {
        count++;
    }
    if (pairs) {
        redis_map(reply, count);
    } else {
        redis_unordered(reply, count);
    }
    for (lua_pushnil(lua); lua_next(lua, -2) != 0; lua_pop(lua, 1)) {
        for (int i = 0; i < (pairs ? 2 : 1); i++) {
            lua_pushvalue(lua, i - 2);
            pop_value(lua, resp3, depth + 1, reply);
        }
    }
}

/* Append the elements of the table on top, up to its first nil. */
static void add_array(lua_State *lua, bool resp3, int depth, struct redis_reply *reply)
{
    int count = 0;
    for (lua_rawgeti(lua, -1, 1); !lua_isnil(lua, -1); lua_rawgeti(lua, -1, ++count + 1)) {
        lua_pop(lua, 1);
    }
    lua_pop(lua, 1);
    redis_array(reply, (size_t)count);
    for (int i = 1; i <= count; i++) {
        lua_rawgeti(lua, -1, i);
        pop_value(lua, resp3, depth + 1, reply);
    }
}

static void add_table(lua_State *lua, bool resp3, int depth, struct redis_reply *reply)
{
    if (push_field(lua, "err", LUA_TSTRING)) {
        add_line(reply, '-', script_slice(lua, -1));
    } else if (push_field(lua, "ok", LUA_TSTRING)) {
        add_line(reply, '+', script_slice(lua, -1));
    } else if (push_field(lua, "double", LUA_TNUMBER)) {
        redis_double(reply, lua_tonumber(lua, -1));
    } else if (push_field(lua, "big_number", LUA_TSTRING)) {
        if (reply->resp3) {
            add_line(reply, '(', script_slice(lua, -1));
        } else {
            redis_bulk(reply, script_slice(lua, -1));
        }
    } else if (push_field(lua, "map", LUA_TTABLE)) {
        add_entries(lua, resp3, depth, /* pairs */ true, reply);
    } else if (push_field(lua, "set", LUA_TTABLE)) {
        add_entries(lua, resp3, depth, /* pairs */ false, reply);
    } else {
        add_array(lua, resp3, depth, reply);
        return;
    }
    lua_pop(lua, 1);
}

static void pop_value(lua_State *lua, bool resp3, int depth, struct redis_reply *reply)
{
    const int type = lua_type(lua, -1);
    const bool truth = lua_toboolean(lua, -1);
    if (redis_reply_is_too_large(reply)) {
        lua_pop(lua, 1);
        return;
    }
    if (depth == DEPTH_MAX || !lua_checkstack(lua, 4)) {
        redis_error(reply, "ERR reached lua stack limit");
    } else if (type == LUA_TSTRING) {
        redis_bulk(reply, script_slice(lua, -1));
    } else if (type == LUA_TNUMBER) {
        const lua_Number number = lua_tonumber(lua, -1);
        redis_integer(reply, number >= -0x1p63 && number < 0x1p63 ? (int64_t)number : INT64_MIN);
    } else if (type == LUA_TTABLE) {
        add_table(lua, resp3, depth, reply);
    } else if (type == LUA_TBOOLEAN && resp3 && reply->resp3) {
        add_line(reply, '#', kv_slice_of_text(truth ? "t" : "f"));
    } else if (type == LUA_TBOOLEAN && (resp3 || truth)) {
        redis_integer(reply, truth);
    } else {
        redis_null(reply);
    }
    lua_pop(lua, 1);
}

void script_pop_reply(lua_State *lua, bool resp3, struct redis_reply *reply)
{
    pop_value(lua, resp3, 0, reply);
}
