/* SPDX-License-Identifier: Apache-2.0 */
/* turns: drives a leader's line of transactions (kv_turns.h). */
#include "multicast/base/clock.h"
#include "oracle/kvd/replica/application_internal.h"
#include "partition/command/bundle.h"

void application_follow_turns(struct application *application, const struct node_port *port)
{
    struct kv_turns *turns = &application->turns;
    const struct node_log_marks log = node_port_log_marks(port);
    if (kv_instant_reached(turns->due, port->now) || kv_turns_are_delivered(turns, log.delivered)) {
        kv_turns_step(turns, (struct kv_turns_moment){port->now, log.last, log.delivered});
    }
    const struct kv_turn_reply *replies = (const void *)turns->replies.data;
    for (size_t i = 0; i < turns->replies.size / sizeof *replies; i++) {
        const kv_slice body =
            application_short_answer(application, WIRE_VERDICT_OK, replies[i].answer);
        node_port_answer_read(port,
                              &(struct node_read_answer){.token = replies[i].token, .body = body});
    }
    kv_buffer_clear(&turns->replies);
    if (turns->resumes) {
        turns->resumes = false;
        node_port_resume(port, (struct admit_wait){.reason = ADMIT_TRANSACTION});
    }
}

void application_ask_turn(struct application *application, const struct node_port *port,
                          uint64_t token)
{
    if (wire_turn_id(&application->command) == 0) {
        node_port_refuse_read(port, token);
        return;
    }
    kv_turns_ask(&application->turns, &application->command, token,
                 node_port_read_round_trip_us(port, token), port->now);
    application_follow_turns(application, port);
}

enum node_admission application_admit_beside_turns(struct application *application,
                                                   const struct wire_request *request)
{
    struct kv_turns *turns = &application->turns;
    const kv_instant now = {kv_monotonic_us()};
    if (kv_turns_note_request(turns, request->turn, request->destinations, now) ||
        turns->holds == 0 ||
        wire_command_decode(request->body, &application->command) != STATUS_OK) {
        return NODE_ADMIT;
    }
    /* [bundles.md, BU5] A held bundle would delay its other keys, so its client takes it apart. */
    const bool waits = !wire_command_is_bundle(&application->command) ||
                       kv_group_set_count(request->destinations) > 1;
    if (!kv_turns_hold(turns, &application->command, request->destinations, waits, now)) {
        return NODE_ADMIT;
    }
    return waits ? NODE_PAUSED : NODE_STUCK;
}
