/* SPDX-License-Identifier: Apache-2.0 */
/* kv_bundle: see the header. Each member has a call of its own from the start, so a client that
 * runs out of memory completes it like any other. */
#include "client/lib/calls/kv_bundle.h"

#include <sys/param.h>

#include "client/lib/kv_internal.h"
#include "partition/command/bundle.h"

/* With fewer gets in a bundle, the node works on one while the program makes the next. */
#define GETS_MAX 32

/* [BU1] */
#define VALUE_BYTES_MAX 1024

/* [BU2] A member loses at most this much of its time, and at most this part of it. */
#define DEADLINE_SLACK_US    10000
#define DEADLINE_SLACK_PARTS 64

/* [BU8] */
#define GATHER_US 1000

/* [BU5] */
#define REST_US      1000000
#define REFUSALS_MAX 16

struct member {
    struct kv_call *call;
    kv_instant deadline;
    uint32_t at; /* the key's offset in the bundle's bytes; the value follows */
    uint16_t key_size, value_size;
};

struct kv_bundle {
    struct kv_call call; /* first: the core's context */
    LIST_ENTRY(kv_bundle) in_all;
    enum kv_bundle_kind kind;
    kv_group_id group;
    uint32_t count;
    kv_instant gathers_until;
    struct kv_buffer bytes;
    struct kv_pending pending; /* only puts have this and the claims */
    struct kv_key_claim claims[WIRE_BUNDLE_KEYS_MAX];
    struct member members[WIRE_BUNDLE_KEYS_MAX];
};

static const struct {
    enum wire_op op;
    enum wire_form form, member_form;
    uint32_t count_max;
} kinds[KV_BUNDLE_KINDS] = {
    [KV_BUNDLE_PUTS] = {WIRE_OP_MPUT, WIRE_BUNDLE_PUTS, WIRE_FORM_PLAIN, WIRE_BUNDLE_KEYS_MAX},
    [KV_BUNDLE_GETS] = {WIRE_OP_MGET, WIRE_BUNDLE_GETS, WIRE_FORM_PLAIN, GETS_MAX},
    [KV_BUNDLE_STATS] = {WIRE_OP_MGET, WIRE_BUNDLE_STATS, WIRE_GET_STAT, GETS_MAX},
};

static void destroy(struct kv_bundle *bundle)
{
    LIST_REMOVE(bundle, in_all);
    kv_buffer_close(&bundle->bytes);
    kv_free(bundle);
}

/* ---- Submitting ---- */

static void add_to_command(struct wire_command *command, const struct kv_bundle *bundle,
                           const struct member *member)
{
    const uint8_t *key = bundle->bytes.data + member->at;
    command->keys[command->key_count++] = kv_slice_of(key, member->key_size);
    if (bundle->kind == KV_BUNDLE_PUTS) {
        command->values[command->value_count++] =
            kv_slice_of(key + member->key_size, member->value_size);
    }
}

static void submit(kv_client *client, struct client_submit wanted)
{
    wanted.command = client->bundles.command;
    wanted.is_accepted = true;
    const struct client_event event = {
        .kind = CLIENT_EVENT_SUBMIT, .now = kv_now(), .submit = wanted};
    const enum status status = client_step(client->core, &event, &client->effects);
    KV_ASSERT(status == STATUS_OK); /* a client that closes has no bundles left to submit */
}

/* [BU4] */
static void let_followers_go(kv_client *client, struct kv_bundle *bundle)
{
    if (bundle->kind == KV_BUNDLE_PUTS) {
        kv_order_end(client, &bundle->pending, bundle->claims, bundle->count);
    }
}

static void submit_singly(kv_client *client, struct kv_bundle *bundle)
{
    struct wire_command *command = client->bundles.command;
    for (uint32_t i = 0; i < bundle->count; i++) {
        const struct member *member = &bundle->members[i];
        wire_command_begin(command, wire_bundle_member_op(kinds[bundle->kind].op));
        command->form = kinds[bundle->kind].member_form;
        add_to_command(command, bundle, member);
        submit(client,
               (struct client_submit){.deadline = member->deadline, .context = member->call});
    }
    let_followers_go(client, bundle);
    destroy(bundle);
}

static void launch(kv_client *client, struct kv_bundle *bundle)
{
    struct kv_bundle_line *line = &client->bundles.lines[bundle->kind];
    struct wire_command *command = client->bundles.command;
    KV_ASSERT(line->open[bundle->group.value] == bundle);
    line->open[bundle->group.value] = NULL;
    line->groups = kv_group_set_without(line->groups, bundle->group);
    line->overflowed = kv_group_set_without(line->overflowed, bundle->group);
    client->bundles.open_count--;
    if (bundle->count == 1) {
        submit_singly(client, bundle);
        return;
    }
    line->flying[bundle->group.value]++;
    wire_command_begin(command, kinds[bundle->kind].op);
    wire_command_reserve(command, bundle->count);
    command->form = kinds[bundle->kind].form;
    command->no_wait = true;
    for (uint32_t i = 0; i < bundle->count; i++) {
        add_to_command(command, bundle, &bundle->members[i]);
    }
    submit(client, (struct client_submit){.deadline = bundle->members[0].deadline,
                                          .shared = true,
                                          .aim = &(struct client_aim){.group = bundle->group},
                                          .context = &bundle->call});
}

/* [BU8] */
static kv_instant due_of(const struct kv_bundle_line *line, kv_group_id group)
{
    const bool gathers =
        line->flying[group.value] > 0 && !kv_group_set_has(line->overflowed, group);
    return gathers ? line->open[group.value]->gathers_until : (kv_instant){0};
}

static void launch_line(kv_client *client, enum kv_bundle_kind kind, kv_instant now)
{
    const struct kv_bundle_line *line = &client->bundles.lines[kind];
    for (kv_group_set left = line->groups; left.bits != 0;) {
        const kv_group_id group = kv_group_set_take(&left);
        if (due_of(line, group).us <= now.us) {
            launch(client, line->open[group.value]);
        }
    }
}

void kv_bundles_launch(kv_client *client, kv_instant now)
{
    for (enum kv_bundle_kind kind = 0; kind < KV_BUNDLE_KINDS; kind++) {
        launch_line(client, kind, now);
    }
}

kv_instant kv_bundles_due(const struct kv_bundles *bundles)
{
    kv_instant due = KV_INSTANT_NEVER;
    for (enum kv_bundle_kind kind = 0; kind < KV_BUNDLE_KINDS; kind++) {
        const struct kv_bundle_line *line = &bundles->lines[kind];
        for (kv_group_set left = line->groups; left.bits != 0;) {
            due = kv_instant_min(due, due_of(line, kv_group_set_take(&left)));
        }
    }
    return due;
}

/* The core counts only what it has been given, so it gets everything before it must refuse. */
void kv_bundles_make_way(kv_client *client)
{
    if (client->flying >= client->outstanding_max) {
        kv_bundles_launch(client, KV_INSTANT_NEVER);
    } else {
        launch_line(client, KV_BUNDLE_PUTS, KV_INSTANT_NEVER);
    }
}

void kv_bundles_leave_to_parent(kv_client *client)
{
    struct kv_bundle *bundle;
    kv_order_forget_all(client->bundles.order);
    LIST_FOREACH(bundle, &client->bundles.all, in_all)
    {
        bundle->members[0].deadline = (kv_instant){0};
    }
    kv_bundles_launch(client, KV_INSTANT_NEVER);
}

/* ---- Joining ---- */

/* [BU1] KV_BUNDLE_KINDS: the operation leaves by itself. */
static enum kv_bundle_kind kind_of(const struct client_submit *wanted)
{
    const struct wire_command *command = wanted->command;
    if ((command->op != WIRE_OP_PUT && command->op != WIRE_OP_GET) || wanted->stale_ok ||
        wanted->shared || wanted->aim != NULL || wanted->target.value != 0 ||
        wanted->least_loaded || command->no_wait || wire_command_has_token(command) ||
        wire_command_has_session(command) || command->ttl_ms != 0) {
        return KV_BUNDLE_KINDS;
    }
    if (command->op == WIRE_OP_PUT) {
        return command->values[0].size <= VALUE_BYTES_MAX ? KV_BUNDLE_PUTS : KV_BUNDLE_KINDS;
    }
    if (command->form == WIRE_GET_STAT) {
        return KV_BUNDLE_STATS;
    }
    return command->form == WIRE_FORM_PLAIN ? KV_BUNDLE_GETS : KV_BUNDLE_KINDS;
}

static uint64_t slack_of(const struct client_event *event)
{
    return MIN(DEADLINE_SLACK_US,
               (event->submit.deadline.us - event->now.us) / DEADLINE_SLACK_PARTS);
}

/* [BU2] */
static bool has_room(const struct kv_bundle *bundle, const struct client_event *event)
{
    const uint64_t deadline_us = event->submit.deadline.us;
    const uint64_t first_us = bundle->members[0].deadline.us;
    return deadline_us >= first_us && deadline_us - first_us <= slack_of(event);
}

static struct kv_bundle *open_bundle(struct kv_bundles *bundles, enum kv_bundle_kind kind,
                                     kv_group_id group)
{
    if (bundles->command == NULL) {
        wire_command_new(&bundles->command);
    }
    struct kv_bundle *bundle = kv_alloc(sizeof *bundle);
    bundle->call = (struct kv_call){.is_bundle = true};
    bundle->kind = kind;
    bundle->group = group;
    bundle->count = 0;
    bundle->bytes = (struct kv_buffer){0};
    LIST_INSERT_HEAD(&bundles->all, bundle, in_all);
    bundles->lines[kind].open[group.value] = bundle;
    bundles->lines[kind].groups.bits |= kv_group_set_of(group).bits;
    bundles->open_count++;
    if (kind == KV_BUNDLE_PUTS) {
        kv_order_begin(&bundles->order, &bundle->pending, group);
    }
    return bundle;
}

static void join(struct kv_bundle *bundle, const struct client_submit *wanted)
{
    const kv_slice key = wanted->command->keys[0];
    const kv_slice value =
        bundle->kind == KV_BUNDLE_PUTS ? wanted->command->values[0] : (kv_slice){0};
    const struct member member = {.call = wanted->context,
                                  .deadline = wanted->deadline,
                                  .at = (uint32_t)bundle->bytes.size,
                                  .key_size = (uint16_t)key.size,
                                  .value_size = (uint16_t)value.size};
    kv_buffer_append(&bundle->bytes, key.data, key.size);
    kv_buffer_append(&bundle->bytes, value.data, value.size);
    bundle->members[bundle->count++] = member;
}

static void launch_early(kv_client *client, struct kv_bundle *bundle)
{
    struct kv_bundle_line *line = &client->bundles.lines[bundle->kind];
    const kv_group_set group = kv_group_set_of(bundle->group);
    launch(client, bundle);
    line->overflowed.bits |= group.bits;
}

bool kv_bundles_take(kv_client *client, const struct client_event *event)
{
    const enum kv_bundle_kind kind = kind_of(&event->submit);
    if (kind == KV_BUNDLE_KINDS || client->flying >= client->outstanding_max ||
        client->sealed != NULL || !client_takes_bundles(client->core) ||
        !kv_instant_reached(client->bundles.lines[kind].rests_until, event->now) ||
        kv_instant_reached(event->submit.deadline, event->now)) {
        return false;
    }
    const kv_slice key = event->submit.command->keys[0];
    const kv_group_id group = client_partition_of(client->core, key);
    const uint64_t hash = kind == KV_BUNDLE_PUTS ? kv_order_hash(key) : 0;
    if (kind == KV_BUNDLE_PUTS && !kv_order_is_free(client->bundles.order, key, hash, group)) {
        const enum status status = kv_order_submit(client, event);
        KV_ASSERT(status == STATUS_OK); /* The put is small, and there is room */
        return true;
    }
    struct kv_bundle *bundle = client->bundles.lines[kind].open[group.value];
    if (bundle != NULL && !has_room(bundle, event)) {
        launch_early(client, bundle);
        bundle = NULL;
    }
    if (bundle == NULL) {
        bundle = open_bundle(&client->bundles, kind, group);
        bundle->gathers_until = kv_instant_add(event->now, MIN(GATHER_US, slack_of(event)));
    }
    if (kind == KV_BUNDLE_PUTS) {
        kv_order_claim(client->bundles.order, &bundle->pending, &bundle->claims[bundle->count],
                       hash);
    }
    join(bundle, &event->submit);
    if (bundle->count == kinds[kind].count_max) {
        launch_early(client, bundle);
    }
    return true;
}

/* ---- Completing ---- */

/* [BU3] */
static void tell_answers(kv_client *client, const struct kv_bundle *bundle,
                         const struct client_completion *completion)
{
    kv_result result = kv_result_of(completion);
    for (uint32_t i = 0; i < bundle->count; i++) {
        kv_status status = KV_OK;
        if (bundle->kind != KV_BUNDLE_PUTS) {
            result.rows = &completion->answer->rows[i];
            result.count = result.rows->present ? 1 : 0;
            status = result.rows->present ? KV_OK : KV_NOT_FOUND;
        }
        kv_call_back(client, bundle->members[i].call, status, &result);
    }
}

void kv_bundle_complete(kv_client *client, const struct client_completion *completion)
{
    struct kv_bundle *bundle = completion->context;
    KV_ASSERT(bundle->call.is_bundle && bundle->count > 1);
    struct kv_bundle_line *line = &client->bundles.lines[bundle->kind];
    line->flying[bundle->group.value]--;
    if (completion->result == CLIENT_STUCK) { /* [BU5] */
        if (line->refusals == REFUSALS_MAX) {
            line->rests_until = kv_instant_add(kv_now(), REST_US);
        } else {
            line->refusals++;
        }
        submit_singly(client, bundle);
        return;
    }
    if (line->refusals > 0) {
        line->refusals--;
    }
    let_followers_go(client, bundle);
    if (completion->result == CLIENT_ANSWERED) {
        tell_answers(client, bundle, completion);
    } else {
        struct client_completion own = *completion;
        for (uint32_t i = 0; i < bundle->count; i++) {
            own.context = bundle->members[i].call;
            kv_complete(client, &own);
        }
    }
    destroy(bundle);
}

void kv_bundles_close(struct kv_bundles *bundles)
{
    kv_order_close(&bundles->order);
    struct kv_bundle *next = LIST_FIRST(&bundles->all);
    while (next != NULL) {
        struct kv_bundle *bundle = next;
        next = LIST_NEXT(bundle, in_all);
        destroy(bundle);
    }
    wire_command_destroy(&bundles->command);
}
