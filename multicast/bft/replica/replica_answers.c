/* SPDX-License-Identifier: Apache-2.0 */
/* replica_answers: executes an entry, attests its answers, and sends them with the attestations of
 * f other replicas [bft.md, rules 1, AT1, AT2]. */
#include "multicast/base/clock.h"
#include "multicast/bft/replica/replica_internal.h"

/* After this many bytes of answers to a packet, or to an entry, further calls are not executed.
 * These limits are part of the protocol. */
#define PACKET_ANSWER_BYTES (2 * 1024 * 1024)
#define ENTRY_ANSWER_BYTES  (8 * 1024 * 1024)

/* Answers wait this long for attestations. By then their clients have resent the requests. */
#define KEEP_US 2000000

/* [AT2] Meanwhile this many bytes of the newest answers are kept for copies of their packets. */
#define KEPT_BYTES_MAX (16 * 1024 * 1024)

/* A copy that cannot be answered at once is ordered again if its entry is older than this. So the
 * leader orders a forwarded one before its sender would suspect it. */
#define FRESH_US (BFT_PATIENCE_US / 2)

/* Copies wait for an entry's attestations only while it has fewer waiters than this. */
#define WAITERS_MAX (2 * BFT_PACKETS_MAX)

static void release(struct replica_batch *batch)
{
    kv_buffer_close(&batch->tree);
    kv_buffer_close(&batch->answers);
    kv_buffer_close(&batch->slots);
    kv_buffer_close(&batch->waiters);
}

void replica_drop_open(struct replica *replica)
{
    kv_buffer_close(&replica->open.answers);
    kv_buffer_close(&replica->open.slots);
    kv_buffer_close(&replica->open.waiters);
    replica->open.hold = BFT_HOLD_NONE;
}

/* [bft.md, rule 26] The wait of the batch's clients is over, with or without a reply. */
static void settle(struct replica *replica, struct replica_batch *batch)
{
    const struct replica_waiter *waiters = (const void *)batch->waiters.data;
    for (size_t i = 0; i < batch->waiters.size / sizeof *waiters; i++) {
        replica_note_answered(replica, waiters[i].forwarded);
    }
    kv_buffer_clear(&batch->waiters);
}

void replica_expire_answers(struct replica *replica, kv_instant now)
{
    size_t bytes = 0;
    for (uint32_t age = 0; age < REPLICA_BATCHES; age++) {
        struct replica_batch *batch =
            &replica->batches[(replica->executed + REPLICA_BATCHES - age) % REPLICA_BATCHES];
        bytes += batch->answers.size;
        const bool is_surplus = bytes > KEPT_BYTES_MAX && batch->waiters.size == 0;
        if (batch->tree.size > 0 &&
            (is_surplus || kv_instant_reached(kv_instant_add(batch->made, KEEP_US), now))) {
            settle(replica, batch);
            release(batch);
        }
    }
}

/* Verifies replica i's attestation once, and forgets it if it is invalid. */
static bool is_verified(const struct replica *replica, struct replica_batch *batch, uint32_t i)
{
    if ((batch->checked >> i & 1) != 0 ||
        bft_is_attested(&replica->trust, &replica->list, &batch->attestations[i],
                        ATTESTATION_ANSWERS)) {
        batch->checked |= 1U << i;
        return true;
    }
    batch->attestations[i] = (struct attestation){0};
    return false;
}

static void send_replies(struct replica *replica, struct replica_batch *batch,
                         const struct bft_quorum *attestations)
{
    const struct replica_waiter *waiters = (const void *)batch->waiters.data;
    struct bft_message message = {.kind = BFT_REPLY};
    struct kv_buffer list = {0};
    bft_code_list(CODER_TO(&list), &replica->list);
    for (size_t i = 0; i < batch->waiters.size / sizeof *waiters; i++) {
        const struct replica_slot *slot =
            (const struct replica_slot *)(void *)batch->slots.data + waiters[i].position;
        message.reply = (struct bft_reply){.leader = bft_leader_of(&replica->list, replica->term),
                                           .list = kv_buffer_slice(&list),
                                           .client = slot->client,
                                           .answers = {batch->answers.data + slot->at, slot->size},
                                           .position = waiters[i].position,
                                           .depth = batch->depth,
                                           .attestations = *attestations};
        bft_tree_path((const void *)batch->tree.data, &message.reply);
        replica->sender = waiters[i].route;
        replica_send(replica, BFT_TO_SENDER, &message);
    }
    kv_buffer_close(&list);
}

/* Pick attestations of the batch's answers, and accuse those who differ. False: too few match. */
static bool gather(struct replica *replica, struct replica_batch *batch, uint32_t needed,
                   struct bft_quorum *ret)
{
    struct bft_quorum quorum = {0};
    for (uint32_t i = 0; i < replica->list.count; i++) {
        const struct bft_position *mark = &batch->attestations[i].mark;
        if (mark->term != batch->mark.term || mark->index != batch->mark.index) {
            continue;
        }
        if (!BFT_SAME(*mark, batch->mark)) {
            if (is_verified(replica, batch, i)) {
                replica_accuse(replica, 1U << i, "answers that differ from this replica's");
            }
        } else if (quorum.count < needed && is_verified(replica, batch, i)) {
            quorum.attestations[quorum.count++] = batch->attestations[i];
        }
    }
    *ret = quorum;
    return quorum.count == needed;
}

static void maybe_reply(struct replica *replica, struct replica_batch *batch)
{
    const uint32_t needed = batch->waiters.size > 0 ? bft_witnesses_of(&replica->list) : 0;
    struct bft_quorum quorum;
    if (bft_epoch_of(batch->mark.term) == replica->list.epoch &&
        gather(replica, batch, needed, &quorum) && needed > 0) {
        send_replies(replica, batch, &quorum);
        settle(replica, batch);
    }
}

/* A well-formed packet ends with its signature. */
static struct replica_recent *recent_of(struct replica *replica, kv_slice packet)
{
    uint16_t number;
    KV_ASSERT(packet.size >= sizeof(bft_signature));
    memcpy(&number, packet.data + packet.size - sizeof(bft_signature), sizeof number);
    return &replica->recent[number];
}

/* [bft.md, rule 32] A packet with a call that has no result must be ordered again. */
static bool has_all_results(const struct replica *replica, struct replica_recent recent,
                            kv_slice packet)
{
    const struct replica_batch *batch = &replica->batches[recent.batch];
    const struct replica_slot *slots = (const void *)batch->slots.data;
    if (recent.position >= batch->slots.size / sizeof *slots ||
        bft_epoch_of(batch->mark.term) != replica->list.epoch ||
        bft_entry_at(replica->core, batch->mark.index) == NULL ||
        !kv_slice_equal(slots[recent.position].packet, packet)) {
        return false;
    }
    const struct replica_slot *slot = &slots[recent.position];
    for (struct coder coder = {.rest = {batch->answers.data + slot->at, slot->size}};
         coder_has_more(&coder);) {
        struct bft_answer answer;
        bft_code_answer(&coder, &answer);
        if (answer.outcome == BFT_NO_ROOM) {
            return false;
        }
    }
    return slot->size > 0;
}

static bool may_wait(const struct replica *replica, const struct replica_batch *batch,
                     struct replica_waiter waiter)
{
    const struct replica_waiter *waiters = (const void *)batch->waiters.data;
    const size_t count = batch->waiters.size / sizeof *waiters;
    const struct link *link = link_find(replica->links, waiter.route);
    for (size_t i = 0; i < count; i++) {
        if (waiters[i].route == waiter.route && waiters[i].position == waiter.position) {
            return false;
        }
    }
    return count < WAITERS_MAX && link != NULL && !link_is_backed_up(link);
}

bool replica_answer_again(struct replica *replica, kv_slice packet, uint64_t route)
{
    const struct replica_recent recent = *recent_of(replica, packet);
    struct replica_batch *batch = &replica->batches[recent.batch];
    struct replica_waiter waiter = {.route = route, .position = recent.position};
    struct bft_quorum quorum;
    if (!has_all_results(replica, recent, packet)) {
        return false;
    }
    /* Attestations for an entry before the window are no longer taken. */
    const bool is_fresh = replica->now.us - batch->made.us < FRESH_US &&
                          replica->executed - batch->mark.index < BFT_WINDOW_MAX;
    if (route == 0) {
        /* A replica of an earlier release also forwards what it has executed, and times that. */
        return is_fresh && replica_shared(replica)->has_version_3;
    }
    if (!gather(replica, batch, bft_witnesses_of(&replica->list), &quorum)) {
        if (!is_fresh) {
            return false;
        }
        /* [bft.md, rule 26] the leader may be serving only this replica */
        if (!replica_leads(replica)) {
            waiter.forwarded = (struct replica_stopwatch){{kv_monotonic_us()}, replica->rest_us};
        }
    }
    /* [bft.md, rule 26] Any other copy is dropped. The leader would ignore it, and so seem slow. */
    if (may_wait(replica, batch, waiter)) {
        kv_buffer_append(&batch->waiters, &waiter, sizeof waiter);
        maybe_reply(replica, batch);
    }
    return true;
}

void replica_on_answers(struct replica *replica, const struct bft_message *message)
{
    const struct attestation *attestation = &message->attestation;
    struct replica_batch *batch = &replica->batches[attestation->mark.index % REPLICA_BATCHES];
    if (attestation->replica >= replica->list.count ||
        attestation->mark.index + BFT_WINDOW_MAX - replica->executed >= REPLICA_BATCHES ||
        (batch->attestations[attestation->replica].mark.index == attestation->mark.index &&
         is_verified(replica, batch, attestation->replica))) {
        return;
    }
    batch->attestations[attestation->replica] = *attestation;
    batch->checked &= ~(1U << attestation->replica);
    maybe_reply(replica, batch);
}

static bool has_room(const struct kv_buffer *answers, size_t packet_at)
{
    return answers->size - packet_at < PACKET_ANSWER_BYTES && answers->size < ENTRY_ANSWER_BYTES;
}

static void execute_calls(struct replica *replica, struct replica_slot *slot, kv_slice calls)
{
    struct kv_buffer *answers = &replica->open.answers;
    struct coder coder = {.rest = calls};
    for (uint32_t i = 0; i < BFT_CALLS_MAX && replica->failure == STATUS_OK; i++) {
        struct bft_call call;
        bft_code_call(&coder, &call);
        if (coder.failed) {
            return;
        }
        struct bft_answer answer = {
            .id = call.id,
            .request = replica->trust.crypto->hash(BFT_HASH_OF_REQUEST, (kv_slice){0}, call.body),
            .outcome = BFT_NO_ROOM};
        if (has_room(answers, slot->at)) {
            (void)replica_check_state(
                replica, replica->application.ops->execute(replica->application.state, slot->client,
                                                           &call, &answer));
            slot->pending = slot->pending || answer.outcome == BFT_NO_ROOM;
        }
        bft_code_answer(CODER_TO(answers), &answer);
    }
}

/* [bft.md, rule 28] A vote counts towards the next tick. */
static void execute_vote(struct replica *replica, const struct bft_packet *packet)
{
    const struct bft_list *list = &replica->executed_list;
    const uint32_t voter =
        bft_voter(&replica->trust, list, &packet->key, packet->instance, &packet->signature);
    if (voter != BFT_NOBODY && replica_has_settings(replica) &&
        bft_clock_count(&replica_shared(replica)->clock, list, voter, packet->instance)) {
        replica->application.ops->tick(replica->application.state);
    }
}

static struct replica_request *find_request(struct replica_request *request, kv_slice packet)
{
    while (request != NULL && !kv_slice_equal(packet, kv_slice_of(request->bytes, request->size))) {
        request = TAILQ_NEXT(request, link);
    }
    return request;
}

/* A packet that is malformed, unauthorized or unsigned has no effect. The signature of a queued
 * packet was verified when it arrived. */
static void execute_packet(struct replica *replica, uint32_t position, kv_slice bytes)
{
    struct replica_open *open = &replica->open;
    struct replica_request *request = find_request(TAILQ_FIRST(&replica->requests), bytes);
    struct coder coder = {.rest = bytes};
    struct bft_packet packet;
    bft_code_packet(&coder, &packet);
    struct replica_slot slot = {.client = bft_packet_client(&replica->trust, &packet),
                                .at = open->answers.size,
                                .packet = bytes};
    if (coder_is_done(&coder) && packet.calls.size == 0) {
        execute_vote(replica, &packet);
    } else if (coder_is_done(&coder) &&
               bft_list_admits(&replica->trust, &replica->executed_list, &packet.key) &&
               (request != NULL || replica_is_signed(replica, &packet))) {
        execute_calls(replica, &slot, packet.calls);
        *recent_of(replica, bytes) = (struct replica_recent){
            (uint8_t)((replica->executed + 1) % REPLICA_BATCHES), (uint8_t)position};
    }
    slot.size = open->answers.size - slot.at;
    kv_buffer_append(&open->slots, &slot, sizeof slot);
    for (struct replica_request *next; request != NULL; request = next) {
        const struct replica_waiter waiter = {request->route, position, request->forwarded};
        next = find_request(TAILQ_NEXT(request, link), bytes);
        if (waiter.route != 0) {
            kv_buffer_append(&open->waiters, &waiter, sizeof waiter);
            if (slot.pending) {
                replica_park(replica, request, slot.client);
            }
        }
        replica_drop_request(replica, request);
    }
}

/* [bft.md, rule 31] Write the answers again, with the results of the procedure calls that have
 * ended. */
static void collect(struct replica *replica, struct replica_slot *slots, size_t count)
{
    struct kv_buffer answers = {0};
    kv_buffer_reserve(&answers, replica->open.answers.size);
    for (size_t i = 0; i < count; i++) {
        struct coder coder = {.rest = {replica->open.answers.data + slots[i].at, slots[i].size}};
        slots[i].at = answers.size;
        for (size_t added = 0; coder_has_more(&coder);) {
            struct bft_answer answer;
            bft_code_answer(&coder, &answer);
            if (answer.outcome == BFT_NO_ROOM && answers.size < ENTRY_ANSWER_BYTES) {
                struct bft_answer ended = answer;
                (void)replica->application.ops->collect(replica->application.state, slots[i].client,
                                                        &ended);
                if (slots[i].size + added + ended.body.size <= PACKET_ANSWER_BYTES) {
                    added += ended.body.size;
                    answer = ended;
                }
            }
            bft_code_answer(CODER_TO(&answers), &answer);
        }
        slots[i].size = answers.size - slots[i].at;
    }
    kv_buffer_close(&replica->open.answers);
    replica->open.answers = answers;
}

static void attest_answers(struct replica *replica, struct replica_batch *batch)
{
    const struct replica_slot *slots = (const void *)batch->slots.data;
    const uint32_t count = (uint32_t)(batch->slots.size / sizeof *slots);
    struct bft_message message = {.kind = BFT_ANSWERS};
    bft_digest leaves[BFT_PACKETS_MAX] = {0};
    KV_ASSERT(count <= BFT_PACKETS_MAX);
    for (uint32_t i = 0; i < count; i++) {
        leaves[i] = bft_leaf(replica->trust.crypto, slots[i].client,
                             kv_slice_of(batch->answers.data + slots[i].at, slots[i].size));
    }
    batch->depth = count <= 1 ? 0 : 32 - (uint32_t)__builtin_clz(count - 1);
    /* The first copy of the leaves only makes room for the branches. */
    kv_buffer_append(&batch->tree, leaves, sizeof *leaves << batch->depth);
    kv_buffer_append(&batch->tree, leaves, sizeof *leaves << batch->depth);
    bft_digest *tree = (void *)batch->tree.data;
    bft_tree_grow(replica->trust.crypto, tree, batch->depth);
    batch->mark =
        bft_answers_mark(replica->trust.crypto, &replica->list, replica->executed, tree[1]);
    batch->made = replica->now;
    if (replica_sign(replica, (struct counter_request){ATTESTATION_ANSWERS, batch->mark},
                     &message.attestation)) {
        batch->attestations[message.attestation.replica] = message.attestation;
        batch->checked |= 1U << message.attestation.replica;
        replica_send(replica, BFT_TO_ALL, &message);
        maybe_reply(replica, batch);
    }
}

void replica_finish(struct replica *replica)
{
    struct replica_open *open = &replica->open;
    struct replica_slot *slots = (void *)open->slots.data;
    const size_t count = open->slots.size / sizeof *slots;
    enum status health = STATUS_OK;
    open->hold = replica->application.ops->finish(replica->application.state, open->plan, &health);
    if (!replica_check_state(replica, health) || open->hold != BFT_HOLD_NONE) {
        return;
    }
    for (size_t i = 0; i < count; i++) {
        if (slots[i].pending) {
            collect(replica, slots, count);
            break;
        }
    }
    replica_wake_parked(replica);
    const struct bft_status status = bft_status(replica->core);
    replica->executed++;
    struct replica_batch *batch = &replica->batches[replica->executed % REPLICA_BATCHES];
    release(batch);
    if (!status.serves || status.commit - replica->executed >= BFT_WINDOW_MAX) {
        replica_drop_open(replica);
        return;
    }
    batch->answers = open->answers;
    batch->slots = open->slots;
    batch->waiters = open->waiters;
    *open = (struct replica_open){0};
    attest_answers(replica, batch);
    /* one iteration may execute many large entries */
    replica_expire_answers(replica, replica->now);
}

bool replica_read_entry(const struct replica *replica, kv_slice body, struct coder *ret,
                        uint64_t *ret_clock, kv_slice *ret_plan)
{
    uint8_t kind = 0;
    *ret = (struct coder){.rest = body};
    *ret_plan = (kv_slice){0};
    coder_raw(ret, &kind, 1);
    coder_u64(ret, ret_clock);
    if (kind == BFT_ENTRY_PLANNED && replica_has_settings(replica)) {
        coder_slice(ret, ret_plan, UINT8_MAX);
        return true;
    }
    return kind == BFT_ENTRY_PACKETS;
}

void replica_execute(struct replica *replica, const struct bft_entry *entry)
{
    const struct replica_application application = replica->application;
    struct coder coder;
    uint64_t clock;
    KV_ASSERT(entry->block.index == replica->executed + 1); /* [BR3] entries execute in order */
    KV_ASSERT(replica->open.hold == BFT_HOLD_NONE);         /* [BR3] one entry executes at a time */
    if (!replica_read_entry(replica, entry->block.body, &coder, &clock, &replica->open.plan)) {
        replica->executed++;
        if (entry->ends_epoch) {
            (void)bft_config_of(entry->block.body, &replica->executed_list);
        } else if (bft_shared_configure(replica_shared(replica), &replica->trust,
                                        entry->block.body)) {
            replica->configured_at = replica->executed;
            application.ops->configure(application.state);
        }
        return;
    }
    kv_buffer_reserve(&replica->open.answers, 1); /* so that empty answers have an address */
    application.ops->begin(application.state, replica->executed + 1, clock,
                           replica->executed_list.replicas[0].born_s * 1000000);
    for (uint32_t count = 0; count < BFT_PACKETS_MAX && coder_has_more(&coder); count++) {
        kv_slice packet;
        coder_slice(&coder, &packet, BFT_PACKET_BYTES_MAX);
        execute_packet(replica, count, packet);
    }
    if (replica->failure == STATUS_OK) {
        replica_finish(replica);
    }
}
