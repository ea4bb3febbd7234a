/* SPDX-License-Identifier: Apache-2.0 */
/* kv_ordered: the driver of merge.h. A plain watch without barriers brings the changes, and
 * linearizable reads bring the answers of the rounds [docs/internals/protocol/watches.md]. */
#include "client/lib/watch/kv_ordered.h"

#include <sys/param.h>

#include "client/lib/history/kv_past.h"
#include "client/lib/kv_internal.h"
#include "client/lib/kv_watch.h"
#include "client/lib/watch/merge.h"

/* A partition has so long to tell its position, beside the time for the way. */
#define QUESTION_US 2000000

/* A question that has failed is asked again after this time. */
#define RETRY_US 50000

/* [OW4] Rounds that wait for a cursor begin so far apart, and twice as far each time. */
#define ROUND_PAUSE_US     1000
#define ROUND_PAUSE_US_MAX 64000

struct question {
    struct kv_ordered *ordered;
    bool is_out;
    uint64_t since_us; /* the first try since the last answer; 0: none */
    uint64_t retry_us;
};

/* A change of the last transaction has this beside its kv_commit_change. */
struct change_facts {
    kv_watch_position position;
    uint64_t expiry_ms;
};

struct kv_ordered {
    kv_client *client;
    kv_watch *watch;
    bool has_gap;
    bool tells_present;        /* The empty commit of KV_ORDERED_HISTORY is still to come. */
    kv_watch_position gap_end; /* zero unless the gap is a partition's */
    uint64_t pause_us;         /* after the last round, if it leaves a cursor behind */
    enum merge_need need;      /* at the last step */
    uint64_t round_us;         /* when the last round began */
    struct merge merge;
    struct question questions[KV_GROUPS_MAX]; /* for partition i + 1 */
    struct kv_buffer changes, facts;          /* These have the last transaction. */
    struct kv_buffer token;
};

/* ---- Changes ---- */

static void end_in_gap(kv_ordered *ordered, const char *why)
{
    if (!ordered->has_gap) {
        kv_set_error(ordered->client, "%s; list the keys again", why);
    }
    ordered->has_gap = true;
}

static void note_positions(kv_ordered *ordered)
{
    kv_watch_position read[KV_GROUPS_MAX];
    const uint32_t count = kv_watch_positions(ordered->watch, read, KV_GROUPS_MAX);
    for (uint32_t i = 0; i < count; i++) {
        merge_on_read(&ordered->merge, i + 1, read[i].index / WIRE_WATCH_WHOLE_PLACES);
    }
}

static void take_change(kv_ordered *ordered, const kv_change *change)
{
    if (change->kind == KV_CHANGE_GAP) {
        end_in_gap(ordered, "a partition no longer has the changes that the watch needs, or lacks "
                            "their previous values");
        ordered->gap_end =
            (kv_watch_position){change->group, change->first / WIRE_WATCH_WHOLE_PLACES};
        return;
    }
    merge_on_change(&ordered->merge, change->group, kv_watch_last(ordered->watch));
    if (ordered->merge.phase == MERGE_OVERFULL) {
        end_in_gap(ordered, "over 64 MiB of changes wait for the rest of one transaction");
    } else if (ordered->merge.phase == MERGE_DISORDERED) {
        end_in_gap(ordered, "a change has arrived out of order");
    }
}

/* A partition has at most one answer waiting, so this is bounded. An answer that is left there
 * keeps the partition from being asked again. */
static void take_changes(kv_client *client, void *context)
{
    kv_ordered *ordered = context;
    kv_change change;
    (void)client;
    note_positions(ordered); /* A partition may be new. */
    for (uint32_t group = 1; group <= ordered->merge.count; group++) {
        while (!ordered->has_gap && merge_wants_changes(&ordered->merge, group) &&
               kv_watch_take_from(ordered->watch, group, &change)) {
            take_change(ordered, &change);
        }
    }
    note_positions(ordered);
}

/* ---- Rounds ---- */

static void on_position(void *context, kv_status status, kv_result *result)
{
    struct question *question = context;
    kv_ordered *ordered = question->ordered;
    question->is_out = false;
    if (status != KV_OK || result == NULL) {
        question->retry_us = kv_now_us() + RETRY_US;
        return;
    }
    question->since_us = 0;
    merge_on_answer(
        &ordered->merge, (uint32_t)(question - ordered->questions) + 1,
        (struct merge_answer){.end = (uint64_t)result->number + 1,
                              .cursor = {{result->timestamp}, {(uint16_t)result->timestamp_group}},
                              .span = MIN(result->hint, KV_GROUPS_MAX - 1)});
}

/* [OW2] A round asks every partition for its position. */
static void ask_position(kv_ordered *ordered, uint32_t group)
{
    kv_client *client = ordered->client;
    struct question *question = &ordered->questions[group - 1];
    const struct client_aim aim = {.group = {(uint16_t)group}, .node = KV_NODE_NONE};
    const uint64_t now_us = kv_now_us();
    const struct kv_sending sending = {
        .deadline_us = now_us + QUESTION_US + 4 * kv_client_round_trip_us(client), .aim = &aim};
    wire_command_begin(client->command, WIRE_OP_VIEW);
    client->command->keys[client->command->key_count++] = (kv_slice){0};
    client->command->keys[client->command->key_count++] = (kv_slice){0};
    client->command->number = WIRE_VIEW_POSITION;
    client->command->view = (struct wire_view){.opener = 1};
    question->ordered = ordered;
    question->is_out = true;
    question->since_us = question->since_us != 0 ? question->since_us : now_us;
    const kv_status status = kv_submit_command(client, sending, on_position, question);
    if (status != KV_OK) {
        on_position(question, status, NULL);
    }
}

static bool is_in_round(const kv_ordered *ordered)
{
    return ordered->need == MERGE_NEEDS_ANSWERS || ordered->need == MERGE_NEEDS_PARTITIONS;
}

static bool lacks_question(const kv_ordered *ordered, uint32_t group)
{
    return is_in_round(ordered) && !merge_has_answer(&ordered->merge, group) &&
           !ordered->questions[group - 1].is_out;
}

static void drive_round(kv_ordered *ordered)
{
    const uint64_t now_us = kv_now_us();
    if (ordered->need == MERGE_NEEDS_ROUND || (ordered->need == MERGE_NEEDS_LATER_ROUND &&
                                               now_us >= ordered->round_us + ordered->pause_us)) {
        merge_begin_round(&ordered->merge);
        ordered->pause_us = ordered->need == MERGE_NEEDS_ROUND
                                ? ROUND_PAUSE_US
                                : MIN(2 * ordered->pause_us, ROUND_PAUSE_US_MAX);
        ordered->round_us = now_us;
        ordered->need = MERGE_NEEDS_ANSWERS;
    }
    kv_bundles_follow_level(ordered->client);
    if (ordered->need == MERGE_NEEDS_PARTITIONS) {
        client_ask_map(ordered->client->core, RETRY_US);
    }
    for (uint32_t group = 1; group <= ordered->merge.count; group++) {
        kv_watch_await(ordered->watch, group,
                       merge_known_end(&ordered->merge, group) * WIRE_WATCH_WHOLE_PLACES);
        if (lacks_question(ordered, group) && ordered->questions[group - 1].retry_us <= now_us) {
            ask_position(ordered, group);
        }
    }
}

uint64_t kv_ordered_due_us(const kv_ordered *ordered)
{
    uint64_t due_us = kv_watch_due_us(ordered->watch);
    if (ordered->need == MERGE_NEEDS_LATER_ROUND) {
        due_us = MIN(due_us, ordered->round_us + ordered->pause_us);
    }
    for (uint32_t group = 1; group <= ordered->merge.count; group++) {
        if (lacks_question(ordered, group)) {
            due_us = MIN(due_us, ordered->questions[group - 1].retry_us);
        }
    }
    return due_us;
}

/* ---- Waiting ---- */

static bool is_at_present(const kv_ordered *ordered)
{
    return ordered->tells_present && ordered->merge.phase == MERGE_OPEN;
}

static bool has_event(kv_ordered *ordered)
{
    ordered->need = merge_step(&ordered->merge);
    return ordered->has_gap || ordered->need == MERGE_NEEDS_TAKING || is_at_present(ordered);
}

void kv_ordered_collect(kv_ordered *ordered)
{
    (void)kv_try(ordered->client, take_changes, ordered);
    kv_watch_advance(ordered->watch);
}

/* The watch reads on only while it has nothing to give, so a slow caller costs no memory. */
static bool try_for_event(kv_client *client, struct kv_wait *wait)
{
    kv_ordered *ordered = wait->context;
    if (client->spent || has_event(ordered)) {
        return !client->spent;
    }
    kv_turn(client);
    if (!kv_try(client, take_changes, ordered) || has_event(ordered)) {
        return !client->spent;
    }
    const uint64_t frames = client->frames_in;
    drive_round(ordered);
    kv_watch_advance(ordered->watch);
    wait->wake_us = client->frames_in != frames ? 0 : kv_ordered_due_us(ordered);
    wait->has_wake = wait->wake_us < wait->until_us;
    wait->makes_turns = true;
    return false;
}

/* [OW6] A watch begins between transactions. */
static bool try_to_open(kv_client *client, struct kv_wait *wait)
{
    kv_ordered *ordered = wait->context;
    while (try_for_event(client, wait) && !ordered->has_gap && ordered->merge.phase != MERGE_OPEN) {
        merge_take(&ordered->merge);
    }
    return ordered->has_gap || ordered->merge.phase == MERGE_OPEN;
}

/* ---- Opening and closing ---- */

static unsigned wants_of(unsigned flags)
{
    return WIRE_WATCH_WHOLE | ((flags & KV_ORDERED_PREVIOUS) != 0 ? WIRE_WATCH_PREVIOUS : 0U) |
           ((flags & KV_ORDERED_HISTORY) != 0 ? WIRE_WATCH_RECORDED : 0U) |
           ((flags & KV_ORDERED_EXPIRIES) != 0 ? WIRE_WATCH_EXPIRIES : 0U) |
           ((flags & KV_ORDERED_RECEIPTS) != 0 ? WIRE_WATCH_RECEIPTS : 0U);
}

static kv_status check_cluster(kv_client *client, kv_bytes prefix, unsigned flags)
{
    if (client == NULL || !kv_may_block(client) ||
        !kv_require(client,
                    (flags & ~KV_ORDERED_RECEIPTS) <=
                        (KV_ORDERED_PREVIOUS | KV_ORDERED_HISTORY | KV_ORDERED_EXPIRIES),
                    "a flag is unknown to this version of libkv")) {
        return KV_INVALID;
    }
    if ((flags & (KV_ORDERED_HISTORY | KV_ORDERED_EXPIRIES)) == KV_ORDERED_EXPIRIES) {
        kv_set_error(client, "only a history tells expiries; add KV_ORDERED_HISTORY");
        return KV_INVALID;
    }
    if (!kv_fits_key(prefix)) {
        kv_set_error(client, "a prefix has at most %d bytes", KV_KEY_BYTES_MAX);
        return KV_INVALID;
    }
    return kv_watch_check(client, prefix, wants_of(flags));
}

/* Take over a plain watch that has just been opened. Without `start`, it is at the plain watch's
 * positions. */
static kv_status adopt(kv_client *client, kv_watch *watch, const struct token *start,
                       unsigned flags, kv_ordered **ret)
{
    kv_watch_position positions[KV_GROUPS_MAX];
    struct token at = {.count = kv_watch_positions(watch, positions, KV_GROUPS_MAX)};
    for (uint32_t i = 0; i < at.count; i++) {
        at.of[i].first = positions[i].index / WIRE_WATCH_PLACES;
    }
    *ret = kv_try_alloc(client, sizeof **ret);
    if (*ret == NULL) {
        kv_watch_close(&watch);
        return KV_CLOSED;
    }
    (*ret)->client = client;
    (*ret)->watch = watch;
    kv_watch_want(watch, wants_of(flags));
    merge_init(&(*ret)->merge, start != NULL ? start : &at);
    note_positions(*ret);
    (*ret)->tells_present = (flags & KV_ORDERED_HISTORY) != 0;
    if ((*ret)->tells_present) {
        merge_begin_now(&(*ret)->merge); /* The first round finds the present. */
    }
    return KV_OK;
}

/* [OW13] A token with too few partitions was cut short, unless its positions give a gap. */
static kv_status check_short_token(kv_client *client, kv_watch *watch, uint32_t count)
{
    if (!kv_watch_probe(watch, client->timeout_ms * 1000)) {
        kv_set_error(client, "not every partition reported its current position");
        return kv_no_answer(client);
    }
    if (kv_watch_is_confirmed(watch)) {
        kv_set_error(client, "that token lacks partition %u; copy the whole token", count + 1);
        return KV_INVALID;
    }
    return KV_OK;
}

kv_status kv_ordered_open_at(kv_client *client, kv_bytes prefix, const struct token *start,
                             unsigned flags, kv_ordered **ret)
{
    kv_watch_position positions[KV_GROUPS_MAX];
    kv_watch *watch = NULL;
    *ret = NULL;
    for (uint32_t i = 0; i < start->count; i++) {
        positions[i] = (kv_watch_position){i + 1, wire_watch_index(start->of[i].first)};
    }
    kv_status status = check_cluster(client, prefix, flags);
    if (status == KV_OK) {
        status = kv_watch_open(client, prefix, positions, start->count, client->timeout_ms, &watch);
    }
    const bool is_short = status == KV_OK && start->count < client_founded(client->core);
    if (is_short) {
        status = check_short_token(client, watch, start->count);
    }
    if (status != KV_OK) {
        kv_watch_close(&watch);
        return status;
    }
    const bool is_foreign = is_short || start->count > kv_watch_positions(watch, NULL, 0);
    return adopt(client, watch, is_foreign ? NULL : start, flags, ret);
}

/* [OW6] A gap during the first round is given as the first event. */
static kv_status skip_divided(kv_ordered **ordered)
{
    kv_client *client = (*ordered)->client;
    merge_begin_now(&(*ordered)->merge);
    if (kv_wait(client, kv_instant_add(kv_now(), client->timeout_ms * 1000).us, try_to_open,
                *ordered)) {
        return KV_OK;
    }
    if (!kv_is_cut_short(client)) {
        kv_set_error(client, "not every partition reported its current position");
    }
    kv_ordered_close(ordered);
    return kv_no_answer(client);
}

kv_status kv_ordered_open(kv_client *client, kv_bytes prefix, kv_snapshot *snapshot,
                          const char *token, unsigned flags, kv_ordered **ret)
{
    struct token start;
    kv_watch *watch = NULL;
    *ret = NULL;
    KV_CLAIM(claim, client);
    if (!claim.is_held) {
        return KV_INVALID;
    }
    if (client != NULL && token != NULL && kv_fits_key(prefix)) {
        const char *why = snapshot != NULL
                              ? "an ordered watch begins after a snapshot or a token, not both"
                              : token_parse(token, kv_slice_of(prefix.data, prefix.size), &start);
        if (why != NULL) {
            kv_set_error(client, "%s", why);
            return KV_INVALID;
        }
        return kv_ordered_open_at(client, prefix, &start, flags, ret);
    }
    if (snapshot != NULL && kv_snapshot_client(snapshot) != client) {
        return KV_INVALID;
    }
    kv_status status = check_cluster(client, prefix, flags);
    if (status == KV_OK) {
        status = snapshot != NULL
                     ? kv_snapshot_watch(snapshot, prefix, &watch)
                     : kv_watch_open(client, prefix, NULL, 0, client->timeout_ms, &watch);
    }
    if (status == KV_OK) {
        status = adopt(client, watch, /* start */ NULL, flags, ret);
    }
    return status == KV_OK && snapshot == NULL ? skip_divided(ret) : status;
}

kv_status kv_ordered_open_since(kv_client *client, kv_bytes prefix, uint64_t unix_us,
                                unsigned flags, kv_ordered **ret)
{
    uint8_t room[KV_KEY_BYTES_MAX];
    struct token start;
    *ret = NULL;
    KV_CLAIM(claim, client);
    kv_status status = claim.is_held ? check_cluster(client, prefix, /* flags */ 0) : KV_INVALID;
    if (status == KV_OK) {
        const kv_slice bytes = kv_slice_of(prefix.data, prefix.size);
        status = kv_history_seek(client, wire_range_of_prefix(bytes, room), unix_us, &start);
    }
    return status == KV_OK ? kv_ordered_open_at(client, prefix, &start, flags, ret) : status;
}

/* Questions that are out end by themselves, so that closing never waits for a dead partition. */
static void disown_questions(kv_ordered *ordered)
{
    for (struct kv_call *call = ordered->client->calls; call != NULL; call = call->older) {
        if (call->flying && call->done == on_position) {
            call->done = NULL;
        }
    }
}

void kv_ordered_close(kv_ordered **ordered_ref)
{
    kv_ordered *ordered = *ordered_ref;
    KV_CLAIM(claim, ordered == NULL ? NULL : ordered->client);
    if (!claim.is_held || !kv_may_block(ordered->client)) {
        return;
    }
    disown_questions(ordered);
    merge_close(&ordered->merge);
    kv_watch_close(&ordered->watch);
    kv_buffer_close(&ordered->changes);
    kv_buffer_close(&ordered->facts);
    kv_buffer_close(&ordered->token);
    kv_free(ordered);
    *ordered_ref = NULL;
}

/* ---- Giving ---- */

static kv_commit_change change_of(const struct wire_change *change)
{
    const kv_bytes value = kv_bytes_of(change->value.data, change->value.size);
    kv_commit_change given = {.kind = KV_COMMIT_DELETED,
                              .key = kv_bytes_of(change->key.data, change->key.size),
                              .details = kv_watch_details_of(change)};
    if (change->kind == WIRE_CHANGE_PUT) {
        given.kind = KV_COMMIT_PUT;
        given.value = value;
    } else if (change->kind == WIRE_CHANGE_RANGE) {
        given.kind = KV_COMMIT_DELETED_RANGE;
        given.to = value;
    }
    return given;
}

/* Each partition that has deleted many keys of a range sends that range. */
static bool has_range(const kv_ordered *ordered, const struct wire_change *range)
{
    const kv_commit_change *changes = (const void *)ordered->changes.data;
    bool has = false;
    for (size_t i = 0; i < ordered->changes.size / sizeof *changes && !has; i++) {
        has = kv_slice_equal(kv_slice_of(changes[i].key.data, changes[i].key.size), range->key) &&
              kv_slice_equal(kv_slice_of(changes[i].to.data, changes[i].to.size), range->value);
    }
    return has;
}

static void list_changes(kv_ordered *ordered, bool ranges)
{
    const struct merge_part *part = NULL;
    struct wire_change change;
    TAILQ_FOREACH(part, &ordered->merge.taken, by_position)
    {
        for (kv_slice rest = kv_buffer_slice(&part->changes); wire_changes_take(&rest, &change);) {
            if ((change.kind == WIRE_CHANGE_RANGE) == ranges &&
                !(ranges && has_range(ordered, &change))) {
                const kv_commit_change given = change_of(&change);
                const struct change_facts facts = {{part->group, part->position}, change.expiry_ms};
                kv_buffer_append(&ordered->changes, &given, sizeof given);
                kv_buffer_append(&ordered->facts, &facts, sizeof facts);
            }
        }
    }
}

static void give(kv_client *client, void *context)
{
    kv_ordered *ordered = context;
    (void)client;
    merge_take(&ordered->merge);
    kv_buffer_clear(&ordered->changes);
    kv_buffer_clear(&ordered->facts);
    list_changes(ordered, /* ranges */ true); /* [OW9] A range spares its transaction's puts. */
    list_changes(ordered, /* ranges */ false);
}

bool kv_ordered_next(kv_ordered *ordered, int timeout_ms, kv_commit *ret)
{
    kv_client *client = ordered->client;
    KV_CLAIM(claim, client);
    if (!claim.is_held || !kv_may_block(client)) {
        return false;
    }
    const uint64_t until_us =
        timeout_ms < 0 ? UINT64_MAX : kv_now_us() + (uint64_t)timeout_ms * 1000;
    kv_begin_call(client);
    const bool has_come = kv_wait(client, until_us, try_for_event, ordered);
    if (kv_client_is_orphaned(client)) {
        end_in_gap(ordered, "the cluster has been restored or made anew");
    }
    if (ordered->has_gap) {
        *ret = (kv_commit){.gap = true};
        return true;
    }
    if (has_come && is_at_present(ordered)) {
        ordered->tells_present = false;
        *ret = (kv_commit){0};
        return true;
    }
    if (!has_come || !kv_try(client, give, ordered)) {
        return false;
    }
    const kv_timestamp version = TAILQ_FIRST(&ordered->merge.taken)->version;
    *ret = (kv_commit){.version = version.clock.value,
                       .version_group = version.group.value,
                       .count = (uint32_t)(ordered->changes.size / sizeof(kv_commit_change)),
                       .changes = (const void *)ordered->changes.data};
    return true;
}

static void write_token(kv_client *client, void *context)
{
    kv_ordered *ordered = context;
    struct token token;
    (void)client;
    merge_token(&ordered->merge, &token);
    kv_buffer_clear(&ordered->token);
    token_append_positions(&token, kv_watch_prefix(ordered->watch), &ordered->token);
    token_append_exceptions(&token, &ordered->token);
    kv_buffer_append(&ordered->token, "", 1);
}

const char *kv_ordered_token(kv_ordered *ordered)
{
    KV_CLAIM(claim, ordered->client);
    return claim.is_held && !ordered->has_gap && kv_try(ordered->client, write_token, ordered)
               ? (const char *)ordered->token.data
               : "";
}

uint64_t kv_ordered_silence_ms(const kv_ordered *ordered, uint32_t partition)
{
    const bool known = partition >= 1 && partition <= ordered->merge.count;
    const uint64_t since_us = known ? ordered->questions[partition - 1].since_us : 0;
    const uint64_t unanswered_ms = since_us == 0 ? 0 : (kv_now_us() - since_us) / 1000;
    const uint64_t unread_ms = kv_watch_silence_ms(ordered->watch, partition);
    return MAX(unanswered_ms, unread_ms);
}

void kv_ordered_place(const kv_ordered *ordered, struct token *ret)
{
    merge_token(&ordered->merge, ret);
}

kv_watch_position kv_ordered_position_of(const kv_ordered *ordered, uint32_t i)
{
    if (ordered->has_gap) {
        return ordered->gap_end;
    }
    KV_ASSERT(i < ordered->facts.size / sizeof(struct change_facts));
    return ((const struct change_facts *)(const void *)ordered->facts.data)[i].position;
}

int64_t kv_ordered_expiry(const kv_ordered *ordered, uint32_t i)
{
    const struct change_facts *facts = (const void *)ordered->facts.data;
    if (i >= ordered->facts.size / sizeof *facts) {
        return 0;
    }
    return facts[i].expiry_ms == WIRE_CHANGE_LEASED ? KV_EXPIRY_LEASE : (int64_t)facts[i].expiry_ms;
}

void kv_ordered_ask_present(kv_ordered *ordered)
{
    KV_ASSERT(!ordered->tells_present);
    ordered->tells_present = true;
    if (!ordered->has_gap) {
        merge_begin_now(&ordered->merge);
    }
}

uint64_t kv_ordered_cluster_clock(const kv_ordered *ordered)
{
    return merge_highest_cursor(&ordered->merge).clock.value;
}

kv_watch *kv_ordered_watch(kv_ordered *ordered)
{
    return ordered->watch;
}

size_t kv_ordered_held_bytes(const kv_ordered *ordered)
{
    return ordered->merge.held_bytes;
}
