/* SPDX-License-Identifier: Apache-2.0 */
/* cmsgpack: the library of that name in Redis, which Debian does not package, on msgpack-c. */
#include <math.h>
#include <msgpack.h>

#include "client/gate/redis/scripts/lua_internal.h"

/* As in Redis: a table that lies deeper is packed as nil. */
#define DEPTH_MAX 16

static int append(void *buffer, const char *bytes, size_t size)
{
    luaL_addlstring(buffer, bytes, size);
    return 0;
}

/* Returns the number of entries of the table on top. *ret_array: its keys are 1 to that number. */
static size_t survey(lua_State *lua, bool *ret_array)
{
    lua_Number last = 0;
    size_t count = 0;
    *ret_array = true;
    for (lua_pushnil(lua); lua_next(lua, -2) != 0; lua_pop(lua, 1), count++) {
        const lua_Number key = lua_type(lua, -2) == LUA_TNUMBER ? lua_tonumber(lua, -2) : 0;
        *ret_array = *ret_array && key >= 1 && floor(key) == key;
        last = fmax(last, key);
    }
    *ret_array = *ret_array && last == (lua_Number)count;
    return count;
}

static void pop_value(lua_State *lua, msgpack_packer *packer, int depth);

static void pack_table(lua_State *lua, msgpack_packer *packer, int depth)
{
    bool array;
    luaL_checkstack(lua, 4, "in cmsgpack.pack");
    const size_t count = survey(lua, &array);
    if (array) {
        msgpack_pack_array(packer, count);
        for (size_t i = 1; i <= count; i++) {
            lua_rawgeti(lua, -1, (int)i);
            pop_value(lua, packer, depth + 1);
        }
        return;
    }
    msgpack_pack_map(packer, count);
    for (lua_pushnil(lua); lua_next(lua, -2) != 0;) {
        lua_pushvalue(lua, -2);
        pop_value(lua, packer, depth + 1);
        pop_value(lua, packer, depth + 1);
    }
}

static void pop_value(lua_State *lua, msgpack_packer *packer, int depth)
{
    const int type = lua_type(lua, -1);
    const lua_Number number = type == LUA_TNUMBER ? lua_tonumber(lua, -1) : 0;
    if (type == LUA_TSTRING) {
        const kv_slice text = script_slice(lua, -1);
        msgpack_pack_str_with_body(packer, text.data, text.size);
    } else if (type == LUA_TBOOLEAN) {
        (lua_toboolean(lua, -1) ? msgpack_pack_true : msgpack_pack_false)(packer);
    } else if (type == LUA_TTABLE && depth < DEPTH_MAX) {
        pack_table(lua, packer, depth);
    } else if (type != LUA_TNUMBER) {
        msgpack_pack_nil(packer);
    } else if (floor(number) == number && number >= -0x1p63 && number < 0x1p63) {
        msgpack_pack_int64(packer, (int64_t)number);
    } else if ((float)number == number) {
        msgpack_pack_float(packer, (float)number);
    } else {
        msgpack_pack_double(packer, number);
    }
    lua_pop(lua, 1);
}

/* The buffer grows on the stack of a thread of its own, so that it counts as the script's
 * memory. */
static int pack(lua_State *lua)
{
    const int count = lua_gettop(lua);
    luaL_argcheck(lua, count > 0, 0, "MessagePack pack needs input.");
    lua_State *room = lua_newthread(lua);
    luaL_Buffer buffer;
    msgpack_packer packer = {&buffer, append};
    luaL_buffinit(room, &buffer);
    for (int i = 1; i <= count; i++) {
        lua_pushvalue(lua, i);
        pop_value(lua, &packer, 0);
    }
    luaL_pushresult(&buffer);
    lua_xmove(room, lua, 1);
    return 1;
}

static void push_object(lua_State *lua, const msgpack_object *object)
{
    const msgpack_object_union *via = &object->via;
    luaL_checkstack(lua, 3, "too many return values at once; use unpack_one or unpack_limit");
    switch (object->type) {
    case MSGPACK_OBJECT_NIL:
        lua_pushnil(lua);
        return;
    case MSGPACK_OBJECT_BOOLEAN:
        lua_pushboolean(lua, via->boolean);
        return;
    case MSGPACK_OBJECT_POSITIVE_INTEGER:
        lua_pushnumber(lua, (lua_Number)via->u64);
        return;
    case MSGPACK_OBJECT_NEGATIVE_INTEGER:
        lua_pushnumber(lua, (lua_Number)via->i64);
        return;
    case MSGPACK_OBJECT_FLOAT32:
    case MSGPACK_OBJECT_FLOAT64:
        lua_pushnumber(lua, via->f64);
        return;
    case MSGPACK_OBJECT_STR:
        lua_pushlstring(lua, via->str.ptr, via->str.size);
        return;
    case MSGPACK_OBJECT_BIN:
        lua_pushlstring(lua, via->bin.ptr, via->bin.size);
        return;
    case MSGPACK_OBJECT_ARRAY:
        lua_newtable(lua);
        for (uint32_t i = 0; i < via->array.size; i++) {
            push_object(lua, &via->array.ptr[i]);
            lua_rawseti(lua, -2, (int)i + 1);
        }
        return;
    case MSGPACK_OBJECT_MAP:
        lua_newtable(lua);
        for (uint32_t i = 0; i < via->map.size; i++) {
            push_object(lua, &via->map.ptr[i].key);
            push_object(lua, &via->map.ptr[i].val);
            lua_rawset(lua, -3);
        }
        return;
    case MSGPACK_OBJECT_EXT:
        break;
    }
    luaL_error(lua, "Bad data format in input.");
}

/* Push up to `limit` values of argument 1 from an offset on. Returns the next offset, or -1 at the
 * end. */
static lua_Integer unpack_values(lua_State *lua, lua_Integer limit, lua_Integer offset)
{
    static msgpack_unpacked unpacked; /* each use frees the one before */
    size_t size, at = (size_t)offset;
    const char *bytes = luaL_checklstring(lua, 1, &size);
    if (offset < 0 || limit < 0 || at > size) {
        luaL_error(lua, "Invalid request to unpack with offset of %d and limit of %d.", (int)offset,
                   (int)limit);
    }
    lua_settop(lua, 1);
    for (; at < size && limit > 0; limit--) {
        const msgpack_unpack_return status = msgpack_unpack_next(&unpacked, bytes, size, &at);
        if (status != MSGPACK_UNPACK_SUCCESS) {
            luaL_error(lua, status == MSGPACK_UNPACK_CONTINUE ? "Missing bytes in input."
                                                              : "Bad data format in input.");
        }
        push_object(lua, &unpacked.data);
    }
    msgpack_unpacked_destroy(&unpacked);
    return at == size ? -1 : (lua_Integer)at;
}

static int unpack(lua_State *lua)
{
    (void)unpack_values(lua, INT32_MAX, 0);
    return lua_gettop(lua) - 1;
}

static int unpack_some(lua_State *lua, lua_Integer limit, lua_Integer offset)
{
    lua_pushinteger(lua, unpack_values(lua, limit, offset));
    lua_replace(lua, 1);
    return lua_gettop(lua);
}

static int unpack_one(lua_State *lua)
{
    return unpack_some(lua, 1, luaL_optinteger(lua, 2, 0));
}

static int unpack_limit(lua_State *lua)
{
    return unpack_some(lua, luaL_checkinteger(lua, 2), luaL_optinteger(lua, 3, 0));
}

int script_open_cmsgpack(lua_State *lua)
{
    static const luaL_Reg functions[] = {{"pack", pack},
                                         {"unpack", unpack},
                                         {"unpack_one", unpack_one},
                                         {"unpack_limit", unpack_limit},
                                         {NULL, NULL}};
    luaL_register(lua, "cmsgpack", functions);
    return 1;
}
