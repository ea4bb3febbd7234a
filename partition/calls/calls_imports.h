/* SPDX-License-Identifier: Apache-2.0 */
/* calls_imports: finds the functions that a procedure file imports although kv_procedure.h forbids
 * them, and says what to use instead. Pure.
 *
 * This is only a hint: an import need not be called, and state in a static variable needs none. So
 * such a file is loaded all the same.
 *
 * Tests. tests/unit/calls/test_imports.c, tests/stories/procedure_files.sh */
#ifndef PARTITION_CALLS_CALLS_IMPORTS_H
#define PARTITION_CALLS_CALLS_IMPORTS_H

#include "multicast/base/bytes.h"

/* A list of this size fits into a note of the status, and has room for about fifty names. */
#define CALLS_IMPORTS_BYTES         512
#define CALLS_IMPORTS_WARNING_BYTES 256

/* Set `ret` to the names of a shared object's forbidden imports, with a space between two. `file`
 * may be any bytes; what cannot be read imports nothing. */
void calls_imports_find(kv_slice file, char ret[CALLS_IMPORTS_BYTES]);

/* Take the first name from such a list, and set `ret` to a warning that can follow the name of the
 * file. Return false if the list is empty. The list may be from another version. */
bool calls_imports_next_warning(const char **names, char ret[CALLS_IMPORTS_WARNING_BYTES]);

#endif
