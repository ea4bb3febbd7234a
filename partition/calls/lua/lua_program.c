/* SPDX-License-Identifier: Apache-2.0 */
/* lua_program: compiles a program, finds its procedures, and calls one. They are the functions of
 * the table that the file returns, or else its global functions.
 *
 * LP19 A program gets only libraries that compute. It cannot load code, and has no finalizers,
 *      which could run in the middle of a function of `kv`.
 *
 * Tests. tests/unit/calls/test_lua_calls.c, tests/unit/calls/test_lua_host.c */
#include <ctype.h>
#include <lualib.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "multicast/wire/level.h"
#include "partition/calls/calls_programs.h"
#include "partition/calls/lua/lua_internal.h"
#include "partition/calls/lua/lua_json.h"
#include "partition/command/call.h"

/* The first collection of a call comes when the heap has grown to this percentage of its image, so
 * that a short call never collects. Later ones have Lua's usual pause. */
#define FIRST_PAUSE 1000
#define USUAL_PAUSE 200
#define WHY_BYTES   256
/* An error with its callers takes so many bytes at most, and names so many functions. */
#define ERROR_BYTES 2048
#define TRACE_DEPTH 5
#define WHY_WITHHELD                                                                               \
    "'%s' is not available; a program is one file, and has kv, string, table, math and utf8"
#define WHY_MEMORY                                                                                 \
    "a call may use at most 64 MiB of memory, and temporary values can count too; look for "       \
    "endless recursion, or use less data"

/* The main thread's stack keeps these. The program's own globals table stays empty in calls, so
 * that every assignment to a global meets its metatable. THREAD runs all of the program's code, and
 * keeps its stack after an error. */
enum { LIBRARY = 1, GLOBALS, RANDOMSEED, THREAD, PROCEDURES };

/* ---- What a program sees ---- */

static const char *const withheld[] = {
    "collectgarbage", "coroutine", "debug",   "dofile",  "io",  "load",
    "loadfile",       "os",        "package", "require", "warn"};

/* These have a bit for each withheld name, and describe the last run of a top level. */
static struct {
    uint32_t stand_ins;
    uint32_t last_read; /* the last name that it has read as nil */
} top_level;

static int on_missing_global(lua_State *lua)
{
    const char *name = lua_type(lua, 2) == LUA_TSTRING ? lua_tostring(lua, 2) : "";
    for (size_t i = 0; i < sizeof withheld / sizeof *withheld; i++) {
        if (strcmp(name, withheld[i]) == 0) {
            top_level.last_read = 1U << i;
        }
    }
    return 0;
}

static int on_unknown_global(lua_State *lua)
{
    const char *name = luaL_tolstring(lua, 2, NULL);
    for (size_t i = 0; i < sizeof withheld / sizeof *withheld; i++) {
        if (strcmp(name, withheld[i]) == 0) {
            return luaL_error(lua, WHY_WITHHELD, name);
        }
    }
    return luaL_error(lua, "'%s' is not defined", name);
}

/* The upvalue is the name of a withheld library. */
static int on_withheld_call(lua_State *lua)
{
    return luaL_error(lua, WHY_WITHHELD, lua_tostring(lua, lua_upvalueindex(1)));
}

/* A file such as io.stderr has functions of its own, so its library stands in for it too. */
static int on_withheld_field(lua_State *lua)
{
    if (lua_type(lua, 2) == LUA_TSTRING && strncmp(lua_tostring(lua, 2), "std", 3) == 0) {
        lua_settop(lua, 1);
        return 1;
    }
    lua_pushvalue(lua, lua_upvalueindex(1));
    lua_pushcclosure(lua, on_withheld_call, 1);
    return 1;
}

static int on_set_global(lua_State *lua)
{
    return luaL_error(lua,
                      "a procedure cannot set the global '%s', because nothing outlives a call; "
                      "use 'local', or kv.put",
                      luaL_tolstring(lua, 2, NULL));
}

/* [LP19] Lua looks for a finalizer only when a metatable is set. The upvalue is Lua's function. */
static int on_setmetatable(lua_State *lua)
{
    if (lua_istable(lua, 2)) {
        lua_pushliteral(lua, "__gc");
        luaL_argcheck(lua, lua_rawget(lua, 2) == LUA_TNIL, 2,
                      "a program cannot have finalizers (__gc); use __close");
        lua_pop(lua, 1);
    }
    return lua_tocfunction(lua, lua_upvalueindex(1))(lua);
}

/* The seed of the call that runs, and how often math.randomseed has derived another from it. */
static struct {
    lua_Integer seed, uses;
} chance;

/* Lua's own choice of a seed is the second and an address, which many calls share. Lua's function
 * is the second upvalue, and finds its state in the first. */
static int on_randomseed(lua_State *lua)
{
    if (lua_gettop(lua) == 0) {
        lua_pushinteger(lua, chance.seed);
        lua_pushinteger(lua, ++chance.uses);
    }
    return lua_tocfunction(lua, lua_upvalueindex(2))(lua);
}

/* Pop a value, and make it a metamethod of a table. */
static void set_metamethod(lua_State *lua, int table, const char *name)
{
    if (lua_getmetatable(lua, table) == 0) {
        lua_newtable(lua);
        lua_pushvalue(lua, -1);
        lua_setmetatable(lua, table);
    }
    lua_insert(lua, -2);
    lua_setfield(lua, -2, name);
    lua_pop(lua, 1);
}

/* Leave LIBRARY, GLOBALS and RANDOMSEED on the stack. */
static void open_libraries(lua_State *lua)
{
    static const luaL_Reg libraries[] = {{LUA_GNAME, luaopen_base},
                                         {LUA_TABLIBNAME, luaopen_table},
                                         {LUA_UTF8LIBNAME, luaopen_utf8},
                                         {LUA_MATHLIBNAME, luaopen_math},
                                         {LUA_STRLIBNAME, luaopen_string}};
    for (size_t i = 0; i < sizeof libraries / sizeof *libraries; i++) {
        luaL_requiref(lua, libraries[i].name, libraries[i].func, true);
    }
    lua_pushnil(lua);
    lua_setfield(lua, -2, "dump");
    lua_settop(lua, LIBRARY);
    for (size_t i = 0; i < sizeof withheld / sizeof *withheld; i++) {
        lua_pushnil(lua);
        lua_setfield(lua, LIBRARY, withheld[i]);
    }
    lua_getglobal(lua, "setmetatable");
    lua_pushcclosure(lua, on_setmetatable, 1);
    lua_setglobal(lua, "setmetatable");
    lua_json_open(lua);
    library_open(lua);
    lua_newtable(lua);
    lua_pushvalue(lua, GLOBALS);
    lua_setglobal(lua, LUA_GNAME);
    lua_pushvalue(lua, LIBRARY);
    set_metamethod(lua, GLOBALS, "__index");
    lua_getglobal(lua, LUA_MATHLIBNAME);
    lua_getfield(lua, -1, "randomseed");
    (void)lua_getupvalue(lua, -1, 1);
    lua_pushvalue(lua, -2);
    lua_pushcclosure(lua, on_randomseed, 2);
    lua_setfield(lua, -3, "randomseed");
    lua_remove(lua, -2);
    chance.seed = chance.uses = 0;
}

/* Give each withheld library that has a bit in `names` a stand-in, whose functions all fail. */
static void add_stand_ins(lua_State *lua, uint32_t names)
{
    for (size_t i = 0; i < sizeof withheld / sizeof *withheld; i++) {
        if ((names & 1U << i) != 0) {
            lua_newtable(lua);
            const int table = lua_gettop(lua);
            lua_pushstring(lua, withheld[i]);
            lua_pushcclosure(lua, on_withheld_field, 1);
            set_metamethod(lua, table, "__index");
            lua_setfield(lua, LIBRARY, withheld[i]);
        }
    }
}

/* ---- Running ---- */

/* Return the text of the error on top of the stack. */
static const char *text_of_error(lua_State *thread)
{
    struct lua_json_error error;
    kv_slice json;
    if (lua_isstring(thread, -1)) {
        return lua_tostring(thread, -1);
    }
    luaL_checkstack(thread, 2, NULL);
    if (luaL_getmetafield(thread, -1, "__tostring") != LUA_TNIL) {
        int results = 0;
        lua_State *other = lua_newthread(thread); /* A thread that has failed runs nothing. */
        lua_rotate(thread, -3, 1);
        lua_insert(thread, -2);
        lua_xmove(thread, other, 2);
        if (lua_resume(other, NULL, 1, &results) == LUA_OK && results > 0 &&
            lua_isstring(other, -results)) {
            return lua_tostring(other, -results);
        }
    } else if (lua_istable(thread, -1) && lua_json_write(thread, -1, &json, &error)) {
        return lua_pushlstring(thread, (const char *)json.data, json.size);
    }
    return "the procedure has raised an error that cannot be shown; give 'error' a string";
}

static bool is_quoted_name(const char *quote, const char *name)
{
    return strncmp(quote + 1, name, strlen(name)) == 0 && quote[1 + strlen(name)] == '\'';
}

/* Lua ends such an error with "a nil value (global 'os')", or with "upvalue" for a copy. Return
 * the name if it is withheld, or else NULL. */
static const char *withheld_in(const char *error)
{
    const char *nil = strstr(error, " a nil value (");
    const char *quote = nil == NULL ? NULL : strchr(nil, '\'');
    if (quote == NULL || (strstr(nil, "(global '") == NULL && strstr(nil, "(upvalue '") == NULL)) {
        return NULL;
    }
    for (size_t i = 0; i < sizeof withheld / sizeof *withheld; i++) {
        if (is_quoted_name(quote, withheld[i])) {
            return withheld[i];
        }
    }
    return NULL;
}

__attribute__((format(printf, 2, 3))) static void append(char text[ERROR_BYTES], const char *format,
                                                         ...)
{
    const size_t size = strlen(text);
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(text + size, ERROR_BYTES - size, format, arguments);
    va_end(arguments);
}

/* Append " (in check, from line 5 in pay, from line 9)" if the error arose in a helper. One line
 * suits logs, and the errors of Redis. */
static void append_callers(char text[ERROR_BYTES], lua_State *thread)
{
    lua_Debug places[TRACE_DEPTH + 1];
    int count = 0;
    for (int level = 0; count <= TRACE_DEPTH && lua_getstack(thread, level, &places[count]);
         level++) {
        count += lua_getinfo(thread, "nl", &places[count]) && places[count].currentline > 0;
    }
    if (count < 2) {
        return;
    }
    append(text, " (in %.64s", places[0].name != NULL ? places[0].name : "a function");
    for (int i = 1; i < MIN(count, TRACE_DEPTH); i++) {
        append(text, ", from line %d", places[i].currentline);
        if (places[i].name != NULL) {
            append(text, " in %.64s", places[i].name);
        }
    }
    append(text, "%s", count > TRACE_DEPTH ? ", ...)" : ")");
}

[[noreturn]] static void fail_with_error(lua_State *thread)
{
    char text[ERROR_BYTES] = "";
    append(text, "%s", text_of_error(thread));
    const char *name = withheld_in(text);
    if (name != NULL) {
        append(text, ": " WHY_WITHHELD, name);
    }
    append_callers(text, thread);
    child_fail(LUA_FRAME_ERROR, text);
}

/* End the call unless the thread has run to its end. */
static void check_status(lua_State *thread, int status)
{
    if (status == LUA_ERRMEM) {
        child_fail(LUA_FRAME_LIMIT, WHY_MEMORY);
    }
    if (status != LUA_OK) {
        fail_with_error(thread);
    }
}

/* An error outside of lua_resume can only be a lack of memory. */
static int on_panic(lua_State *lua)
{
    (void)lua;
    child_fail(LUA_FRAME_LIMIT, WHY_MEMORY);
}

/* Skip a byte order mark and a first line "#!...", as Lua does for a file, but no line end. */
static kv_slice code_of(kv_slice source)
{
    static const char mark[] = "\xef\xbb\xbf";
    size_t at = 0;
    if (source.size >= strlen(mark) && memcmp(source.data, mark, strlen(mark)) == 0) {
        at = strlen(mark);
    }
    if (at < source.size && source.data[at] == '#') {
        while (at < source.size && source.data[at] != '\n') {
            at++;
        }
    }
    return kv_slice_of(at == 0 ? source.data : source.data + at, source.size - at);
}

static bool is_utf16(kv_slice source)
{
    return source.size >= 2 &&
           (memcmp(source.data, "\xff\xfe", 2) == 0 || memcmp(source.data, "\xfe\xff", 2) == 0 ||
            memchr(source.data, 0, 2) != NULL);
}

/* A string in another encoding would never equal one from JSON. */
static void check_encoding(kv_slice source)
{
    uint32_t line = 1;
    if (is_utf16(source)) {
        child_fail(LUA_FRAME_ERROR, "the file seems to be UTF-16; save it as UTF-8");
    }
    for (size_t at = 0; at < source.size;) {
        const size_t step = lua_json_character_size(source.data + at, source.data + source.size);
        if (step == 0) {
            child_watch(NULL, line);
            child_fail(LUA_FRAME_ERROR, "this line is not UTF-8; save the file as UTF-8, or write "
                                        "a raw byte as in \"\\xfc\"");
        }
        line += source.data[at] == '\n';
        at += step;
    }
}

/* Return the line at which the function on top of the stack is defined, or 0. */
static uint32_t line_of_function(lua_State *lua)
{
    lua_Debug place;
    lua_pushvalue(lua, -1);
    lua_getinfo(lua, ">S", &place);
    return place.linedefined > 0 ? (uint32_t)place.linedefined : 0;
}

/* The function on top of the stack would get nil for each parameter after its first. */
static void check_parameters(lua_State *lua, kv_slice name)
{
    lua_Debug place;
    lua_pushvalue(lua, -1);
    lua_getinfo(lua, ">u", &place);
    if (place.nparams > 1) {
        char why[2 * WHY_BYTES];
        snprintf(why, sizeof why,
                 "'%.*s' has %d parameters, but a procedure gets one argument; take one table, "
                 "define it with '.' instead of ':', or make a helper function local",
                 (int)MIN(name.size, WIRE_NAME_BYTES_MAX), (const char *)name.data, place.nparams);
        child_watch(NULL, line_of_function(lua));
        child_fail(LUA_FRAME_ERROR, why);
    }
}

/* Push a table of the functions in a table that have a string as their key. A global function
 * may be a helper, so its parameters are checked only when it is called as a procedure. */
static void push_functions(lua_State *lua, int table)
{
    lua_newtable(lua);
    for (lua_pushnil(lua); lua_next(lua, table) != 0; lua_pop(lua, 1)) {
        if (lua_type(lua, -2) == LUA_TSTRING && lua_isfunction(lua, -1)) {
            if (table != GLOBALS) {
                check_parameters(lua, kv_slice_of_text(lua_tostring(lua, -2)));
            }
            lua_pushvalue(lua, -2);
            lua_pushvalue(lua, -2);
            lua_rawset(lua, -5);
        }
    }
}

/* Move the program's globals behind its empty table. An unknown one is an error only from now on,
 * because the top level of a portable library tests for features, as in `os and os.clock`. */
static void freeze_globals(lua_State *lua)
{
    for (lua_pushnil(lua); lua_next(lua, GLOBALS) != 0;) {
        lua_pushvalue(lua, -2);
        lua_insert(lua, -2);
        lua_rawset(lua, LIBRARY);
        lua_pushvalue(lua, -1);
        lua_pushnil(lua);
        lua_rawset(lua, GLOBALS);
    }
    lua_pushnil(lua);
    lua_setmetatable(lua, GLOBALS);
    lua_pushvalue(lua, LIBRARY);
    set_metamethod(lua, GLOBALS, "__index");
    lua_pushcfunction(lua, on_set_global);
    set_metamethod(lua, GLOBALS, "__newindex");
    lua_pushcfunction(lua, on_unknown_global);
    set_metamethod(lua, LIBRARY, "__index");
}

/* Return the bit of the withheld library that a failed thread has tried to index, or else 0. A
 * local variable of another name is taken for a copy of the library that was read last. */
static uint32_t find_indexed_library(lua_State *thread)
{
    const char *error = lua_type(thread, -1) == LUA_TSTRING ? lua_tostring(thread, -1) : "";
    const char *nil = strstr(error, "attempt to index a nil value (");
    const char *quote = nil == NULL ? NULL : strchr(nil, '\'');
    for (size_t i = 0; quote != NULL && i < sizeof withheld / sizeof *withheld; i++) {
        if (is_quoted_name(quote, withheld[i])) {
            return 1U << i;
        }
    }
    return nil != NULL && strstr(nil, "(local '") != NULL ? top_level.last_read : 0;
}

/* Return a new interpreter, whose THREAD is ready to run the top level. */
static lua_State *load_program(kv_slice name, kv_slice source, uint32_t stand_ins)
{
    char file[WIRE_PROGRAM_NAME_BYTES_MAX + sizeof "@.lua"];
    const kv_slice code = code_of(source);
    lua_State *lua = heap_begin();
    lua_atpanic(lua, on_panic);
    open_libraries(lua);
    add_stand_ins(lua, stand_ins);
    lua_pushcfunction(lua, on_missing_global);
    set_metamethod(lua, LIBRARY, "__index");
    top_level.stand_ins = stand_ins;
    top_level.last_read = 0;
    lua_State *thread = lua_newthread(lua);
    snprintf(file, sizeof file, "@%.*s.lua", (int)name.size, (const char *)name.data);
    if (luaL_loadbufferx(lua, (const char *)code.data, code.size, file, "t") != LUA_OK) {
        child_fail(LUA_FRAME_ERROR, lua_tostring(lua, -1));
    }
    lua_pushvalue(lua, GLOBALS);
    lua_setupvalue(lua, -2, 1);
    lua_xmove(lua, thread, 1);
    return lua;
}

/* A withheld library is nil at first, so that a test such as `os and os.clock` finds it missing.
 * If the top level fails because it takes a function from one, as in `local time = os.time`, it
 * runs again with a stand-in. That happens at most once for each library. */
static lua_State *run_top_level(kv_slice name, kv_slice source)
{
    for (uint32_t stand_ins = 0;;) {
        lua_State *lua = load_program(name, source, stand_ins);
        lua_State *thread = lua_tothread(lua, THREAD);
        child_watch(thread, 0);
        const int status = lua_resume(thread, NULL, 0, &(int){0});
        const uint32_t missing = status == LUA_ERRRUN ? find_indexed_library(thread) : 0;
        if ((missing & ~stand_ins) == 0) {
            check_status(thread, status);
            return lua;
        }
        stand_ins |= missing;
        child_erase();
    }
}

lua_State *program_compile(kv_slice name, kv_slice source)
{
    lua_State *lua = run_top_level(name, source);
    lua_State *thread = lua_tothread(lua, THREAD);
    lua_settop(thread, 1);
    lua_xmove(thread, lua, 1);
    push_functions(lua, lua_istable(lua, PROCEDURES) ? PROCEDURES : GLOBALS);
    lua_replace(lua, PROCEDURES);
    freeze_globals(lua);
    lua_gc(lua, LUA_GCINC, FIRST_PAUSE, 0, 0);
    lua_gc(lua, LUA_GCCOLLECT);
    lua_gc(lua, LUA_GCINC, USUAL_PAUSE, 0, 0);
    if (!heap_fits_image()) {
        child_fail(LUA_FRAME_LIMIT, "a program's code and its top level may use at most 4 MiB of "
                                    "memory, with their temporary values; keep large data in rows");
    }
    child_watch(NULL, 0);
    lua_sethook(thread, NULL, 0, 0);
    return lua;
}

/* The stack has a procedure's name and its function. A try adds '?' to the whole name. */
static void check_name(lua_State *lua, kv_slice program)
{
    char why[WHY_BYTES];
    size_t size = 0;
    const char *name = lua_tolstring(lua, -2, &size);
    const size_t size_max = WIRE_NAME_BYTES_MAX - program.size - strlen(".?");
    bool is_valid = size > 0 && size <= size_max;
    for (size_t i = 0; i < size && is_valid; i++) {
        is_valid = isalnum((unsigned char)name[i]) || name[i] == '_' || name[i] == '-';
    }
    if (!is_valid) {
        snprintf(why, sizeof why,
                 "'%.80s' cannot be the name of a procedure; use at most %zu letters, digits, '_' "
                 "and '-', or make the function local",
                 name, size_max);
        child_watch(NULL, line_of_function(lua));
        child_fail(LUA_FRAME_ERROR, why);
    }
}

static int compare_names(const void *left, const void *right)
{
    return strcmp(*(const char *const *)left, *(const char *const *)right);
}

/* [LP25] A node of 0.13 would fail at such a top level. */
static void tell_level(lua_State *lua)
{
    const char *feature = library_reach(lua).size > 0 ? "kv.borrow"
                          : top_level.stand_ins != 0  ? "taking a function of a missing library"
                                                      : NULL;
    if (feature != NULL) {
        child_tell((struct lua_frame){LUA_FRAME_LEVEL, .second = kv_slice_of_text(feature),
                                      .number = WIRE_LEVEL_FINDING});
    }
}

[[noreturn]] void program_check(kv_slice name, kv_slice source)
{
    const char *names[CALLS_CHECK_TEXT_BYTES / 2];
    char text[CALLS_CHECK_TEXT_BYTES + 1];
    size_t count = 0;
    size_t bytes = 0;
    check_encoding(source);
    lua_State *lua = program_compile(name, source);
    for (lua_pushnil(lua); lua_next(lua, PROCEDURES) != 0; lua_pop(lua, 1)) {
        check_name(lua, name);
        bytes += lua_rawlen(lua, -2) + 1;
        if (bytes > CALLS_CHECK_TEXT_BYTES) {
            child_fail(LUA_FRAME_ERROR, "the names of a program's procedures may have 4 KiB "
                                        "together; make helper functions local");
        }
        names[count++] = lua_tostring(lua, -2);
    }
    if (count == 0) {
        child_fail(LUA_FRAME_ERROR, "the file has no procedure; define a global function, or "
                                    "return a table of functions");
    }
    tell_level(lua);
    qsort(names, count, sizeof *names, compare_names);
    char *end = text;
    for (size_t i = 0; i < count; i++) {
        end = stpcpy(stpcpy(end, names[i]), " ");
    }
    child_finish(LUA_FRAME_ANSWER, kv_slice_of(text, bytes - 1));
}

/* The stack has the request, the procedure and math.randomseed. */
static int call_procedure(lua_State *lua)
{
    const struct child_request *request = lua_touserdata(lua, 1);
    struct lua_json_error error;
    kv_slice result;
    chance.seed = (lua_Integer)request->seed;
    chance.uses = 0;
    lua_pushinteger(lua, chance.seed);
    lua_call(lua, 1, 0);
    library_begin_call(request);
    if (request->argument.size == 0) {
        lua_pushnil(lua);
    } else if (!lua_json_push(lua, request->argument, &error)) {
        return luaL_error(
            lua,
            error.is_too_large
                ? "the argument does not fit Lua's numbers: %s; use a smaller number, or a string"
                : "the argument is not valid JSON: %s; write a string in double quotes, as "
                  "in {\"name\":\"ann\"} or \"ann\"",
            error.text);
    }
    lua_call(lua, 1, 2);
    /* Lua's usual way to report a failure must not commit the call's writes. */
    if (!lua_toboolean(lua, -2) && !lua_isnil(lua, -1)) {
        return luaL_error(lua,
                          "the procedure has returned %s and a second value; to decline a call, "
                          "use kv.refuse(text)",
                          lua_isnil(lua, -2) ? "nil" : "false");
    }
    lua_pop(lua, 1);
    if (!lua_json_write(lua, -1, &result, &error)) {
        child_fail(error.is_too_large ? LUA_FRAME_LIMIT : LUA_FRAME_ERROR,
                   lua_pushfstring(lua, "the result cannot be JSON: %s", error.text));
    }
    child_finish(LUA_FRAME_ANSWER, result);
}

[[noreturn]] void program_call(lua_State *lua, const struct child_request *request)
{
    lua_State *thread = lua_tothread(lua, THREAD);
    const kv_slice reach = library_reach(lua);
    if (reach.size > 0) {
        child_tell((struct lua_frame){LUA_FRAME_REACH, .second = reach});
    }
    lua_pushcfunction(lua, call_procedure);
    lua_pushlightuserdata(lua, (void *)request);
    lua_pushlstring(lua, (const char *)request->function.data, request->function.size);
    if (lua_rawget(lua, PROCEDURES) != LUA_TFUNCTION) {
        child_finish(LUA_FRAME_UNKNOWN, (kv_slice){0});
    }
    check_parameters(lua, request->function);
    child_watch(thread, line_of_function(lua));
    lua_pushvalue(lua, RANDOMSEED);
    lua_xmove(lua, thread, 4);
    check_status(thread, lua_resume(thread, NULL, 3, &(int){0}));
    abort(); /* call_procedure ends the call. */
}
