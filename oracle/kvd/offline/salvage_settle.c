/* SPDX-License-Identifier: Apache-2.0 */
/* salvage_settle: the cores of all groups in one process, with a clock and a network of its own.
 * Nothing new is begun. */
#include <sys/param.h>

#include "multicast/wire/codec.h"
#include "multicast/wire/fields.h"
#include "oracle/kvd/offline/salvage_internal.h"
#include "partition/calls/calls_modules.h"
#include "partition/calls/calls_run.h"
#include "partition/command/command.h"

/* Settling ends after this long without progress, which is longer than any retry waits or any mark
 * holds commands back. */
#define QUIET_US (UINT64_C(30) * 1000 * 1000)
#define ROUND_US 20000

struct settling {
    struct salvage *salvage;
    kv_instant now, moved_at;
    struct order_effects effects[KV_GROUPS_MAX];
    struct engine_effects done;
    struct kv_buffer post; /* messages for the next round */
    struct kv_buffer body;
    struct wire_command command;
    struct kv_buffer batches;      /* pointers to the outstanding batches */
    struct calls_modules *modules; /* one for each directory */

    struct wire_frame_writer writer;
    struct wire_frame_reader reader;
};

static void step_order(struct settling *settling, uint32_t g, struct order_event event)
{
    event.raft.now = settling->now;
    event.physical = settling->salvage->cut.clock;
    (void)!order_step(settling->salvage->members[g].order, &event,
                      &settling->effects[g]); /* the cores try again */
}

static void step_raft(struct settling *settling, uint32_t g, struct raft_event event)
{
    step_order(settling, g, (struct order_event){.kind = ORDER_EVENT_RAFT, .raft = event});
}

static void post(struct settling *settling, struct wire_message message)
{
    message.from = message.to = SALVAGE_NODE;
    if (message.group.value < settling->salvage->group_count &&
        message.kind != WIRE_MESSAGE_FORWARD) {
        wire_frame_begin(&settling->writer, settling->salvage->identity.cluster, SALVAGE_NODE,
                         SALVAGE_NODE);
        (void)!wire_frame_add(&settling->writer, &message); /* one always fits */
        wire_pack_bytes(&settling->post, wire_frame_finish(&settling->writer));
    }
}

/* [programs.md, LP2] Only a SETTLE ends a Lua batch. Its calls have FAILED here, because a salvage
 * runs no programs. Whatever else a leader would order is new work. */
static void submit_if_outcome(struct settling *settling, uint32_t g,
                              const struct machine_dispatch *wanted)
{
    if (wire_command_decode(wanted->body, &settling->command) != STATUS_OK ||
        settling->command.op != WIRE_OP_SETTLE) {
        return;
    }
    const struct order_submit submit = {.id = wanted->id,
                                        .destinations = wanted->destinations,
                                        .body = wanted->body,
                                        .by_application = true};
    step_order(settling, g, (struct order_event){.kind = ORDER_EVENT_SUBMIT, .submit = submit});
}

static void step_engine(struct settling *settling, uint32_t g, struct engine_event event)
{
    const struct salvage_member *member = &settling->salvage->members[g];
    const uint32_t unfinished = engine_unfinished(member->engine);
    event.now = settling->now;
    event.leads = raft_can_serve(order_raft(member->order));
    engine_step(member->engine, &event, &settling->done);
    kv_buffer_append(&settling->batches, settling->done.batches,
                     settling->done.batch_count * sizeof(void *));
    if (event.kind == ENGINE_EVENT_DELIVER || engine_unfinished(member->engine) != unfinished) {
        settling->moved_at = settling->now;
    }
    for (uint32_t i = 0; i < settling->done.send_count; i++) {
        struct wire_message message = settling->done.sends[i].message;
        message.as.signal.speaker = order_speaker(member->order);
        post(settling, message);
    }
    for (uint32_t i = 0; i < settling->done.append_count; i++) {
        const struct engine_append *append = &settling->done.appends[i];
        engine_append_body(append, &settling->body);
        const struct order_remote remote = {append->id, append->source, append->timestamp,
                                            kv_buffer_slice(&settling->body), append->awaits};
        step_order(settling, g, (struct order_event){.kind = ORDER_EVENT_REMOTE, .remote = remote});
    }
    for (uint32_t i = 0; i < settling->done.submit_count; i++) {
        submit_if_outcome(settling, g, &settling->done.submits[i]);
    }
}

static void receive(struct settling *settling, const struct wire_message *message)
{
    const uint32_t g = message->group.value;
    const bool is_signal = message->kind == WIRE_MESSAGE_SIGNAL ||
                           message->kind == WIRE_MESSAGE_SIGNAL_REQUEST ||
                           message->kind == WIRE_MESSAGE_SIGNAL_ACK;
    if (!is_signal) {
        step_raft(settling, g, (struct raft_event){.kind = RAFT_EVENT_MESSAGE, .message = message});
    } else if (order_hear(settling->salvage->members[g].order, message)) {
        step_engine(settling, g,
                    (struct engine_event){.kind = ENGINE_EVENT_MESSAGE, .message = message});
    }
}

static void hand_out(struct settling *settling)
{
    struct kv_buffer sent = settling->post;
    settling->post = (struct kv_buffer){0};
    for (struct wire_reader frames = wire_reader_of(kv_buffer_slice(&sent));
         wire_reader_rest(&frames) > 0;) {
        struct wire_message message;
        if (wire_frame_open(&settling->reader, wire_read_bytes(&frames, KV_FRAME_BYTES_MAX)) ==
                STATUS_OK &&
            wire_frame_next(&settling->reader, &message) == STATUS_OK) {
            receive(settling, &message);
        }
    }
    kv_buffer_close(&sent);
}

/* False: no directory has one of its files. */
static bool run_batch(const struct settling *settling, struct calls_batch *batch)
{
    static pthread_mutex_t latch = PTHREAD_MUTEX_INITIALIZER;
    struct calls_setting setting = {.latch = &latch};
    for (uint32_t m = 0; m < batch->plan.module_count; m++) {
        for (uint32_t i = 0; i < settling->salvage->directory_count && setting.modules[m] == NULL;
             i++) {
            setting.modules[m] = calls_modules_find(&settling->modules[i], batch->plan.modules[m]);
        }
        if (setting.modules[m] == NULL) {
            return false;
        }
    }
    calls_run(batch, &setting);
    return true;
}

/* Behind the deliveries of a round, so that one that was skipped is not run. */
static void run_batches(struct settling *settling)
{
    while (settling->batches.size > 0) {
        struct calls_batch *batch;
        settling->batches.size -= sizeof(void *);
        memcpy(&batch, settling->batches.data + settling->batches.size, sizeof(void *));
        if (!batch->cancelled && !run_batch(settling, batch)) {
            printf("lost: %u calls in group %u, because no directory has their procedure file\n",
                   batch->plan.count, (unsigned)batch->group.value);
        }
        step_engine(settling, batch->group.value,
                    (struct engine_event){.kind = ENGINE_EVENT_BATCH, .job = batch});
    }
}

static void iterate(struct settling *settling, uint32_t g)
{
    const struct raft *raft = order_raft(settling->salvage->members[g].order);
    step_raft(settling, g, (struct raft_event){.kind = RAFT_EVENT_TICK});
    step_raft(settling, g, (struct raft_event){.kind = RAFT_EVENT_FLUSH});
    step_raft(
        settling, g,
        (struct raft_event){.kind = RAFT_EVENT_DURABLE, .sequence = raft_persist_sequence(raft)});
    struct order_effects effects = settling->effects[g]; /* the engine causes more */
    settling->effects[g] = (struct order_effects){0};
    for (uint32_t i = 0; i < effects.send_count; i++) {
        post(settling, effects.sends[i].message);
    }
    for (uint32_t i = 0; i < effects.delivery_count; i++) {
        const struct order_delivery *delivery = &effects.deliveries[i];
        step_engine(settling, g,
                    (struct engine_event){.kind = ENGINE_EVENT_DELIVER,
                                          .entry = delivery->entry,
                                          .timestamp = delivery->timestamp,
                                          .cursor = delivery->cursor,
                                          .vetoed = delivery->vetoed,
                                          .position = delivery->position});
    }
    for (uint32_t i = 0; i < effects.resolution_count; i++) {
        const struct order_resolution *resolution = &effects.resolutions[i];
        step_engine(settling, g,
                    (struct engine_event){.kind = ENGINE_EVENT_RESOLVED,
                                          .id = resolution->id,
                                          .timestamp = resolution->timestamp,
                                          .cursor = resolution->cursor});
    }
    for (uint32_t i = 0; i < effects.remote_count; i++) {
        step_engine(
            settling, g,
            (struct engine_event){.kind = ENGINE_EVENT_REMOTE, .entry = effects.remotes[i]});
    }
    order_effects_close(&effects);
    step_engine(settling, g, (struct engine_event){.kind = ENGINE_EVENT_TICK});
}

/* As if a leader of the next term had made it the only member. */
static enum status leave_alone(struct settling *settling, uint32_t g)
{
    struct order *order = settling->salvage->members[g].order;
    const struct raft *raft = order_raft(order);
    kv_buffer_clear(&settling->body);
    wire_config_encode(&settling->salvage->alone[g], &settling->body);
    struct wire_entry *entry = wire_entry_new(WIRE_ENTRY_CONFIG, kv_buffer_slice(&settling->body));
    entry->term.value = raft_term(raft).value + 1;
    entry->index.value = raft_last(raft).value + 1;
    entry->reach = raft_tail_reach(raft);
    enum status status = order_restore(
        order, &(struct raft_persist){.kind = RAFT_PERSIST_HARD_STATE, .term = entry->term});
    if (status == STATUS_OK) {
        status = order_restore(order,
                               &(struct raft_persist){.kind = RAFT_PERSIST_ENTRY, .entry = entry});
    }
    wire_entry_drop(&entry);
    return status;
}

static void move_cut(struct salvage *salvage)
{
    for (uint32_t g = 0; g < salvage->group_count; g++) {
        const kv_clock reach = raft_tail_reach(order_raft(salvage->members[g].order));
        salvage->cut.clock.value = MAX(salvage->cut.clock.value, reach.value + 1);
    }
}

enum status salvage_settle(struct salvage *salvage)
{
    struct settling *settling = kv_alloc_zero(1, sizeof *settling);
    enum status status = STATUS_OK;
    settling->salvage = salvage;
    settling->modules = kv_alloc(salvage->directory_count * sizeof *settling->modules);
    for (uint32_t i = 0; i < salvage->directory_count; i++) {
        calls_modules_open(&settling->modules[i], salvage->directories[i]);
    }
    move_cut(salvage);
    for (uint32_t g = 0; g < salvage->group_count && status == STATUS_OK; g++) {
        status = leave_alone(settling, g);
    }
    while (status == STATUS_OK && settling->now.us < settling->moved_at.us + QUIET_US) {
        settling->now.us += ROUND_US;
        hand_out(settling);
        for (uint32_t g = 0; g < salvage->group_count; g++) {
            iterate(settling, g);
        }
        run_batches(settling);
    }
    move_cut(salvage);
    for (uint32_t g = 0; g < salvage->group_count; g++) {
        status = raft_can_serve(order_raft(salvage->members[g].order)) ? status : STATUS_CORRUPT;
        order_effects_close(&settling->effects[g]);
    }
    engine_effects_close(&settling->done);
    for (uint32_t i = 0; i < salvage->directory_count; i++) {
        calls_modules_close(&settling->modules[i]);
    }
    kv_free(settling->modules);
    kv_buffer_close(&settling->batches);
    kv_buffer_close(&settling->post);
    kv_buffer_close(&settling->body);
    wire_frame_writer_close(&settling->writer);
    wire_frame_reader_close(&settling->reader);
    kv_free(settling);
    return status;
}
