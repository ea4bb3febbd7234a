/* SPDX-License-Identifier: Apache-2.0 */
/* kv_coalesce: see the header. While operations wait, the core keeps each of them. A coalesced
 * command takes its members from there only when it leaves, so until then each can end alone. */
#include "client/lib/operations/kv_coalesce.h"

#include <sys/param.h>

#include "client/lib/kv_internal.h"
#include "client/lib/kv_shared.h"
#include "multicast/wire/message_watch.h"
#include "partition/command/kv_number.h"

/* A node records an answer for resends up to KV_ANSWER_VALUE_BYTES_MAX, and so many sums fit. */
#define MEMBERS_MAX          128

#define VALUE_BYTES_MAX      1024
#define DEADLINE_SLACK_PARTS 64 /* [RU1] the share of its time that a member may lose */

struct member {
    struct kv_call *call;
    struct client_kept kept;
    enum wire_op op;
    uint32_t at, size; /* the value's place in the command's bytes */
    int64_t number;
};

struct kv_coalesced {
    struct kv_call call; /* must be first: the core's context points here */
    LIST_ENTRY(kv_coalesced) link;
    struct kv_buffer members;
    struct kv_buffer bytes; /* the key, and then the values */
    uint32_t key_size, count, writes;
    enum wire_op last_write;
    uint64_t ttl_ms;
    kv_instant earliest, latest; /* the bounds of the members' deadlines */
};

static struct member *members_of(const struct kv_coalesced *coalesced)
{
    return (struct member *)(void *)coalesced->members.data;
}

static kv_slice key_of(const struct kv_coalesced *coalesced)
{
    return kv_slice_of(coalesced->bytes.data, coalesced->key_size);
}

static kv_slice value_of(const struct kv_coalesced *coalesced, const struct member *member)
{
    return kv_slice_of(coalesced->bytes.data + member->at, member->size);
}

static void destroy(struct kv_coalesced *coalesced)
{
    LIST_REMOVE(coalesced, link);
    kv_buffer_close(&coalesced->members);
    kv_buffer_close(&coalesced->bytes);
    kv_free(coalesced);
}

static void tell_core(kv_client *client, enum client_event_kind kind, struct client_submit submit)
{
    const struct client_event event = {.kind = kind, .now = kv_now(), .submit = submit};
    const enum status status = client_step(client->core, &event, &client->effects);
    KV_ASSERT(status == STATUS_OK); /* The core of a closed client keeps nothing back. */
}

/* ---- Forming ---- */

/* Put a plain call's command into the scratch. False: the call is to end at its deadline. */
static bool find_plain(kv_client *client, const struct kv_call *call, kv_instant now,
                       struct client_kept *ret)
{
    return call != NULL && call->is_plain &&
           client_find_kept(client->core, call, client->coalesce.command, ret) &&
           !kv_instant_reached(ret->deadline, now);
}

static bool may_be_member(const struct wire_command *command)
{
    return (command->op == WIRE_OP_GET || command->op == WIRE_OP_PUT ||
            command->op == WIRE_OP_INCR || command->op == WIRE_OP_APPEND) &&
           command->form == WIRE_FORM_PLAIN &&
           (command->value_count == 0 || command->values[0].size <= VALUE_BYTES_MAX);
}

static bool may_join(const kv_client *client, const struct kv_coalesced *coalesced,
                     kv_instant deadline, kv_instant now)
{
    const struct wire_command *command = client->coalesce.command;
    const uint64_t earliest_us = MIN(coalesced->earliest.us, deadline.us);
    const uint64_t spread_us = MAX(coalesced->latest.us, deadline.us) - earliest_us;
    if (coalesced->count == MEMBERS_MAX || !may_be_member(command) ||
        !kv_slice_equal(command->keys[0], key_of(coalesced)) ||
        spread_us > (earliest_us - now.us) / DEADLINE_SLACK_PARTS) {
        return false;
    }
    if (command->op == WIRE_OP_GET) {
        /* [RU2] A get needs the value of the write before it. */
        return coalesced->writes == 0 || coalesced->last_write != WIRE_OP_APPEND;
    }
    return coalesced->writes > 0 && command->ttl_ms == coalesced->ttl_ms &&
           kv_keeps_each_value(client);
}

/* Take the call, whose command is in the scratch, away from the core. */
static void join(kv_client *client, struct kv_coalesced *coalesced, struct kv_call *call,
                 struct client_kept kept)
{
    const struct wire_command *command = client->coalesce.command;
    const kv_slice value = command->value_count > 0 ? command->values[0] : (kv_slice){0};
    const struct member member = {
        call,           kept, command->op, (uint32_t)coalesced->bytes.size, (uint32_t)value.size,
        command->number};
    kv_buffer_append(&coalesced->members, &member, sizeof member);
    kv_buffer_append(&coalesced->bytes, value.data, value.size);
    coalesced->count++;
    client_tally_add(&coalesced->call.tally, call->tally);
    call->tally = (struct client_tally){0}; /* [RU5] The call may be sent again by itself. */
    coalesced->earliest = kv_instant_min(coalesced->earliest, kept.deadline);
    coalesced->latest.us = MAX(coalesced->latest.us, kept.deadline.us);
    if (command->op != WIRE_OP_GET) {
        coalesced->writes++;
        coalesced->last_write = command->op;
    }
    call->is_member = true;
    tell_core(client, CLIENT_EVENT_TAKE_BACK, (struct client_submit){.context = call});
}

static struct kv_coalesced *form(kv_client *client, struct kv_call *first, struct client_kept kept,
                                 kv_instant now)
{
    const struct wire_command *command = client->coalesce.command;
    struct kv_coalesced *coalesced = kv_alloc(sizeof *coalesced);
    *coalesced = (struct kv_coalesced){.call = {.is_coalesced = true,
                                                .writes = first->writes,
                                                .has_long_ttl = first->has_long_ttl,
                                                .needs_settings = first->needs_settings},
                                       .key_size = (uint32_t)command->keys[0].size,
                                       .ttl_ms = command->ttl_ms,
                                       .earliest = KV_INSTANT_NEVER};
    LIST_INSERT_HEAD(&client->coalesce.all, coalesced, link);
    kv_buffer_append(&coalesced->bytes, command->keys[0].data, coalesced->key_size);
    struct kv_call *next = first;
    do {
        join(client, coalesced, next, kept);
        next = kv_sequence_next(next);
    } while (find_plain(client, next, now, &kept) &&
             may_join(client, coalesced, kept.deadline, now));
    return coalesced;
}

/* ---- Sending ---- */

static void make_single(const struct kv_coalesced *coalesced, const struct member *member,
                        struct wire_command *ret)
{
    wire_command_begin(ret, member->op);
    ret->key_count = 1;
    ret->keys[0] = key_of(coalesced);
    ret->value_count = wire_op_row(member->op)->values_per_key;
    ret->values[0] = value_of(coalesced, member);
    ret->number = member->number;
    ret->ttl_ms = member->op == WIRE_OP_GET ? 0 : coalesced->ttl_ms;
}

static void make_txn(const struct kv_coalesced *coalesced, struct wire_command *ret)
{
    wire_command_begin(ret, WIRE_OP_TXN);
    wire_command_reserve(ret, coalesced->writes);
    ret->form = WIRE_TXN_UNRELATED;
    ret->key_count = 1;
    ret->keys[0] = key_of(coalesced);
    ret->ttl_ms = coalesced->ttl_ms;
    uint32_t count = 0;
    for (const struct member *each = members_of(coalesced); count < coalesced->writes; each++) {
        if (each->op != WIRE_OP_GET) {
            /* [RU4] Each write is a change of its own. */
            ret->steps[count] = (struct wire_step){.kind = wire_op_row(each->op)->step,
                                                   .value = value_of(coalesced, each),
                                                   .number = each->number,
                                                   .is_separate = count > 0};
            count++;
        }
    }
    ret->branch_count[WIRE_BRANCH_THEN] = count;
    wire_command_mark_uses(ret);
}

/* The call may leave now. Returns whether a bundle has taken it. */
static bool bundle(kv_client *client, struct kv_call *call, kv_instant deadline, kv_instant now)
{
    const struct client_event event = {.now = now,
                                       .submit = {.command = client->coalesce.command,
                                                  .deadline = deadline,
                                                  .is_accepted = true,
                                                  .context = call}};
    return kv_bundles_take(client, &event);
}

void kv_coalesce_send(kv_client *client, struct kv_call *first)
{
    const kv_instant now = kv_now();
    struct client_kept kept;
    if (client->coalesce.command == NULL) {
        wire_command_new(&client->coalesce.command);
    }
    const bool is_plain = find_plain(client, first, now, &kept);
    if (!is_plain || !may_be_member(client->coalesce.command) || kv_sequence_next(first) == NULL) {
        const bool is_taken = is_plain && bundle(client, first, kept.deadline, now);
        tell_core(client, is_taken ? CLIENT_EVENT_TAKE_BACK : CLIENT_EVENT_LET_GO,
                  (struct client_submit){.context = first});
        return;
    }
    struct kv_coalesced *coalesced = form(client, first, kept, now);
    if (coalesced->writes > 1) {
        make_txn(coalesced, client->coalesce.command);
    } else {
        make_single(coalesced, members_of(coalesced), client->coalesce.command);
    }
    if (coalesced->writes > 1 || !bundle(client, &coalesced->call, coalesced->earliest, now)) {
        tell_core(client, CLIENT_EVENT_SUBMIT,
                  (struct client_submit){.command = client->coalesce.command,
                                         .deadline = coalesced->earliest,
                                         .tally = coalesced->call.tally,
                                         .policy = CLIENT_POLICY_EXCHANGE,
                                         .is_accepted = true,
                                         .context = &coalesced->call});
    }
}

/* ---- Completing ---- */

/* [RU5] The members still have their places in the order. */
static void take_apart(kv_client *client, const struct kv_coalesced *coalesced)
{
    for (uint32_t i = 0; i < coalesced->count; i++) {
        const struct member *member = &members_of(coalesced)[i];
        member->call->is_member = false;
        member->call->is_plain = false;
        make_single(coalesced, member, client->coalesce.command);
        tell_core(client, CLIENT_EVENT_SUBMIT,
                  (struct client_submit){.command = client->coalesce.command,
                                         .deadline = member->kept.deadline,
                                         .patience_us = member->kept.patience_us,
                                         .is_accepted = true,
                                         .is_kept_back = i > 0,
                                         .context = member->call});
    }
}

/* [RU2] Divide the answer of a command with writes. */
static void answer(kv_client *client, const struct kv_coalesced *coalesced, kv_result whole)
{
    char digits[KV_NUMBER_BYTES_MAX];
    struct wire_row latest = {.key = key_of(coalesced), .present = true};
    int64_t sums[MEMBERS_MAX] = {whole.number}; /* for each write */
    for (uint32_t i = 0; coalesced->writes > 1 && i < coalesced->writes; i++) {
        (void)kv_number_parse(whole.rows[i].value, &sums[i]);
    }
    const int64_t *sum = sums;
    for (uint32_t i = 0; i < coalesced->count; i++) {
        const struct member *member = &members_of(coalesced)[i];
        kv_result own = whole;
        own.rows = &latest;
        own.count = member->op == WIRE_OP_GET;
        own.number = member->op == WIRE_OP_INCR ? *sum : 0;
        /* [RU4] Each write is a change of its own. */
        if (sum + (member->op != WIRE_OP_GET) < sums + coalesced->writes) {
            own.timestamp =
                wire_version_replaced((kv_timestamp){.clock = {whole.timestamp}}).clock.value;
        }
        if (member->op != WIRE_OP_GET) {
            latest.value = member->op == WIRE_OP_INCR
                               ? kv_slice_of(digits, kv_number_format(*sum, digits))
                               : value_of(coalesced, member);
            sum++;
        }
        kv_call_back(client, member->call, KV_OK, &own);
    }
}

/* Give all members the command's own outcome. A callback may change the client's error. */
static void share(kv_client *client, const struct kv_coalesced *coalesced, kv_status status,
                  const kv_result *result)
{
    char error[sizeof client->error];
    const bool is_denied = client->is_denied;
    const size_t size = status == KV_OK ? 0 : strlen(client->error) + 1;
    memcpy(error, client->error, size);
    for (uint32_t i = 0; i < coalesced->count; i++) {
        struct kv_call *call = members_of(coalesced)[i].call;
        kv_result own = result != NULL ? *result : (kv_result){0};
        if (status != KV_OK && !client->spent) {
            memcpy(client->error, error, size);
            client->is_denied = is_denied;
        }
        kv_call_back(client, call, status == KV_IN_DOUBT && !call->writes ? KV_UNAVAILABLE : status,
                     result != NULL ? &own : NULL);
    }
}

void kv_coalesce_complete(kv_client *client, struct kv_call *call, kv_status status,
                          const kv_result *result)
{
    struct kv_coalesced *coalesced = (struct kv_coalesced *)call;
    KV_ASSERT(call->is_coalesced && coalesced->count > 0);
    if (status == KV_OK && coalesced->writes > 1 && result->count != coalesced->writes) {
        kv_set_error(client, "a node's answer has the wrong number of rows");
        status = KV_PROTOCOL;
    }
    const bool is_certain_no = status != KV_OK && !kv_status_in_doubt(status) &&
                               status != KV_UNAVAILABLE && status != KV_INTERRUPTED &&
                               status != KV_CLOSED;
    if (client->spent) {
        return; /* kv_give_up ends the members. */
    }
    if (is_certain_no && coalesced->writes > 0 && coalesced->count > 1) {
        take_apart(client, coalesced);
    } else if (status == KV_OK && coalesced->writes > 0) {
        answer(client, coalesced, *result);
    } else {
        share(client, coalesced, status, result);
    }
    destroy(coalesced);
}

void kv_coalesce_close(struct kv_coalesce *coalesce)
{
    for (struct kv_coalesced *next = LIST_FIRST(&coalesce->all); next != NULL;) {
        struct kv_coalesced *coalesced = next;
        next = LIST_NEXT(coalesced, link);
        destroy(coalesced);
    }
    wire_command_destroy(&coalesce->command);
}
