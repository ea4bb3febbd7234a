/* SPDX-License-Identifier: Apache-2.0 */
/* process: runs the scripts of one user, one at a time. Before it reads the first one, seccomp
 * leaves it only its socket and its memory. So a script that escapes from Lua can do no more than
 * any script of that user. [gate.md, GT27] */
#include <errno.h>
#include <gnutls/crypto.h>
#include <lualib.h>
#include <signal.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "client/gate/redis/scripts/lua_internal.h"
#include "multicast/base/limits.h"
#include "multicast/file/sandbox.h"
#include "multicast/wire/reader.h"

/* Beyond what the process has at its start: Lua's heap, frames, and the buffers of cjson. */
#define DATA_BYTES_MAX (6 * (size_t)SCRIPT_BYTES_MAX)

/* This limit on Lua's heap includes garbage, which one call of a library function can pile up. */
#define HEAP_BYTES_MAX (4 * (size_t)SCRIPT_BYTES_MAX)

/* Between two forced collections, so that a script near its limit does not only collect. */
#define GARBAGE_BYTES_MIN ((size_t)8 * 1024 * 1024)

/* With a larger heap or buffer, a script's garbage is freed before the next one starts. */
#define KEPT_BYTES_MAX (8 * 1024 * 1024)

#define READ_BYTES     (64 * 1024)

/* The prelude's functions stay at these stack indexes. */
enum { FIND = 1, RUN };

static struct {
    lua_State *lua;
    size_t heap_bytes;
    size_t collect_at; /* a heap above this size is collected and checked */
    struct kv_buffer input;
    struct redis_reply output; /* begins with room for a frame's header */
    uint16_t call_flags;
    bool aborted;
} process = {.collect_at = SCRIPT_BYTES_MAX};

void script_sha(kv_slice bytes, char ret[SCRIPT_SHA_BYTES + 1])
{
    uint8_t digest[SCRIPT_SHA_BYTES / 2] = {0};
    (void)gnutls_hash_fast(GNUTLS_DIG_SHA1, bytes.data, bytes.size, digest);
    sodium_bin2hex(ret, SCRIPT_SHA_BYTES + 1, digest, sizeof digest);
}

/* ---- Frames ---- */

static struct redis_reply *begin_frame(bool resp3)
{
    kv_buffer_clear(&process.output.bytes);
    kv_buffer_append(&process.output.bytes, &(struct script_frame){0}, sizeof(struct script_frame));
    process.output.resp3 = resp3;
    return &process.output;
}

static void send_frame(uint16_t kind, uint16_t flags)
{
    const struct kv_buffer *bytes = &process.output.bytes;
    const struct script_frame frame = {(uint32_t)(bytes->size - sizeof frame), kind, flags};
    memcpy(bytes->data, &frame, sizeof frame);
    for (size_t sent = 0; sent < bytes->size;) {
        const ssize_t size = write(STDIN_FILENO, bytes->data + sent, bytes->size - sent);
        if (size < 0 && errno != EINTR) {
            _exit(EXIT_SUCCESS);
        }
        sent += size < 0 ? 0 : (size_t)size;
    }
}

/* The gateway sends one at a time. A NUL follows the payload, which is valid until the next
 * frame. */
static struct script_frame receive_frame(kv_slice *ret_payload)
{
    struct kv_buffer *input = &process.input;
    struct script_frame frame = {0};
    kv_buffer_clear(input);
    while (input->size < sizeof frame + frame.size) {
        kv_buffer_reserve(input, READ_BYTES + 1);
        const ssize_t size = read(STDIN_FILENO, input->data + input->size, READ_BYTES);
        if (size == 0 || (size < 0 && errno != EINTR)) {
            _exit(EXIT_SUCCESS);
        }
        input->size += size < 0 ? 0 : (size_t)size;
        if (input->size >= sizeof frame) {
            memcpy(&frame, input->data, sizeof frame);
        }
    }
    input->data[input->size] = '\0';
    *ret_payload = kv_slice_of(input->data + sizeof frame, frame.size);
    return frame;
}

/* A script could catch an error of Lua's own, and go on to commit half of its work. */
[[noreturn]] static void exit_full(void)
{
    (void)begin_frame(/* resp3 */ false);
    send_frame(SCRIPT_FULL, 0);
    _exit(EXIT_FAILURE);
}

/* Only what survives a collection counts against the limit. */
static void collect_hook(lua_State *lua, lua_Debug *where)
{
    (void)where;
    lua_gc(lua, LUA_GCCOLLECT, 0);
    if (process.heap_bytes > SCRIPT_BYTES_MAX) {
        exit_full();
    }
    lua_sethook(lua, NULL, 0, 0);
    process.collect_at = MAX(SCRIPT_BYTES_MAX, process.heap_bytes + GARBAGE_BYTES_MIN);
}

/* Lua 5.1 cannot collect during an allocation, so that is left to the script's next instruction. */
static void *allocate(void *context, void *memory, size_t before, size_t size)
{
    (void)context;
    process.heap_bytes += size - before;
    if (size == 0) {
        free(memory);
        return NULL;
    }
    if (size > before && process.heap_bytes > process.collect_at && !process.aborted) {
        lua_sethook(process.lua, collect_hook, LUA_MASKCOUNT, 1);
    }
    memory = process.heap_bytes > HEAP_BYTES_MAX ? NULL : realloc(memory, size);
    if (memory == NULL) {
        exit_full();
    }
    return memory;
}

/* ---- The library `redis` ---- */

static int push_error(lua_State *lua, const char *text)
{
    lua_newtable(lua);
    lua_pushstring(lua, text);
    lua_setfield(lua, -2, "err");
    return 1;
}

static int raise_error(lua_State *lua, const char *text)
{
    (void)push_error(lua, text);
    return lua_error(lua);
}

/* After an abort this hook fails every instruction, so no pcall keeps the script alive. */
static void abort_hook(lua_State *lua, lua_Debug *where)
{
    (void)where;
    if (process.aborted) {
        (void)raise_error(lua, "ERR aborted");
    }
}

static int pcall(lua_State *lua)
{
    const int count = lua_gettop(lua);
    struct redis_reply *request = begin_frame(/* resp3 */ false);
    kv_slice reply;
    if (count == 0) {
        return push_error(lua, "ERR Please specify at least one argument for this redis lib call");
    }
    redis_array(request, (size_t)count);
    for (int i = 1; i <= count; i++) {
        if (lua_type(lua, i) == LUA_TNUMBER) {
            redis_double(request, lua_tonumber(lua, i));
        } else if (lua_type(lua, i) == LUA_TSTRING) {
            redis_bulk(request, script_slice(lua, i));
        } else {
            return push_error(lua,
                              "ERR Lua redis lib command arguments must be strings or integers");
        }
    }
    if (redis_reply_is_too_large(request)) {
        return push_error(lua, "ERR the command exceeds its limit of 4 MiB");
    }
    if (!process.aborted) {
        send_frame(SCRIPT_CALL, process.call_flags);
        process.aborted = receive_frame(&reply).kind == SCRIPT_ABORT;
    }
    if (process.aborted) {
        lua_sethook(lua, abort_hook, LUA_MASKCOUNT, 1);
        return raise_error(lua, "ERR aborted");
    }
    lua_settop(lua, 0);
    script_push_reply(lua, &reply);
    return 1;
}

static int call(lua_State *lua)
{
    (void)pcall(lua);
    if (lua_istable(lua, -1)) {
        lua_getfield(lua, -1, "err");
        const bool failed = !lua_isnil(lua, -1);
        lua_pop(lua, 1);
        return failed ? lua_error(lua) : 1;
    }
    return 1;
}

static int sha1hex(lua_State *lua)
{
    char sha[SCRIPT_SHA_BYTES + 1];
    if (lua_gettop(lua) != 1) {
        return raise_error(lua, "ERR wrong number of arguments");
    }
    script_sha(script_slice(lua, 1), sha);
    lua_pushstring(lua, sha);
    return 1;
}

static int setresp(lua_State *lua)
{
    const lua_Integer version = lua_tointeger(lua, 1);
    if (version != 2 && version != 3) {
        return raise_error(lua, "ERR RESP version must be 2 or 3.");
    }
    process.call_flags =
        (process.call_flags & SCRIPT_READ_ONLY) | (version == 3 ? SCRIPT_RESP3 : 0);
    return 0;
}

/* This replaces Lua's unpack, whose count of results can overflow (CVE-2025-46817). */
static int unpack(lua_State *lua)
{
    luaL_checktype(lua, 1, LUA_TTABLE);
    const int64_t first = (int)luaL_optinteger(lua, 2, 1);
    const int64_t last = (int)luaL_optinteger(lua, 3, (lua_Integer)lua_objlen(lua, 1));
    const int64_t count = MAX(last - first + 1, 0);
    if (count > INT_MAX || !lua_checkstack(lua, (int)count)) {
        return luaL_error(lua, "too many results to unpack");
    }
    for (int64_t i = first; i <= last; i++) {
        lua_rawgeti(lua, 1, (int)i);
    }
    return (int)count;
}

/* ---- Scripts ---- */

/* Only Debian has headers for these modules. Without one, the prelude finds nil in its place. */
int luaopen_bit(lua_State *lua);
int luaopen_cjson(lua_State *lua);

#ifdef GATE_WITHOUT_BIT
int luaopen_bit(lua_State *lua)
{
    (void)lua;
    return 0;
}
#endif

#ifdef GATE_WITHOUT_CJSON
int luaopen_cjson(lua_State *lua)
{
    (void)lua;
    return 0;
}
#endif

static bool open_lua(lua_State *lua)
{
    static const char prelude[] = {
#embed "prelude.lua"
    };
    static const luaL_Reg redis[] = {
        {"call", call}, {"pcall", pcall}, {"sha1hex", sha1hex}, {"setresp", setresp}, {NULL, NULL}};
    static const lua_CFunction libraries[] = {
        luaopen_base,  luaopen_table, luaopen_string,       luaopen_math,
        luaopen_debug, luaopen_bit,   script_open_cmsgpack, script_open_struct};
    for (size_t i = 0; i < sizeof libraries / sizeof *libraries; i++) {
        lua_pushcfunction(lua, libraries[i]);
        lua_call(lua, 0, 0);
    }
    lua_register(lua, "unpack", unpack);
    if (luaL_loadbuffer(lua, prelude, sizeof prelude, "=prelude") != 0) {
        return false;
    }
    luaL_register(lua, "redis", redis);
    lua_pushcfunction(lua, luaopen_cjson);
    lua_call(lua, 0, 1);
    return lua_pcall(lua, 2, 2, 0) == 0;
}

static void push_word(lua_State *lua, struct wire_reader *reader)
{
    const kv_slice word = wire_read_bytes(reader, KV_VALUE_BYTES_MAX);
    lua_pushlstring(lua, (const char *)word.data, word.size);
}

static void push_words(lua_State *lua, struct wire_reader *reader, uint64_t most)
{
    lua_newtable(lua);
    for (uint32_t i = 1; i <= most && wire_reader_rest(reader) > 0; i++) {
        push_word(lua, reader);
        lua_rawseti(lua, -2, (int)i);
    }
}

/* Leaves the reply on top. Returns whether the script could be compiled. */
static bool run_script(lua_State *lua, uint16_t flags, kv_slice payload)
{
    enum { SHA = RUN + 1, CHUNK };
    struct wire_reader reader = wire_reader_of(payload);
    push_word(lua, &reader);
    lua_pushvalue(lua, FIND);
    lua_pushvalue(lua, SHA);
    push_word(lua, &reader);
    lua_call(lua, 2, 2);
    process.call_flags = lua_toboolean(lua, -1) ? SCRIPT_READ_ONLY : 0;
    lua_pop(lua, 1);
    if (!lua_isfunction(lua, CHUNK)) {
        return false;
    }
    if ((flags & SCRIPT_ONLY_COMPILE) != 0) {
        lua_pushvalue(lua, SHA);
        return true;
    }
    lua_pushvalue(lua, RUN);
    lua_pushvalue(lua, CHUNK);
    lua_pushvalue(lua, SHA);
    push_words(lua, &reader, wire_read_uint(&reader, UINT32_MAX));
    push_words(lua, &reader, UINT32_MAX);
    (void)lua_pcall(lua, 4, 1, 0); /* This fails only if the script was aborted. */
    return true;
}

static void serve(lua_State *lua)
{
    kv_slice payload;
    const uint16_t flags = receive_frame(&payload).flags;
    const bool compiled = run_script(lua, flags, payload);
    struct redis_reply *reply = begin_frame((flags & SCRIPT_RESP3) != 0);
    script_pop_reply(lua, (process.call_flags & SCRIPT_RESP3) != 0, reply);
    const bool too_large = redis_reply_is_too_large(reply);
    if (too_large) {
        (void)begin_frame(/* resp3 */ false);
    }
    send_frame(SCRIPT_DONE, (compiled ? SCRIPT_COMPILED : 0) | (too_large ? SCRIPT_TOO_LARGE : 0));
    process.aborted = false;
    process.collect_at = SCRIPT_BYTES_MAX;
    lua_sethook(lua, NULL, 0, 0);
    lua_settop(lua, RUN);
    lua_gc(lua, process.heap_bytes > KEPT_BYTES_MAX ? LUA_GCCOLLECT : LUA_GCRESTART, 0);
    if (process.input.capacity + process.output.bytes.capacity > KEPT_BYTES_MAX) {
        kv_buffer_close(&process.input);
        kv_buffer_close(&process.output.bytes);
    }
}

int script_process_main(void)
{
    kv_slice payload;
    (void)prctl(PR_SET_NAME, "kvgate-lua");
    (void)prctl(PR_SET_PDEATHSIG, SIGKILL); /* a script that loops would not notice */
    srand(randombytes_random());
    lua_State *lua = lua_newstate(allocate, NULL);
    process.lua = lua;
    if (lua != NULL && open_lua(lua) && sandbox_enter(DATA_BYTES_MAX)) {
        for (;;) {
            serve(lua);
        }
    }
    for (;;) {
        (void)receive_frame(&payload);
        redis_error(begin_frame(/* resp3 */ false),
                    "ERR scripts are not available: the gateway could not confine Lua, which needs "
                    "seccomp");
        send_frame(SCRIPT_DONE, 0);
    }
}
