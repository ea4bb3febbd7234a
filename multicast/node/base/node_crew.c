/* SPDX-License-Identifier: Apache-2.0 */
/* node_crew: see the header. */
#include "multicast/node/base/node_crew.h"

#include "multicast/file/resources.h"
#include "multicast/node/base/node_internal.h"

/* The node's thread computes for so long in one turn, when it has no workers: others wait for its heartbeats. */
#define INLINE_US_MAX 5000

_Static_assert((int)NODE_TUNER_IDLE == (int)WIRE_WORKERS_IDLE &&
                   (int)NODE_TUNER_FEWER == (int)WIRE_WORKERS_FEWER,
               "states are told as they are");

static void begin_automatic(struct node *node)
{
    struct node_crew *crew = &node->crew;
    crew->automatic = true;
    node_tuner_init(&crew->tuner, resources_cores(), node_workers_count(crew->workers));
    crew->sampled = node_workers_measure(crew->workers);
    crew->sampled_at = node->now;
}

void node_crew_open(struct node *node)
{
    struct node_crew *crew = &node->crew;
    crew->workers = node_workers_new(node->settings.workers_fixed ? node->settings.workers : 0);
    if (!node->settings.workers_fixed) {
        begin_automatic(node);
    }
}

void node_crew_close(struct node *node)
{
    node_workers_destroy(&node->crew.workers);
}

void node_port_work(const struct node_port *port, const struct node_work *work)
{
    struct node_work owned = *work;
    owned.owner = port->member;
    node_workers_add(port->node->crew.workers, &owned);
}

int node_port_bell(const struct node_port *port)
{
    return port->node->bell_fd;
}

void node_crew_flush(struct node *node)
{
    node_workers_flush(node->crew.workers);
}

static void tune(struct node *node)
{
    struct node_crew *crew = &node->crew;
    const uint64_t period_us = node->now.us - crew->sampled_at.us;
    if (!crew->automatic || period_us < NODE_TUNER_PERIOD_US) {
        return;
    }
    const struct node_workers_measure now = node_workers_measure(crew->workers);
    const struct node_tuner_sample sample = {
        .period_ns = period_us * 1000,
        .jobs = now.jobs - crew->sampled.jobs,
        .wait_ns = now.wait_ns - crew->sampled.wait_ns,
        .service_ns = now.service_ns - crew->sampled.service_ns,
        .out = node_workers_out(crew->workers),
    };
    crew->sampled = now;
    crew->sampled_at = node->now;
    const uint32_t before = node_workers_count(crew->workers);
    const uint32_t wanted = node_tuner_step(&crew->tuner, &sample);
    if (wanted != before) {
        node_workers_set(crew->workers, wanted);
        node_report(
            node,
            "workers: from %u to %u: in %llu ms, %llu jobs took %llu us each and waited "
            "%llu us",
            before, node_workers_count(crew->workers), (unsigned long long)period_us / 1000,
            (unsigned long long)sample.jobs,
            (unsigned long long)(sample.jobs == 0 ? 0 : sample.service_ns / sample.jobs / 1000),
            (unsigned long long)(sample.jobs == 0 ? 0 : sample.wait_ns / sample.jobs / 1000));
    }
}

bool node_crew_collect(struct node *node)
{
    struct node_workers *workers = node->crew.workers;
    struct node_work result;
    bool any = false;
    const bool here = node_workers_count(workers) == 0;
    while (node->failure == STATUS_OK && node_workers_take(workers, &result)) {
        struct node_member *member = result.owner;
        const struct node_port port = node_port_of(node, member);
        node_step_application(&port, (struct node_event){NODE_EVENT_WORKED, {.worked = &result}});
        any = true;
        if (here && node_clock().us - node->now.us > INLINE_US_MAX) {
            break;
        }
    }
    tune(node);
    return any;
}

struct wire_workers_reply node_crew_status(const struct node *node)
{
    const struct node_crew *crew = &node->crew;
    const struct node_workers_measure measure = node_workers_measure(crew->workers);
    const uint32_t out = node_workers_out(crew->workers);
    return (struct wire_workers_reply){
        .workers = node_workers_count(crew->workers),
        .automatic = crew->automatic,
        .state = crew->automatic ? (enum wire_workers_state)crew->tuner.state
                 : out > 0       ? WIRE_WORKERS_STEADY
                                 : WIRE_WORKERS_IDLE,
        .jobs = measure.jobs,
        .out = out,
        .wait_us = measure.wait_ns / 1000,
        .work_us = measure.service_ns / 1000,
    };
}

void node_crew_on_request(struct node *node, const struct net_route *route,
                          const struct wire_workers_request *request)
{
    struct node_crew *crew = &node->crew;
    struct wire_message reply = {.kind = WIRE_MESSAGE_WORKERS_REPLY};
    switch (request->change) {
    case WIRE_WORKERS_SHOW:
        break;
    case WIRE_WORKERS_SET:
        crew->automatic = false;
        node_workers_set(crew->workers, request->workers);
        node_report(node, "workers: set to %u", node_workers_count(crew->workers));
        break;
    case WIRE_WORKERS_AUTO:
        begin_automatic(node);
        node_report(node, "workers: set to automatic");
        break;
    }
    reply.as.workers_reply = node_crew_status(node);
    node_outbox_answer(&node->outbox, route, &reply);
}
