/* SPDX-License-Identifier: Apache-2.0 */
/* member_answers: an entry is executed, its answers are sealed, and given with the seals of f others [rules 1, C1, C2]. */
#include "multicast/bft/member/member_internal.h"

/* Behind so many bytes of answers to a packet, and to an entry, further calls are not executed. Part of the protocol. */
#define PACKET_ANSWER_BYTES (2 * 1024 * 1024)
#define ENTRY_ANSWER_BYTES  (8 * 1024 * 1024)

/* How long answers wait for seals: by then their clients have sent again. */
#define KEEP_US 2000000

static void release(struct member_batch *batch)
{
    kv_buffer_close(&batch->tree);
    kv_buffer_close(&batch->answers);
    kv_buffer_close(&batch->waiters);
}

void member_expire_answers(struct member *member, kv_instant now)
{
    for (uint32_t i = 0; i < MEMBER_BATCHES; i++) {
        struct member_batch *batch = &member->batches[i];
        if (batch->tree.size > 0 && kv_instant_reached(kv_instant_add(batch->made, KEEP_US), now)) {
            release(batch);
        }
    }
}

/* A seal that is false is forgotten. */
static bool is_true(const struct member *member, struct member_batch *batch, uint32_t i)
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
        message.reply =
            (struct sealed_reply){.leader = sealed_leader_of(&member->list, member->term),
                                  .list = kv_buffer_slice(&list),
                                  .client = waiters[i].client,
                                  .answers = {batch->answers.data + waiters[i].at, waiters[i].size},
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
            member_accuse(member, (uint32_t)is_true(member, batch, i) << i,
                          "answers that differ from this replica's");
        } else if (quorum.count < needed && is_true(member, batch, i)) {
            quorum.seals[quorum.count++] = batch->seals[i];
        }
    }
    if (needed > 0 && quorum.count == needed) {
        send_replies(member, batch, &quorum);
    }
    if (quorum.count == needed) {
        release(batch);
    }
}

void member_on_answers(struct member *member, const struct sealed_message *message)
{
    const struct seal *seal = &message->seal;
    struct member_batch *batch = &member->batches[seal->mark.index % MEMBER_BATCHES];
    if (seal->member >= member->list.count ||
        seal->mark.index + SEALED_WINDOW_MAX - member->executed >= MEMBER_BATCHES ||
        (batch->seals[seal->member].mark.index == seal->mark.index &&
         is_true(member, batch, seal->member))) {
        return;
    }
    batch->seals[seal->member] = *seal;
    batch->checked &= ~(1U << seal->member);
    maybe_reply(member, batch);
}

static void execute_calls(struct member *member, seal_digest client, kv_slice calls,
                          struct kv_buffer *answers)
{
    const size_t at = answers->size;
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
        if (answers->size - at < PACKET_ANSWER_BYTES && answers->size < ENTRY_ANSWER_BYTES) {
            (void)member_check_state(member,
                                     member->application.ops->execute(member->application.state,
                                                                      client, &call, &answer));
        }
        sealed_code_answer(CODER_TO(answers), &answer);
    }
}

static struct member_request *find_request(struct member_request *request, kv_slice packet)
{
    while (request != NULL && !kv_slice_equal(packet, kv_slice_of(request->bytes, request->size))) {
        request = TAILQ_NEXT(request, link);
    }
    return request;
}

/* Returns its leaf. What is not well-formed, not admitted or not signed has no effect; a packet that waits here was checked before. */
static seal_digest execute_packet(struct member *member, struct member_batch *batch,
                                  uint32_t position, kv_slice bytes)
{
    struct member_request *request = find_request(TAILQ_FIRST(&member->requests), bytes);
    struct coder coder = {.rest = bytes};
    struct sealed_packet packet;
    sealed_code_packet(&coder, &packet);
    struct member_waiter waiter = {.position = position,
                                   .client = sealed_packet_client(&member->trust, &packet),
                                   .at = batch->answers.size};
    if (coder_is_done(&coder) &&
        sealed_list_admits(&member->trust, &member->executed_list, &packet.key) &&
        (request != NULL || member_is_signed(member, &packet))) {
        execute_calls(member, waiter.client, packet.calls, &batch->answers);
    }
    waiter.size = batch->answers.size - waiter.at;
    for (struct member_request *next; request != NULL; request = next) {
        next = find_request(TAILQ_NEXT(request, link), bytes);
        waiter.route = request->route;
        kv_buffer_append(&batch->waiters, &waiter, waiter.route != 0 ? sizeof waiter : 0);
        member_drop_request(member, request);
    }
    return sealed_leaf(member->trust.crypto, waiter.client,
                       kv_slice_of(batch->answers.data + waiter.at, waiter.size));
}

static void seal_answers(struct member *member, struct member_batch *batch,
                         const seal_digest *leaves, uint32_t count)
{
    struct sealed_message message = {.kind = SEALED_ANSWERS};
    batch->depth = count <= 1 ? 0 : 32 - (uint32_t)__builtin_clz(count - 1);
    kv_buffer_append(&batch->tree, leaves,
                     sizeof *leaves << batch->depth); /* room for the branches */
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

void member_execute(struct member *member, const struct sealed_entry *entry)
{
    const struct sealed_status status = sealed_status(member->core);
    struct member_batch *batch = &member->batches[++member->executed % MEMBER_BATCHES];
    struct coder coder = {.rest = entry->block.body};
    seal_digest leaves[SEALED_PACKETS_MAX] = {0};
    uint32_t count = 0;
    uint64_t clock;
    uint8_t kind;
    coder_raw(&coder, &kind, 1);
    coder_u64(&coder, &clock);
    if (entry->ends_era) {
        (void)sealed_config_of(entry->block.body, &member->executed_list);
    }
    if (kind != SEALED_ENTRY_PACKETS) {
        return;
    }
    release(batch);
    kv_buffer_reserve(&batch->answers, 1); /* so that empty answers have an address */
    member->application.ops->begin(member->application.state, member->executed, clock,
                                   member->executed_list.members[0].born_s * 1000000);
    for (; count < SEALED_PACKETS_MAX && coder_has_more(&coder); count++) {
        kv_slice packet;
        coder_slice(&coder, &packet, SEALED_PACKET_BYTES_MAX);
        leaves[count] = execute_packet(member, batch, count, packet);
    }
    if (status.serves && status.commit - member->executed < SEALED_WINDOW_MAX) {
        seal_answers(member, batch, leaves, count);
    } else {
        release(batch);
    }
}
