/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the JSON of Lua procedures. Whatever is read can be written, and what is written gives the
 * same text again. jansson must agree on what is JSON. */
#include <jansson.h>
#include <string.h>

#include "multicast/base/assert.h"
#include "partition/calls/lua/lua_json.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static bool is_json(kv_slice text)
{
    json_error_t error;
    if (text.size >= 3 && memcmp(text.data, "\xef\xbb\xbf", 3) == 0) {
        text = kv_slice_of(text.data + 3, text.size - 3);
    }
    json_t *value =
        json_loadb((const char *)text.data, text.size, JSON_DECODE_ANY | JSON_ALLOW_NUL, &error);
    const bool is_valid = value != NULL || json_error_code(&error) == json_error_null_byte_in_key;
    json_decref(value);
    return is_valid;
}

static void check_round_trip(lua_State *lua)
{
    struct lua_json_error error;
    struct kv_buffer first = {0};
    kv_slice text;
    if (!lua_json_write(lua, 1, &text, &error)) {
        KV_ASSERT(error.is_too_large);
        return;
    }
    kv_buffer_append(&first, text.data, text.size);
    const bool is_read = lua_json_push(lua, kv_buffer_slice(&first), &error);
    KV_ASSERT(is_read && is_json(text));
    const bool is_written = lua_json_write(lua, 2, &text, &error);
    KV_ASSERT(is_written && lua_gettop(lua) == 2 && kv_slice_equal(text, kv_buffer_slice(&first)));
    kv_buffer_close(&first);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct lua_json_error error;
    lua_State *lua = luaL_newstate();
    lua_json_open(lua);
    const bool is_read = lua_json_push(lua, kv_slice_of(data, size), &error);
    KV_ASSERT(lua_gettop(lua) == is_read);
    if (is_read) {
        KV_ASSERT(is_json(kv_slice_of(data, size)));
        check_round_trip(lua);
    }
    lua_close(lua);
    return 0;
}
