/* SPDX-License-Identifier: Apache-2.0 */
/* member_answers: executes an entry, attests its answers, and sends them with the attestations of f other replicas [rules 1, C1, C2]. */
#include "multicast/bft/member/member_internal.h"

/* After this many bytes of answers to a packet, or to an entry, further calls are not executed. These limits are part of the protocol. */
#define PACKET_ANSWER_BYTES (2 * 1024 * 1024)
#define ENTRY_ANSWER_BYTES  (8 * 1024 * 1024)

/* How long answers wait for attestations. By then their clients have resent the requests. */
#define KEEP_US 2000000

static void release(struct member_batch *batch)
{
    kv_buffer_close(&batch->tree);
    kv_buffer_close(&batch->answers);
    kv_buffer_close(&batch->slots);
    kv_buffer_close(&batch->waiters);
}

void member_drop_open(struct member *member)
{
    kv_buffer_close(&member->open.answers);
    kv_buffer_close(&member->open.slots);
    kv_buffer_close(&member->open.waiters);
    member->open.hold = SEALED_HOLD_NONE;
}

/* [rule 26] The wait of the batch's clients is over, with or without a reply. */
static void settle(struct member *member, struct member_batch *batch)
{
    const struct member_waiter *waiters = (const void *)batch->waiters.data;
    for (size_t i = 0; i < batch->waiters.size / sizeof *waiters; i++) {
        member_note_answered(member, waiters[i].forwarded);
    }
    release(batch);
}

void member_expire_answers(struct member *member, kv_instant now)
{
    for (uint32_t i = 0; i < MEMBER_BATCHES; i++) {
        struct member_batch *batch = &member->batches[i];
        if (batch->tree.size > 0 && kv_instant_reached(kv_instant_add(batch->made, KEEP_US), now)) {
            settle(member, batch);
        }
    }
}

/* Verifies replica i's attestation once, and forgets it if it is invalid. */
static bool is_verified(const struct member *member, struct member_batch *batch, uint32_t i)
{
    if ((batch->checked >> i & 1) != 0 ||
        sealed_is_sealed(&member->trust, &member->list, &batch->seals[i], SEAL_ANSWERS)) {
        batch->checked |= 1U << i;
        return true;
    }
    batch->seals[i] = (struct seal){0};
    return false;
}

static void send_replies(struct member *member, struct member_batch *batch,
                         const struct sealed_quorum *seals)
{
    const struct member_waiter *waiters = (const void *)batch->waiters.data;
    struct sealed_message message = {.kind = SEALED_REPLY};
    struct kv_buffer list = {0};
    sealed_code_list(CODER_TO(&list), &member->list);
    for (size_t i = 0; i < batch->waiters.size / sizeof *waiters; i++) {
        const struct member_slot *slot =
            (const struct member_slot *)(void *)batch->slots.data + waiters[i].position;
        message.reply =
            (struct sealed_reply){.leader = sealed_leader_of(&member->list, member->term),
                                  .list = kv_buffer_slice(&list),
                                  .client = slot->client,
                                  .answers = {batch->answers.data + slot->at, slot->size},
                                  .position = waiters[i].position,
                                  .depth = batch->depth,
                                  .seals = *seals};
        sealed_tree_path((const void *)batch->tree.data, &message.reply);
        member->sender = waiters[i].route;
        member_send(member, SEALED_TO_SENDER, &message);
    }
    kv_buffer_close(&list);
}

static void maybe_reply(struct member *member, struct member_batch *batch)
{
    const uint32_t needed = batch->waiters.size > 0 ? sealed_witnesses_of(&member->list) : 0;
    struct sealed_quorum quorum = {0};
    if (seal_era(batch->mark.term) != member->list.era) {
        return;
    }
    for (uint32_t i = 0; i < member->list.count; i++) {
        const struct seal_mark *mark = &batch->seals[i].mark;
        if (mark->term != batch->mark.term || mark->index != batch->mark.index) {
            continue;
        }
        if (!SEAL_SAME(*mark, batch->mark)) {
            if (is_verified(member, batch, i)) {
                member_accuse(member, 1U << i, "answers that differ from this replica's");
            }
        } else if (quorum.count < needed && is_verified(member, batch, i)) {
            quorum.seals[quorum.count++] = batch->seals[i];
        }
    }
    if (needed > 0 && quorum.count == needed) {
        send_replies(member, batch, &quorum);
    }
    if (quorum.count == needed) {
        settle(member, batch);
    }
}

void member_on_answers(struct member *member, const struct sealed_message *message)
{
    const struct seal *seal = &message->seal;
    struct member_batch *batch = &member->batches[seal->mark.index % MEMBER_BATCHES];
    if (seal->member >= member->list.count ||
        seal->mark.index + SEALED_WINDOW_MAX - member->executed >= MEMBER_BATCHES ||
        (batch->seals[seal->member].mark.index == seal->mark.index &&
         is_verified(member, batch, seal->member))) {
        return;
    }
    batch->seals[seal->member] = *seal;
    batch->checked &= ~(1U << seal->member);
    maybe_reply(member, batch);
}

static bool has_room(const struct kv_buffer *answers, size_t packet_at)
{
    return answers->size - packet_at < PACKET_ANSWER_BYTES && answers->size < ENTRY_ANSWER_BYTES;
}

static void execute_calls(struct member *member, struct member_slot *slot, kv_slice calls)
{
    struct kv_buffer *answers = &member->open.answers;
    struct coder coder = {.rest = calls};
    for (uint32_t i = 0; i < SEALED_CALLS_MAX && member->failure == STATUS_OK; i++) {
        struct sealed_call call;
        sealed_code_call(&coder, &call);
        if (coder.failed) {
            return;
        }
        struct sealed_answer answer = {
            .id = call.id,
            .request = member->trust.crypto->hash(SEAL_OF_REQUEST, (kv_slice){0}, call.body),
            .outcome = SEALED_NO_ROOM};
        if (has_room(answers, slot->at)) {
            (void)member_check_state(
                member, member->application.ops->execute(member->application.state, slot->client,
                                                         &call, &answer));
            slot->pending = slot->pending || answer.outcome == SEALED_NO_ROOM;
        }
        sealed_code_answer(CODER_TO(answers), &answer);
    }
}

/* [rule 28] */
static void execute_vote(struct member *member, const struct sealed_packet *packet)
{
    const struct sealed_list *list = &member->executed_list;
    const uint32_t voter =
        sealed_voter(&member->trust, list, &packet->key, packet->instance, &packet->signature);
    if (voter != SEALED_NOBODY && member_has_settings(member) &&
        sealed_clock_count(&member_shared(member)->clock, list, voter, packet->instance)) {
        member->application.ops->tick(member->application.state);
    }
}

static struct member_request *find_request(struct member_request *request, kv_slice packet)
{
    while (request != NULL && !kv_slice_equal(packet, kv_slice_of(request->bytes, request->size))) {
        request = TAILQ_NEXT(request, link);
    }
    return request;
}

/* A packet that is malformed, unauthorized or unsigned has no effect. The signature of a queued packet was verified when it arrived. */
static void execute_packet(struct member *member, uint32_t position, kv_slice bytes)
{
    struct member_open *open = &member->open;
    struct member_request *request = find_request(TAILQ_FIRST(&member->requests), bytes);
    struct coder coder = {.rest = bytes};
    struct sealed_packet packet;
    sealed_code_packet(&coder, &packet);
    struct member_slot slot = {.client = sealed_packet_client(&member->trust, &packet),
                               .at = open->answers.size};
    if (coder_is_done(&coder) && packet.calls.size == 0) {
        execute_vote(member, &packet);
    } else if (coder_is_done(&coder) &&
               sealed_list_admits(&member->trust, &member->executed_list, &packet.key) &&
               (request != NULL || member_is_signed(member, &packet))) {
        execute_calls(member, &slot, packet.calls);
    }
    slot.size = open->answers.size - slot.at;
    kv_buffer_append(&open->slots, &slot, sizeof slot);
    for (struct member_request *next; request != NULL; request = next) {
        const struct member_waiter waiter = {request->route, position, request->forwarded};
        next = find_request(TAILQ_NEXT(request, link), bytes);
        if (waiter.route != 0) {
            kv_buffer_append(&open->waiters, &waiter, sizeof waiter);
            if (slot.pending) {
                member_park(member, request, slot.client);
            }
        }
        member_drop_request(member, request);
    }
}

/* [rule 31] Write the answers again, with the results of the procedure calls that have ended. */
static void collect(struct member *member, struct member_slot *slots, size_t count)
{
    struct kv_buffer answers = {0};
    kv_buffer_reserve(&answers, member->open.answers.size);
    for (size_t i = 0; i < count; i++) {
        struct coder coder = {.rest = {member->open.answers.data + slots[i].at, slots[i].size}};
        slots[i].at = answers.size;
        for (size_t added = 0; coder_has_more(&coder);) {
            struct sealed_answer answer;
            sealed_code_answer(&coder, &answer);
            if (answer.outcome == SEALED_NO_ROOM && answers.size < ENTRY_ANSWER_BYTES) {
                struct sealed_answer ended = answer;
                (void)member->application.ops->collect(member->application.state, slots[i].client,
                                                       &ended);
                if (slots[i].size + added + ended.body.size <= PACKET_ANSWER_BYTES) {
                    added += ended.body.size;
                    answer = ended;
                }
            }
            sealed_code_answer(CODER_TO(&answers), &answer);
        }
        slots[i].size = answers.size - slots[i].at;
    }
    kv_buffer_close(&member->open.answers);
    member->open.answers = answers;
}

static void seal_answers(struct member *member, struct member_batch *batch)
{
    const struct member_slot *slots = (const void *)batch->slots.data;
    const uint32_t count = (uint32_t)(batch->slots.size / sizeof *slots);
    struct sealed_message message = {.kind = SEALED_ANSWERS};
    seal_digest leaves[SEALED_PACKETS_MAX] = {0};
    KV_ASSERT(count <= SEALED_PACKETS_MAX);
    for (uint32_t i = 0; i < count; i++) {
        leaves[i] = sealed_leaf(member->trust.crypto, slots[i].client,
                                kv_slice_of(batch->answers.data + slots[i].at, slots[i].size));
    }
    batch->depth = count <= 1 ? 0 : 32 - (uint32_t)__builtin_clz(count - 1);
    /* The first copy of the leaves only makes room for the branches. */
    kv_buffer_append(&batch->tree, leaves, sizeof *leaves << batch->depth);
    kv_buffer_append(&batch->tree, leaves, sizeof *leaves << batch->depth);
    seal_digest *tree = (void *)batch->tree.data;
    sealed_tree_grow(member->trust.crypto, tree, batch->depth);
    batch->mark =
        sealed_answers_mark(member->trust.crypto, &member->list, member->executed, tree[1]);
    batch->made = member->now;
    if (member_sign(member, (struct counter_request){SEAL_ANSWERS, batch->mark}, &message.seal)) {
        batch->seals[message.seal.member] = message.seal;
        batch->checked |= 1U << message.seal.member;
        member_send(member, SEALED_TO_ALL, &message);
        maybe_reply(member, batch);
    }
}

void member_finish(struct member *member)
{
    struct member_open *open = &member->open;
    struct member_slot *slots = (void *)open->slots.data;
    const size_t count = open->slots.size / sizeof *slots;
    enum status health = STATUS_OK;
    open->hold = member->application.ops->finish(member->application.state, open->plan, &health);
    if (!member_check_state(member, health) || open->hold != SEALED_HOLD_NONE) {
        return;
    }
    for (size_t i = 0; i < count; i++) {
        if (slots[i].pending) {
            collect(member, slots, count);
            break;
        }
    }
    member_wake_parked(member);
    const struct sealed_status status = sealed_status(member->core);
    member->executed++;
    struct member_batch *batch = &member->batches[member->executed % MEMBER_BATCHES];
    release(batch);
    if (!status.serves || status.commit - member->executed >= SEALED_WINDOW_MAX) {
        member_drop_open(member);
        return;
    }
    batch->answers = open->answers;
    batch->slots = open->slots;
    batch->waiters = open->waiters;
    *open = (struct member_open){0};
    seal_answers(member, batch);
}

bool member_read_entry(const struct member *member, kv_slice body, struct coder *ret,
                       uint64_t *ret_clock, kv_slice *ret_plan)
{
    uint8_t kind = 0;
    *ret = (struct coder){.rest = body};
    *ret_plan = (kv_slice){0};
    coder_raw(ret, &kind, 1);
    coder_u64(ret, ret_clock);
    if (kind == SEALED_ENTRY_PLANNED && member_has_settings(member)) {
        coder_slice(ret, ret_plan, UINT8_MAX);
        return true;
    }
    return kind == SEALED_ENTRY_PACKETS;
}

void member_execute(struct member *member, const struct sealed_entry *entry)
{
    const struct member_application application = member->application;
    struct coder coder;
    uint64_t clock;
    KV_ASSERT(entry->block.index == member->executed + 1); /* B3 */
    KV_ASSERT(member->open.hold == SEALED_HOLD_NONE);      /* B3 */
    if (!member_read_entry(member, entry->block.body, &coder, &clock, &member->open.plan)) {
        member->executed++;
        if (entry->ends_era) {
            (void)sealed_config_of(entry->block.body, &member->executed_list);
        } else if (sealed_shared_configure(member_shared(member), &member->trust,
                                           entry->block.body)) {
            member->configured_at = member->executed;
            application.ops->configure(application.state);
        }
        return;
    }
    kv_buffer_reserve(&member->open.answers, 1); /* so that empty answers have an address */
    application.ops->begin(application.state, member->executed + 1, clock,
                           member->executed_list.members[0].born_s * 1000000);
    for (uint32_t count = 0; count < SEALED_PACKETS_MAX && coder_has_more(&coder); count++) {
        kv_slice packet;
        coder_slice(&coder, &packet, SEALED_PACKET_BYTES_MAX);
        execute_packet(member, count, packet);
    }
    if (member->failure == STATUS_OK) {
        member_finish(member);
    }
}
