/* SPDX-License-Identifier: Apache-2.0 */
/* scripts: the option --with-calls. Calls read, write and list the keys of transactions.h, and
 * borrow those of other tags. Each is one transaction of the history, and knows its timestamp.
 *
 * The other clients then also give keys expiry dates, read their versions, and list and watch
 * single keys. So the checks of serial.h, values.h and watched.h judge what any call does to those.
 * Scripts use every function of kv_procedure.h that reaches the node, by name and by key. Calls
 * also declare rows, find their keys, wait, and are tried first.
 *
 * The check `receipts` requires that all copies of a call have one run and one answer, that neither
 * another request nor a lower number runs in its slot, and that a try leaves the slot alone. The
 * check `signals` requires that no call waits on after its signal.
 *
 * Some calls are slow, and with backups some take seconds, so that they run across a cut. */
#ifndef KV_SIM_NODE_SCRIPTS_H
#define KV_SIM_NODE_SCRIPTS_H

#include "client/lib/kv.h"
#include "multicast/base/bytes.h"

/* In some seeds, move tags to one partition, or give one tag another mode than `auto`. */
void scripts_begin(void);

/* A tag with the mode `verify` takes neither Lua calls nor borrowing ones. */
bool scripts_is_verified(kv_slice tag);

/* Return the name of the procedure `script`, in C or in Lua, for a call on this tag. */
kv_bytes scripts_draw_name(kv_slice tag);

/* Run a few calls on one tag at once, so that they can share a batch. Or let one wait. */
void scripts_run(kv_client *client);

/* Run one call that reads and then writes that key, while `meanwhile` uses the client. */
void scripts_update_beside(kv_client *client, uint32_t key,
                           void (*meanwhile)(kv_client *client, uint32_t key));

/* Run one call on any tag, which borrows that key and reads it. */
void scripts_read_loan(kv_client *client, uint32_t key);

#endif
