/* SPDX-License-Identifier: Apache-2.0 */
/* direct: the frequent commands as steps of the store, with nothing read first. Whatever is unusual
 * about one is left to its function (call.h), and so are all errors. Pure. */
#ifndef CLIENT_GATE_BATCH_DIRECT_H
#define CLIENT_GATE_BATCH_DIRECT_H

#include "client/gate/access/gate.h"
#include "client/gate/redis/commands/call.h"

/* Translate a call into steps, which borrow from it, and return their number. Return 0 if it has no
 * keys or cannot run directly. If `ret` is NULL, only count. */
uint32_t gate_direct_steps(const struct redis_call *call, kv_step *ret);

/* Reply from the rows of its steps, which begin at `row`. The view is scratch.
 * False: a read needs pages that are not in the cache. */
bool gate_direct_reply(struct redis_call *call, const kv_result *result, uint32_t row,
                       struct redis_view *view);

/* Add a key to a view, with the value of a row. */
struct redis_entry *gate_view_add(struct redis_view *view, kv_slice key, const kv_result *result,
                                  uint32_t row);

#endif
