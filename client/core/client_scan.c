/* SPDX-License-Identifier: Apache-2.0 */
/* client_scan: one page of a scan from every partition, merged in key order.
 *
 * 1. Each partition is asked for its likely share of the page. One that turns out to hold more of
 *    it is refilled: read again from the start with a higher limit, and not from its last row, so
 *    that its part is still of one moment. The page is the same as if each had been asked for all.
 * 2. A partition that stopped early (`more`) says nothing about keys behind its last row. So rows
 *    behind the smallest such last key, the horizon, are not given out: the next page, from there
 *    on, brings them.
 * 3. Only the first `limit` rows of the merge can be needed, so no more are kept.
 * 4. The parts are of different moments: a key that moved from one partition to another in between
 *    may be in both, and is given once. So that it is not in none, each part says when rows left it, and a partition
 *    that was read before they arrived, or not at all, is read again [elastic.md, B10].
 * 5. Views are of one moment, so none is read again. A reverse page is the same in the other order. A count asks each
 *    partition until it has counted its whole range [snapshots.md, SN9].
 * 6. A range within one tag is read from one partition, whose answer says whether that was enough
 *    [tags.md, TG3].
 * 7. The dates of the parts tell whether a page is of one moment. If it must be and is not, it is
 *    read again, and at last from views of its own [placement.md, RD13]. A client that has no dates
 *    would read in vain, so it begins with a probe, which asks each partition for one key.
 * 8. A page that its caller will continue is read from views too, which the caller then keeps. So
 *    is a count that takes several answers [placement.md, RD14]. */
#include "client/core/client_internal.h"

#include <string.h>
#include <sys/param.h>

#include "client/core/views/client_views.h"
#include "partition/command/dates.h"

/* Reads of a page before it needs views. A probe is one of them. */
#define CLIENT_SCAN_READS_MAX 3

/* No scan opens views while this many of its client have some. A node has room for few, and would
 * drop those of other snapshots. */
#define CLIENT_SCAN_VIEWING_MAX 16

/* Refills that estimate what is missing. Any later one asks for the whole page, and is the last. */
#define CLIENT_SCAN_ESTIMATES_MAX 2

/* A share exceeds the mean by three standard deviations and this many rows. With hashed keys on 63
 * partitions, about one page in twenty then needs a refill. */
#define CLIENT_SCAN_SPARE_ROWS 2

/* What a partition is asked for, and what the last merge found in its answer. */
struct client_scan_share {
    uint32_t limit;
    uint32_t rows;
    bool more;
    kv_slice first, last;  /* keys, if there is more; they point into the answer */
    kv_timestamp finished; /* as it was known before the page was asked for */
};

struct client_scan {
    uint32_t limit;
    int64_t form; /* bits WIRE_SCAN_ */
    struct wire_digest digest;
    uint8_t digest_bytes[WIRE_DIGEST_BYTES];
    uint32_t left;              /* parts without an answer */
    uint32_t first, part_count; /* the parts below `first` are not asked */
    uint32_t tries;             /* of one partition alone; 0: all are asked */
    uint32_t row_count;
    uint32_t refills; /* rounds so far */
    bool more;
    bool has_horizon;
    uint64_t key_count; /* of all partitions, if that was asked for */
    kv_slice horizon;
    struct wire_row *rows;                         /* limit; they point into answers */
    struct client_operation *parts[KV_GROUPS_MAX]; /* NULL: answered */
    struct kv_buffer answers[KV_GROUPS_MAX];
    kv_timestamp arrived[KV_GROUPS_MAX], needed[KV_GROUPS_MAX];
    struct client_scan_share shares[KV_GROUPS_MAX];

    /* Rule 7. */
    uint32_t reads; /* of the whole page, so far */
    bool is_probe;
    struct client_scan_dates {
        bool are_missing, has_changed;
        uint64_t first_end_ms, latest_ms; /* of the rows, or 0; and of the partitions' clocks */
    } dates;
    struct client_views *views; /* NULL: it needs none */
    bool awaits_views;          /* it needs them, and waits for its client to have room */
    bool adds_versions;         /* because views are read only with those */
    bool lacks_key_count;       /* a view has told none */
    uint64_t store_count;       /* the last `key_count` before, for that case */
};

static bool client_scan_is(const struct client_scan *scan, int64_t bit)
{
    return (scan->form & bit) != 0;
}

/* In the order of the page. */
static int client_scan_compare(const struct client_scan *scan, kv_slice a, kv_slice b)
{
    return client_scan_is(scan, WIRE_SCAN_REVERSE) ? kv_slice_compare(b, a)
                                                   : kv_slice_compare(a, b);
}

/* How many of `rows` one of so many partitions is unlikely to exceed. */
static uint32_t client_scan_likely_rows(uint32_t rows, uint32_t partitions)
{
    const uint32_t mean = rows / partitions;
    uint32_t deviations = 0;
    while (deviations * deviations * partitions < 3 * 3 * rows) {
        deviations++;
    }
    const uint32_t likely = mean + deviations + CLIENT_SCAN_SPARE_ROWS;
    return likely < rows ? likely : rows;
}

/* [counting.md, OC2] The first part that asks for rows counts for the scan. */
static struct client_tally client_scan_take_tally(struct client_operation *operation)
{
    operation->tally.is_part = operation->scan->part_count > operation->scan->first + 1;
    const struct client_tally tally = operation->tally;
    operation->tally.counts.operations = 0;
    if (tally.is_part) {
        operation->tally.counts.spanning = 0;
    }
    return tally;
}

/* `from`: where a count goes on; else empty. */
static void client_scan_ask(struct client *client, struct client_operation *operation, uint32_t i,
                            kv_slice from)
{
    struct client_scan *scan = operation->scan;
    struct client_operation *part = client_acquire(client, CLIENT_ROLE_PART);
    client->parts++;
    part->parent = operation;
    part->part = i;
    part->op = WIRE_OP_SCAN;
    part->tally = client_scan_take_tally(operation);
    part->read_only = true;
    part->stale_ok = operation->stale_ok;
    part->deadline = operation->deadline;
    if (scan->views != NULL && operation->deadline.us > client->now.us) {
        /* Only one node has the view. If that fails, half of the time is left for another. */
        part->deadline.us -= (operation->deadline.us - client->now.us) / 2;
        client_wake_at(client, part->deadline);
    }
    if (operation->aimed || from.size > 0 || scan->is_probe ||
        scan->shares[i].limit < scan->limit) {
        struct wire_command *command = client_decode(client, kv_buffer_slice(&operation->command));
        struct client_view view = {0};
        if (operation->aimed) {
            memcpy(&view, operation->body.data + i * sizeof view, sizeof view);
            part->stale_ok = true;
        }
        part->node = view.node;
        command->view = (struct wire_view){.id = view.id};
        command->keys[0] = from.size > 0 ? from : command->keys[0];
        command->limit = scan->shares[i].limit;
        command->number = scan->form | (scan->is_probe ? WIRE_SCAN_KEYS : 0);
        wire_command_encode(command, &part->command);
    } else {
        kv_buffer_append(&part->command, operation->command.data, operation->command.size);
    }
    scan->parts[i] = part;
    scan->left++;
    client_route_alone(part, (kv_group_id){(uint16_t)(1 + i)});
    operation->destinations.bits |= part->destinations.bits;
    client_start(client, part);
}

/* Return whether the scan must still find its moment. */
static bool client_scan_seeks_moment(const struct client *client,
                                     const struct client_operation *operation)
{
    return operation->paging.is_one_moment && !operation->aimed && !client->is_bft;
}

static bool client_scan_needs_dates(const struct client *client,
                                    const struct client_operation *operation)
{
    const struct client_scan *scan = operation->scan;
    return client_scan_seeks_moment(client, operation) && scan->part_count > scan->first + 1;
}

/* Ask this partition, or all if it is 0, from the start of the range. */
static void client_scan_begin(struct client *client, struct client_operation *operation,
                              kv_group_id alone, uint32_t count)
{
    struct client_scan *scan = operation->scan;
    scan->first = alone.value != 0 ? alone.value - 1u : 0;
    scan->part_count = alone.value != 0 ? alone.value : count;
    scan->tries = alone.value != 0 ? scan->tries + 1 : 0;
    scan->digest = (struct wire_digest){0};
    const kv_group_set live = {kv_group_set_up_to(count).bits & ~client->retired.bits};
    const uint32_t holders = (uint32_t)kv_group_set_count(live) - 1; /* without the oracle */
    const uint32_t share = holders < 2 || alone.value != 0 || client_scan_is(scan, WIRE_SCAN_COUNT)
                               ? scan->limit
                               : client_scan_likely_rows(scan->limit, holders);
    scan->is_probe =
        scan->reads == 0 && !client->has_scan_dates && client_scan_needs_dates(client, operation);
    for (uint32_t i = 0; i < KV_GROUPS_MAX; i++) {
        scan->shares[i].limit = scan->is_probe ? 1 : share;
        scan->shares[i].finished = i < count ? client->groups[1 + i].finished : (kv_timestamp){0};
    }
    scan->refills = 0;
    scan->dates = (struct client_scan_dates){0};
    for (uint32_t i = scan->first; i < scan->part_count; i++) {
        client_scan_ask(client, operation, i, (kv_slice){0});
    }
}

static void client_scan_rest(struct client *client, struct client_operation *operation,
                             uint64_t rest_us)
{
    operation->wake = kv_instant_add(client->now, rest_us);
    /* A scan that has sent nothing may still be in its submission, where nothing completes. */
    if (kv_instant_reached(operation->deadline, operation->wake) && operation->sendings > 0) {
        client_fail(client, operation, CLIENT_UNAVAILABLE,
                    "the range kept changing, and its writers could not be paused for long enough; "
                    "try again, or use a smaller range");
        return;
    }
    if (operation->state != CLIENT_OPERATION_PAUSED) {
        client_set_state(operation, CLIENT_OPERATION_PAUSED);
    }
    client_wake_at(client, kv_instant_min(operation->wake, operation->deadline));
}

static void client_scan_add_versions(struct client_scan *scan)
{
    scan->adds_versions = !client_scan_is(scan, WIRE_SCAN_VERSIONS);
    scan->form |= WIRE_SCAN_VERSIONS;
}

static void client_scan_begin_views(struct client *client, struct client_operation *operation)
{
    struct client_scan *scan = operation->scan;
    const kv_group_id alone = {scan->tries > 0 ? (uint16_t)scan->part_count : 0};
    client->viewing_scans++;
    scan->awaits_views = false;
    scan->views = client_views_new(client, MAX(scan->part_count, client->partitions), alone);
    scan->store_count = scan->form == WIRE_SCAN_KEYS ? scan->key_count : 0;
    client_scan_add_versions(scan);
    if (operation->paging.may_extend) { /* [snapshots.md, SN8] */
        const uint64_t pause_us = CLIENT_ROUNDS_PAUSE_ROUND_TRIPS * client_round_trip_us(client);
        operation->deadline = kv_instant_add(operation->deadline, WIRE_VIEW_PAUSE_COST * pause_us);
    }
}

/* Rule 7: begin the next read of the page, or the next round of its views. No part is out. */
static void client_scan_go_on(struct client *client, struct client_operation *operation)
{
    struct client_scan *scan = operation->scan;
    for (uint32_t i = 0; i < KV_GROUPS_MAX; i++) { /* A scan that waits holds no page. */
        kv_buffer_close(&scan->answers[i]);
    }
    if (scan->awaits_views && client->viewing_scans < CLIENT_SCAN_VIEWING_MAX) {
        client_scan_begin_views(client, operation);
    }
    struct client_views *views = scan->views;
    const uint32_t count = views != NULL ? views->rounds.count : scan->part_count;
    if (scan->awaits_views || client->parts + count > CLIENT_PARTS_MAX) {
        client_scan_rest(client, operation, CLIENT_PAUSE_US);
        return;
    }
    client_set_state(operation, CLIENT_OPERATION_GATHERING);
    if (views != NULL && views->phase == CLIENT_VIEWS_RESTING) {
        client_views_begin_round(client, operation, views);
        return;
    }
    if (views != NULL) {
        operation->aimed = true;
        kv_buffer_clear(&operation->body);
        kv_buffer_append(&operation->body, views->of + 1, count * sizeof *views->of);
        memset(scan->needed, 0, sizeof scan->needed);
    }
    client_scan_begin(client, operation, views != NULL ? views->alone : (kv_group_id){0}, count);
}

void client_scan_start(struct client *client, struct client_operation *operation)
{
    if (operation->scan != NULL) {
        client_scan_go_on(client, operation);
        return;
    }
    const struct wire_command *command =
        client_decode(client, kv_buffer_slice(&operation->command));
    uint32_t count = client->partitions;
    kv_group_id alone = {0};
    if (operation->aimed) {
        count = (uint32_t)(operation->body.size / sizeof(struct client_view));
        alone = operation->target;
    } else if (command->number != WIRE_SCAN_KEYS || operation->skips_count) {
        alone = client_partition_of_range(client, wire_command_range(command));
    }
    if (alone.value == 0 &&
        client_spanning_holds(client, operation,
                              kv_group_set_without(kv_group_set_up_to(count), KV_GROUP_ORACLE))) {
        return;
    }
    if (client->parts + count > CLIENT_PARTS_MAX) {
        client_fail(client, operation, CLIENT_UNAVAILABLE, "too many scans are in progress");
        return;
    }
    struct client_scan *scan = kv_alloc_zero(1, sizeof *scan);
    scan->limit = command->limit;
    scan->form = command->number;
    operation->scan = scan;
    scan->rows = kv_alloc_zero(scan->limit, sizeof *scan->rows);
    client_set_state(operation, CLIENT_OPERATION_GATHERING);
    if (operation->aimed && operation->paging.keeps_views) {
        client->viewing_scans++;
        client_scan_add_versions(scan);
    }
    const bool counts_several = client_scan_is(scan, WIRE_SCAN_COUNT) && count > 1 && !alone.value;
    scan->awaits_views = client_scan_seeks_moment(client, operation) &&
                         (operation->paging.needs_views || counts_several);
    if (!scan->awaits_views) {
        client_scan_begin(client, operation, alone, count);
        return;
    }
    scan->tries = alone.value != 0;
    scan->part_count = alone.value != 0 ? alone.value : count;
    client_scan_go_on(client, operation);
}

/* [TG3] The only partition that was asked does not have the whole range. */
static void client_scan_redirect(struct client *client, struct client_operation *operation)
{
    struct client_scan *scan = operation->scan;
    const uint32_t next = scan->tries < CLIENT_RANGE_TRIES_MAX ? client->answer->hint : 0;
    kv_buffer_close(&scan->answers[scan->first]);
    client_ask_map(client, next > client->partitions ? 0 : CLIENT_PAUSE_US);
    if (client->parts + client->partitions > CLIENT_PARTS_MAX) {
        client_fail(client, operation, CLIENT_UNAVAILABLE, "too many scans are in progress");
        return;
    }
    client_scan_begin(client, operation, (kv_group_id){(uint16_t)next}, client->partitions);
}

void client_scan_drop(struct client *client, struct client_operation *operation)
{
    struct client_scan *scan = operation->scan;
    for (uint32_t i = 0; scan != NULL && i < scan->part_count; i++) {
        if (scan->parts[i] != NULL) {
            client_release(client, scan->parts[i]);
            scan->parts[i] = NULL;
            scan->left--;
        }
    }
    client_views_close(client, operation, scan != NULL ? scan->views : NULL);
}

bool client_scan_has_views(const struct client_operation *operation)
{
    return operation->scan != NULL &&
           (operation->scan->views != NULL || (operation->aimed && operation->paging.keeps_views));
}

const struct client_aim *client_scan_kept_views(const struct client_operation *operation)
{
    const struct client_views *views = operation->scan != NULL ? operation->scan->views : NULL;
    return views != NULL && views->phase == CLIENT_VIEWS_OPEN ? &views->aim : NULL;
}

void client_scan_free(struct client_operation *operation)
{
    struct client_scan *scan = operation->scan;
    if (scan == NULL) {
        return;
    }
    for (uint32_t i = 0; i < KV_GROUPS_MAX; i++) {
        kv_buffer_close(&scan->answers[i]);
    }
    kv_free(scan->views);
    kv_free(scan->rows);
    kv_free(scan);
    operation->scan = NULL;
}

/* A page: at most `limit` rows in key order, and some if more are said to follow. */
static bool client_is_page_sound(const struct client_scan *scan, uint32_t limit,
                                 const struct wire_answer *answer)
{
    bool sound = answer->verdict == WIRE_VERDICT_OK && answer->row_count <= limit;
    if (client_scan_is(scan, WIRE_SCAN_COUNT)) {
        return sound && answer->row_count == 1 && answer->rows[0].value.size == WIRE_DIGEST_BYTES &&
               answer->more == (answer->rows[0].key.size > 0);
    }
    sound = sound && (answer->row_count > 0 || !answer->more);
    for (uint32_t i = 0; sound && i < answer->row_count; i++) {
        const struct wire_row *row = &answer->rows[i];
        sound = (i == 0 || client_scan_compare(scan, row[-1].key, row->key) < 0) &&
                (row->stat != NULL) == client_scan_is(scan, WIRE_SCAN_VERSIONS);
    }
    return sound;
}

/* Which of two rows comes first, <0: row a of the merge, >0: row b of the page, 0: they have one key. */
static int client_scan_order(const struct client_scan *scan, uint32_t a,
                             const struct wire_answer *page, uint32_t b)
{
    if (b == page->row_count) {
        return -1;
    }
    return a == scan->row_count ? 1
                                : client_scan_compare(scan, scan->rows[a].key, page->rows[b].key);
}

static void client_scan_merge(struct client *client, struct client_scan *scan,
                              const struct wire_answer *page)
{
    uint32_t a = 0;
    uint32_t b = 0;
    uint32_t count = 0;
    while (count < scan->limit && (a < scan->row_count || b < page->row_count)) {
        const int order = client_scan_order(scan, a, page, b);
        client->merged[count++] = order <= 0 ? scan->rows[a] : page->rows[b];
        a += order <= 0;
        b += order >= 0;
    }
    scan->more = scan->more || page->more || a < scan->row_count || b < page->row_count;
    scan->row_count = count;
    scan->key_count += (uint64_t)page->number;
    scan->lacks_key_count |= page->hint != WIRE_VIEW_TELLS_COUNT;
    memcpy(scan->rows, client->merged, count * sizeof *scan->rows);
    if (page->more) {
        const kv_slice last = page->rows[page->row_count - 1].key;
        if (!scan->has_horizon || client_scan_compare(scan, last, scan->horizon) < 0) {
            scan->has_horizon = true;
            scan->horizon = last;
        }
    }
}

/* Merge the answers of all partitions. */
static void client_scan_merge_all(struct client *client, struct client_scan *scan)
{
    const struct wire_answer *page = client->answer;
    scan->row_count = 0;
    scan->key_count = 0;
    scan->lacks_key_count = false;
    scan->more = false;
    scan->has_horizon = false;
    for (uint32_t i = scan->first; i < scan->part_count; i++) {
        struct client_scan_share *share = &scan->shares[i];
        const enum status status =
            wire_answer_decode(kv_buffer_slice(&scan->answers[i]), client->answer);
        KV_ASSERT(status == STATUS_OK); /* it was when it came */
        client_scan_merge(client, scan, page);
        share->rows = page->row_count;
        share->more = page->more;
        if (page->more) {
            share->first = page->rows[0].key;
            share->last = page->rows[page->row_count - 1].key;
        }
    }
}

/* Rows of the merge that are not beyond the horizon. */
static uint32_t client_scan_certain_rows(const struct client_scan *scan)
{
    uint32_t count = scan->row_count;
    while (scan->has_horizon && count > 0 &&
           client_scan_compare(scan, scan->rows[count - 1].key, scan->horizon) > 0) {
        count--;
    }
    return count;
}

/* Whether a partition stopped at its share, rather than at the end or at the size of a page. */
static bool client_scan_is_held_back(const struct client_scan *scan, uint32_t i)
{
    const struct client_scan_share *share = &scan->shares[i];
    return share->more && share->rows == share->limit && share->limit < scan->limit;
}

/* The partitions to refill; none if the page is full, or ends where a partition's bytes did. */
static kv_group_set client_scan_find_short(const struct client_scan *scan)
{
    const bool estimates = scan->refills < CLIENT_SCAN_ESTIMATES_MAX;
    kv_group_set found = {0};
    for (uint32_t i = scan->first; i < scan->part_count; i++) {
        const struct client_scan_share *share = &scan->shares[i];
        if (!client_scan_is_held_back(scan, i)) {
            if (share->more && client_scan_compare(scan, share->last, scan->horizon) == 0) {
                return (kv_group_set){0};
            }
            continue;
        }
        const bool ends_within =
            scan->row_count < scan->limit ||
            client_scan_compare(scan, share->last, scan->rows[scan->limit - 1].key) < 0;
        /* Where keys are placed in runs, the refill of an earlier run may fill the page. */
        const bool can_wait =
            estimates && client_scan_compare(scan, share->first, scan->horizon) > 0;
        if (ends_within && !can_wait) {
            found.bits |= kv_group_set_of((kv_group_id){(uint16_t)(1 + i)}).bits;
        }
    }
    return found;
}

/* Ask for more where the merge lacks rows. False: the page is complete. Refills that find no free
 * part wait for the next round; the part that has just been answered is always free. */
static bool client_scan_refill(struct client *client, struct client_operation *operation)
{
    struct client_scan *scan = operation->scan;
    kv_group_set left = client_scan_find_short(scan);
    if (left.bits == 0) {
        return false;
    }
    const uint32_t missing = scan->limit - client_scan_certain_rows(scan);
    const uint32_t more = scan->refills < CLIENT_SCAN_ESTIMATES_MAX
                              ? client_scan_likely_rows(missing, (uint32_t)kv_group_set_count(left))
                              : scan->limit;
    KV_ASSERT(more > 0 && client->parts < CLIENT_PARTS_MAX);
    scan->refills++;
    while (left.bits != 0 && client->parts < CLIENT_PARTS_MAX) {
        const uint32_t i = kv_group_set_take(&left).value - 1u;
        const uint32_t limit = scan->shares[i].limit + more;
        scan->shares[i].limit = limit < scan->limit ? limit : scan->limit;
        client_scan_ask(client, operation, i, (kv_slice){0});
    }
    return true;
}

static void client_scan_finish(struct client *client, struct client_operation *operation,
                               const struct wire_reply *reply)
{
    struct client_scan *scan = operation->scan;
    if (client_scan_is(scan, WIRE_SCAN_COUNT)) {
        wire_digest_write(scan->digest, scan->digest_bytes);
        scan->key_count = scan->digest.count;
        scan->rows[scan->row_count++] =
            (struct wire_row){.value = kv_slice_of(scan->digest_bytes, WIRE_DIGEST_BYTES)};
    }
    scan->row_count = client_scan_certain_rows(scan);
    for (uint32_t i = 0; scan->adds_versions && i < scan->row_count; i++) {
        scan->rows[i].stat = NULL;
    }
    wire_answer_begin(client->answer, WIRE_VERDICT_OK);
    wire_answer_reserve(client->answer, scan->row_count);
    client->answer->more = scan->more;
    client->answer->number =
        (int64_t)(operation->aimed && scan->lacks_key_count ? scan->store_count : scan->key_count);
    client->answer->row_count = scan->row_count;
    memcpy(client->answer->rows, scan->rows, scan->row_count * sizeof *scan->rows);
    const bool alone = scan->part_count == scan->first + 1;
    operation->answered_by = (kv_group_id){alone ? (uint16_t)scan->part_count : 0};
    client_spanning_on_answer(client, operation);
    client_tell(client, operation, CLIENT_ANSWERED, alone ? reply : NULL, "");
    client_release(client, operation);
}

static void client_scan_note(struct client_scan *scan, uint32_t part,
                             const struct wire_answer *page)
{
    for (uint32_t p = 0; p < page->place_count; p++) {
        const struct wire_place *place = &page->places[p];
        const uint32_t i = place->group.value - 1u;
        if (i == part) {
            scan->arrived[i] = place->version;
        } else if (i < KV_GROUPS_MAX && kv_timestamp_compare(place->version, scan->needed[i]) > 0) {
            scan->needed[i] = place->version;
            scan->part_count = i < scan->part_count ? scan->part_count : i + 1;
        }
    }
}

/* False: the scan has failed. */
static bool client_scan_ask_again(struct client *client, struct client_operation *operation)
{
    struct client_scan *scan = operation->scan;
    if (scan->part_count > client->partitions) {
        client_ask_map(client, 0);
    }
    for (uint32_t i = scan->first; i < scan->part_count; i++) {
        const bool early = kv_timestamp_compare(scan->arrived[i], scan->needed[i]) < 0;
        if (scan->answers[i].size > 0 &&
            (!early || operation->stale_ok || client_scan_is(scan, WIRE_SCAN_COUNT))) {
            continue;
        }
        if (client->parts == CLIENT_PARTS_MAX) {
            client_fail(client, operation, CLIENT_UNAVAILABLE, "too many scans are in progress");
            return false;
        }
        client_scan_ask(client, operation, i, (kv_slice){0});
    }
    return true;
}

/* [placement.md, RD12] Only a page that asks for dates has them. */
static void client_scan_take_dates(struct client *client, struct client_scan *scan, uint32_t part,
                                   kv_timestamp now)
{
    const struct wire_place *told = client->answer->places;
    struct client_scan_dates *dates = &scan->dates;
    if (client->answer->place_count < WIRE_PAGE_DATES || told->group.value != 0) {
        dates->are_missing = true;
        return;
    }
    client->has_scan_dates |= scan->is_probe;
    const uint64_t end_ms = told[WIRE_DATE_FIRST_END].version.clock.value;
    if (end_ms != 0 && (dates->first_end_ms == 0 || end_ms < dates->first_end_ms)) {
        dates->first_end_ms = end_ms;
    }
    dates->latest_ms = MAX(dates->latest_ms, now.clock.value / 1000);
    dates->has_changed |=
        kv_timestamp_compare(told[WIRE_DATE_CHANGED].version, scan->shares[part].finished) > 0;
    kv_timestamp *finished = &client->groups[1 + part].finished;
    if (kv_timestamp_compare(told[WIRE_DATE_FINISHED].version, *finished) > 0) {
        *finished = told[WIRE_DATE_FINISHED].version;
    }
}

/* Rule 8: return whether a page that has more is sure to leave its caller short of rows. */
static bool client_scan_leaves_short(const struct client_operation *operation)
{
    const struct client_scan *scan = operation->scan;
    return client_scan_certain_rows(scan) < operation->paging.rows_wanted &&
           client_scan_find_short(scan).bits == 0;
}

/* Rules 7 and 8. Returns true if the merged page will not do, and is read again. */
static bool client_scan_maybe_repeat(struct client *client, struct client_operation *operation)
{
    struct client_scan *scan = operation->scan;
    const struct client_scan_dates *dates = &scan->dates;
    const bool has_expired = dates->first_end_ms != 0 && dates->first_end_ms <= dates->latest_ms;
    const bool goes_on = scan->more && client_scan_seeks_moment(client, operation) &&
                         !scan->is_probe && client_scan_leaves_short(operation);
    if (goes_on && operation->paging.keeps_views) { /* rule 8 */
        scan->awaits_views = true;
        client_scan_go_on(client, operation);
        return true;
    }
    if (goes_on || !client_scan_needs_dates(client, operation) ||
        !(scan->is_probe || dates->are_missing || dates->has_changed || has_expired)) {
        return false;
    }
    scan->reads++;
    const bool needs_views = scan->reads >= CLIENT_SCAN_READS_MAX || dates->are_missing;
    if (needs_views && client->viewing_scans >= CLIENT_SCAN_VIEWING_MAX) {
        /* Another scan's pause may quieten the range, so the page is read again meanwhile. */
        client_scan_rest(client, operation, CLIENT_PAUSE_US);
        return true;
    }
    if (needs_views) {
        client_scan_begin_views(client, operation);
    }
    client_scan_go_on(client, operation);
    return true;
}

/* Go on if the views wait for no answer. */
static void client_scan_follow_views(struct client *client, struct client_operation *operation)
{
    const struct client_views *views = operation->scan->views;
    if (views->phase == CLIENT_VIEWS_RESTING && views->gap_us > 0) {
        client_scan_rest(client, operation, views->gap_us);
    } else if (views->left == 0) {
        client_scan_go_on(client, operation);
    }
}

/* The caller has asked for no snapshot, so one that is lost is replaced. */
static void client_scan_reopen(struct client *client, struct client_operation *operation)
{
    client_scan_drop(client, operation);
    client_scan_rest(client, operation, CLIENT_PAUSE_US);
}

bool client_scan_forgives(struct client *client, struct client_operation *part)
{
    struct client_operation *operation = part->parent;
    struct client_views *views = operation->scan->views;
    if (views == NULL || part->cancelled != NULL || part->inherited ||
        !client_views_can_spare(views, part)) {
        return false;
    }
    if (part->op == WIRE_OP_SCAN) {
        client_scan_reopen(client, operation);
    } else {
        client_views_on_part(client, views, part, /* is_answered */ false);
        client_scan_follow_views(client, operation);
    }
    return true;
}

/* All parts have been answered. */
static void client_scan_on_page(struct client *client, struct client_operation *operation,
                                const struct wire_reply *reply)
{
    struct client_scan *scan = operation->scan;
    if (!client_scan_is(scan, WIRE_SCAN_COUNT)) {
        client_scan_merge_all(client, scan);
    }
    if (client_scan_maybe_repeat(client, operation) || client_scan_refill(client, operation)) {
        return;
    }
    if (!operation->paging.keeps_views) {
        client_views_close(client, operation, scan->views);
    }
    client_scan_finish(client, operation, scan->views == NULL ? reply : NULL);
}

static bool client_scan_is_too_large(const struct client_operation *operation)
{
    size_t bytes = 0;
    for (uint32_t i = operation->scan->first; i < operation->scan->part_count; i++) {
        bytes += operation->scan->answers[i].size;
    }
    return operation->paging.bytes_max != 0 && bytes > operation->paging.bytes_max;
}

/* Add up the answer to a count, and ask for the rest. False: the count begins again. */
static bool client_scan_count_on(struct client *client, struct client_operation *operation,
                                 uint32_t part)
{
    struct client_scan *scan = operation->scan;
    if (client_scan_seeks_moment(client, operation) &&
        (client->answer->more || scan->part_count > scan->first + 1)) { /* rule 8 */
        client_scan_drop(client, operation);
        scan->awaits_views = true;
        client_scan_go_on(client, operation);
        return false;
    }
    wire_digest_add(&scan->digest, wire_digest_read(client->answer->rows[0].value.data));
    if (client->answer->more) {
        client_scan_ask(client, operation, part, client->answer->rows[0].key);
    }
    return true;
}

void client_scan_on_part(struct client *client, struct client_operation *part,
                         const struct wire_reply *reply)
{
    struct client_operation *operation = part->parent;
    struct client_scan *scan = operation->scan;
    if (part->op == WIRE_OP_VIEW) {
        client_views_on_part(client, scan->views, part, /* is_answered */ true);
        client_scan_follow_views(client, operation);
        return;
    }
    struct kv_buffer *copy = &scan->answers[part->part];
    kv_buffer_clear(copy);
    kv_buffer_append(copy, reply->body.data, reply->body.size);
    if (client->answer->verdict == WIRE_VERDICT_TOO_OLD) {
        client_fail(client, part, CLIENT_ANSWERED, "");
        return;
    }
    if (!client_is_page_sound(scan, scan->shares[part->part].limit, client->answer)) {
        client_fail(client, operation, CLIENT_PROTOCOL, "an answer could not be decoded");
        return;
    }
    if (client_scan_is_too_large(operation)) {
        client_fail(client, operation, CLIENT_REFUSED, CLIENT_WHY_LARGE);
        return;
    }
    scan->arrived[part->part] = reply->timestamp;
    if (!operation->aimed && scan->tries == 0) {
        client_scan_note(scan, part->part, client->answer);
    }
    if (!operation->aimed) {
        client_scan_take_dates(client, scan, part->part, reply->timestamp);
    }
    operation->sendings += part->sendings;
    scan->parts[part->part] = NULL;
    scan->left--;
    client_release(client, part);
    if (!operation->aimed && scan->tries > 0 && client->answer->hint != part->part + 1) {
        client_scan_redirect(client, operation);
        return;
    }
    if (client_scan_is(scan, WIRE_SCAN_COUNT) &&
        !client_scan_count_on(client, operation, part->part)) {
        return;
    }
    if (scan->left == 0 && client_scan_ask_again(client, operation) && scan->left == 0) {
        client_scan_on_page(client, operation, reply);
    }
}
