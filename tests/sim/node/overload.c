/* SPDX-License-Identifier: Apache-2.0 */
/* overload: see the header. */
#include "tests/sim/node/overload.h"

#include <inttypes.h>
#include <string.h>

#include "tests/support/node_layers.h"
#include "partition/engine/engine.h"
#include "tests/sim/node/world.h"

#define WORLDS_ONE_IN 3
#define FLOODS_MAX    4
#define FLOOD_SIZE    80

/* A key counts as so many, so that a small flood is several rounds of the queue. */
#define KEY_WEIGHT 32

static uint64_t window_work; /* 0: this world has no overload */
static uint32_t floods, commands, overflows;

static struct flood_command {
    char names[2][16];
    bool is_done, is_refused;
} sent[FLOODS_MAX * FLOOD_SIZE];

void overload_draw(void)
{
    const bool is_needed = world.need == WORLD_NEEDS_OVERLOAD;
    window_work = !world.bft && (is_needed || os_one_in(WORLDS_ONE_IN)) ? os_spread(1, 8192) : 0;
}

OS_WRAP(node_admission_open, void, (struct node * node), (node))
{
    node->settings.window_work = window_work;
    __real_node_admission_open(node);
    if (window_work != 0 && os_one_in(4)) {
        node->serve->admit->bytes_max = os_spread(4096, 65536);
    }
}

OS_WRAP(admit_window_init, void, (struct admit_window * window, uint64_t least, uint64_t most),
        (window, least, most))
{
    __real_admit_window_init(window, least, window_work != 0 ? 4 * least : most);
}

OS_WRAP(admit_end_iteration, void, (struct admit * admit), (admit))
{
    __real_admit_end_iteration(admit);
    admit_check(admit);
}

OS_WRAP(admit_queue_heaviest, struct admit_request *, (struct admit_queue * queue), (queue))
{
    overflows++;
    return __real_admit_queue_heaviest(queue);
}

uint32_t overload_overflows(void)
{
    return overflows;
}

OS_WRAP(engine_size, struct engine_size, (const struct engine *engine), (engine))
{
    struct engine_size size = __real_engine_size(engine);
    size.variables *= window_work != 0 ? KEY_WEIGHT : 1;
    return size;
}

/* ---- 1 ---- */

static void check_awaited(const struct node *node, const struct wire_request *request,
                          kv_instant arrived)
{
    if (request->budget_ms != 0 && node->now.us - arrived.us > OS_MS * request->budget_ms) {
        os_fail("overload", "node %u begins a request after %" PRIu64 " us; it had %u ms",
                (unsigned)node->self.value, node->now.us - arrived.us, request->budget_ms);
    }
}

OS_WRAP(node_on_ordered, struct node_fate,
        (struct node * node, struct node_member *member, const struct node_offer *offer),
        (node, member, offer))
{
    const struct wire_request *request = offer->request;
    if (!admit_is_proposed(node->serve->admit, member->group, request)) {
        /* After a pause, the offer has only the time that is left, and not the stated time. */
        check_awaited(node, offer->queued != NULL ? &offer->queued->arrival.request : request,
                      offer->arrived);
    } else {
        os_count(offer->route->size == 0 ? COUNT_KEPT_BEGUN : COUNT_NAMED_BEGUN);
    }
    return __real_node_on_ordered(node, member, offer);
}

OS_WRAP(node_read_resume, void,
        (struct node * node, struct node_member *member, const struct node_offer *offer),
        (node, member, offer))
{
    check_awaited(node, offer->request, offer->arrived);
    os_count(COUNT_READS_QUEUED);
    __real_node_read_resume(node, member, offer);
}

/* ---- 2 ---- */

/* The last write outside of a flood that has had to wait, and how far one flood is ahead of it. */
static struct {
    const struct admit_queue *queue;
    struct admit_arrival arrival;
    struct net_route flood;
    int64_t lead;
} light;

static uint64_t largest_work;

static bool is_of_flood(const struct admit_arrival *arrival)
{
    return memmem(arrival->request.body.data, arrival->request.body.size, "flood", 5) != NULL;
}

static bool is_same(const struct net_route *a, const struct net_route *b)
{
    return a->size == b->size && memcmp(a->bytes, b->bytes, a->size) == 0;
}

static bool light_waits_in(const struct admit_queue *queue)
{
    const struct admit_request *queued =
        light.queue != queue
            ? NULL
            : admit_queue_find_write(queue, light.arrival.group, light.arrival.request.id);
    return queued != NULL && queued->copies > 0 &&
           queued->arrival.arrived.us == light.arrival.arrived.us &&
           admit_queue_counts(queue)->held[light.arrival.group.value] == 0;
}

OS_WRAP(admit_queue_add, struct admit_request *,
        (struct admit_queue * queue, const struct admit_arrival *arrival), (queue, arrival))
{
    if (arrival->request.mode == WIRE_REQUEST_ORDERED && !is_of_flood(arrival) &&
        !light_waits_in(queue)) {
        light.queue = queue;
        light.arrival = *arrival;
        light.flood.size = 0;
        light.lead = 0;
    }
    struct admit_request *queued = __real_admit_queue_add(queue, arrival);
    admit_queue_check(queue);
    return queued;
}

OS_WRAP(admit_queue_finish, void,
        (struct admit_queue * queue, struct admit_request *queued, uint64_t work),
        (queue, queued, work))
{
    const struct admit_arrival *arrival = &queued->arrival;
    largest_work = work > largest_work ? work : largest_work;
    if (light_waits_in(queue) && arrival->request.mode == WIRE_REQUEST_ORDERED &&
        kv_group_equal(arrival->group, light.arrival.group)) {
        if (is_same(&arrival->route, &light.arrival.route)) {
            light.lead -= (int64_t)work;
        } else if (is_of_flood(arrival) &&
                   (light.flood.size == 0 || is_same(&arrival->route, &light.flood))) {
            light.flood = arrival->route;
            light.lead += (int64_t)work;
            os_count(COUNT_BESIDE_FLOOD);
        }
        if (light.lead > (int64_t)(UINT64_C(2) * (ADMIT_QUANTUM_WORK + largest_work))) {
            os_fail("overload", "a write waits behind %" PRId64 " units of another's backlog",
                    light.lead);
        }
    }
    __real_admit_queue_finish(queue, queued, work);
}

/* ---- 3 ---- */

static void on_done(void *context, kv_status status, kv_result *result)
{
    struct flood_command *command = context;
    (void)result;
    command->is_done = true;
    command->is_refused = status != KV_OK && !kv_status_in_doubt(status);
    if (status == KV_UNAVAILABLE) {
        os_count(COUNT_FLOOD_REFUSED);
    }
}

static void submit(kv_client *client, uint64_t deadline_us)
{
    struct flood_command *command = &sent[commands++];
    kv_bytes keys[2];
    for (uint32_t i = 0; i < 2; i++) {
        const int size =
            snprintf(command->names[i], sizeof command->names[i], "flood%u", 2 * commands + i);
        keys[i] = kv_bytes_of(command->names[i], (size_t)size);
    }
    const kv_op ops[] = {{.code = KV_OP_PUT, .key = keys[0]},
                         {.code = KV_OP_PUT, .key = keys[0]},
                         {.code = KV_OP_MPUT, .keys = keys, .values = keys, .count = 2},
                         {.code = KV_OP_GET, .key = keys[0]}};
    kv_op op = ops[os_between(0, 3)];
    op.deadline_us = deadline_us;
    command->is_done = kv_submit(client, &op, on_done, command) != KV_OK;
}

void overload_run(kv_client *client)
{
    if (window_work == 0 || floods == FLOODS_MAX) {
        return;
    }
    floods++;
    const uint32_t first = commands;
    const uint64_t deadline_us = kv_now_us() + os_spread(10 * OS_MS, 5 * OS_SECOND);
    while (commands < first + FLOOD_SIZE) {
        submit(client, deadline_us);
    }
    for (uint32_t i = first; i < first + FLOOD_SIZE; i++) {
        while (!sent[i].is_done) {
            (void)kv_client_run(client, 100);
        }
    }
}

void overload_check(kv_client *client)
{
    for (const struct flood_command *command = sent; command < sent + commands; command++) {
        const char *name = command->names[0];
        if (command->is_refused && !world.mistaken &&
            kv_get(client, kv_bytes_of(name, strlen(name)), NULL) == KV_OK) {
            os_fail("overload", "the write of %s was reported as not executed, but it was", name);
        }
    }
}
