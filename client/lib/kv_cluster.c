/* SPDX-License-Identifier: Apache-2.0 */
/* kv_cluster: what the nodes say of themselves, and the hand-over of leadership.
 *
 * These questions are for people: they go past the core, straight to the nodes of its map, and are
 * not resent. */
#include <stdio.h>
#include <string.h>

#include "client/lib/admin/kv_inspect.h"
#include "client/lib/kv_internal.h"
#include "multicast/base/grow.h"
#include "multicast/base/note.h"

/* Pause before a hand-over is asked for again: a leader that is being elected needs about that
 * long. */
/* Between two looks at whether checkpoints are written. */
#define KV_CHECKPOINT_POLL_US 20000

#define KV_TRANSFER_PAUSE_US  (50 * 1000)

/* Time that one node is given to answer before the next is asked. */
#define KV_TRANSFER_ANSWER_US (500 * 1000)

/* A node that says nothing for so long is down, however long its checkpoints may take. */
#define KV_NODE_ANSWER_US (5 * 1000 * 1000)

/* Some nodes, by their numbers. */
struct kv_nodes {
    bool has[KV_NODES_MAX + 1];
};

struct kv_cluster_status {
    char *name;
    uint32_t partitions;
    uint32_t node_count;
    kv_node_status nodes[KV_NODES_MAX];
    struct kv_node_more {
        uint32_t level_max;
        char *alarm; /* NULL: none */
        char *why;   /* NULL: it has answered */
        char *notes; /* texts NAME=TEXT one behind the other, then an empty one; NULL: none */
    } more[KV_NODES_MAX];
    struct wire_level level;
    uint32_t member_count, member_capacity;
    kv_member_status *members;
};

static bool kv_require_node(kv_client *client, uint32_t node)
{
    return kv_require(client, node <= KV_NODES_MAX,
                      "no node has such a high id; see 'kvctl status'");
}

static bool kv_has_map(kv_client *client, struct kv_wait *wait)
{
    (void)wait;
    return client_partitions(client->core) > 0;
}

void kv_blame_cluster(kv_client *client)
{
    const char *refusal = client_refusal(client->core);
    kv_set_error(client, "%s", refusal[0] != '\0' ? refusal : "no node of the cluster answered");
    kv_explain_silence(client);
}

bool kv_find_cluster(kv_client *client, uint64_t until_us)
{
    kv_begin_call(client);
    if (client->sealed != NULL) {
        kv_set_error(
            client, "a BFT service supports only commands on keys, and none that inspect or change "
                    "a cluster; use 'kvctl service status FILE' and the replicas' /metrics");
        client->refused = true;
        return false;
    }
    if (kv_discovery_is_outdated(client)) {
        kv_discovery_refresh(client, until_us);
    }
    kv_turn(client);
    if (!kv_wait(client, until_us, kv_has_map, NULL) || client->spent) {
        kv_blame_cluster(client);
        return false;
    }
    return true;
}

struct kv_asking {
    kv_node_id node;
    const struct wire_message *question;
    uint32_t slot;
};

static void kv_ask_work(kv_client *client, void *context)
{
    struct kv_asking *asking = context;
    asking->slot = client_node_slot(client->core, asking->node, &client->effects);
    kv_carry_out(client);
    kv_send(client, asking->slot, asking->question);
}

uint32_t kv_ask(kv_client *client, kv_node_id node, const struct wire_message *question)
{
    struct kv_asking asking = {.node = node, .question = question};
    if (client_node_endpoint(client->core, node).size > 0) {
        (void)kv_try(client, kv_ask_work, &asking); /* else no answer comes */
    }
    return asking.slot;
}

/* ---- Status ---- */

struct kv_status_listener {
    struct kv_listener listener;
    kv_cluster_status *status;
    uint32_t left;
};

static const char *kv_role_name(enum wire_role role)
{
    switch (role) {
    case WIRE_ROLE_FOLLOWER:
        return "follower";
    case WIRE_ROLE_CANDIDATE:
        return "candidate";
    case WIRE_ROLE_LEADER:
        return "leader";
    case WIRE_ROLE_LEARNER:
        return "learner";
    }
    return "unknown";
}

static void kv_add_member(kv_cluster_status *status, uint32_t node,
                          const struct wire_member_status *member)
{
    KV_GROW(status->members, status->member_count, status->member_capacity);
    status->members[status->member_count++] = (kv_member_status){
        .node = node,
        .group = member->group.value,
        .role = kv_role_name(member->role),
        .term = member->term.value,
        .leader = member->leader.value,
        .last = member->last.value,
        .commit = member->commit.value,
        .applied = member->applied.value,
        .delivered = member->delivered,
        .digest = member->digest,
        .keys = member->keys,
        .sessions = member->sessions,
        .commands = member->commands,
        .reads = member->reads,
        .messages = member->messages,
        .waiting = member->waiting,
        .checkpoint = member->checkpoint.value,
    };
}

static const char *kv_workers_state_name(enum wire_workers_state state)
{
    switch (state) {
    case WIRE_WORKERS_IDLE:
        return "idle";
    case WIRE_WORKERS_STEADY:
        return "steady";
    case WIRE_WORKERS_MORE:
        return "wants more";
    case WIRE_WORKERS_FEWER:
        return "wants fewer";
    }
    return "?";
}

static void kv_add_more(kv_cluster_status *status, uint32_t i,
                        const struct wire_status_reply *reply)
{
    struct kv_node_more *more = &status->more[i];
    status->level = wire_level_raised(status->level, reply->level);
    more->level_max = reply->level_max;
    more->notes = kv_alloc_zero(reply->notes.size + 2, 1);
    for (size_t at = 0; at < reply->notes.size; at++) {
        more->notes[at] = reply->notes.data[at] == '\n' ? '\0' : (char)reply->notes.data[at];
    }
    for (char *note = more->notes; *note != '\0'; note += strlen(note) + 1) {
        kv_text_tame(note);
    }
    if (reply->alarm.size > 0) {
        more->alarm = kv_alloc_zero(reply->alarm.size + 1, 1);
        memcpy(more->alarm, reply->alarm.data, reply->alarm.size);
        kv_text_tame(more->alarm);
    }
}

static void kv_hear_status(struct kv_listener *base, uint32_t slot,
                           const struct wire_message *message)
{
    struct kv_status_listener *listener = (struct kv_status_listener *)base;
    (void)slot;
    if (message->kind != WIRE_MESSAGE_STATUS_REPLY) {
        return;
    }
    const struct wire_status_reply *reply = &message->as.status_reply;
    for (uint32_t i = 0; i < listener->status->node_count; i++) {
        kv_node_status *node = &listener->status->nodes[i];
        if (node->node != reply->node.value || node->reachable) {
            continue;
        }
        node->reachable = true;
        kv_add_more(listener->status, i, reply);
        node->uptime_ms = reply->uptime_ms;
        node->log_syncs = reply->log_syncs;
        node->log_bytes = reply->log_bytes;
        node->frames_dropped = reply->frames_dropped;
        node->log_files = reply->log_files;
        node->disk_free = reply->disk_free;
        node->no_space = reply->no_space;
        node->workers = reply->workers.workers;
        node->workers_automatic = reply->workers.automatic;
        node->workers_state = kv_workers_state_name(reply->workers.state);
        node->jobs = reply->workers.jobs;
        node->jobs_out = reply->workers.out;
        node->jobs_wait_us = reply->workers.wait_us;
        node->jobs_work_us = reply->workers.work_us;
        for (uint32_t m = 0; m < reply->member_count; m++) {
            kv_add_member(listener->status, node->node, &reply->members[m]);
        }
        listener->left--;
    }
}

/* For people to read. NULL: the client is spent. */
static char *kv_copy_text(kv_client *client, kv_slice text)
{
    char *copy = kv_try_alloc(client, text.size + 1);
    if (copy != NULL && text.size > 0) {
        memcpy(copy, text.data, text.size);
        kv_text_tame(copy);
    }
    return copy;
}

/* One node, or with 0 all. */
static struct kv_nodes kv_nodes_of(uint32_t node)
{
    struct kv_nodes nodes;
    for (uint32_t id = 0; id <= KV_NODES_MAX; id++) {
        nodes.has[id] = node == 0 || node == id;
    }
    return nodes;
}

static void kv_ask_status(kv_client *client, const struct kv_nodes *nodes,
                          struct kv_status_listener *listener)
{
    kv_cluster_status *status = listener->status;
    struct wire_message *question = &client->message_out;
    for (uint16_t id = 1; id <= KV_NODES_MAX; id++) {
        const kv_slice endpoint = client_node_endpoint(client->core, (kv_node_id){id});
        if (endpoint.size == 0 || !nodes->has[id]) {
            continue;
        }
        status->nodes[status->node_count++] =
            (kv_node_status){.node = id, .endpoint = kv_copy_text(client, endpoint)};
        listener->left++;
        question->kind = WIRE_MESSAGE_STATUS_REQUEST;
        question->group = KV_GROUP_ORACLE;
        question->from = KV_NODE_NONE;
        question->to = (kv_node_id){id};
        question->as.status_request = (struct wire_status_request){.detail = WIRE_VERSION};
        (void)kv_ask(client, question->to, question);
    }
}

/* A node that has not answered may have moved: the next question is to find it. */
static void kv_refresh_map(kv_client *client, const kv_cluster_status *status)
{
    const struct wire_message hello = {.kind = WIRE_MESSAGE_HELLO,
                                       .as.hello = {WIRE_VERSION_MIN, WIRE_VERSION}};
    for (uint32_t i = 0; i < status->node_count; i++) {
        const kv_node_id node = {(uint16_t)status->nodes[i].node};
        if (status->nodes[i].reachable && client_node_endpoint(client->core, node).size > 0) {
            (void)kv_ask(client, node, &hello);
            return;
        }
    }
}

/* When a question is given up. A patient one gets more time once the nodes turn out to be far. */
struct kv_time_limit {
    uint64_t until_us;
    uint64_t near_until_us; /* 0: it is not patient */
};

static uint64_t kv_limit_us(const kv_client *client, struct kv_time_limit *limit)
{
    if (limit->near_until_us != 0 && kv_now_us() >= limit->until_us) {
        limit->until_us = kv_patience_us(client, limit->near_until_us);
    }
    return limit->until_us;
}

struct kv_status_wait {
    const struct kv_status_listener *listener;
    struct kv_time_limit limit;
};

static bool kv_has_all_statuses(kv_client *client, struct kv_wait *wait)
{
    struct kv_status_wait *awaited = wait->context;
    if (awaited->listener->left > 0) {
        wait->until_us = kv_limit_us(client, &awaited->limit);
    }
    return awaited->listener->left == 0;
}

static kv_status kv_status_of_nodes(kv_client *client, const struct kv_nodes *nodes,
                                    struct kv_time_limit limit, kv_cluster_status **ret)
{
    while (!kv_find_cluster(client, limit.until_us)) {
        if (!kv_may_wait(client, kv_limit_us(client, &limit))) {
            return client_refusal(client->core)[0] != '\0' ? KV_REFUSED : kv_no_answer(client);
        }
    }
    kv_cluster_status *status = kv_try_alloc(client, sizeof *status);
    if (status == NULL) {
        return KV_CLOSED;
    }
    struct kv_status_listener listener = {.listener = {kv_hear_status}, .status = status};
    status->name = kv_copy_text(client, client_cluster_name(client->core));
    status->partitions = client_partitions(client->core);
    kv_ask_status(client, nodes, &listener);
    const uint32_t asked = listener.left;
    client->listener = &listener.listener;
    kv_turn(client);
    (void)kv_wait(client, limit.until_us, kv_has_all_statuses,
                  &(struct kv_status_wait){&listener, limit});
    client->listener = NULL;
    for (uint32_t i = 0; i < status->node_count && !client->spent; i++) {
        const kv_node_id node = {(uint16_t)status->nodes[i].node};
        status->more[i].why =
            status->nodes[i].reachable
                ? NULL
                : kv_copy_text(client, kv_slice_of_text(kv_link_why(client, node)));
    }
    if (listener.left > 0) {
        kv_refresh_map(client, status);
    }
    /* After an interrupt, nodes that had no time to answer would seem to be down. */
    if (client->spent || client->interrupted || listener.left == asked) {
        if (asked == 0) {
            kv_set_error(client, "no such node");
        } else if (asked == 1) {
            kv_set_error(client, "node %u does not answer", status->nodes[0].node);
        } else {
            kv_set_error(client, "none of %u nodes answered", asked);
        }
        kv_explain_silence(client);
        kv_cluster_status_free(status);
        return kv_no_answer(client);
    }
    *ret = status;
    return KV_OK;
}

static kv_status kv_status_within(kv_client *client, uint32_t node, struct kv_time_limit limit,
                                  kv_cluster_status **ret)
{
    *ret = NULL;
    KV_CLAIM(claim, client);
    if (!claim.is_held || !kv_may_block(client) || !kv_require_node(client, node)) {
        return KV_INVALID;
    }
    const struct kv_nodes nodes = kv_nodes_of(node);
    return kv_status_of_nodes(client, &nodes, limit, ret);
}

kv_status kv_cluster_status_of_node(kv_client *client, uint32_t node, uint64_t timeout_ms,
                                    kv_cluster_status **ret)
{
    const uint64_t until_us = kv_instant_add(kv_now(), timeout_ms * 1000).us;
    return kv_status_within(client, node, (struct kv_time_limit){.until_us = until_us}, ret);
}

kv_status kv_cluster_status_patiently(kv_client *client, uint32_t node, uint64_t near_ms,
                                      kv_cluster_status **ret)
{
    const uint64_t until_us = kv_now_us() + near_ms * 1000;
    return kv_status_within(client, node, (struct kv_time_limit){until_us, until_us}, ret);
}

kv_status kv_cluster_status_get(kv_client *client, uint64_t timeout_ms, kv_cluster_status **ret)
{
    return kv_cluster_status_of_node(client, /* all */ 0, timeout_ms, ret);
}

const char *kv_cluster_status_name(const kv_cluster_status *status)
{
    return status->name;
}
uint64_t kv_cluster_status_id(const kv_cluster_status *status)
{
    return status->level.epoch.value;
}

uint32_t kv_cluster_status_level(const kv_cluster_status *status)
{
    return status->level.number;
}

uint32_t kv_cluster_status_node_level(const kv_cluster_status *status, uint32_t i)
{
    return i < status->node_count ? status->more[i].level_max : 0;
}

const char *kv_cluster_status_node_alarm(const kv_cluster_status *status, uint32_t i)
{
    return i < status->node_count && status->more[i].alarm != NULL ? status->more[i].alarm : "";
}

const char *kv_cluster_status_node_note(const kv_cluster_status *status, uint32_t i,
                                        const char *name)
{
    if (i >= status->node_count) {
        return "";
    }
    const struct kv_node_more *more = &status->more[i];
    const size_t size = strlen(name);
    for (const char *note = more->notes; note != NULL && *note != '\0'; note += strlen(note) + 1) {
        if (strncmp(note, name, size) == 0 && note[size] == '=') {
            return note + size + 1;
        }
    }
    return strcmp(name, NOTE_WHY) == 0 && more->why != NULL ? more->why : "";
}

const char *kv_cluster_status_node_zone(const kv_cluster_status *status, uint32_t i)
{
    return kv_cluster_status_node_note(status, i, NOTE_ZONE);
}

uint32_t kv_cluster_status_partitions(const kv_cluster_status *status)
{
    return status->partitions;
}
uint32_t kv_cluster_status_nodes(const kv_cluster_status *status)
{
    return status->node_count;
}
uint32_t kv_cluster_status_members(const kv_cluster_status *status)
{
    return status->member_count;
}

kv_node_status kv_cluster_status_node(const kv_cluster_status *status, uint32_t i)
{
    return i < status->node_count ? status->nodes[i] : (kv_node_status){.endpoint = ""};
}

kv_member_status kv_cluster_status_member(const kv_cluster_status *status, uint32_t i)
{
    return i < status->member_count ? status->members[i] : (kv_member_status){.role = "unknown"};
}

void kv_cluster_status_free(kv_cluster_status *status)
{
    if (status == NULL) {
        return;
    }
    for (uint32_t i = 0; i < status->node_count; i++) {
        union {
            const char *given;
            char *owned;
        } endpoint = {status->nodes[i].endpoint};
        kv_free(endpoint.owned);
        kv_free(status->more[i].alarm);
        kv_free(status->more[i].why);
        kv_free(status->more[i].notes);
    }
    kv_free(status->name);
    kv_free(status->members);
    kv_free(status);
}

/* A change that was sent may be executed, which KV_INTERRUPTED would deny. */
static kv_status kv_after_sending(kv_status status)
{
    return status == KV_INTERRUPTED ? KV_IN_DOUBT : status;
}

/* ---- Hand-over ---- */

struct kv_transfer_listener {
    struct kv_listener listener;
    uint32_t slot;
    bool answered;
    struct wire_transfer_reply reply;
};

static void kv_hear_transfer(struct kv_listener *base, uint32_t slot,
                             const struct wire_message *message)
{
    struct kv_transfer_listener *listener = (struct kv_transfer_listener *)base;
    if (message->kind == WIRE_MESSAGE_TRANSFER_REPLY && slot == listener->slot) {
        listener->answered = true;
        listener->reply = message->as.transfer_reply;
    }
}

kv_node_id kv_next_node(const kv_client *client, kv_node_id last)
{
    for (uint32_t i = 1; i <= KV_NODES_MAX; i++) {
        const kv_node_id node = {(uint16_t)(1 + (last.value + i - 1) % KV_NODES_MAX)};
        if (client_node_endpoint(client->core, node).size > 0) {
            return node;
        }
    }
    return KV_NODE_NONE;
}

/* Ask one node, and wait for what it says. */
static bool kv_ask_transfer(kv_client *client, struct kv_transfer_listener *listener,
                            kv_node_id asked, uint32_t group, uint32_t node, uint64_t until_us)
{
    struct wire_message *question = &client->message_out;
    const uint64_t patience_us = kv_now_us() + kv_patience_us(client, KV_TRANSFER_ANSWER_US);
    const uint64_t answer_us = patience_us < until_us ? patience_us : until_us;
    question->kind = WIRE_MESSAGE_TRANSFER_REQUEST;
    question->group = (kv_group_id){(uint16_t)group};
    question->from = KV_NODE_NONE;
    question->to = asked;
    question->as.transfer_request.target = (kv_node_id){(uint16_t)node};
    listener->answered = false;
    listener->slot = kv_ask(client, asked, question);
    kv_turn(client);
    return kv_wait(client, answer_us, kv_wait_flag, &listener->answered);
}

kv_status kv_transfer_leader(kv_client *client, uint32_t group, uint32_t node, uint64_t timeout_ms)
{
    KV_CLAIM(claim, client);
    if (!claim.is_held || !kv_may_block(client) || !kv_require_node(client, node)) {
        return KV_INVALID;
    }
    const uint64_t until_us = kv_instant_add(kv_now(), timeout_ms * 1000).us;
    if (!kv_find_cluster(client, until_us)) {
        return client_refusal(client->core)[0] != '\0' ? KV_REFUSED : kv_no_answer(client);
    }
    if (group > client_partitions(client->core)) {
        kv_set_error(client, "there is no group %u", group);
        return KV_INVALID;
    }
    struct kv_transfer_listener listener = {.listener = {kv_hear_transfer}};
    kv_node_id asked = client_leader_of(client->core, (kv_group_id){(uint16_t)group});
    if (asked.value == 0 || client_node_endpoint(client->core, asked).size == 0) {
        asked = kv_next_node(client, KV_NODE_NONE);
    }
    const bool sends = !client->interrupted;
    client->listener = &listener.listener;
    while (asked.value != 0 && kv_may_wait(client, until_us)) {
        const bool answered = kv_ask_transfer(client, &listener, asked, group, node, until_us);
        if (answered && listener.reply.started) {
            client->listener = NULL;
            return KV_OK;
        }
        const kv_node_id hint = answered ? listener.reply.leader : KV_NODE_NONE;
        const bool is_news = hint.value >= 1 && hint.value <= KV_NODES_MAX &&
                             hint.value != asked.value &&
                             client_node_endpoint(client->core, hint).size > 0;
        if (!is_news) {
            kv_run_until(client, KV_TRANSFER_PAUSE_US, until_us);
        }
        asked = is_news ? hint : hint.value == asked.value ? asked : kv_next_node(client, asked);
    }
    client->listener = NULL;
    kv_set_error(client,
                 "no leader of group %u started the leadership transfer; check with 'kvctl status' "
                 "that the group has a leader, and another replica that is up, is not recovering, "
                 "and has disk space and the procedure files",
                 group);
    return sends ? kv_after_sending(kv_no_answer(client)) : kv_no_answer(client);
}

/* ---- Asking nodes to do something ---- */

struct kv_answer_listener {
    struct kv_listener listener;
    enum wire_message_kind expected;
    struct kv_nodes silent; /* asked, and not heard yet */
};

static void kv_hear_answer(struct kv_listener *base, uint32_t slot,
                           const struct wire_message *message)
{
    struct kv_answer_listener *listener = (struct kv_answer_listener *)base;
    if (message->kind == listener->expected) {
        listener->silent.has[kv_node_of_slot(slot).value] = false;
    }
}

/* The least of them; 0: there is none. */
static uint32_t kv_nodes_first(const struct kv_nodes *nodes)
{
    for (uint32_t id = 1; id <= KV_NODES_MAX; id++) {
        if (nodes->has[id]) {
            return id;
        }
    }
    return 0;
}

static bool kv_has_all_answers(kv_client *client, struct kv_wait *wait)
{
    (void)client;
    return kv_nodes_first(wait->context) == 0;
}

/* Ask these nodes; false: one of them does not answer in time, and the error says which. */
static bool kv_ask_nodes(kv_client *client, const struct kv_nodes *nodes,
                         const struct wire_message *question, enum wire_message_kind expected,
                         uint64_t until_us)
{
    struct kv_answer_listener listener = {.listener = {kv_hear_answer}, .expected = expected};
    uint32_t asked = 0;
    client->listener = &listener.listener;
    for (uint16_t id = 1; id <= KV_NODES_MAX; id++) {
        const kv_node_id to = {id};
        if (!nodes->has[id] || client_node_endpoint(client->core, to).size == 0) {
            continue;
        }
        client->message_out = *question;
        client->message_out.group = KV_GROUP_ORACLE;
        client->message_out.from = KV_NODE_NONE;
        client->message_out.to = to;
        (void)kv_ask(client, to, &client->message_out);
        listener.silent.has[id] = true;
        asked++;
    }
    kv_turn(client);
    (void)kv_wait(client, until_us, kv_has_all_answers, &listener.silent);
    client->listener = NULL;
    const uint32_t silent = kv_nodes_first(&listener.silent);
    if (asked == 0) {
        kv_set_error(client, "no such node");
    } else if (silent != 0) {
        kv_set_error(client, "node %u does not answer%s", silent,
                     asked > 1 ? "; the other nodes applied the change" : "");
    }
    return asked > 0 && silent == 0;
}

/* ---- Workers ---- */

kv_status kv_set_workers(kv_client *client, uint32_t node, uint32_t workers, uint64_t timeout_ms)
{
    struct wire_message question = {.kind = WIRE_MESSAGE_WORKERS_REQUEST};
    const bool automatic = workers == KV_WORKERS_AUTOMATIC;
    KV_CLAIM(claim, client);
    if (!claim.is_held || !kv_may_block(client) || !kv_require_node(client, node) ||
        !kv_require(client, automatic || workers <= KV_WORKERS_MAX,
                    "a node has at most 64 workers")) {
        return KV_INVALID;
    }
    question.as.workers_request =
        (struct wire_workers_request){.change = automatic ? WIRE_WORKERS_AUTO : WIRE_WORKERS_SET,
                                      .workers = automatic ? 0 : workers};
    const uint64_t until_us = kv_instant_add(kv_now(), timeout_ms * 1000).us;
    if (!kv_find_cluster(client, until_us)) {
        return client_refusal(client->core)[0] != '\0' ? KV_REFUSED : kv_no_answer(client);
    }
    const struct kv_nodes nodes = kv_nodes_of(node);
    if (!kv_ask_nodes(client, &nodes, &question, WIRE_MESSAGE_WORKERS_REPLY, until_us)) {
        return kv_after_sending(kv_no_answer(client));
    }
    return KV_OK;
}

/* ---- Checkpoints ---- */

/* Every member of `before` on these nodes has a checkpoint of what it had then. */
static bool kv_has_checkpoints(const kv_cluster_status *before, const kv_cluster_status *now,
                               const struct kv_nodes *nodes)
{
    for (uint32_t i = 0; i < before->member_count; i++) {
        const kv_member_status *then = &before->members[i];
        bool has = !nodes->has[then->node];
        for (uint32_t j = 0; j < now->member_count && !has; j++) {
            const kv_member_status *member = &now->members[j];
            has = member->node == then->node && member->group == then->group &&
                  member->checkpoint >= then->applied;
        }
        if (!has) {
            return false;
        }
    }
    return true;
}

/* The status of nodes; one that is down leaves the set, and is in *down. It takes half of the time at most, so the others have the rest. */
static kv_status kv_look_at(kv_client *client, struct kv_nodes *nodes, uint64_t timeout_ms,
                            uint32_t *down, kv_cluster_status **ret)
{
    const uint64_t patience_us =
        timeout_ms / 2 < KV_NODE_ANSWER_US / 1000 ? timeout_ms * 1000 / 2 : KV_NODE_ANSWER_US;
    const kv_status status = kv_status_of_nodes(
        client, nodes, (struct kv_time_limit){.until_us = kv_now_us() + patience_us}, ret);
    for (uint32_t i = 0; status == KV_OK && i < (*ret)->node_count; i++) {
        if (!(*ret)->nodes[i].reachable) {
            *down = (*ret)->nodes[i].node;
            nodes->has[*down] = false;
        }
    }
    return status;
}

kv_status kv_checkpoint(kv_client *client, uint32_t node, uint64_t timeout_ms)
{
    KV_CLAIM(claim, client);
    if (!claim.is_held || !kv_may_block(client) || !kv_require_node(client, node)) {
        return KV_INVALID;
    }
    const uint64_t until_us = kv_instant_add(kv_now(), timeout_ms * 1000).us;
    const struct wire_message question = {.kind = WIRE_MESSAGE_CHECKPOINT_REQUEST};
    struct kv_nodes nodes = kv_nodes_of(node);
    kv_cluster_status *before = NULL;
    uint32_t down = 0;
    bool done = false;
    if (!kv_find_cluster(client, until_us)) {
        return client_refusal(client->core)[0] != '\0' ? KV_REFUSED : kv_no_answer(client);
    }
    kv_status status = kv_look_at(client, &nodes, timeout_ms, &down, &before);
    if (status != KV_OK) {
        return status;
    }
    if (!kv_ask_nodes(client, &nodes, &question, WIRE_MESSAGE_CHECKPOINT_REPLY, until_us)) {
        status = kv_no_answer(client);
    }
    while (status == KV_OK && !done && kv_may_wait(client, until_us)) {
        kv_cluster_status *now = NULL;
        kv_run_for(client, KV_CHECKPOINT_POLL_US);
        status = kv_look_at(client, &nodes, timeout_ms, &down, &now);
        done = status == KV_OK && kv_has_checkpoints(before, now, &nodes);
        kv_cluster_status_free(now);
    }
    kv_cluster_status_free(before);
    if (status != KV_OK || (done && down == 0)) {
        return kv_after_sending(status);
    }
    if (done) {
        kv_set_error(client, "node %u does not answer; the other nodes wrote their checkpoints",
                     down);
    } else {
        kv_set_error(client, "not every replica wrote its checkpoint before the timeout");
    }
    return kv_after_sending(kv_no_answer(client));
}
