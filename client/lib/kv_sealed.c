/* SPDX-License-Identifier: Apache-2.0 */
/* kv_sealed: see the header. A packet goes to one replica, preferably the leader. After a timeout it goes to all [rule 7]. */
#include <stdio.h>
#include <time.h>

#include "client/lib/kv_internal.h"
#include "multicast/bft/counter/counter_sodium.h"
#include "multicast/bft/sealed/sealed_packet.h"

/* Connections: those to the client file's addresses, and as many to addresses from membership lists. The oldest of the latter is reused. */
#define SLOTS_MAX (2 * SERVICE_ADDRESSES_MAX)
#define NO_SLOT   SLOTS_MAX

/* How long a replica that left a packet unanswered is avoided. A Byzantine one costs one timeout in each such period. */
#define SHUN_US 3000000

/* A packet is sent once it has this many bytes, so it always has room for the largest command. */
#define PACKET_BYTES_WANTED (64 * 1024)

#define THE_NODE            ((kv_node_id){1})

/* Each copy of a request is ordered, so copies make a busy service busier. A copy therefore waits for three times the recent
 * response time. The first limit applies while only one replica has the request, because that one may be slow on purpose; the second once all have it. */
#define ALONE_US_MAX  1000000
#define SPREAD_US_MAX 4000000

/* [rule 25] A packet without an answer after so long is copied to the other members, which then see
 * how slow the leader is. One copy in that time is enough for that. Large packets are slow anyway. */
#define COPY_US        50000
#define COPY_BYTES_MAX (2 * PACKET_BYTES_WANTED)
#define KEPT_BYTES_MAX (1024 * 1024)

/* Precedes each packet that is kept for that. */
struct kept {
    uint64_t due_us;
    kv_message_id id; /* of its first request */
    size_t size;
};

/* A request in flight. If another request takes its slot, it is merely resent more often. */
struct flight {
    kv_message_id id;
    uint64_t first_us, last_us;
};

struct kv_sealed {
    struct sealed_belief belief;
    seal_secret secret;
    const char *unfit; /* what is wrong with the file of the secret */
    struct sealed_packet packet;
    seal_digest self;
    bool greets;  /* the core waits for a WELCOME */
    bool refuses; /* the core is being told that an operation is unsupported */
    uint32_t call_count;
    struct kv_buffer calls, bytes, frame;
    kv_message_id first; /* of the packet that is being gathered */
    struct kv_buffer kept;
    size_t kept_at;   /* of the oldest one */
    uint64_t copy_us; /* no copy before then */
    uint32_t next_slot, target;
    uint64_t timeouts; /* of the core, at the last packet */
    uint64_t shunned_until_us[SLOTS_MAX];
    struct flight flights[2][CLIENT_OUTSTANDING_MAX];
    uint64_t answer_us; /* rises at once, and falls slowly */
    const char *doubt;  /* since the last answer that was believed */
    uint32_t doubted;
    struct wire_answer answer;
};

/* The slot of an address. Connects if the address is new. */
static uint32_t slot_of(kv_client *client, const char *address, size_t size)
{
    char endpoint[NAMES_ENDPOINT_BYTES];
    snprintf(endpoint, sizeof endpoint, "tcp://%.*s", (int)size, address);
    for (uint32_t slot = 0; slot < SLOTS_MAX; slot++) {
        const char *known = net_client_endpoint(client->net, slot);
        if (known != NULL && strcmp(known, endpoint) == 0) {
            return slot;
        }
    }
    const uint32_t slot = client->sealed->next_slot;
    client->sealed->next_slot = slot + 1 < SLOTS_MAX ? slot + 1 : SERVICE_ADDRESSES_MAX;
    return net_client_connect(client->net, slot, endpoint) == STATUS_OK ? slot : NO_SLOT;
}

void kv_sealed_open(kv_client *client, void *card)
{
    const struct service_card *given = card;
    struct kv_sealed *sealed = client->sealed = kv_alloc_zero(1, sizeof *sealed);
    const seal_secret random = seal_secret_new();
    sealed->belief.trust = (struct sealed_trust){seal_sodium(), given->key};
    sealed->unfit = service_client_secret(&sealed->secret);
    sealed->packet.key = sealed->secret.key;
    memcpy(&sealed->packet.instance, random.seed, sizeof random.seed);
    sealed->self = sealed_packet_client(&sealed->belief.trust, &sealed->packet);
    sealed->target = NO_SLOT;
    for (const char *at = given->endpoints; *at != '\0'; at += *at == ',') {
        const size_t size = strcspn(at, ",");
        (void)slot_of(client, at, size);
        at += size;
    }
}

void kv_sealed_close(struct kv_sealed **sealed)
{
    if (*sealed != NULL) {
        kv_buffer_close(&(*sealed)->calls);
        kv_buffer_close(&(*sealed)->bytes);
        kv_buffer_close(&(*sealed)->frame);
        kv_buffer_close(&(*sealed)->kept);
        explicit_bzero(&(*sealed)->secret, sizeof(seal_secret));
        kv_free(*sealed);
        *sealed = NULL;
    }
}

uint32_t kv_sealed_slot(const kv_client *client)
{
    return client->sealed->target;
}

static bool is_reached(const kv_client *client, uint32_t slot)
{
    return net_client_endpoint(client->net, slot) != NULL &&
           net_client_why(client->net, slot)[0] == '\0';
}

/* To the target; or, if `to_all`, to everybody else, because the target has it or there is none. */
static void transmit(kv_client *client, kv_slice packet, bool to_all)
{
    struct kv_sealed *sealed = client->sealed;
    kv_buffer_clear(&sealed->frame);
    sealed_encode(&(struct sealed_message){.kind = SEALED_REQUEST,
                                           .request = {.to_all = to_all, .packet = packet}},
                  &sealed->frame);
    client->active = true;
    for (uint32_t slot = 0; slot < SLOTS_MAX && kv_keys_may_send(client); slot++) {
        const bool is_target = slot == sealed->target;
        const bool is_wanted = to_all ? !is_target && is_reached(client, slot) : is_target;
        if (is_wanted &&
            net_client_send(client->net, slot, kv_buffer_slice(&sealed->frame)) == STATUS_OK) {
            client->frames_out++;
        }
    }
}

static void send_packet(kv_client *client)
{
    struct kv_sealed *sealed = client->sealed;
    const uint64_t timeouts = client_counters(client->core).timeouts;
    if (sealed->target != NO_SLOT &&
        (timeouts > sealed->timeouts || !is_reached(client, sealed->target))) {
        sealed->shunned_until_us[sealed->target] = kv_now_us() + SHUN_US;
        sealed->target = NO_SLOT;
    }
    const bool to_all = sealed->target == NO_SLOT;
    sealed->timeouts = timeouts;
    sealed->packet.calls = kv_buffer_slice(&sealed->calls);
    sealed->packet.signature = sealed->belief.trust.crypto->sign(
        &sealed->secret, sealed_packet_digest(&sealed->belief.trust, &sealed->packet));
    kv_buffer_clear(&sealed->bytes);
    sealed_code_packet(CODER_TO(&sealed->bytes), &sealed->packet);
    kv_buffer_clear(&sealed->calls);
    sealed->call_count = 0;
    client->frames_finished++;
    transmit(client, kv_buffer_slice(&sealed->bytes), to_all);
    if (!to_all && sealed->bytes.size <= COPY_BYTES_MAX && sealed->kept.size < KEPT_BYTES_MAX) {
        const struct kept kept = {kv_now_us() + COPY_US, sealed->first, sealed->bytes.size};
        kv_buffer_append(&sealed->kept, &kept, sizeof kept);
        kv_buffer_append(&sealed->kept, sealed->bytes.data, sealed->bytes.size);
    }
}

static struct flight *flight_of(struct kv_sealed *sealed, kv_message_id id)
{
    return &sealed->flights[kv_session_is_none(id.session)][id.sequence % CLIENT_OUTSTANDING_MAX];
}

static void copy_slow_packets(kv_client *client)
{
    struct kv_sealed *sealed = client->sealed;
    struct kv_buffer *all = &sealed->kept;
    for (struct kept kept; sealed->kept_at < all->size;
         sealed->kept_at += sizeof kept + kept.size) {
        memcpy(&kept, all->data + sealed->kept_at, sizeof kept);
        const struct flight *flight = flight_of(sealed, kept.id);
        if (flight->first_us == 0 || !kv_message_id_equal(flight->id, kept.id)) {
            continue;
        }
        const uint64_t now_us = kv_now_us();
        if (now_us < kept.due_us) {
            break;
        }
        if (now_us >= sealed->copy_us) {
            sealed->copy_us = now_us + COPY_US;
            transmit(client, kv_slice_of(all->data + sealed->kept_at + sizeof kept, kept.size),
                     /* to_all */ true);
        }
    }
    if (sealed->kept_at > all->size / 2) {
        all->size -= sealed->kept_at;
        memmove(all->data, all->data + sealed->kept_at, all->size);
        sealed->kept_at = 0;
    }
}

kv_instant kv_sealed_deadline(const kv_client *client)
{
    const struct kv_sealed *sealed = client->sealed;
    struct kept kept = {.due_us = KV_INSTANT_NEVER.us};
    if (sealed != NULL && sealed->kept_at < sealed->kept.size) {
        memcpy(&kept, sealed->kept.data + sealed->kept_at, sizeof kept);
    }
    return (kv_instant){kept.due_us};
}

/* False: it is too early for another copy. */
static bool begin_sending(kv_client *client, kv_message_id id)
{
    struct kv_sealed *sealed = client->sealed;
    struct flight *flight = flight_of(sealed, id);
    const uint64_t now_us = kv_now_us(), waited_us = now_us - flight->last_us;
    const bool alone = flight->first_us == flight->last_us;
    if (flight->first_us == 0 || !kv_message_id_equal(flight->id, id)) {
        *flight = (struct flight){id, now_us, now_us};
    } else if (waited_us < 3 * sealed->answer_us &&
               waited_us < (alone ? ALONE_US_MAX : SPREAD_US_MAX) &&
               (sealed->target == NO_SLOT || is_reached(client, sealed->target))) {
        sealed->timeouts++; /* so that send_packet does not blame the target for it */
        return false;
    }
    flight->last_us = now_us;
    return true;
}

static void note_answered(struct kv_sealed *sealed, kv_message_id id)
{
    struct flight *flight = flight_of(sealed, id);
    if (flight->first_us != 0 && kv_message_id_equal(flight->id, id)) {
        const uint64_t took_us = kv_now_us() - flight->first_us;
        sealed->answer_us =
            took_us > sealed->answer_us ? took_us : (7 * sealed->answer_us + took_us) / 8;
        flight->first_us = 0;
    }
}

void kv_sealed_send(kv_client *client, const struct wire_message *message)
{
    struct kv_sealed *sealed = client->sealed;
    const struct wire_request *request = &message->as.request;
    client->active = true;
    if (message->kind != WIRE_MESSAGE_REQUEST) {
        sealed->greets = true;
        return;
    }
    if (!begin_sending(client, request->id)) {
        return;
    }
    if (sealed->call_count == 0) {
        sealed->first = request->id;
    }
    sealed_code_call(CODER_TO(&sealed->calls),
                     &(struct sealed_call){request->id, request->floor,
                                           request->mode != WIRE_REQUEST_ORDERED, request->body});
    if (++sealed->call_count == SEALED_CALLS_MAX || sealed->calls.size >= PACKET_BYTES_WANTED) {
        send_packet(client);
    }
}

static void tell_core(kv_client *client, const struct wire_message *message)
{
    kv_feed(client, &(struct client_event){.kind = CLIENT_EVENT_MESSAGE,
                                           .now = kv_now(),
                                           .slot = CLIENT_ENDPOINTS_MAX,
                                           .message = message});
}

static void welcome(kv_client *client)
{
    const struct wire_node node = {THE_NODE, kv_slice_of_text("service")};
    const struct wire_config config = {1, {{THE_NODE, true}}};
    const struct wire_group groups[] = {{KV_GROUP_ORACLE, config, THE_NODE},
                                        {{1}, config, THE_NODE}};
    char why[WIRE_REFUSAL_TEXT_BYTES_MAX];
    if (client->sealed->unfit != NULL) {
        snprintf(why, sizeof why, "the file of KV_CLIENT_KEY: %s", client->sealed->unfit);
        tell_core(client, &(struct wire_message){.kind = WIRE_MESSAGE_REFUSAL,
                                                 .as.refusal = {.reason = WIRE_REFUSAL_USER,
                                                                .text = kv_slice_of_text(why)}});
        return;
    }
    tell_core(client, &(struct wire_message){
                          .kind = WIRE_MESSAGE_WELCOME,
                          .from = THE_NODE,
                          .as.welcome = {.version = WIRE_LEVEL_ENDS,
                                         .cluster_name = client_cluster_name(client->core),
                                         .map_version = 1,
                                         .partitions = 1,
                                         .node_count = 1,
                                         .nodes = &node,
                                         .group_count = 2,
                                         .groups = groups,
                                         .key_bytes_max = KV_KEY_BYTES_MAX,
                                         .value_bytes_max = KV_VALUE_BYTES_MAX,
                                         .command_keys_max = KV_BATCH_KEYS_MAX,
                                         .session_outstanding_max = KV_SESSION_OUTSTANDING_MAX}});
}

void kv_sealed_flush(kv_client *client)
{
    if (client->sealed->greets && !client->in_callback && kv_keys_may_send(client)) {
        client->sealed->greets = false;
        welcome(client);
    }
    if (client->sealed->call_count > 0 && !client->spent) {
        send_packet(client);
    }
}

void kv_sealed_on_turn(kv_client *client)
{
    if (client->sealed != NULL && !client->spent) {
        copy_slow_packets(client);
    }
}

/* A Byzantine replica can have a packet executed twice and show only the second answer, or show one answer twice. So "not executed this time" must
 * not convince the core that a write was never executed. NO_ROOM is hidden from it, and SESSION_UNKNOWN seems to come from a node that it has not asked. */
static void on_answer(kv_client *client, const struct sealed_answer *answer, uint64_t index)
{
    struct kv_sealed *sealed = client->sealed;
    struct wire_message message = {
        .kind = WIRE_MESSAGE_REPLY,
        .group = {1},
        .from = THE_NODE,
        .as.reply = {
            answer->id, WIRE_OUTCOME_ANSWERED, THE_NODE, answer->timestamp, {index}, answer->body}};
    switch ((enum sealed_outcome)answer->outcome) {
    case SEALED_ANSWERED:
        if (wire_answer_decode(answer->body, &sealed->answer) == STATUS_OK &&
            sealed->answer.verdict == WIRE_VERDICT_SESSION_UNKNOWN) {
            message.from.value++;
        }
        break;
    case SEALED_NO_ROOM:
        if (!kv_session_is_none(answer->id.session)) {
            return;
        }
        message.as.reply.outcome = WIRE_OUTCOME_BUSY;
        break;
    case SEALED_UNSUPPORTED:
        wire_answer_begin(&sealed->answer, WIRE_VERDICT_UNSUPPORTED);
        kv_buffer_clear(&sealed->bytes);
        wire_answer_encode(&sealed->answer, &sealed->bytes);
        message.as.reply.body = kv_buffer_slice(&sealed->bytes);
        break;
    }
    sealed->refuses = answer->outcome == SEALED_UNSUPPORTED;
    tell_core(client, &message);
    sealed->refuses = false;
}

static uint32_t slot_of_member(kv_client *client, const struct sealed_list *list, uint32_t i)
{
    return slot_of(client, list->members[i].address, strlen(list->members[i].address));
}

static void meet_members(kv_client *client, const struct sealed_list *list)
{
    for (uint32_t i = 0; i < list->count; i++) {
        (void)slot_of_member(client, list, i);
    }
}

static const char *on_reply(kv_client *client, uint32_t slot, const struct sealed_reply *reply)
{
    struct kv_sealed *sealed = client->sealed;
    const struct sealed_list *list = &sealed->belief.list;
    const uint32_t era = list->era;
    /* Ids are never used for two requests, so answers to this client are answers to these very requests. */
    const char *doubt = SEAL_SAME(reply->client, sealed->self)
                            ? sealed_doubt(&sealed->belief, reply, (uint64_t)time(NULL))
                            : "the answer was meant for another client";
    if (doubt != NULL) {
        return doubt;
    }
    if (list->era != era) {
        meet_members(client, list);
    }
    const uint32_t leader = slot_of_member(client, list, reply->leader % list->count);
    const uint64_t now_us = kv_now_us();
    if (sealed->target == NO_SLOT || sealed->target == slot) {
        if (is_reached(client, leader) && sealed->shunned_until_us[leader] < now_us) {
            sealed->target = leader;
        } else {
            sealed->target = sealed->shunned_until_us[slot] < now_us ? slot : NO_SLOT;
        }
    }
    sealed->doubt = NULL;
    for (struct coder coder = {.rest = reply->answers}; coder_has_more(&coder) && !client->spent;) {
        struct sealed_answer answer;
        sealed_code_answer(&coder, &answer);
        note_answered(sealed, answer.id);
        on_answer(client, &answer, reply->seals.seals[0].mark.index);
    }
    return NULL;
}

/* A replica has rejected a packet. Returns why, or NULL if another replica may accept it. */
static const char *on_report(kv_client *client, uint32_t slot, const struct sealed_list *list)
{
    struct kv_sealed *sealed = client->sealed;
    if (sealed->target == slot) {
        sealed->target = NO_SLOT;
    }
    if (!sealed_list_is_signed(&sealed->belief.trust, list)) {
        return "it belongs to a service with a different signing key; get a current .kvs file "
               "from its operator";
    }
    if (list->era < sealed->belief.list.era) {
        return NULL;
    }
    meet_members(client, list);
    return sealed_list_admits(&sealed->belief.trust, list, &sealed->secret.key)
               ? NULL
               : "it serves only the clients listed under 'clients:'; set KV_CLIENT_KEY to the "
                 "key file of one";
}

void kv_sealed_on_frame(kv_client *client, uint32_t slot, kv_slice frame)
{
    struct sealed_message message;
    const bool read = sealed_decode(frame, &message);
    const char *doubt = "it is not a replica of a BFT service";
    if (read && message.kind == SEALED_REPLY) {
        doubt = on_reply(client, slot, &message.reply);
    } else if (read && message.kind == SEALED_REPORT) {
        doubt = on_report(client, slot, &message.report.list);
    }
    client->frames_in++;
    if (doubt != NULL) {
        client->frames_dropped++;
        client->sealed->doubt = doubt;
        client->sealed->doubted = slot;
    }
}

kv_status kv_sealed_explain(kv_client *client, kv_status status)
{
    const struct kv_sealed *sealed = client->sealed;
    const char *endpoint = net_client_endpoint(client->net, sealed->doubted);
    if (sealed->refuses && (status == KV_REFUSED || status == KV_UNSUPPORTED)) {
        kv_set_error(client, KV_SEALED_UNSUPPORTED);
        return KV_REFUSED;
    }
    if (sealed->doubt == NULL || endpoint == NULL ||
        (status != KV_UNAVAILABLE && status != KV_IN_DOUBT)) {
        return status;
    }
    kv_set_error(client, "%s answered, but %s", endpoint, sealed->doubt);
    return KV_UNVERIFIED;
}
