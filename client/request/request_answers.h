/* SPDX-License-Identifier: Apache-2.0 */
/* request_answers: drops the answers that receipts keep, as the last step of erasing a tenant.
 * [call-receipts.md]
 *
 * RC7 Every receipt loses its answer, because none says whose keys that shows: a write's receipt
 *     names no key, and a call may have borrowed any. The rest of it stays, with its expiry. So a
 *     repeat runs nothing, and is answered as if its answer had been too large to keep.
 *     The partitions then drop the results that they have recorded for sessions [sessions.md, X20].
 *
 * Tests. tests/system/test_mirror.py */
#ifndef CLIENT_REQUEST_REQUEST_ANSWERS_H
#define CLIENT_REQUEST_REQUEST_ANSWERS_H

#include "client/lib/kv.h"

/* This blocks, needs an admin, and may be repeated. *ret_count is the number of dropped answers.
 * `on_slow` is called once if the partitions take long. */
kv_status request_drop_answers(kv_client *client, void (*on_slow)(const void *context),
                               const void *context, uint64_t *ret_count);

#endif
