/* SPDX-License-Identifier: Apache-2.0 */
/* lua_internal: the parts of a Lua process, which has one thread and runs one call at a time.
 * lua_process.c talks to the node and keeps the time, lua_heap.c has the memory, lua_program.c
 * compiles a program and calls its procedures, lua_kv.c is the table `kv`, and lua_rows.c keeps
 * rows for the next calls.
 *
 * All of Lua's state lives in the heap, which each call begins anew. So a call can be left at any
 * point by longjmp, and no pcall catches that. */
#ifndef PARTITION_CALLS_LUA_LUA_INTERNAL_H
#define PARTITION_CALLS_LUA_LUA_INTERNAL_H

#include <lauxlib.h>

#include "partition/calls/lua/lua_frame.h"

/* A call as the node has sent it. The slices last only until the next exchange. */
struct child_request {
    kv_slice function, argument, tag;
    const struct lua_frame *caller; /* This one lasts for the whole call. */
    uint64_t now_ms, seed;
    bool is_try;
};

/* ---- lua_process.c ---- */

/* An error names the innermost line of this thread, or else `line`. NULL: no Lua is running. */
void child_watch(lua_State *thread, uint32_t line);
/* Forget the interpreter, and erase its heap. */
void child_erase(void);
/* Queue a frame. The caller asks, or calls child_maybe_flush, before it queues many more. */
void child_tell(struct lua_frame frame);
bool child_is_crowded(void);
void child_maybe_flush(void);
/* Send the queued frames, and return those of the reply. The node may end the call instead. */
struct wire_reader child_ask(void);
/* End the call with this text; or with an error, which gets its file and line. */
[[noreturn]] void child_finish(enum lua_kind kind, kv_slice text);
[[noreturn]] void child_fail(enum lua_kind kind, const char *why);

/* ---- lua_rows.c ---- */

void rows_clear(void);
/* Keep a row, unless it is large. Either may drop other rows. */
void rows_keep(kv_slice key, kv_slice value, bool exists);
void rows_forget(kv_slice key);
/* Return the row as a KEPT frame, which is valid until the next change; or NULL. */
const struct lua_frame *rows_find(kv_slice key);

/* ---- lua_heap.c ---- */

/* False: there is no address space for it. */
bool heap_open(void);
/* Erase all that the last call has left, and give a large heap back to the system. False: the heap
 * is lost, and the process must exit. */
bool heap_erase(void);
/* Return a new interpreter in the erased heap. */
lua_State *heap_begin(void);
/* Return whether the heap is small enough to be an image; and keep it as the image of a program
 * (LUA_FRAME_PROGRAM), perhaps at the cost of others. */
bool heap_fits_image(void);
void heap_save(uint64_t id);
/* Copy an image into the erased heap, and return its interpreter. NULL: there is none. */
lua_State *heap_restore(uint64_t id);

/* ---- lua_program.c ---- */

/* Compile a program and run its top level, or end the call. */
lua_State *program_compile(kv_slice name, kv_slice source);
/* Compile a new file, and end the check with the names of its procedures. */
[[noreturn]] void program_check(kv_slice name, kv_slice source);
[[noreturn]] void program_call(lua_State *lua, const struct child_request *request);

/* ---- lua_kv.c ---- */

/* Set the globals `kv` and `print`. They refuse to use the store until library_begin_call. */
void library_open(lua_State *lua);
/* Return the reach (needs.h) that the top level has declared, which the interpreter keeps. */
kv_slice library_reach(lua_State *lua);
void library_begin_call(const struct child_request *request);

#endif
