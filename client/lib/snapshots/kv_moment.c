/* SPDX-License-Identifier: Apache-2.0 */
/* kv_moment: see the header. */
#include "client/lib/kv_pages.h"
#include "client/lib/kv_variant.h"
#include "client/lib/snapshots/kv_snapshot_internal.h"

void kv_moment_take_views(struct kv_moment *moment, const struct client_aim *views)
{
    KV_ASSERT(moment != NULL && moment->snapshot == NULL);
    const struct wire_range range = {{moment->from.data, moment->from.size},
                                     {moment->to.data, moment->to.size}};
    moment->snapshot = kv_snapshot_of_views(moment->client, range, views);
    kv_snapshot_renew(moment->snapshot);
}

static kv_status submit_first(struct kv_moment *moment, const kv_op *op, kv_done done,
                              void *context)
{
    kv_op own = *op;
    if (moment->is_loose || op->number == KV_SCAN_LOOSE) {
        own.number = moment->is_loose ? KV_SCAN_LOOSE : 0;
    }
    const struct kv_variant variant = {.keeps_place = true,
                                       .takes_place = moment->insists,
                                       .skips_count = moment->skips_count,
                                       .paging = {.rows_wanted = moment->rows_wanted,
                                                  .keeps_views = true,
                                                  .needs_views = moment->insists},
                                       .is_uncounted = moment->has_begun,
                                       .moment = moment};
    moment->has_begun = true;
    moment->from = op->from;
    moment->to = op->to;
    return kv_submit_variant(moment->client, &own, variant, done, context);
}

kv_status kv_moment_submit(struct kv_moment *moment, const kv_op *op, kv_done done, void *context)
{
    kv_client *client = moment->client;
    KV_ASSERT(kv_reads_range(op->code));
    KV_CLAIM(claim, client);
    if (!claim.is_held) {
        return KV_INVALID;
    }
    if (moment->snapshot == NULL) {
        return submit_first(moment, op, done, context);
    }
    const kv_status status = kv_check_op(client, op);
    if (status != KV_OK) {
        return status;
    }
    const struct client_aim aim = kv_snapshot_aim(moment->snapshot);
    const struct kv_sending sending = {.deadline_us = op->deadline_us,
                                       .aim = &aim,
                                       .counts = op->code == KV_OP_COUNT,
                                       .continues = true,
                                       .is_uncounted = true};
    kv_snapshot_narrow(moment->snapshot);
    client->command->number |= op->number == KV_SCAN_WITH_VERSIONS ? WIRE_SCAN_VERSIONS : 0;
    return kv_submit_command(client, sending, done, context);
}

kv_status kv_moment_explain(const struct kv_moment *moment, kv_status status)
{
    if (moment->snapshot == NULL || !kv_snapshot_is_lost(moment->snapshot, status)) {
        return status;
    }
    kv_set_error(moment->client,
                 "the listing has lost its moment, because a node has dropped its snapshot: it "
                 "was " KV_SNAPSHOT_LOST_TEXT "; %s",
                 moment->advice);
    return KV_SNAPSHOT_TOO_OLD;
}

kv_status kv_read_moment(void *source, const kv_op *op, kv_result **ret)
{
    struct kv_moment *moment = source;
    struct kv_waiter waiter;
    KV_CLAIM(claim, moment->client);
    if (!kv_waiter_init(claim.is_held ? moment->client : NULL, ret, &waiter)) {
        return KV_INVALID;
    }
    if (kv_take_interrupt(moment->client)) {
        return KV_INTERRUPTED;
    }
    const kv_status status = kv_moment_submit(moment, op, kv_on_done, &waiter);
    return status != KV_OK ? status
                           : kv_moment_explain(moment, kv_await(moment->client, &waiter, ret));
}

bool kv_moment_insist(struct kv_moment *moment)
{
    const bool repeats = moment->snapshot == NULL && !moment->insists && !moment->is_loose;
    moment->insists = true;
    return repeats;
}

void kv_moment_close(struct kv_moment *moment)
{
    kv_snapshot_release(&moment->snapshot);
}

kv_status kv_submit_page(kv_client *client, const kv_op *op, uint32_t rows_wanted, size_t bytes_max,
                         kv_done done, void *context)
{
    const struct kv_variant variant = {
        .skips_count = true, .paging = {.rows_wanted = rows_wanted, .bytes_max = bytes_max}};
    return kv_submit_variant(client, op, variant, done, context);
}
