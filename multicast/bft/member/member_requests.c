/* SPDX-License-Identifier: Apache-2.0 */
/* member_requests: clients' packets, from their arrival until they are in an entry [rules 1, 2, 7]. Any replica accepts and answers them. */

#include "multicast/base/clock.h"
#include "multicast/bft/member/member_internal.h"

/* [rule 7] A leader orders this much well within its followers' timeout. Further packets are dropped, and their clients resend them. */
#define REQUESTS_MAX      1024
#define REQUEST_BYTES_MAX (16 * 1024 * 1024)

/* A packet is forwarded again after this time. Once it has waited twice as long, it goes to all replicas. */
#define PASS_US (SEALED_PATIENCE_US / 4)

/* [rule 25] A packet that the leader is said to have too is forwarded after this time. By then a
 * prompt leader has ordered it, and is spared the copy. */
#define COPY_PASS_US 20000

/* [rule 32] Parked packets only speed up answers: clients resend a waiting call within this time. */
#define PARKED_US        3000000
#define PARKED_BYTES_MAX (1024 * 1024)

/* An entry costs four syncs, so the next one collects packets while earlier ones are uncommitted: for this long for each of those. */
#define GATHER_US 10000

static kv_slice bytes_of(const struct member_request *request)
{
    return kv_slice_of(request->bytes, request->size);
}

bool member_is_signed(const struct member *member, const struct sealed_packet *packet)
{
    return member->trust.crypto->verify(&packet->key, sealed_packet_digest(&member->trust, packet),
                                        &packet->signature);
}

void member_drop_request(struct member *member, struct member_request *request)
{
    KV_ASSERT(member->request_count > 0 && member->request_bytes >= request->size);
    TAILQ_REMOVE(&member->requests, request, link);
    member->request_count--;
    member->request_bytes -= request->size;
    kv_free(request);
}

/* A copy that comes on another link counts as a different request. Otherwise a Byzantine replica that is faster than the client would get its answer. */
static bool is_held(struct member *member, kv_slice packet, uint64_t route)
{
    struct member_request *request;
    TAILQ_FOREACH(request, &member->requests, link)
    {
        if ((route == 0 || request->route == 0 || route == request->route) &&
            kv_slice_equal(packet, bytes_of(request))) {
            if (route != 0) {
                request->route = route;
            }
            return true;
        }
    }
    return false;
}

static struct member_request *new_request(const struct member *member, kv_slice packet,
                                          uint64_t route)
{
    struct member_request *request = kv_alloc(sizeof *request + packet.size);
    *request = (struct member_request){.route = route, .came = member->now, .size = packet.size};
    memcpy(request->bytes, packet.data, packet.size);
    return request;
}

/* False: the packet is queued already, or the queue is full. */
static bool may_hold(struct member *member, kv_slice packet, uint64_t route)
{
    return !is_held(member, packet, route) && member->request_count < REQUESTS_MAX &&
           member->request_bytes <= REQUEST_BYTES_MAX &&
           sealed_status(member->core).log_bytes <= 2 * MEMBER_LOG_BYTES;
}

static void hold(struct member *member, kv_slice packet, uint64_t route, uint64_t pass_after_us)
{
    struct member_request *request = new_request(member, packet, route);
    request->pass_at = kv_instant_add(member->now, pass_after_us);
    KV_ASSERT(member->request_count < REQUESTS_MAX);
    TAILQ_INSERT_TAIL(&member->requests, request, link);
    member->request_count++;
    member->request_bytes += packet.size;
}

void member_hold(struct member *member, kv_slice packet, uint64_t route, uint64_t pass_after_us)
{
    if (may_hold(member, packet, route)) {
        hold(member, packet, route, pass_after_us);
    }
}

void member_on_request(struct member *member, const struct sealed_message *message)
{
    const kv_slice bytes = message->request.packet;
    const uint64_t route = message->request.passed ? 0 : member->sender;
    const bool serves = sealed_status(member->core).serves;
    struct coder coder = {.rest = bytes};
    struct sealed_packet packet;
    sealed_code_packet(&coder, &packet);
    if (!coder_is_done(&coder) || !may_hold(member, bytes, route)) {
        return;
    }
    if (packet.calls.size == 0) {
        if (serves && sealed_voter(&member->trust, &member->list, &packet.key, packet.instance,
                                   &packet.signature) != SEALED_NOBODY) {
            hold(member, bytes, /* route */ 0, PASS_US);
        }
    } else if (!serves || !sealed_list_admits(&member->trust, &member->list, &packet.key) ||
               !member_is_signed(member, &packet)) {
        /* The membership list in the report tells the client what is wrong. */
        member_send_report(member, (seal_digest){{0}});
    } else if (!message->request.to_all) {
        hold(member, bytes, route, /* pass_after_us */ 0);
    } else {
        const bool is_copy = route != 0 && member_has_settings(member);
        hold(member, bytes, route, is_copy ? COPY_PASS_US : PASS_US);
    }
}

void member_park(struct member *member, const struct member_request *request, seal_digest client)
{
    if (member->parked_bytes < PARKED_BYTES_MAX) {
        struct member_request *parked = new_request(member, bytes_of(request), request->route);
        parked->client = client;
        member->parked_bytes += parked->size;
        TAILQ_INSERT_TAIL(&member->parked, parked, link);
    }
}

static uint32_t count_waiting(const struct member *member, const struct member_request *request)
{
    struct sealed_packet packet;
    uint32_t waiting = 0;
    sealed_code_packet(&(struct coder){.rest = bytes_of(request)}, &packet);
    for (struct coder coder = {.rest = packet.calls}; coder_has_more(&coder);) {
        struct sealed_call call;
        sealed_code_call(&coder, &call);
        struct sealed_answer answer = {.id = call.id};
        if (member->application.ops->collect(member->application.state, request->client, &answer)) {
            waiting++;
        }
    }
    return waiting;
}

void member_wake_parked(struct member *member)
{
    for (struct member_request *request = TAILQ_FIRST(&member->parked), *next; request != NULL;
         request = next) {
        const uint32_t waiting = count_waiting(member, request);
        const bool ended = waiting < request->waiting;
        next = TAILQ_NEXT(request, link);
        request->waiting = waiting;
        if (ended) {
            member_hold(member, bytes_of(request), request->route, 0);
        }
        if (ended || waiting == 0 || member->now.us - request->came.us > PARKED_US) {
            TAILQ_REMOVE(&member->parked, request, link);
            member->parked_bytes -= request->size;
            kv_free(request);
        }
    }
}

/* Whether an entry that is committed but not executed has this packet. */
static bool is_committed(const struct member *member, const struct member_request *request)
{
    const struct sealed_entry *entry;
    for (uint64_t index = member->executed + 2;
         (entry = sealed_entry_at(member->core, index)) != NULL; index++) {
        struct coder coder;
        kv_slice packet;
        const bool has_packets =
            member_read_entry(member, entry->block.body, &coder, &(uint64_t){0}, &packet);
        for (uint32_t i = 0; has_packets && i < SEALED_PACKETS_MAX && coder_has_more(&coder); i++) {
            coder_slice(&coder, &packet, SEALED_PACKET_BYTES_MAX);
            if (kv_slice_equal(packet, bytes_of(request))) {
                return true;
            }
        }
    }
    return false;
}

static bool has_policy(const struct member *member)
{
    return member->policy.serial > member_shared(member)->policy.serial;
}

kv_instant member_waiting_since(struct member *member)
{
    const bool held = member->open.hold != SEALED_HOLD_NONE;
    struct member_request *oldest = TAILQ_FIRST(&member->requests);
    if (sealed_pace_is_slow(&member->pace)) {
        return (kv_instant){0}; /* [rule 27] */
    }
    /* [rule 31] The leader is not to blame for slow procedures. */
    while (oldest != NULL && (oldest->committed || (held && is_committed(member, oldest)))) {
        oldest->committed = true;
        oldest = TAILQ_NEXT(oldest, link);
    }
    if (held) {
        member->policy_came = member->now;
    }
    kv_instant since = oldest != NULL ? oldest->came : KV_INSTANT_NEVER;
    if (has_policy(member)) {
        since = kv_instant_min(since, member->policy_came);
    }
    if (member->next.era > member->list.era) {
        since = kv_instant_min(since, member->next_came);
    }
    return since;
}

/* A vote of an earlier epoch, or a packet of a client that is no longer listed. No leader takes it,
 * so waiting for it would make this replica suspect each one in turn. */
static bool is_outdated(const struct member *member, const struct member_request *request)
{
    struct sealed_packet packet;
    sealed_code_packet(&(struct coder){.rest = bytes_of(request)}, &packet);
    if (packet.calls.size > 0) {
        return !sealed_list_admits(&member->trust, &member->list, &packet.key);
    }
    return seal_era(sealed_vote_mark(member->trust.crypto, packet.instance).term) !=
           member->list.era;
}

void member_pass_requests(struct member *member)
{
    const struct sealed_status status = sealed_status(member->core);
    const uint32_t leader = sealed_leader_of(&member->list, status.term);
    for (struct member_request *request = TAILQ_FIRST(&member->requests), *next; request != NULL;
         request = next) {
        const uint64_t waited_us = member->now.us - request->came.us;
        const bool due = !request->committed && kv_instant_reached(request->pass_at, member->now);
        next = TAILQ_NEXT(request, link);
        if (!status.serves || (due && is_outdated(member, request))) {
            member_drop_request(member, request);
        } else if (due) {
            /* Only the replica that the client has sent it to tells all, or it would circulate for ever. */
            const uint32_t to =
                request->route != 0 && waited_us >= 2 * PASS_US ? SEALED_TO_ALL : leader;
            request->pass_at = kv_instant_add(member->now, PASS_US + waited_us);
            if (leader != status.self && request->forwarded.began.us < member->term_began.us) {
                request->forwarded =
                    (struct member_stopwatch){{kv_monotonic_us()}, member->rest_us};
            }
            if (to != status.self) {
                member_send(
                    member, to,
                    &(struct sealed_message){
                        .kind = SEALED_REQUEST,
                        .request = {.to_all = true, .passed = true, .packet = bytes_of(request)}});
            }
        }
    }
}

/* An entry of packets: its kind, the leader's clock, perhaps its plan, each packet as a slice. */
static void gather(struct member *member, struct member_request *request, struct kv_buffer *ret)
{
    struct kv_buffer plan = {0};
    member->application.ops->plan(member->application.state, &plan);
    kv_buffer_append(ret, &(uint8_t){plan.size > 0 ? SEALED_ENTRY_PLANNED : SEALED_ENTRY_PACKETS},
                     1);
    coder_u64(CODER_TO(ret), &(uint64_t){kv_unix_us()});
    if (plan.size > 0) {
        coder_slice(CODER_TO(ret), &(kv_slice){plan.data, plan.size}, UINT8_MAX);
    }
    kv_buffer_close(&plan);
    for (uint32_t count = 0; request != NULL && count < SEALED_PACKETS_MAX &&
                             (count == 0 || ret->size + request->size <= SEALED_BYTES_WANTED);
         count++) {
        kv_slice bytes = bytes_of(request);
        coder_slice(CODER_TO(ret), &bytes, SEALED_PACKET_BYTES_MAX);
        request->proposed = member->term;
        request = TAILQ_NEXT(request, link);
    }
}

void member_maybe_propose(struct member *member)
{
    struct member_request *first = TAILQ_FIRST(&member->requests);
    struct kv_buffer body = {0};
    if (!sealed_may_propose(member->core)) {
        return;
    }
    while (first != NULL && first->proposed == member->term) {
        first = TAILQ_NEXT(first, link);
    }
    if (member->next.era > member->list.era) {
        kv_buffer_append(&body, &(uint8_t){SEALED_ENTRY_CONFIG}, 1);
        sealed_code_list(CODER_TO(&body), &member->next);
    } else if (has_policy(member) && member->policy_proposed != member->term) {
        kv_buffer_append(&body, &(uint8_t){SEALED_ENTRY_POLICY}, 1);
        sealed_code_policy(CODER_TO(&body), &member->policy);
        member->policy_proposed = member->term;
    } else if (first != NULL &&
               member->now.us - first->came.us >= GATHER_US * sealed_status(member->core).ahead) {
        gather(member, first, &body);
    }
    if (body.size > 0) {
        (void)member_step(member, (struct sealed_event){.kind = SEALED_EVENT_PROPOSE,
                                                        .body = kv_buffer_slice(&body)});
    }
    kv_buffer_close(&body);
}
