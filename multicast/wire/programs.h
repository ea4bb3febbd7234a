/* SPDX-License-Identifier: Apache-2.0 */
/* programs: the table of Lua programs. The oracle owns it, and every node has a copy.
 * [docs/internals/protocol/programs.md]
 *
 * Its bytes are msgpack: [version, [[name, source] ...]], in ascending order of the names. Equal
 * tables have equal bytes.
 *
 * Ownership. A table owns its bytes, and its programs borrow from them. Pure. */
#ifndef KV_WIRE_PROGRAMS_H
#define KV_WIRE_PROGRAMS_H

#include "multicast/base/bytes.h"
#include "multicast/base/status.h"

/* Every plan of a batch names all programs, and the whole table travels in one message. */
#define WIRE_PROGRAMS_MAX       16
#define WIRE_PROGRAMS_BYTES_MAX ((size_t)512 * 1024) /* all sources together */

/* A procedure's name has the program's, a dot and the function's, within WIRE_NAME_BYTES_MAX. */
#define WIRE_PROGRAM_NAME_BYTES_MAX 31

struct wire_program {
    kv_slice name, source;
};

/* All zeros is the table of a cluster that has never had a program. */
struct wire_programs {
    uint64_t version; /* Each change raises it by one. */
    uint32_t count;
    struct wire_program of[WIRE_PROGRAMS_MAX];
    struct kv_buffer bytes; /* empty at version 0 */
};

void wire_programs_close(struct wire_programs *programs);

/* Become the table of these bytes, which are copied. False: they are none, and nothing changed. */
bool wire_programs_load(struct wire_programs *programs, kv_slice bytes);

/* Add or replace a program, or remove it if its source is empty. After a failure nothing changed.
 *
 * STATUS_INVALID    its name is not valid.
 * STATUS_NOT_FOUND  there is no such program to remove.
 * STATUS_FULL       the table would exceed a limit. */
enum status wire_programs_change(struct wire_programs *programs, struct wire_program program);

/* Return NULL if there is no such program. */
const struct wire_program *wire_programs_find(const struct wire_programs *programs, kv_slice name);

/* Return the hash of a source, by which users tell its versions apart. */
uint64_t wire_program_hash(kv_slice source);

/* A name has ASCII letters, digits, '_' and '-'. */
bool wire_program_is_name(kv_slice name);

/* Return "bank" for the procedure "bank.transfer". It is empty unless the procedure's name has a
 * dot with something on both sides. */
kv_slice wire_program_of(kv_slice procedure);

#endif
