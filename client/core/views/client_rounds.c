/* SPDX-License-Identifier: Apache-2.0 */
/* client_rounds: see the header. */
#include "client/core/views/client_rounds.h"

#include <string.h>
#include <sys/param.h>

/* Rounds before writers are paused, and before rounds are spaced out. */
#define ROUNDS_UNPAUSED 2
#define ROUNDS_EAGER    12
#define ROUND_GAP_US    2000

/* Rounds after which keys that keep expiring no longer keep a snapshot from opening (SN6). */
#define ROUNDS_STRICT 4

/* [calls.md, DR3] A round that takes longer may have waited for procedure calls, whose leader then
 * holds further ones back. */
#define DRAINED_US 20000

/* A pause may last this long, however short the round trips are (kv_pause.h). */
#define PAUSE_US 250000

uint32_t client_rounds_begin(struct client_rounds *rounds, uint64_t now_us)
{
    rounds->number++;
    rounds->pauses = rounds->may_pause && rounds->number > MAX(rounds->unpaused, ROUNDS_UNPAUSED);
    rounds->began_us = now_us;
    rounds->wait_us = 0;
    rounds->is_stable = true;
    rounds->is_granted = false;
    rounds->rows_changed = false;
    return rounds->pauses && !rounds->skips_oracle ? 0 : 1;
}

int64_t client_rounds_flags(const struct client_rounds *rounds, uint32_t group)
{
    return WIRE_VIEW_MAY_NARROW | (rounds->keeps_date[group] ? WIRE_VIEW_KEEP_DATE : 0) |
           (rounds->pauses ? WIRE_VIEW_PAUSE : 0);
}

void client_rounds_take(struct client_rounds *rounds, uint32_t group,
                        const struct client_view_answer *answer)
{
    struct client_view *view = &rounds->views[group];
    if (answer == NULL) { /* The oracle only holds back moves, and may be down. */
        rounds->skips_oracle |= group == 0;
        rounds->is_stable &= group == 0;
        return;
    }
    if (group != 0) {
        /* [SN6] A view that was renewed while no rows changed anywhere may keep its date. */
        rounds->keeps_date[group] |= answer->more && rounds->number > ROUNDS_STRICT;
        rounds->rows_changed |= !answer->more && answer->number != view->id;
        /* [SN6] The only partition's view is a snapshot at once. */
        rounds->is_stable &= answer->has_view && (answer->number == view->id || rounds->count == 1);
    }
    if (answer->has_view) {
        view->id = answer->number;
    } else {
        rounds->wait_us = MAX(rounds->wait_us, answer->number);
    }
    rounds->is_granted |= answer->has_view || answer->number == 0;
    view->node = answer->node;
    /* [SN7] Add the partitions that rows have left for. */
    if (answer->hint > rounds->count && answer->hint < KV_GROUPS_MAX) {
        rounds->count = answer->hint;
        rounds->is_stable = false;
    }
}

uint64_t client_rounds_end(struct client_rounds *rounds, uint64_t now_us, uint64_t round_trip_us)
{
    rounds->has_drained |=
        !rounds->pauses &&
        now_us >= client_rounds_soon_us(rounds->began_us, DRAINED_US, round_trip_us);
    if (rounds->rows_changed) {
        memset(rounds->keeps_date, 0, sizeof rounds->keeps_date);
    }
    if (rounds->wait_us == 0) {
        return rounds->number > ROUNDS_EAGER ? ROUND_GAP_US : 0;
    }
    if (rounds->has_drained) { /* The pauses would end before the calls have drained again. */
        rounds->unpaused = rounds->number + 1;
    }
    /* [SN8] Leaders that have paused in vain need their rest too, or they and the others would
     * refuse in turns for ever. */
    const uint64_t longest_us = MAX(PAUSE_US, CLIENT_ROUNDS_PAUSE_ROUND_TRIPS * round_trip_us);
    const uint64_t wasted_us = rounds->is_granted ? MIN(now_us - rounds->began_us, longest_us) : 0;
    return MAX(rounds->wait_us, WIRE_VIEW_PAUSE_COST * wasted_us);
}
