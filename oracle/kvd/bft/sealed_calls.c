/* SPDX-License-Identifier: Apache-2.0 */
/* sealed_calls: what a call of a client does to a sealed store [rule 1 of docs/protocol/sealed.md].
 *
 * A liar may have put anything into the log. Only commands that are answered at once and need no clock get to the engine. */
#include <endian.h>
#include <stdlib.h>

#include "oracle/kvd/bft/sealed_store_internal.h"

/* With larger steps a lying leader could use up all timestamps. */
#define CLOCK_STEP_US_MAX 1000000

/* All that is served is there at this feature level. */
#define LEVEL WIRE_LEVEL_ENDS

static void deliver(struct sealed_store *store, const struct sealed_call *call)
{
    struct wire_entry *entry = wire_entry_new(WIRE_ENTRY_CMD, call->body);
    entry->id = call->id;
    entry->floor = call->floor;
    entry->index.value = store->index;
    entry->destinations = kv_group_set_of(SEALED_PARTITION);
    entry->timestamp = (kv_timestamp){{++store->clock}, SEALED_PARTITION};
    engine_step(store->engine,
                &(struct engine_event){
                    .kind = ENGINE_EVENT_DELIVER, .entry = entry, .timestamp = entry->timestamp},
                &store->effects);
    wire_entry_drop(&entry);
}

void sealed_store_begin(void *state, uint64_t index, uint64_t clock, uint64_t earliest)
{
    struct sealed_store *store = state;
    const uint64_t least = earliest > store->clock ? earliest : store->clock;
    store->clock = clock < least                       ? least
                   : clock - least < CLOCK_STEP_US_MAX ? clock
                                                       : least + CLOCK_STEP_US_MAX;
    store->index = index;
    if (engine_level(store->engine).number < LEVEL) {
        struct kv_buffer body = {0};
        wire_level_encode((struct wire_level){LEVEL, {1}}, &body);
        deliver(store, &(struct sealed_call){.id = wire_level_id((kv_clock){store->clock}),
                                             .body = kv_buffer_slice(&body)});
        kv_buffer_close(&body);
    }
}

static kv_slice verdict(struct sealed_store *store, enum wire_verdict said)
{
    wire_answer_begin(&store->answer, said);
    kv_buffer_clear(&store->answer_bytes);
    wire_answer_encode(&store->answer, &store->answer_bytes);
    return kv_buffer_slice(&store->answer_bytes);
}

static int compare_sessions(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(uint64_t));
}

static struct sealed_owner *find_session(struct sealed_store *store, kv_session_id id,
                                         seal_digest client)
{
    const uint64_t session = htobe64(id.registered.clock.value);
    struct sealed_owner *owner =
        store->owners.size == 0
            ? NULL
            : bsearch(&session, store->owners.data, store->owners.size / sizeof *owner,
                      sizeof *owner, compare_sessions);
    return owner != NULL && id.registered.group.value == 0 && SEAL_SAME(owner->client, client)
               ? owner
               : NULL;
}

static void close_session(struct sealed_store *store, struct sealed_owner *owner)
{
    store->owners.size -= sizeof *owner;
    memmove(owner, owner + 1, store->owners.size - (size_t)((uint8_t *)owner - store->owners.data));
}

/* The same one for a registration that comes again. */
static kv_timestamp open_session(struct sealed_store *store, uint64_t nonce, seal_digest client)
{
    const struct sealed_owner owner = {htobe64(++store->clock), htobe64(nonce), client};
    struct sealed_owner *all = (void *)store->owners.data;
    const size_t count = store->owners.size / sizeof owner;
    for (size_t i = 0; i < count; i++) {
        if (all[i].nonce == owner.nonce && SEAL_SAME(all[i].client, client)) {
            return (kv_timestamp){.clock = {be64toh(all[i].session)}};
        }
    }
    if (count == KV_SESSIONS_MAX) {
        close_session(store, all);
    }
    kv_buffer_append(&store->owners, &owner, sizeof owner);
    return (kv_timestamp){.clock = {store->clock}};
}

static bool is_served(const struct wire_command *command)
{
    const uint32_t steps = wire_command_step_count(command);
    bool served = wire_op_has(command->op, WIRE_TRAIT_BFT) && !command->exec &&
                  command->policy == WIRE_POLICY_EXCHANGE && command->ttl_ms == 0 &&
                  command->home_count == 0 && !wire_command_has_token(command) &&
                  !wire_command_has_session(command);
    for (uint32_t i = 0; i < steps; i++) {
        served = served && command->steps[i].kind != WIRE_STEP_END &&
                 command->steps[i].kind != WIRE_STEP_LAST;
    }
    return served;
}

static void execute_in_session(struct sealed_store *store, struct sealed_owner *owner,
                               const struct sealed_call *call, struct sealed_answer *ret)
{
    if (owner == NULL) {
        ret->body = verdict(store, WIRE_VERDICT_SESSION_UNKNOWN);
    } else if (store->command.op == WIRE_OP_SESSION_CLOSE) {
        close_session(store, owner);
        ret->body = verdict(store, WIRE_VERDICT_OK);
    } else if (call->floor >= call->id.sequence ||
               !engine_fits(store->engine, call->body, call->id,
                            kv_group_set_of(SEALED_PARTITION))) {
        ret->body = verdict(store, WIRE_VERDICT_UNSUPPORTED);
    } else {
        deliver(store, call);
        const bool replied = store->effects.reply_count > 0;
        ret->body =
            replied ? store->effects.replies[0].answer : verdict(store, WIRE_VERDICT_REFUSED);
        ret->timestamp = replied ? store->effects.replies[0].timestamp : ret->timestamp;
    }
}

enum status sealed_store_execute(void *state, seal_digest client, const struct sealed_call *call,
                                 struct sealed_answer *ret)
{
    struct sealed_store *store = state;
    ret->outcome = SEALED_ANSWERED;
    ret->timestamp = (kv_timestamp){{store->clock}, SEALED_PARTITION};
    if (wire_command_decode(call->body, &store->command) != STATUS_OK ||
        !is_served(&store->command)) {
        ret->outcome = SEALED_UNSUPPORTED;
    } else if (call->reads) {
        ret->body = engine_read(store->engine, call->body);
    } else if (store->command.op == WIRE_OP_SESSION_OPEN) {
        ret->timestamp = open_session(store, call->id.sequence, client);
        ret->body = verdict(store, WIRE_VERDICT_OK);
    } else {
        execute_in_session(store, find_session(store, call->id.session, client), call, ret);
    }
    return engine_status(store->engine);
}
