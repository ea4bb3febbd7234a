/* SPDX-License-Identifier: Apache-2.0 */
/* lua_kv: the table `kv`, and `print` (docs/reference/lua.md).
 *
 * An exchange with the node costs more than most calls do. So writes are only queued, and a table
 * keeps the bytes of each row that the call has read or written. */
#include <string.h>
#include <sys/param.h>

#include "multicast/base/assert.h"
#include "partition/calls/lua/lua_internal.h"
#include "partition/calls/lua/lua_json.h"
#include "partition/command/call.h"
#include "partition/command/needs.h"

/* A function's first upvalue says in which form it takes and gives values. */
enum form { AS_JSON, AS_BYTES };

/* The registry has the known rows under this variable's address: key -> bytes, or false. */
static struct {
    bool runs, is_try;
    bool has_requests; /* Requests for rows are queued. */
    bool uses_time;
    uint8_t tag[WIRE_TAG_BYTES_MAX];
    size_t tag_size;
    const struct lua_frame *caller;
    uint64_t now_ms;
    size_t printed_bytes;
} call;

/* The registry has the program's reach under this variable's address, unless that is empty. */
static const char reach_key;

/* ---- Names ---- */

static kv_slice string_at(lua_State *lua, int index)
{
    size_t size = 0;
    const char *text = luaL_checklstring(lua, index, &size);
    return kv_slice_of(text, size);
}

static void push_slice(lua_State *lua, kv_slice bytes)
{
    lua_pushlstring(lua, (const char *)bytes.data, bytes.size);
}

static void require_call(lua_State *lua)
{
    if (!call.runs) {
        luaL_error(lua, "the file's top level cannot use the store; do that in a procedure");
    }
}

/* A float is refused, because 7.0 would name another row than 7. */
static kv_slice name_at(lua_State *lua, int index)
{
    require_call(lua);
    if (lua_type(lua, index) != LUA_TSTRING && !lua_isinteger(lua, index)) {
        luaL_error(lua, "a name must be a string or an integer, but this one is %s%s",
                   lua_isnumber(lua, index) ? "a float" : luaL_typename(lua, index),
                   index == 1 && lua_istable(lua, index) ? "; write 'kv.' and not 'kv:'" : "");
    }
    const kv_slice name = string_at(lua, index);
    if (memchr(name.data, '\0', name.size) != NULL) {
        luaL_error(lua, "a name cannot have a zero byte");
    }
    return name;
}

/* Push the key of the name at an index, and return it. */
static kv_slice push_key(lua_State *lua, int index)
{
    char key[KV_KEY_BYTES_MAX];
    const kv_slice name = name_at(lua, index);
    const size_t added = name.data[0] == '{' ? 0 : call.tag_size;
    if (added + name.size > KV_KEY_BYTES_MAX) {
        luaL_error(lua, "a tag and a name together may have at most 480 bytes");
    }
    memcpy(mempcpy(key, call.tag, added), name.data, name.size);
    lua_pushlstring(lua, key, added + name.size);
    return string_at(lua, -1);
}

/* ---- Reading ---- */

static enum form form_of(lua_State *lua)
{
    return (enum form)lua_tointeger(lua, lua_upvalueindex(1));
}

/* Push the table of known rows, and return its index. */
static int push_known(lua_State *lua)
{
    require_call(lua);
    lua_rawgetp(lua, LUA_REGISTRYINDEX, &call);
    return lua_gettop(lua);
}

static void learn_row(lua_State *lua, int known, const struct lua_frame *row)
{
    push_slice(lua, row->first);
    if (row->number != 0) {
        push_slice(lua, row->second);
    } else {
        lua_pushboolean(lua, false);
    }
    lua_rawset(lua, known);
}

static void push_value(lua_State *lua, const char *name, kv_slice bytes, enum form form)
{
    struct lua_json_error error;
    if (form == AS_BYTES) {
        push_slice(lua, bytes);
    } else if (!lua_json_push(lua, bytes, &error)) {
        luaL_error(lua,
                   "the row '%s' %s: %s; read it with kv.get_bytes, or list it with {bytes = true}",
                   name, error.is_too_large ? "does not fit Lua's numbers" : "is not valid JSON",
                   error.text);
    }
}

/* Queue a request for the row of the name on top of the stack, unless it is known. */
static void maybe_request(lua_State *lua, int known)
{
    const kv_slice key = push_key(lua, -1);
    lua_pushvalue(lua, -1);
    const bool is_known = lua_rawget(lua, known) != LUA_TNIL;
    /* The frames of one kv.get must fit into a message. */
    const struct lua_frame *kept = is_known || child_is_crowded() ? NULL : rows_find(key);
    if (kept != NULL) {
        child_tell(*kept);
        learn_row(lua, known, kept);
    } else if (!is_known) {
        call.has_requests = true;
        child_tell((struct lua_frame){LUA_FRAME_GET, .first = key});
    }
    lua_pop(lua, 2);
}

static void fetch_requested(lua_State *lua, int known)
{
    if (!call.has_requests) {
        child_maybe_flush();
        return;
    }
    call.has_requests = false;
    struct wire_reader rows = child_ask();
    for (struct lua_frame row; lua_frame_read(&rows, &row);) {
        rows_keep(row.first, row.second, row.number != 0);
        learn_row(lua, known, &row);
    }
}

/* Replace the name on top of the stack with the value of its known row. */
static void to_value(lua_State *lua, int known)
{
    const int name = lua_gettop(lua);
    (void)push_key(lua, name);
    if (lua_rawget(lua, known) == LUA_TSTRING) {
        push_value(lua, lua_tostring(lua, name), string_at(lua, -1), form_of(lua));
    } else {
        lua_pushnil(lua);
    }
    lua_replace(lua, name);
    lua_settop(lua, name);
}

/* Return the length of the list of names at index 1. */
static lua_Integer check_names(lua_State *lua)
{
    lua_Integer count = 0;
    for (lua_pushnil(lua); count <= KV_SCAN_ROWS_MAX && lua_next(lua, 1) != 0; lua_pop(lua, 1)) {
        count++;
    }
    luaL_argcheck(lua, count <= KV_SCAN_ROWS_MAX, 1, "a list may have at most 1000 names");
    for (lua_Integer i = 1; i <= count; i++) {
        luaL_argcheck(lua, lua_rawgeti(lua, 1, i) != LUA_TNIL, 1, "the list of names has a gap");
        (void)push_key(lua, -1);
        lua_pop(lua, 2);
    }
    return count;
}

static int get_many(lua_State *lua, int known)
{
    const lua_Integer count = check_names(lua);
    for (lua_Integer i = 1; i <= count; i++) {
        lua_rawgeti(lua, 1, i);
        maybe_request(lua, known);
        lua_pop(lua, 1);
    }
    fetch_requested(lua, known);
    lua_createtable(lua, 0, (int)count);
    for (lua_Integer i = 1; i <= count; i++) {
        lua_rawgeti(lua, 1, i);
        lua_pushvalue(lua, -1);
        to_value(lua, known);
        lua_rawset(lua, -3);
    }
    return 1;
}

static int on_get(lua_State *lua)
{
    lua_settop(lua, 1);
    const int known = push_known(lua);
    if (lua_istable(lua, 1)) {
        return get_many(lua, known);
    }
    lua_pushvalue(lua, 1);
    maybe_request(lua, known);
    fetch_requested(lua, known);
    to_value(lua, known);
    return 1;
}

static int on_ttl_ms(lua_State *lua)
{
    struct lua_frame row = {0};
    lua_settop(lua, 1);
    const kv_slice key = push_key(lua, 1);
    fetch_requested(lua, push_known(lua));
    child_tell((struct lua_frame){LUA_FRAME_TTL, .first = key});
    struct wire_reader rows = child_ask();
    if (lua_frame_read(&rows, &row) && (int64_t)row.number >= 0) {
        lua_pushinteger(lua, (lua_Integer)row.number);
    } else {
        lua_pushnil(lua);
    }
    return 1;
}

/* ---- Writing ---- */

/* The stack ends with the key, and its bytes or false. `frame` has its kind and number. */
static int write_row(lua_State *lua, struct lua_frame frame)
{
    const int key = lua_gettop(lua) - 1;
    const bool exists = lua_toboolean(lua, key + 1);
    const int known = push_known(lua);
    lua_pushvalue(lua, key);
    lua_pushvalue(lua, key + 1);
    lua_rawset(lua, known);
    frame.first = string_at(lua, key);
    frame.second = exists ? string_at(lua, key + 1) : (kv_slice){0};
    child_tell(frame);
    child_maybe_flush();
    return 0;
}

/* Return the kind and number of the frame for a put whose options are at index 3. */
static struct lua_frame read_put_options(lua_State *lua)
{
    lua_Integer ttl_ms = 0;
    bool keeps_ttl = false;
    if (lua_isnil(lua, 3)) {
        return (struct lua_frame){LUA_FRAME_PUT, .number = 1};
    }
    luaL_argcheck(lua, lua_istable(lua, 3), 3,
                  "the options must be a table, such as {ttl_ms = 1000}; put parentheses around a "
                  "call with several results, as in (s:gsub(...))");
    for (lua_pushnil(lua); lua_next(lua, 3) != 0; lua_pop(lua, 1)) {
        const char *name = lua_type(lua, -2) == LUA_TSTRING ? lua_tostring(lua, -2) : "";
        if (strcmp(name, "ttl_ms") == 0) {
            ttl_ms = lua_tointeger(lua, -1);
            luaL_argcheck(lua, ttl_ms >= 1 && (uint64_t)ttl_ms <= WIRE_TTL_MS_MAX, 3,
                          "ttl_ms must be a whole number, from 1 ms to 136 years");
        } else {
            luaL_argcheck(lua, strcmp(name, "keep_ttl") == 0, 3,
                          "the options are ttl_ms and keep_ttl");
            luaL_argcheck(lua, lua_isboolean(lua, -1), 3, "keep_ttl must be true or false");
            keeps_ttl = lua_toboolean(lua, -1);
        }
    }
    luaL_argcheck(lua, !keeps_ttl || ttl_ms == 0, 3, "give either ttl_ms or keep_ttl, not both");
    return keeps_ttl || ttl_ms > 0
               ? (struct lua_frame){LUA_FRAME_PUT_EXPIRING, .number = (uint64_t)ttl_ms}
               : (struct lua_frame){LUA_FRAME_PUT, .number = 1};
}

static int on_put(lua_State *lua)
{
    struct lua_json_error error;
    kv_slice bytes;
    lua_settop(lua, 3);
    const char *key = (const char *)push_key(lua, 1).data;
    const struct lua_frame frame = read_put_options(lua);
    luaL_argcheck(lua, !lua_isnil(lua, 2), 2, "the value is nil; use kv.remove to remove a row");
    if (form_of(lua) == AS_BYTES) {
        luaL_checktype(lua, 2, LUA_TSTRING);
        if (lua_rawlen(lua, 2) > KV_VALUE_BYTES_MAX) {
            child_fail(LUA_FRAME_LIMIT, "a value may have at most 1 MiB");
        }
        lua_pushvalue(lua, 2);
    } else if (lua_json_write(lua, 2, &bytes, &error)) {
        push_slice(lua, bytes);
    } else if (error.is_too_large) {
        child_fail(LUA_FRAME_LIMIT, "a value may have at most 1 MiB");
    } else {
        return luaL_error(lua, "the value for '%s' cannot be JSON: %s", key, error.text);
    }
    return write_row(lua, frame);
}

static int on_remove(lua_State *lua)
{
    lua_settop(lua, 1);
    (void)push_key(lua, 1);
    lua_pushboolean(lua, false);
    return write_row(lua, (struct lua_frame){LUA_FRAME_PUT, .number = 0});
}

/* The sum is not known here, so a later read asks the node for it. */
static int on_add(lua_State *lua)
{
    int is_integer = 0;
    lua_settop(lua, 2);
    const kv_slice key = push_key(lua, 1);
    const lua_Integer amount =
        lua_type(lua, 2) == LUA_TNUMBER ? lua_tointegerx(lua, 2, &is_integer) : 0;
    luaL_argcheck(lua, is_integer, 2, "the amount must be an integer");
    const int known = push_known(lua);
    lua_pushvalue(lua, known - 1);
    lua_pushnil(lua);
    lua_rawset(lua, known);
    child_tell((struct lua_frame){LUA_FRAME_ADD, key, .number = (uint64_t)amount});
    child_maybe_flush();
    return 0;
}

/* ---- Listing ---- */

struct listing {
    kv_slice prefix, after, before; /* A bound has no data if it is not given. */
    lua_Integer limit;
    bool is_reversed;
    enum form form;
};

/* Return a name without the call's tag, if it is a whole key. */
static kv_slice own_name_at(lua_State *lua, int index)
{
    const kv_slice key = push_key(lua, index);
    if (key.size < call.tag_size || memcmp(key.data, call.tag, call.tag_size) != 0) {
        luaL_error(lua, "kv.list lists only rows of the call's own tag, and not '%s'", key.data);
    }
    return kv_slice_of(key.data + call.tag_size, key.size - call.tag_size);
}

/* The stack ends with an option's name and its value. */
static void read_option(lua_State *lua, struct listing *listing)
{
    const char *name = lua_type(lua, -2) == LUA_TSTRING ? lua_tostring(lua, -2) : "";
    if (strcmp(name, "limit") == 0) {
        int is_integer = 0;
        listing->limit = lua_tointegerx(lua, -1, &is_integer);
        luaL_argcheck(lua, is_integer && listing->limit >= 0 && listing->limit <= KV_SCAN_ROWS_MAX,
                      2, "the limit must be an integer from 0 to 1000");
    } else if (strcmp(name, "reverse") == 0) {
        listing->is_reversed = lua_toboolean(lua, -1);
    } else if (strcmp(name, "bytes") == 0) {
        listing->form = lua_toboolean(lua, -1) ? AS_BYTES : AS_JSON;
    } else if (strcmp(name, "after") == 0 || strcmp(name, "before") == 0) {
        *(name[0] == 'a' ? &listing->after : &listing->before) = own_name_at(lua, -1);
        lua_insert(lua, -3); /* The key stays on the stack. */
    } else {
        luaL_argerror(lua, 2, "the options are limit, reverse, after, before and bytes");
    }
}

/* Return the first name after all that begin with a prefix, or nothing if there is none. */
static kv_slice name_after_all(kv_slice prefix, uint8_t room[KV_KEY_BYTES_MAX])
{
    size_t size = prefix.size;
    memcpy(room, prefix.data, size);
    while (size > 0 && room[size - 1] == UINT8_MAX) {
        size--;
    }
    if (size > 0) {
        room[size - 1]++;
    }
    return kv_slice_of(room, size);
}

/* Queue the request for a listing, or return false if its range is empty. */
static bool request_listing(const struct listing *listing, lua_Integer limit)
{
    uint8_t rooms[2][KV_KEY_BYTES_MAX];
    kv_slice from = listing->prefix;
    kv_slice to = name_after_all(listing->prefix, rooms[0]);
    kv_slice bound = listing->is_reversed ? listing->after : listing->before;
    if (bound.data != NULL) {
        to = to.size == 0 || kv_slice_compare(bound, to) < 0 ? bound : to;
        if (bound.size == 0) {
            return false;
        }
    }
    bound = listing->is_reversed ? listing->before : listing->after;
    if (bound.data != NULL) {
        if (call.tag_size + bound.size < KV_KEY_BYTES_MAX) {
            *(uint8_t *)mempcpy(rooms[1], bound.data, bound.size) = 1;
            bound = kv_slice_of(rooms[1], bound.size + 1);
        } else {
            bound = name_after_all(bound, rooms[1]);
        }
        from = kv_slice_compare(bound, from) > 0 ? bound : from;
        if (bound.size == 0) {
            return false;
        }
    }
    child_tell((struct lua_frame){listing->is_reversed ? LUA_FRAME_LIST_BACK : LUA_FRAME_LIST, from,
                                  to, .number = (uint64_t)limit});
    return true;
}

/* Append a row to the list on top of the stack. A name that begins with a brace is given as a whole
 * key, so that kv.get finds the same row. */
static void add_listed(lua_State *lua, const struct lua_frame *row, enum form form)
{
    const bool needs_tag = row->first.size > 0 && row->first.data[0] == '{';
    lua_createtable(lua, 0, 2);
    push_slice(lua, row->first);
    if (needs_tag) {
        push_slice(lua, kv_slice_of(call.tag, call.tag_size));
        lua_insert(lua, -2);
        lua_concat(lua, 2);
    }
    push_value(lua, lua_tostring(lua, -1), row->second, form);
    lua_setfield(lua, -3, "value");
    lua_setfield(lua, -2, "name");
    lua_rawseti(lua, -2, (lua_Integer)lua_rawlen(lua, -2) + 1);
}

/* Without a limit, a listing that may be incomplete is an error. */
static int on_list(lua_State *lua)
{
    struct listing listing = {.limit = -1};
    lua_settop(lua, 2);
    if (lua_isnil(lua, 1)) {
        lua_pushliteral(lua, "");
        lua_replace(lua, 1);
    }
    listing.prefix = own_name_at(lua, 1);
    if (!lua_isnil(lua, 2)) {
        luaL_checktype(lua, 2, LUA_TTABLE);
        for (lua_pushnil(lua); lua_next(lua, 2) != 0; lua_pop(lua, 1)) {
            read_option(lua, &listing);
        }
    }
    /* A kv.get that ran out of memory may have left requests, whose rows are not the listing's. */
    fetch_requested(lua, push_known(lua));
    lua_newtable(lua);
    if (!request_listing(&listing, listing.limit < 0 ? KV_SCAN_ROWS_MAX : listing.limit)) {
        return 1;
    }
    struct wire_reader rows = child_ask();
    for (struct lua_frame row; lua_frame_read(&rows, &row);) {
        add_listed(lua, &row, listing.form);
    }
    if (listing.limit < 0 && lua_rawlen(lua, -1) == KV_SCAN_ROWS_MAX) {
        return luaL_error(lua, "kv.list has found 1000 rows or more; give it a limit, and continue "
                               "with the option 'after'");
    }
    return 1;
}

/* ---- The rest ---- */

static int on_refuse(lua_State *lua)
{
    require_call(lua);
    struct lua_json_error error;
    const bool is_table = lua_istable(lua, 1);
    kv_slice why = is_table ? (kv_slice){0} : string_at(lua, 1);
    const bool fits =
        is_table ? lua_json_write(lua, 1, &why, &error) : why.size <= KV_VALUE_BYTES_MAX;
    if (!fits && is_table && !error.is_too_large) {
        return luaL_error(lua, "the refusal cannot be JSON: %s", error.text);
    }
    if (!fits) {
        child_fail(LUA_FRAME_LIMIT, "a refusal may have at most 1 MiB");
    }
    child_finish(is_table ? LUA_FRAME_REFUSE_JSON : LUA_FRAME_REFUSE, why);
}

static kv_slice signal_at(lua_State *lua, int index)
{
    const kv_slice name = name_at(lua, index);
    luaL_argcheck(lua, name.size > 0 && name.size <= WIRE_NAME_BYTES_MAX, index,
                  "a signal's name must have 1 to 64 bytes");
    return name;
}

static int on_wait(lua_State *lua)
{
    child_finish(LUA_FRAME_WAIT, signal_at(lua, 1));
}

static int on_signal(lua_State *lua)
{
    const kv_slice name = signal_at(lua, 1);
    const lua_Integer count = luaL_optinteger(lua, 2, 1);
    luaL_argcheck(lua, count >= 0, 2, "the number of calls to wake cannot be negative");
    child_tell((struct lua_frame){LUA_FRAME_SIGNAL, name, .number = (uint64_t)count});
    child_maybe_flush();
    return 0;
}

static int on_now_ms(lua_State *lua)
{
    require_call(lua);
    if (!call.uses_time) {
        call.uses_time = true;
        child_tell((struct lua_frame){.kind = LUA_FRAME_TIME});
    }
    lua_pushinteger(lua, (lua_Integer)call.now_ms);
    return 1;
}

static int on_tag(lua_State *lua)
{
    require_call(lua);
    push_slice(lua, kv_slice_of(call.tag, call.tag_size));
    return 1;
}

/* [GR2] For an unknown caller, nil would make a secured cluster look open. */
static int on_user(lua_State *lua)
{
    require_call(lua);
    if (call.caller->number != 0) {
        return luaL_error(lua, "kv.user needs a user's certificate instead of a node's; "
                               "call again as a user");
    }
    if (call.caller->first.size > 0) {
        push_slice(lua, call.caller->first);
    } else {
        lua_pushnil(lua);
    }
    return 1;
}

kv_slice library_reach(lua_State *lua)
{
    const bool has_reach = lua_rawgetp(lua, LUA_REGISTRYINDEX, &reach_key) == LUA_TSTRING;
    const kv_slice reach = has_reach ? string_at(lua, -1) : (kv_slice){0};
    lua_pop(lua, 1);
    return reach;
}

/* A key has a tag only if the closing brace comes early enough, and not at once. */
static bool may_begin_tagged_key(kv_slice prefix)
{
    const bool is_open = prefix.size < WIRE_TAG_BYTES_MAX && prefix.data[0] == '{' &&
                         memchr(prefix.data, '}', prefix.size) == NULL;
    const uint8_t *end = memchr(prefix.data, '}', MIN(prefix.size, WIRE_TAG_BYTES_MAX));
    return (is_open || (prefix.data[0] == '{' && end != NULL && end > prefix.data + 1)) &&
           prefix.size <= KV_KEY_BYTES_MAX && memchr(prefix.data, '\0', prefix.size) == NULL;
}

/* [FK1] Only the top level may say what its calls can find, so no argument can widen that. */
static int on_borrow(lua_State *lua)
{
    const int count = lua_gettop(lua);
    const kv_slice before = library_reach(lua);
    luaL_Buffer list;
    if (call.runs) {
        return luaL_error(lua, "kv.borrow belongs at the file's top level; move it there, and give "
                               "it a prefix of the keys that the procedure may use");
    }
    luaL_checktype(lua, 1, LUA_TSTRING);
    luaL_buffinit(lua, &list);
    luaL_addlstring(&list, (const char *)before.data, before.size);
    for (int i = 1; i <= count; i++) {
        const kv_slice prefix = string_at(lua, i);
        const uint8_t head[] = {WIRE_NEED_REACH, (uint8_t)prefix.size, (uint8_t)(prefix.size >> 8)};
        luaL_argcheck(
            lua, may_begin_tagged_key(prefix), i,
            "no key with a tag begins so; write \"{shop}till\", \"{shop}\" or \"{shop:\"");
        luaL_addlstring(&list, (const char *)head, sizeof head);
        luaL_addlstring(&list, (const char *)prefix.data, prefix.size);
    }
    if (luaL_bufflen(&list) > WIRE_REACH_BYTES_MAX) {
        return luaL_error(lua, "the arguments of kv.borrow may have 4 KiB together; give a prefix "
                               "instead of many keys");
    }
    luaL_pushresult(&list);
    lua_rawsetp(lua, LUA_REGISTRYINDEX, &reach_key);
    return 0;
}

static int on_object(lua_State *lua)
{
    lua_json_push_object(lua);
    return 1;
}

/* A table is shown as JSON if it can be. */
static int on_print(lua_State *lua)
{
    const int count = lua_gettop(lua);
    luaL_Buffer line;
    if (!call.runs || !call.is_try || call.printed_bytes > LUA_SHOWN_BYTES_MAX) {
        return 0;
    }
    luaL_buffinit(lua, &line);
    for (int i = 1; i <= count; i++) {
        struct lua_json_error error;
        kv_slice json;
        luaL_addstring(&line, i == 1 ? "" : " ");
        if (lua_istable(lua, i) && lua_json_write(lua, i, &json, &error)) {
            push_slice(lua, json);
        } else {
            luaL_tolstring(lua, i, NULL);
        }
        luaL_addvalue(&line);
    }
    luaL_pushresult(&line);
    kv_slice text = string_at(lua, -1);
    text.size = MIN(text.size, LUA_SHOWN_BYTES_MAX);
    call.printed_bytes += MIN(text.size, LUA_SHOWN_VALUE_BYTES) + 1;
    child_tell((struct lua_frame){LUA_FRAME_PRINT, .second = text});
    child_maybe_flush();
    return 0;
}

/* The top level may test for a function. kv.borrow is not in the table, because one more field
 * would double it, and every call copies it with the interpreter. */
static int on_unknown_field(lua_State *lua)
{
    if (lua_type(lua, 2) == LUA_TSTRING && strcmp(lua_tostring(lua, 2), "borrow") == 0) {
        lua_pushcfunction(lua, on_borrow);
        return 1;
    }
    if (!call.runs) {
        return 0;
    }
    return luaL_error(lua, "'kv.%s' is not defined; for rows, use get, put, add, remove and list",
                      luaL_tolstring(lua, 2, NULL));
}

static const struct function {
    const char *name;
    lua_CFunction run;
    enum form form;
    int arguments_max;
    const char *takes;
} functions[] = {
    {"get", on_get, AS_JSON, 1, "one name, or one list of names"},
    {"get_bytes", on_get, AS_BYTES, 1, "one name, or one list of names"},
    {"put", on_put, AS_JSON, 3, "a name, a value and a table of options"},
    {"put_bytes", on_put, AS_BYTES, 3, "a name, a value and a table of options"},
    {"add", on_add, AS_JSON, 2, "a name and an integer"},
    {"remove", on_remove, AS_JSON, 1, "one name"},
    {"ttl_ms", on_ttl_ms, AS_JSON, 1, "one name"},
    {"list", on_list, AS_JSON, 2, "a prefix and a table of options"},
    {"refuse", on_refuse, AS_JSON, 1, "one text or table"},
    {"wait", on_wait, AS_JSON, 1, "a signal's name"},
    {"signal", on_signal, AS_JSON, 2, "a signal's name and a count"},
    {"now_ms", on_now_ms, AS_JSON, 0, "no argument"},
    {"tag", on_tag, AS_JSON, 0, "no argument"},
    {"user", on_user, AS_JSON, 0, "no argument"},
    {"object", on_object, AS_JSON, 0, "no argument"},
};

/* An extra argument is refused, because its author expects an effect. The second upvalue
 * is the function's index. */
static int on_function(lua_State *lua)
{
    const struct function *function = &functions[lua_tointeger(lua, lua_upvalueindex(2))];
    if (lua_gettop(lua) > function->arguments_max) {
        return luaL_error(lua,
                          "too many arguments: kv.%s takes %s, but got %d; write 'kv.' and not "
                          "'kv:', remove the rest, or put parentheses around a call with several "
                          "results, as in (s:gsub(...))",
                          function->name, function->takes, lua_gettop(lua));
    }
    for (int i = 1; i <= lua_gettop(lua); i++) {
        luaL_argcheck(lua, !lua_istable(lua, i) || !lua_json_hides_values(lua, i), i,
                      "the table has values behind its metatable; copy them into a plain table");
    }
    return function->run(lua);
}

void library_open(lua_State *lua)
{
    call.runs = false;
    lua_register(lua, "print", on_print);
    lua_newtable(lua);
    for (size_t i = 0; i < sizeof functions / sizeof *functions; i++) {
        lua_pushinteger(lua, functions[i].form);
        lua_pushinteger(lua, (lua_Integer)i);
        lua_pushcclosure(lua, on_function, 2);
        lua_setfield(lua, -2, functions[i].name);
    }
    lua_json_push_null(lua);
    lua_setfield(lua, -2, "null");
    lua_newtable(lua);
    lua_pushcfunction(lua, on_unknown_field);
    lua_setfield(lua, -2, "__index");
    lua_setmetatable(lua, -2);
    lua_setglobal(lua, "kv");
    lua_newtable(lua);
    lua_rawsetp(lua, LUA_REGISTRYINDEX, &call);
}

void library_begin_call(const struct child_request *request)
{
    KV_ASSERT(request->tag.size <= sizeof call.tag);
    memcpy(call.tag, request->tag.data, request->tag.size);
    call.tag_size = request->tag.size;
    call.caller = request->caller;
    call.now_ms = request->now_ms;
    call.is_try = request->is_try;
    call.printed_bytes = 0;
    call.has_requests = call.uses_time = false;
    call.runs = true;
}
