/* SPDX-License-Identifier: Apache-2.0 */
/* A request whose pages are missing waits in the queue, and holds back no other (A19, A25). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/support/node_layers.h"
#include "tests/unit/node/node_rig.h"

/* A read's body is its number, and it needs one page of its own. */
#define READS 4000

static enum { ABSENT, REQUESTED, CACHED, SERVED } reads[READS];
static uint32_t served;
static struct node_rig rig;
static enum wire_request_mode mode;
static bool is_backed_up; /* the connection of client 1 */
static uint32_t budget_ms;
static uint64_t first_session; /* 0: the clients have none */

/* The clients have no sockets. */
bool __wrap_net_server_has_lost(const struct net_server *server, const struct net_route *route);
bool __wrap_net_server_has_lost(const struct net_server *server, const struct net_route *route)
{
    (void)server, (void)route;
    return false;
}

bool __wrap_net_server_is_backed_up(const struct net_server *server, const struct net_route *route);
bool __wrap_net_server_is_backed_up(const struct net_server *server, const struct net_route *route)
{
    (void)server;
    return is_backed_up && route->bytes[0] == 1;
}

static uint32_t number_of(kv_slice body)
{
    uint32_t number = 0;
    memcpy(&number, body.data, sizeof number);
    return number;
}

static bool wants_fetch(void *state, kv_slice body)
{
    (void)state;
    return body.size == sizeof(uint32_t);
}

static void fetch(void *state, kv_slice body, struct kv_fetch_progress *progress,
                  struct kv_fetch *round)
{
    const uint32_t number = number_of(body);
    (void)state;
    if (reads[number] == CACHED) {
        progress->done = KV_FETCH_DONE;
        return;
    }
    round->missing++;
    if (round->pages_max > 0) {
        progress->rounds++;
        reads[number] = REQUESTED;
    }
}

static uint64_t read_now(void *state, const struct node_port *port, uint64_t token, kv_slice body)
{
    (void)state;
    assert_int_not_equal(reads[number_of(body)], SERVED);
    reads[number_of(body)] = SERVED;
    served++;
    node_port_answer_read(port, &(struct node_read_answer){.token = token});
    return 0;
}

/* A write counts as served when it would be ordered. */
static struct node_verdict admit(void *state, const struct wire_request *request,
                                 struct node_answer *ret)
{
    (void)state, (void)ret;
    assert_int_equal(reads[number_of(request->body)], CACHED);
    reads[number_of(request->body)] = SERVED;
    served++;
    return (struct node_verdict){.admission = NODE_ELSEWHERE};
}

static struct node_application application_new(kv_group_id group, void *context)
{
    static const struct node_fetch_ops fetch_ops = {.is_due = wants_fetch, .fetch = fetch};
    static struct node_application_ops ops;
    (void)group, (void)context;
    ops = node_rig_ops();
    ops.read = read_now;
    ops.admit = admit;
    return (struct node_application){.ops = &ops, .fetch_ops = &fetch_ops, .state = kv_alloc(1)};
}

static int setup(void **state)
{
    mode = *(const enum wire_request_mode *)*state;
    is_backed_up = false;
    budget_ms = 0;
    first_session = 0;
    memset(reads, 0, sizeof reads);
    served = 0;
    node_rig_open_leader(&rig, 1, (struct node_settings){.application = application_new});
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    node_rig_close(&rig);
    return 0;
}

static void ask(uint8_t client, uint32_t number)
{
    const struct wire_message message = {
        .kind = WIRE_MESSAGE_REQUEST,
        .group = {1},
        .as.request = {.mode = mode,
                       .budget_ms = budget_ms,
                       .id.session.registered.clock.value = first_session * client,
                       .id.sequence = 1 + number,
                       .body = kv_slice_of(&number, sizeof number)}};
    node_on_client(rig.node,
                   &(struct net_route){.size = 1, .bytes = {client}, .version = WIRE_VERSION},
                   &message);
}

/* As if the time between two looks at the disk had passed. */
static void iterate(void)
{
    rig.node->serve->admit->disk_at = (kv_instant){0};
    (void)node_turn(rig.node);
    admit_queue_check(rig.node->serve->admit->queue);
}

/* The disk completes what has been requested. Returns how many pages that was. */
static uint32_t complete(void)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < READS; i++) {
        count += reads[i] == REQUESTED;
        reads[i] = reads[i] == REQUESTED ? CACHED : reads[i];
    }
    return count;
}

static void a_cached_request_passes_those_that_wait_for_the_disk(void **state)
{
    enum { COLD = 64 };
    (void)state;
    reads[COLD] = CACHED;
    for (uint32_t i = 0; i <= COLD; i++) {
        ask(1, i);
    }
    iterate();
    assert_int_equal(reads[COLD], SERVED);
    assert_int_equal(served, 1);
    assert_true(node_deadline(rig.node).us < rig.node->now.us + 1000);
    assert_int_equal(complete(), COLD); /* all at once */
    iterate();
    assert_int_equal(served, COLD + 1);
}

static void a_write_waits_for_the_cold_writes_of_its_own_client_only(void **state)
{
    (void)state;
    first_session = 1;
    reads[1] = reads[3] = reads[4] = CACHED;
    ask(1, 0);
    iterate();
    ask(1, 1);
    ask(1, 2);
    ask(2, 3);
    first_session = 7;
    ask(1, 4);
    iterate();
    assert_int_equal(reads[4], CACHED);
    assert_int_equal(reads[1], CACHED);
    assert_int_equal(reads[3], SERVED);
    assert_int_equal(complete(), 2);
    iterate();
    assert_int_equal(served, 5);
}

static void clients_take_turns_at_a_busy_disk(void **state)
{
    uint32_t of_second = 0;
    (void)state;
    for (uint32_t i = 0; i < READS; i++) {
        ask(i < READS / 2 ? 1 : 2, i);
        if (i + 1 == READS / 2) {
            iterate(); /* the first client has the disk to itself */
        }
    }
    while (served < READS / 2) {
        assert_in_range(complete(), 1, READS / 4);
        iterate();
    }
    for (uint32_t i = READS / 2; i < READS; i++) {
        of_second += reads[i] == SERVED;
    }
    assert_in_range(of_second, served / 4, served / 2);
    while (served < READS) {
        (void)complete();
        iterate();
    }
}

/* [A9] A connection with a backlog of replies waits. */
static void a_request_waits_while_its_client_takes_no_answers(void **state)
{
    (void)state;
    ask(1, 0);
    ask(2, 1);
    iterate();
    is_backed_up = true;
    assert_int_equal(complete(), 2);
    iterate();
    iterate(); /* a read needs a second one for its confirmation */
    assert_int_equal(reads[0], CACHED);
    assert_int_equal(reads[1], SERVED);
    assert_in_range(node_deadline(rig.node).us - rig.node->now.us, 0, 1000);
    is_backed_up = false;
    iterate();
    assert_int_equal(reads[0], SERVED);
}

/* [A30] Only a write that is ordered can correct the time that writes are believed to take. */
static void a_stalled_client_does_not_keep_an_idle_group_refusing(void **state)
{
    struct admit_window *window = rig.node->serve->admit->windows[1];
    (void)state;
    reads[0] = reads[1] = CACHED;
    is_backed_up = true;
    ask(1, 0);
    iterate();
    budget_ms = 60000;
    window->lag_us = UINT64_C(2000) * budget_ms;
    window->sheds_until = KV_INSTANT_NEVER;
    ask(2, 1);
    iterate();
    assert_int_equal(reads[0], CACHED);
    assert_int_equal(reads[1], SERVED);
}

static void a_read_is_served_although_its_pages_never_come(void **state)
{
    (void)state;
    ask(1, 0);
    for (uint32_t iterations = 0; served == 0; iterations++) {
        assert_in_range(iterations, 0, 10000);
        iterate();
    }
}

#define TEST(name, mode) cmocka_unit_test_prestate_setup_teardown(name, setup, teardown, mode)

int main(void)
{
    static enum wire_request_mode reading = WIRE_REQUEST_READ, writing = WIRE_REQUEST_ORDERED;
    const struct CMUnitTest tests[] = {
        TEST(a_cached_request_passes_those_that_wait_for_the_disk, &reading),
        TEST(a_cached_request_passes_those_that_wait_for_the_disk, &writing),
        TEST(a_write_waits_for_the_cold_writes_of_its_own_client_only, &writing),
        TEST(clients_take_turns_at_a_busy_disk, &reading),
        TEST(clients_take_turns_at_a_busy_disk, &writing),
        TEST(a_request_waits_while_its_client_takes_no_answers, &reading),
        TEST(a_request_waits_while_its_client_takes_no_answers, &writing),
        TEST(a_stalled_client_does_not_keep_an_idle_group_refusing, &writing),
        TEST(a_read_is_served_although_its_pages_never_come, &reading),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
