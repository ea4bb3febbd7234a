/* SPDX-License-Identifier: Apache-2.0 */
/* kv_cursor_open: the public ways to open a cursor. They are apart from kv_cursor.c, which must not
 * know a client from inside, because a failure leaves its text there. */
#include <stdlib.h>

#include "client/lib/kv_cursor.h"
#include "client/lib/kv_internal.h"
#include "client/lib/snapshots/kv_moment.h"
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

/* A cursor that is left open after its last page holds nothing. */
static kv_status read_page(void *moment, const kv_op *op, kv_result **ret)
{
    const kv_status status = kv_read_moment(moment, op, ret);
    if (status == KV_OK && !kv_result_more(*ret)) {
        kv_moment_close(moment);
    }
    return status;
}

static void close_moment(void *moment)
{
    kv_moment_close(moment);
    free(moment);
}

kv_status kv_cursor_open(kv_client *client, const kv_op *op, kv_cursor **ret)
{
    const kv_status status = kv_cursor_new(read_page, client, op, ret);
    struct kv_moment *moment = status == KV_OK ? malloc(sizeof *moment) : NULL;
    if (moment == NULL) {
        kv_cursor_close(ret);
        return explain(client, status == KV_OK ? KV_CLOSED : status);
    }
    *moment = (struct kv_moment){
        .client = client,
        .rows_wanted = KV_MOMENT_ALL_ROWS,
        .is_loose = op->number == KV_SCAN_LOOSE,
        .advice = "call kv_client_run during long pauses; to rewrite a large range, set the "
                  "operation's number to KV_SCAN_LOOSE, for pages of different moments"};
    (*ret)->source = moment;
    (*ret)->close = close_moment;
    return KV_OK;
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
