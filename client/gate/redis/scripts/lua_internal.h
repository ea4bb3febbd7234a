/* SPDX-License-Identifier: Apache-2.0 */
/* lua_internal: what the files of a Lua process share.
 *
 *   process.c   confines the process, and runs scripts
 *   values.c    replies of Redis as Lua values, and back
 *   cmsgpack.c  Redis' MessagePack library
 *   struct.c    its library for binary records
 *   prelude.lua the globals that a script sees
 *
 * Lua errors unwind by longjmp, so these functions hold no memory but Lua's, or static buffers. */
#ifndef CLIENT_GATE_REDIS_LUA_INTERNAL_H
#define CLIENT_GATE_REDIS_LUA_INTERNAL_H

#include <lauxlib.h>
#include <lua.h>

#include "client/gate/redis/scripts/frame.h"

/* Take one reply off *resp, and push it. */
void script_push_reply(lua_State *lua, kv_slice *resp);

/* Pop a value and append it. `resp3`: the script has called redis.setresp(3). */
void script_pop_reply(lua_State *lua, bool resp3, struct redis_reply *reply);

int script_open_cmsgpack(lua_State *lua);
int script_open_struct(lua_State *lua);

/* Return the string or number at a stack index. The slice is valid while it is on the stack. */
static inline kv_slice script_slice(lua_State *lua, int index)
{
    size_t size = 0;
    const char *bytes = lua_tolstring(lua, index, &size);
    return kv_slice_of(bytes, size);
}

#endif
