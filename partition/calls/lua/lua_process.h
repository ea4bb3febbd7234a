/* SPDX-License-Identifier: Apache-2.0 */
/* lua_process: the process that runs Lua for a node, one call at a time (calls_process.h).
 * [docs/internals/protocol/programs.md] */
#ifndef PARTITION_CALLS_LUA_LUA_PROCESS_H
#define PARTITION_CALLS_LUA_LUA_PROCESS_H

/* A program whose host runs Lua calls this first in its main. It returns only if the arguments are
 * not those of such a process. */
void lua_process_maybe_run(int argc, char **argv);

#endif
