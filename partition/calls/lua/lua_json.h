/* SPDX-License-Identifier: Apache-2.0 */
/* lua_json: JSON as Lua values, and back. It works directly on Lua's stack, because a tree in
 * between would double the time of a call.
 *
 * LP20 No value becomes another in silence. An integer keeps its 64 bits, a float stays a float,
 *      and an empty object stays an object. What the other side cannot express is an error, also a
 *      number that a float would round. There are two exceptions. Null is nil outside an array.
 *      A number of 16 or 17 digits is taken for a printed float, whose last digits may change,
 *      unless it is large enough to be an exact amount.
 *
 * Errors. Bad input gives false and a reason, and leaves the stack as it was. A lack of memory is
 * raised as a Lua error. No metamethod is called.
 *
 * Threads. One for the whole process, with the C locale.
 *
 * Tests. tests/unit/calls/test_lua_calls.c, tests/fuzz/fuzz_lua_json.c */
#ifndef PARTITION_CALLS_LUA_LUA_JSON_H
#define PARTITION_CALLS_LUA_LUA_JSON_H

#include <lauxlib.h>

#include "multicast/base/bytes.h"

/* Arrays and objects inside one another. This also ends a table that contains itself. */
#define LUA_JSON_DEPTH_MAX   100
#define LUA_JSON_ERROR_BYTES 256

struct lua_json_error {
    char text[LUA_JSON_ERROR_BYTES]; /* a clause, such as "it ends too early" */
    bool is_too_large;               /* the text to write, or a number that was read */
};

/* Prepare an interpreter for the functions below. */
void lua_json_open(lua_State *lua);

/* Push the value of a JSON text, which may have a byte order mark. */
bool lua_json_push(lua_State *lua, kv_slice text, struct lua_json_error *error);

/* Write a value as at most KV_VALUE_BYTES_MAX of JSON, with the keys of objects in ascending order.
 * The text is valid until the next call of this function. */
bool lua_json_write(lua_State *lua, int index, kv_slice *ret, struct lua_json_error *error);

/* Push the value that stands for null in an array; and an empty table that is an object. */
void lua_json_push_null(lua_State *lua);
void lua_json_push_object(lua_State *lua);
/* Return whether a table came from an object, or from lua_json_push_object. */
bool lua_json_is_object(lua_State *lua, int index);

/* Return whether a table seems to have values that only its metatable gives. */
bool lua_json_hides_values(lua_State *lua, int index);

/* Return the size of the UTF-8 character that some bytes begin with, or 0 if it is invalid. */
size_t lua_json_character_size(const uint8_t *at, const uint8_t *end);

#endif
