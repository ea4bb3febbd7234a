/* SPDX-License-Identifier: Apache-2.0 */
/* kv_cursor_open: the public ways to open a cursor. They are apart from kv_cursor.c, which must not
 * know a client from inside, because a failure leaves its text there. */
#include "client/lib/kv_cursor.h"
#include "client/lib/kv_internal.h"
#include "client/lib/tx/kv_tx.h"

static kv_status explain(kv_client *client, kv_status status)
{
    KV_CLAIM(claim, status == KV_OK ? NULL : client);
    if (claim.is_held) {
        (void)kv_require(client, status != KV_CLOSED, "there is no memory for a cursor");
        (void)kv_require(client, status != KV_TOO_LARGE,
                         "a cursor's bound is longer than a key can be");
        (void)kv_require(client, status != KV_INVALID,
                         "a cursor needs a SCAN, SCAN_REVERSE or KEYS with valid bounds");
    }
    return status;
}

kv_status kv_cursor_open(kv_client *client, const kv_op *op, kv_cursor **ret)
{
    return explain(client, kv_cursor_new(kv_read_client, client, op, ret));
}

kv_status kv_snapshot_cursor(kv_snapshot *snapshot, const kv_op *op, kv_cursor **ret)
{
    return explain(snapshot == NULL ? NULL : kv_snapshot_client(snapshot),
                   kv_cursor_new(kv_read_snapshot, snapshot, op, ret));
}

kv_status kv_tx_cursor(kv_tx *tx, const kv_op *op, kv_cursor **ret)
{
    return explain(tx == NULL ? NULL : kv_tx_client(tx), kv_cursor_new(kv_read_tx, tx, op, ret));
}
