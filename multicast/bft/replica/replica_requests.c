/* SPDX-License-Identifier: Apache-2.0 */
/* replica_requests: clients' packets, from their arrival until they are in an entry
 * [bft.md, rules 1, 2, 7]. Any replica accepts and answers them. */

#include "multicast/base/clock.h"
#include "multicast/bft/replica/replica_internal.h"

/* [bft.md, rule 7] A leader orders this much well within its followers' timeout. Further packets
 * are dropped, and their clients resend them. */
#define REQUESTS_MAX      1024
#define REQUEST_BYTES_MAX (16 * 1024 * 1024)

/* The leader has further places for forwarded packets, because their senders are timing it. */
#define FORWARDED_MAX 1024

/* A packet is forwarded again after this time. Once it has waited twice as long, it goes to all
 * replicas. */
#define PASS_US (BFT_PATIENCE_US / 4)

/* [bft.md, rule 25] A packet that the leader is said to have too is forwarded after this time. By
 * then a prompt leader has ordered it, and is spared the copy. */
#define COPY_PASS_US 20000

/* [bft.md, rule 32] Parked packets only speed up answers: clients resend a waiting call within this
 * time. */
#define PARKED_US        3000000
#define PARKED_BYTES_MAX (1024 * 1024)

/* An entry costs four syncs, so the next one collects packets while earlier ones are uncommitted:
 * for this long for each of those. */
#define GATHER_US 10000

static kv_slice bytes_of(const struct replica_request *request)
{
    return kv_slice_of(request->bytes, request->size);
}

bool replica_is_signed(const struct replica *replica, const struct bft_packet *packet)
{
    return replica->trust.crypto->verify(&packet->key, bft_packet_digest(&replica->trust, packet),
                                         &packet->signature);
}

void replica_drop_request(struct replica *replica, struct replica_request *request)
{
    KV_ASSERT(replica->request_count > 0 && replica->request_bytes >= request->size);
    TAILQ_REMOVE(&replica->requests, request, link);
    replica->request_count--;
    replica->request_bytes -= request->size;
    kv_free(request);
}

void replica_drop_requests(struct replica *replica)
{
    for (struct replica_request *request = TAILQ_FIRST(&replica->requests), *next; request != NULL;
         request = next) {
        next = TAILQ_NEXT(request, link);
        replica_drop_request(replica, request);
    }
}

/* A copy that comes on another link counts as a different request. Otherwise a Byzantine replica
 * that is faster than the client would get its answer. */
static bool is_held(struct replica *replica, kv_slice packet, uint64_t route)
{
    struct replica_request *request;
    TAILQ_FOREACH(request, &replica->requests, link)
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

static struct replica_request *new_request(const struct replica *replica, kv_slice packet,
                                           uint64_t route)
{
    struct replica_request *request = kv_alloc(sizeof *request + packet.size);
    *request = (struct replica_request){.route = route, .came = replica->now, .size = packet.size};
    memcpy(request->bytes, packet.data, packet.size);
    return request;
}

/* False: the packet is queued already, or the queue is full. */
static bool may_hold(struct replica *replica, kv_slice packet, uint64_t route)
{
    const uint32_t reserved = route == 0 && replica_leads(replica) ? FORWARDED_MAX : 0;
    return !is_held(replica, packet, route) && replica->request_count < REQUESTS_MAX + reserved &&
           replica->request_bytes <= REQUEST_BYTES_MAX &&
           bft_status(replica->core).log_bytes <=
               2 * REPLICA_LOG_BYTES + replica->saved.state.bytes;
}

static void hold(struct replica *replica, kv_slice packet, uint64_t route, uint64_t pass_after_us)
{
    struct replica_request *request = new_request(replica, packet, route);
    request->pass_at = kv_instant_add(replica->now, pass_after_us);
    KV_ASSERT(replica->request_count < REQUESTS_MAX + FORWARDED_MAX);
    TAILQ_INSERT_TAIL(&replica->requests, request, link);
    replica->request_count++;
    replica->request_bytes += packet.size;
}

void replica_hold(struct replica *replica, kv_slice packet, uint64_t route, uint64_t pass_after_us)
{
    if (may_hold(replica, packet, route)) {
        hold(replica, packet, route, pass_after_us);
    }
}

void replica_on_request(struct replica *replica, const struct bft_message *message)
{
    const kv_slice bytes = message->request.packet;
    const uint64_t route = message->request.passed ? 0 : replica->sender;
    const bool serves = bft_status(replica->core).serves;
    struct coder coder = {.rest = bytes};
    struct bft_packet packet;
    bft_code_packet(&coder, &packet);
    if (!coder_is_done(&coder) || (serves && replica_answer_again(replica, bytes, route)) ||
        !may_hold(replica, bytes, route)) {
        return;
    }
    if (packet.calls.size == 0) {
        if (serves && bft_voter(&replica->trust, &replica->list, &packet.key, packet.instance,
                                &packet.signature) != BFT_NOBODY) {
            hold(replica, bytes, /* route */ 0, PASS_US);
        }
    } else if (!serves || !bft_list_admits(&replica->trust, &replica->list, &packet.key) ||
               !replica_is_signed(replica, &packet)) {
        /* The membership list in the report tells the client what is wrong. */
        replica_send_report(replica, (bft_digest){{0}});
    } else if (!message->request.to_all) {
        hold(replica, bytes, route, /* pass_after_us */ 0);
    } else {
        const bool is_copy = route != 0 && replica_has_settings(replica);
        hold(replica, bytes, route, is_copy ? COPY_PASS_US : PASS_US);
    }
}

void replica_park(struct replica *replica, const struct replica_request *request, bft_digest client)
{
    if (replica->parked_bytes < PARKED_BYTES_MAX) {
        struct replica_request *parked = new_request(replica, bytes_of(request), request->route);
        parked->client = client;
        replica->parked_bytes += parked->size;
        TAILQ_INSERT_TAIL(&replica->parked, parked, link);
    }
}

static uint32_t count_waiting(const struct replica *replica, const struct replica_request *request)
{
    struct bft_packet packet;
    uint32_t waiting = 0;
    bft_code_packet(&(struct coder){.rest = bytes_of(request)}, &packet);
    for (struct coder coder = {.rest = packet.calls}; coder_has_more(&coder);) {
        struct bft_call call;
        bft_code_call(&coder, &call);
        struct bft_answer answer = {.id = call.id};
        if (replica->application.ops->collect(replica->application.state, request->client,
                                              &answer)) {
            waiting++;
        }
    }
    return waiting;
}

void replica_wake_parked(struct replica *replica)
{
    for (struct replica_request *request = TAILQ_FIRST(&replica->parked), *next; request != NULL;
         request = next) {
        const uint32_t waiting = count_waiting(replica, request);
        const bool ended = waiting < request->waiting;
        next = TAILQ_NEXT(request, link);
        request->waiting = waiting;
        if (ended) {
            replica_hold(replica, bytes_of(request), request->route, 0);
        }
        if (ended || waiting == 0 || replica->now.us - request->came.us > PARKED_US) {
            TAILQ_REMOVE(&replica->parked, request, link);
            replica->parked_bytes -= request->size;
            kv_free(request);
        }
    }
}

/* Return whether an entry that is committed but not executed has this packet. */
static bool is_committed(const struct replica *replica, const struct replica_request *request)
{
    const struct bft_entry *entry;
    for (uint64_t index = replica->executed + 2;
         (entry = bft_entry_at(replica->core, index)) != NULL; index++) {
        struct coder coder;
        kv_slice packet;
        const bool has_packets =
            replica_read_entry(replica, entry->block.body, &coder, &(uint64_t){0}, &packet);
        for (uint32_t i = 0; has_packets && i < BFT_PACKETS_MAX && coder_has_more(&coder); i++) {
            coder_slice(&coder, &packet, BFT_PACKET_BYTES_MAX);
            if (kv_slice_equal(packet, bytes_of(request))) {
                return true;
            }
        }
    }
    return false;
}

static bool has_policy(const struct replica *replica)
{
    return replica->policy.serial > replica_shared(replica)->policy.serial;
}

kv_instant replica_waiting_since(struct replica *replica)
{
    const bool held = replica->open.hold != BFT_HOLD_NONE;
    struct replica_request *oldest = TAILQ_FIRST(&replica->requests);
    if (bft_pace_is_slow(&replica->pace)) {
        return (kv_instant){0}; /* [bft.md, rule 27] a slow leader is suspected */
    }
    /* [bft.md, rule 31] The leader is not to blame for slow procedures. */
    while (oldest != NULL && (oldest->committed || (held && is_committed(replica, oldest)))) {
        oldest->committed = true;
        oldest = TAILQ_NEXT(oldest, link);
    }
    if (held) {
        replica->policy_came = replica->now;
    }
    kv_instant since = oldest != NULL ? oldest->came : KV_INSTANT_NEVER;
    if (has_policy(replica)) {
        since = kv_instant_min(since, replica->policy_came);
    }
    if (replica->next.epoch > replica->list.epoch) {
        since = kv_instant_min(since, replica->next_came);
    }
    return since;
}

/* A vote of an earlier epoch, or a packet of a client that is no longer listed. No leader takes it,
 * so waiting for it would make this replica suspect each one in turn. */
static bool is_outdated(const struct replica *replica, const struct replica_request *request)
{
    struct bft_packet packet;
    bft_code_packet(&(struct coder){.rest = bytes_of(request)}, &packet);
    if (packet.calls.size > 0) {
        return !bft_list_admits(&replica->trust, &replica->list, &packet.key);
    }
    return bft_epoch_of(bft_vote_mark(replica->trust.crypto, packet.instance).term) !=
           replica->list.epoch;
}

void replica_pass_requests(struct replica *replica)
{
    const struct bft_status status = bft_status(replica->core);
    const uint32_t leader = bft_leader_of(&replica->list, status.term);
    /* [bft.md, rule 7] The others have executed most of what such a replica holds. Its copies would
     * fill their queues, make them suspect each leader, and lengthen the log that it lacks. */
    const bool is_behind = status.certified > replica->executed;
    for (struct replica_request *request = TAILQ_FIRST(&replica->requests), *next; request != NULL;
         request = next) {
        const uint64_t waited_us = replica->now.us - request->came.us;
        const bool due = !request->committed && kv_instant_reached(request->pass_at, replica->now);
        next = TAILQ_NEXT(request, link);
        if (!status.serves || (due && is_outdated(replica, request))) {
            replica_drop_request(replica, request);
        } else if (due && !is_behind) {
            /* Only the replica that the client has sent it to tells all, or it would circulate for
             * ever. */
            const uint32_t to =
                request->route != 0 && waited_us >= 2 * PASS_US ? BFT_TO_ALL : leader;
            request->pass_at = kv_instant_add(replica->now, PASS_US + waited_us);
            if (leader != status.self && request->forwarded.began.us < replica->term_began.us) {
                request->forwarded =
                    (struct replica_stopwatch){{kv_monotonic_us()}, replica->rest_us};
            }
            if (to != status.self) {
                replica_send(
                    replica, to,
                    &(struct bft_message){
                        .kind = BFT_REQUEST,
                        .request = {.to_all = true, .passed = true, .packet = bytes_of(request)}});
            }
        }
    }
}

/* An entry of packets: its kind, the leader's clock, perhaps its plan, each packet as a slice. */
static void gather(struct replica *replica, struct replica_request *request, struct kv_buffer *ret)
{
    struct kv_buffer plan = {0};
    replica->application.ops->plan(replica->application.state, &plan);
    kv_buffer_append(ret, &(uint8_t){plan.size > 0 ? BFT_ENTRY_PLANNED : BFT_ENTRY_PACKETS}, 1);
    coder_u64(CODER_TO(ret), &(uint64_t){kv_unix_us()});
    if (plan.size > 0) {
        coder_slice(CODER_TO(ret), &(kv_slice){plan.data, plan.size}, UINT8_MAX);
    }
    kv_buffer_close(&plan);
    for (uint32_t count = 0; request != NULL && count < BFT_PACKETS_MAX &&
                             (count == 0 || ret->size + request->size <= BFT_BYTES_WANTED);
         count++) {
        kv_slice bytes = bytes_of(request);
        coder_slice(CODER_TO(ret), &bytes, BFT_PACKET_BYTES_MAX);
        request->proposed = replica->term;
        request = TAILQ_NEXT(request, link);
    }
}

void replica_maybe_propose(struct replica *replica)
{
    struct replica_request *first = TAILQ_FIRST(&replica->requests);
    struct kv_buffer body = {0};
    if (!bft_may_propose(replica->core)) {
        return;
    }
    while (first != NULL && first->proposed == replica->term) {
        first = TAILQ_NEXT(first, link);
    }
    if (replica->next.epoch > replica->list.epoch) {
        kv_buffer_append(&body, &(uint8_t){BFT_ENTRY_CONFIG}, 1);
        bft_code_list(CODER_TO(&body), &replica->next);
    } else if (has_policy(replica) && replica->policy_proposed != replica->term) {
        kv_buffer_append(&body, &(uint8_t){BFT_ENTRY_POLICY}, 1);
        bft_code_policy(CODER_TO(&body), &replica->policy);
        replica->policy_proposed = replica->term;
    } else if (first != NULL &&
               replica->now.us - first->came.us >= GATHER_US * bft_status(replica->core).ahead) {
        gather(replica, first, &body);
    }
    if (body.size > 0) {
        (void)replica_step(
            replica, (struct bft_event){.kind = BFT_EVENT_PROPOSE, .body = kv_buffer_slice(&body)});
    }
    kv_buffer_close(&body);
}
