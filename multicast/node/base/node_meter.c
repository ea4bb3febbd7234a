/* SPDX-License-Identifier: Apache-2.0 */
/* node_meter: see the header. */
#include "multicast/node/base/node_meter.h"

#include <sys/param.h>

#include "multicast/node/base/node_internal.h"

void node_meter_take(struct node *node, struct node_timing *timing,
                     const struct wire_request *request, kv_instant arrived,
                     struct admit_waited waited)
{
    if (node->settings.observer != NULL && timing->taken.us == 0) {
        timing->taken = arrived;
        timing->sync_us = node->meter.sync_us;
        node->settings.observer->label(node->settings.observer, request->body, &timing->label);
        timing->label.tally = request->tally;
        timing->queue_us = waited.us;
        timing->label.queue_reason = (uint8_t)waited.reason;
    }
}

static void show_to_planner(struct node *node, const struct node_begun *request)
{
    const struct node_application *application = &node_member_of(node, request->group)->application;
    if (application->serve_ops != NULL) {
        application->ops->step(application->state, /* port */ NULL,
                               (struct node_event){.kind = NODE_EVENT_BEGUN, .as.begun = request});
    }
}

void node_meter_work(struct node *node, const struct node_begun *request)
{
    struct node_meter *meter = &node->meter;
    if (request->tally.operations > 0 && wire_plans_buckets(node->map)) {
        show_to_planner(node, request);
    }
    if (kv_instant_reached(meter->sample_until, node->now)) {
        meter->work = 0; /* or this request would stand for the work of a load that has ended */
        meter->sample_after = 0;
    }
    meter->work += request->work;
    if (meter->work > meter->sample_after && node->settings.observer != NULL) {
        struct node_begun sample = *request;
        sample.own_work = request->work;
        sample.work = meter->work;
        meter->work = 0;
        meter->sample_until = kv_instant_add(node->now, NODE_SAMPLE_PAUSE_US);
        meter->sample_after = node->settings.observer->sampled(node->settings.observer, &sample);
    }
}

void node_meter_step(struct node *node)
{
    if (node->settings.observer != NULL) {
        node->meter.step_began = node_clock();
    }
}

void node_meter_deliver(struct node *node, struct node_timing *timing)
{
    if (timing->delivered.us == 0) {
        timing->delivered = node->meter.step_began;
        timing->sync_us = node->meter.sync_us - timing->sync_us;
    }
}

void node_meter_deliver_entry(struct node *node, kv_group_id group, const struct wire_entry *entry)
{
    if (node->settings.observer == NULL) {
        return;
    }
    struct node_timing *timing = node_waiters_timing(&node->waiters, group, entry->id);
    if (timing != NULL) {
        node_meter_step(node);
        node_meter_deliver(node, timing);
    }
    node_meter_pass(node, &(struct node_passage){
                              .station = NODE_STATION_DELIVERED, .group = group, .id = entry->id});
}

void node_port_note_run(const struct node_port *port, const struct node_run *run)
{
    struct node *node = port->node;
    if (node->settings.observer == NULL) {
        return;
    }
    struct node_timing *timing =
        kv_session_is_none(run->id.session)
            ? NULL
            : node_waiters_timing(&node->waiters, port->member->group, run->id);
    if (timing != NULL) {
        timing->run_us += (uint32_t)(run->took_ns / 1000);
    }
    node->settings.observer->ran(node->settings.observer, run);
}

static uint64_t less(uint64_t whole, uint64_t part)
{
    return whole > part ? whole - part : 0;
}

void node_meter_answer(struct node *node, kv_group_id group, kv_message_id id,
                       const struct node_timing *timing, kv_slice answer)
{
    struct node_observer *observer = node->settings.observer;
    if (observer == NULL || timing->taken.us == 0) {
        return;
    }
    /* A request that was resent after its delivery has only waited. */
    const uint64_t begun_us = timing->taken.us + timing->queue_us;
    const uint64_t delivered_us = timing->delivered.us != 0 ? timing->delivered.us : begun_us;
    /* A sync on the log's thread may have begun before the request came. */
    const uint64_t until_us = less(delivered_us, begun_us);
    const uint64_t sync_us = timing->sync_us < until_us ? timing->sync_us : until_us;
    /* A wait for a lock has one phase, whether it comes before or after the ordering. */
    const uint64_t lock_us = timing->label.queue_reason == ADMIT_LOCK ? timing->queue_us : 0;
    const uint64_t waited_us = less(node->meter.step_began.us, delivered_us);
    const uint64_t run_us = MIN(timing->run_us, waited_us);
    const uint64_t queued_run_us = MIN(timing->queued_run_us, timing->queue_us - lock_us);
    const uint64_t phases_us[NODE_PHASES] = {
        [NODE_PHASE_ORDERING] = until_us - sync_us,
        [NODE_PHASE_SYNC] = sync_us,
        [NODE_PHASE_WAITING] = waited_us - run_us + lock_us,
        [NODE_PHASE_EXECUTION] =
            less(node_clock().us, node->meter.step_began.us) + run_us + queued_run_us,
        [NODE_PHASE_QUEUE] = timing->queue_us - lock_us - queued_run_us,
    };
    observer->answered(observer, group, &timing->label, phases_us, answer);
    node_meter_pass(
        node, &(struct node_passage){.station = NODE_STATION_ANSWERED, .group = group, .id = id});
}

void node_meter_turn_away(struct node *node, kv_group_id group, kv_message_id id,
                          enum wire_outcome outcome)
{
    if (node->settings.observer != NULL) {
        node->settings.observer->turned_away(node->settings.observer, outcome);
    }
    node_meter_pass(node, &(struct node_passage){
                              .station = NODE_STATION_TURNED_AWAY, .group = group, .id = id});
}

void node_meter_pass(struct node *node, const struct node_passage *passage)
{
    struct node_observer *observer = node->settings.observer;
    if (observer != NULL && observer->traces) {
        observer->passed(observer, passage);
    }
}

void node_meter_vote(struct node *node, enum node_station station, kv_group_id group,
                     const struct wire_message *message)
{
    if (message->kind == WIRE_MESSAGE_SIGNAL || message->kind == WIRE_MESSAGE_FORECAST) {
        const kv_message_id id =
            message->kind == WIRE_MESSAGE_SIGNAL ? message->as.signal.id : message->as.forecast.id;
        node_meter_pass(node, &(struct node_passage){.station = station, .group = group, .id = id});
    }
}

void node_meter_sync(struct node *node, uint64_t took_us)
{
    node->meter.sync_us += took_us;
    if (node->settings.observer != NULL) {
        node->settings.observer->synced(node->settings.observer, took_us);
    }
}
