/* SPDX-License-Identifier: Apache-2.0 */
/* member_requests: packets of clients from their arrival to their entry [rules 1, 2, 7]. Any member takes them, and answers. */

#include "multicast/base/clock.h"
#include "multicast/bft/member/member_internal.h"

/* [rule 7] What a leader orders well within the patience of the others. More are dropped, and their clients send them again. */
#define REQUESTS_MAX      1024
#define REQUEST_BYTES_MAX (16 * 1024 * 1024)

/* A packet is passed on again after this time; to all, when it has waited twice as long. */
#define PASS_US (SEALED_PATIENCE_US / 4)

/* While an entry is under way the next one gathers packets, since each costs four syncs; on slow links not for longer than this. */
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
    TAILQ_REMOVE(&member->requests, request, link);
    member->request_count--;
    member->request_bytes -= request->size;
    kv_free(request);
}

/* A copy by another link is kept beside it: else a liar who is faster than the client would get its answer. */
static bool is_held(struct member *member, kv_slice packet, uint64_t route)
{
    struct member_request *request;
    TAILQ_FOREACH(request, &member->requests, link)
    {
        if ((route == 0 || request->route == 0 || route == request->route) &&
            kv_slice_equal(packet, bytes_of(request))) {
            request->route = route != 0 ? route : request->route;
            return true;
        }
    }
    return false;
}

void member_on_request(struct member *member, const struct sealed_message *message)
{
    const struct sealed_status status = sealed_status(member->core);
    const kv_slice bytes = message->request.packet;
    const uint64_t route = message->request.passed ? 0 : member->sender;
    struct coder coder = {.rest = bytes};
    struct sealed_packet packet;
    sealed_code_packet(&coder, &packet);
    if (!coder_is_done(&coder) || is_held(member, bytes, route) ||
        member->request_count == REQUESTS_MAX || member->request_bytes > REQUEST_BYTES_MAX ||
        status.log_bytes > 2 * MEMBER_LOG_BYTES) {
        return;
    }
    if (!status.serves || !sealed_list_admits(&member->trust, &member->list, &packet.key) ||
        !member_is_signed(member, &packet)) {
        member_send_report(member,
                           (seal_digest){{0}}); /* its list tells the client what is wrong */
        return;
    }
    struct member_request *request = kv_alloc(sizeof *request + bytes.size);
    *request = (struct member_request){
        .route = route,
        .came = member->now,
        .pass_at = kv_instant_add(member->now, message->request.to_all ? PASS_US : 0),
        .size = bytes.size};
    memcpy(request->bytes, bytes.data, bytes.size);
    TAILQ_INSERT_TAIL(&member->requests, request, link);
    member->request_count++;
    member->request_bytes += bytes.size;
}

kv_instant member_waiting_since(const struct member *member)
{
    const struct member_request *oldest = TAILQ_FIRST(&member->requests);
    return kv_instant_min(oldest != NULL ? oldest->came : KV_INSTANT_NEVER,
                          member->next.era > member->list.era ? member->next_came
                                                              : KV_INSTANT_NEVER);
}

void member_pass_requests(struct member *member)
{
    const struct sealed_status status = sealed_status(member->core);
    const uint32_t leader = sealed_leader_of(&member->list, status.term);
    for (struct member_request *request = TAILQ_FIRST(&member->requests), *next; request != NULL;
         request = next) {
        const uint64_t waited_us = member->now.us - request->came.us;
        next = TAILQ_NEXT(request, link);
        if (!status.serves) {
            member_drop_request(member, request);
        } else if (kv_instant_reached(request->pass_at, member->now)) {
            /* Only who has it from the client tells all, or members would hand it around for ever. */
            const uint32_t to =
                request->route != 0 && waited_us >= 2 * PASS_US ? SEALED_TO_ALL : leader;
            request->pass_at = kv_instant_add(member->now, PASS_US + waited_us);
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

/* An entry of packets: its kind, the leader's clock, each packet as a slice. */
static void gather(struct member *member, struct member_request *request, struct kv_buffer *ret)
{
    kv_buffer_append(ret, &(uint8_t){SEALED_ENTRY_PACKETS}, 1);
    coder_u64(CODER_TO(ret), &(uint64_t){kv_unix_us()});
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
