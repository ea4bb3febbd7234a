/* SPDX-License-Identifier: Apache-2.0 */
/* store_lmdb_mend: a copy of a file that LMDB cannot open, from which rows can be rescued. */
#ifndef KV_STORE_STORE_LMDB_MEND_H
#define KV_STORE_STORE_LMDB_MEND_H

#include "multicast/base/status.h"

/* Copy the environment in `from` to the new directory `to`. Both meta pages of the copy get the
 * page size, magic and version of an intact one, and the file's true length. Only a lenient open
 * may use the copy. CORRUPT: neither meta page is intact. Otherwise the status of a file call.
 * With `older`, the copy shows the generation before the last one. */
enum status store_lmdb_mend(const char *from, const char *to, bool older);

#endif
