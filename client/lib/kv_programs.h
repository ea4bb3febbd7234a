/* SPDX-License-Identifier: Apache-2.0 */
/* kv_programs.h: stored Lua programs (docs/use/lua.md). This is a part of kv.h, which
 * includes it; the rules for threads, ownership and errors are there. All functions block, and are
 * for admins. A callback's arguments last for its call, and it must not use the client.
 *
 * They all return KV_REFUSED for a BFT service. */
#ifndef KV_PROGRAMS_H
#define KV_PROGRAMS_H

#include "kv.h"

#ifdef __cplusplus
extern "C" {
#endif

#if defined(__GNUC__)
#pragma GCC visibility push(default)
#endif

/* `hash` tells versions apart. It is the XXH3-64 of the source. */
typedef void (*kv_program_cb)(void *context, const char *name, kv_bytes source, uint64_t hash);

/* Have a node compile the source, store it, and wait until the nodes have it. This replaces a
 * program of that name atomically, and is safe to repeat. `unconfirmed` may be NULL.
 *
 * KV_INVALID    The name is not 1 to 31 letters, digits, '_' and '-', or the source is empty or
 *               faulty. The text names the line. The old version stays in force.
 * KV_EXISTS     A file of C procedures that is in use has that name, or a procedure NAME.something.
 * KV_TOO_LARGE  There would be over 16 programs, or over 512 KiB of sources.
 * KV_REFUSED    Hash tags are not enabled, or no node can run programs. */
kv_status kv_program_load(kv_client *client, const char *name, kv_bytes source,
                          kv_unconfirmed_cb unconfirmed, void *context);

/* Remove a program, and wait likewise. KV_NOT_FOUND: there is none of that name. */
kv_status kv_program_drop(kv_client *client, const char *name, kv_unconfirmed_cb unconfirmed,
                          void *context);

/* Call `each` for every program, in ascending order of their names. */
kv_status kv_program_list(kv_client *client, kv_program_cb each, void *context);

/* Call `found` for one program. KV_NOT_FOUND: there is none of that name. */
kv_status kv_program_get(kv_client *client, const char *name, kv_program_cb found, void *context);

#if defined(__GNUC__)
#pragma GCC visibility pop
#endif

#ifdef __cplusplus
}
#endif

#endif
