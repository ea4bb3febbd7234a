/* SPDX-License-Identifier: Apache-2.0 */
/* calls_imports: finds what a procedure file uses although kv_procedure.h forbids it, and says what
 * to use instead: functions that it imports, and a writable static variable. Pure.
 *
 * An import need not be called, nor a variable written, and a log may need the file. So a node
 * loads it all the same. kvctl puts none in use that can make replicas differ, unless the file has
 * KV_ALLOW_IMPORTS.
 *
 * Tests. tests/unit/calls/test_imports.c, tests/stories/procedure_files.sh */
#ifndef PARTITION_CALLS_CALLS_IMPORTS_H
#define PARTITION_CALLS_CALLS_IMPORTS_H

#include "multicast/base/bytes.h"

/* A list of this size fits into a note of the status, and has room for about fifty names. */
#define CALLS_IMPORTS_BYTES         512
#define CALLS_IMPORTS_WARNING_BYTES 256
#define CALLS_IMPORTS_REFUSAL_BYTES 512

/* Set `ret` to the names of a shared object's forbidden imports, with a space between two. A
 * variable is listed like an import. `file` may be any bytes; what cannot be read imports
 * nothing, and nor does a file with KV_ALLOW_IMPORTS. */
void calls_imports_find(kv_slice file, char ret[CALLS_IMPORTS_BYTES]);

/* Take the first name from such a list, and set `ret` to a warning that can follow the name of the
 * file. Return false if the list is empty. The list may be from another version. */
bool calls_imports_next_warning(const char **names, char ret[CALLS_IMPORTS_WARNING_BYTES]);

/* If a name of the list can make replicas differ, set `ret` to a refusal that can follow the name
 * of the file, and return true. */
bool calls_imports_refuse(const char *names, char ret[CALLS_IMPORTS_REFUSAL_BYTES]);

#endif
