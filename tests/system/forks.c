/* SPDX-License-Identifier: Apache-2.0 */
/* forks ENDPOINTS SCENARIO: a program forks while it has a client. The first process only collects
 * the exit codes of all others, because the child of a daemon outlives its parent. */
#include <poll.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "client/lib/kv.h"

#define TIMEOUT_MS         60000
#define TTL_MS             9000
#define ROUNDS             20

#define REQUIRE(condition) require(condition, #condition, __LINE__)

static pid_t collector;
static kv_client *client;
static kv_bytes key; /* Each scenario uses its own name as a key. */

static void require(bool holds, const char *condition, int line)
{
    if (!holds) {
        fprintf(stderr, "line %d: not %s; %s\n", line, condition,
                client == NULL ? "" : kv_client_error(client));
        _exit(1);
    }
}

static bool have_children_succeeded(void)
{
    bool succeeded = true;
    for (int status = 0; wait(&status) > 0;) {
        succeeded = succeeded && status == 0;
    }
    return succeeded;
}

static int64_t add(int64_t number)
{
    int64_t sum = 0;
    REQUIRE(kv_incr(client, key, number, &sum) == KV_OK);
    return sum;
}

static void work(void)
{
    for (int i = 0; i < ROUNDS; i++) {
        (void)add(1);
    }
}

static void end_process(void)
{
    REQUIRE(have_children_succeeded());
    kv_client_close(&client);
    _exit(0);
}

static void await_parent_exit(void)
{
    while (getppid() != collector) {
        (void)sched_yield();
    }
}

/* The function returns only in the child, once the parent has exited. */
static void become_daemon(bool closes)
{
    if (fork() != 0) {
        if (closes) {
            kv_client_close(&client);
        }
        _exit(0);
    }
    await_parent_exit();
}

/* A process waits at a gate, without using its client, until another one opens it. */
static int gate[2];

static void open_gate(void)
{
    REQUIRE(write(gate[1], "", 1) == 1);
}

static void await_gate(void)
{
    (void)close(gate[1]);
    REQUIRE(read(gate[0], &(char){0}, 1) == 1);
}

struct outcome {
    bool done;
    kv_status status;
};

static void on_done(void *context, kv_status status, kv_result *result)
{
    (void)result;
    *(struct outcome *)context = (struct outcome){true, status};
}

static void submit_add(kv_done done, struct outcome *outcome)
{
    const kv_op op = {.code = KV_OP_INCR, .key = key, .number = 1};
    REQUIRE(kv_submit(client, &op, done, outcome) == KV_OK);
}

static kv_status await(const struct outcome *outcome)
{
    while (!outcome->done) {
        (void)kv_client_run(client, -1);
    }
    return outcome->status;
}

struct holdings {
    kv_token lock, lease;
    kv_snapshot *snapshot;
    kv_watch *watch;
};

static struct holdings take_holdings(void)
{
    struct holdings held = {0};
    (void)add(1);
    REQUIRE(kv_snapshot_open(client, key, kv_bytes_of("", 0), 0, &held.snapshot) == KV_OK);
    REQUIRE(kv_watch_open(client, key, NULL, 0, TIMEOUT_MS, &held.watch) == KV_OK);
    REQUIRE(!kv_watch_next(held.watch, 0, &(kv_change){0}));
    REQUIRE(kv_session_open(client, TTL_MS, &held.lease) == KV_OK);
    REQUIRE(kv_lock(client, &key, 1, &(kv_lock_options){.ttl_ms = TTL_MS}, &held.lock) == KV_OK);
    return held;
}

static void use_holdings(struct holdings held)
{
    const kv_op put = {.code = KV_OP_PUT, .key = key, .value = key, .token = held.lock};
    kv_change change;
    REQUIRE(kv_execute(client, &put, NULL) == KV_OK);
    REQUIRE(kv_watch_next(held.watch, TIMEOUT_MS, &change) && change.value.size == key.size);
    REQUIRE(kv_snapshot_execute(held.snapshot, &(kv_op){.code = KV_OP_GET, .key = key}, NULL) ==
            KV_OK);
    REQUIRE(kv_client_run(client, TIMEOUT_MS) > 0); /* Only a renewal can complete. */
    REQUIRE(!kv_lock_is_lost(client, held.lock) && kv_unlock(client, held.lock) == KV_OK);
    REQUIRE(kv_session_close(client, held.lease) == KV_OK);
}

/* ---- Scenarios ---- */

static void workers_of_an_unused_client_lose_no_write(void)
{
    for (int worker = 0; worker < 2; worker++) {
        if (fork() == 0) {
            work();
            (void)fork();
            work();
            end_process();
        }
    }
    work();
    REQUIRE(have_children_succeeded());
    REQUIRE(add(0) == INT64_C(7) * ROUNDS);
}

static void workers_lose_no_write(void)
{
    (void)add(0);
    workers_of_an_unused_client_lose_no_write();
}

static void the_parent_keeps_what_is_in_flight(void)
{
    struct outcome write = {0};
    struct outcome scan = {0};
    (void)add(0);
    submit_add(on_done, &write);
    REQUIRE(kv_submit(client, &(kv_op){.code = KV_OP_SCAN}, on_done, &scan) == KV_OK);
    if (fork() == 0) {
        struct outcome own = {0};
        await_gate();
        submit_add(on_done, &own);
        REQUIRE(!write.done && !scan.done);
        REQUIRE(await(&write) == KV_IN_DOUBT && await(&scan) == KV_UNAVAILABLE);
        REQUIRE(await(&own) == KV_OK);
        end_process();
    }
    (void)kv_client_run(client, 0);
    open_gate();
    REQUIRE(have_children_succeeded());
    REQUIRE(await(&write) == KV_OK && await(&scan) == KV_OK && add(0) == 2);
}

static void a_child_completes_what_its_waiting_parent_does_not(void)
{
    struct outcome write = {0};
    (void)add(0);
    submit_add(on_done, &write);
    if (fork() == 0) {
        REQUIRE(await(&write) == KV_OK && add(1) == 2);
        end_process();
    }
    REQUIRE(have_children_succeeded());
    REQUIRE(await(&write) == KV_IN_DOUBT && add(1) == 3);
}

static void children_that_clean_up_disturb_nothing(void)
{
    struct holdings held = take_holdings();
    for (int closes_snapshot = 0; closes_snapshot < 2; closes_snapshot++) {
        if (fork() == 0) {
            kv_watch_close(&held.watch);
            (closes_snapshot ? kv_snapshot_close : kv_snapshot_detach)(&held.snapshot);
            end_process();
        }
    }
    REQUIRE(have_children_succeeded());
    use_holdings(held);
}

static void a_daemon_keeps_its_holdings(void)
{
    const struct holdings held = take_holdings();
    become_daemon(/* closes */ false);
    use_holdings(held);
}

static void a_daemon_keeps_its_holdings_if_the_parent_closes(void)
{
    const struct holdings held = take_holdings();
    become_daemon(/* closes */ true);
    use_holdings(held);
}

static void a_daemon_completes_what_is_in_flight(void)
{
    struct outcome unsent = {0};
    struct outcome sent = {0};
    submit_add(on_done, &unsent);
    become_daemon(/* closes */ false);
    REQUIRE(await(&unsent) == KV_OK);
    submit_add(on_done, &sent);
    (void)kv_client_run(client, 0);
    become_daemon(/* closes */ false);
    REQUIRE(await(&sent) == KV_OK && add(0) == 2);
}

static void a_daemon_does_not_repeat_what_its_parent_did(void)
{
    struct outcome write = {0};
    submit_add(on_done, &write);
    if (fork() != 0) {
        REQUIRE(await(&write) == KV_OK);
        _exit(0);
    }
    await_parent_exit();
    REQUIRE(await(&write) == KV_IN_DOUBT && add(0) == 1);
}

static void an_event_loop_goes_on(void)
{
    struct pollfd descriptor = {.fd = kv_client_fd(client), .events = POLLIN};
    struct outcome write = {0};
    (void)add(0);
    become_daemon(/* closes */ true);
    REQUIRE(kv_client_timeout_ms(client) == 0);
    submit_add(on_done, &write);
    while (!write.done) { /* An epoll from before the fork would never report the descriptor. */
        const int timeout_ms = kv_client_timeout_ms(client);
        REQUIRE(timeout_ms == 0 || timeout_ms == 1);
        (void)kv_client_run(client, 0);
    }
    REQUIRE(write.status == KV_OK && kv_client_fd(client) == descriptor.fd);
    write.done = false;
    submit_add(on_done, &write);
    (void)kv_client_run(client, 0);
    REQUIRE(write.done || kv_client_timeout_ms(client) == 0 ||
            poll(&descriptor, 1, TIMEOUT_MS) > 0);
    REQUIRE(await(&write) == KV_OK);
}

static struct outcome after_callback;
static pid_t forked_in_callback;

static void fork_and_submit(void *context, kv_status status, kv_result *result)
{
    on_done(context, status, result);
    forked_in_callback = fork();
    submit_add(on_done, &after_callback);
    (forked_in_callback == 0 ? await_gate : open_gate)();
}

static void a_callback_may_fork(void)
{
    struct outcome first = {0};
    submit_add(fork_and_submit, &first);
    REQUIRE(await(&first) == KV_OK);
    REQUIRE(await(&after_callback) == (forked_in_callback == 0 ? KV_IN_DOUBT : KV_OK));
    work();
    REQUIRE(have_children_succeeded());
    REQUIRE(forked_in_callback == 0 || add(0) == 2 + INT64_C(2) * ROUNDS);
}

static void fork_and_submit_in_parent(void *context, kv_status status, kv_result *result)
{
    on_done(context, status, result);
    forked_in_callback = fork();
    if (forked_in_callback != 0) {
        submit_add(on_done, &after_callback);
    }
}

/* The parent sends its write in the rest of the iteration, and never calls the library again. */
static void a_daemon_reuses_no_id_of_the_iteration_that_forked_it(void)
{
    struct outcome first = {0};
    submit_add(fork_and_submit_in_parent, &first);
    REQUIRE(await(&first) == KV_OK);
    if (forked_in_callback != 0) {
        _exit(0);
    }
    await_parent_exit();
    REQUIRE(add(ROUNDS) > ROUNDS && add(0) > ROUNDS);
}

static void fork_and_await_child(void *context, kv_status status, kv_result *result)
{
    on_done(context, status, result);
    forked_in_callback = fork();
    REQUIRE(have_children_succeeded());
    submit_add(on_done, &after_callback);
}

static void a_parent_may_lose_its_session_within_a_callback(void)
{
    struct outcome first = {0};
    submit_add(fork_and_await_child, &first);
    REQUIRE(await(&first) == KV_OK);
    REQUIRE(await(&after_callback) == (forked_in_callback == 0 ? KV_OK : KV_IN_DOUBT));
    REQUIRE(add(0) == 2);
}

#define SCENARIO(name) {#name, name}

static const struct {
    const char *name;
    void (*run)(void);
} scenarios[] = {
    SCENARIO(workers_lose_no_write),
    SCENARIO(workers_of_an_unused_client_lose_no_write),
    SCENARIO(the_parent_keeps_what_is_in_flight),
    SCENARIO(a_child_completes_what_its_waiting_parent_does_not),
    SCENARIO(children_that_clean_up_disturb_nothing),
    SCENARIO(a_daemon_keeps_its_holdings),
    SCENARIO(a_daemon_keeps_its_holdings_if_the_parent_closes),
    SCENARIO(a_daemon_completes_what_is_in_flight),
    SCENARIO(a_daemon_does_not_repeat_what_its_parent_did),
    SCENARIO(an_event_loop_goes_on),
    SCENARIO(a_callback_may_fork),
    SCENARIO(a_daemon_reuses_no_id_of_the_iteration_that_forked_it),
    SCENARIO(a_parent_may_lose_its_session_within_a_callback),
};

/* Without arguments, the program lists the scenarios. */
int main(int argc, char **argv)
{
    const kv_client_options options = {.struct_size = sizeof options, .timeout_ms = TIMEOUT_MS};
    for (size_t i = 0; i < sizeof scenarios / sizeof scenarios[0]; i++) {
        if (argc < 3) {
            puts(scenarios[i].name);
        } else if (strcmp(argv[2], scenarios[i].name) == 0) {
            REQUIRE(prctl(PR_SET_CHILD_SUBREAPER, 1) == 0);
            collector = getpid();
            if (fork() == 0) {
                key = kv_bytes_of(argv[2], strlen(argv[2]));
                REQUIRE(kv_client_open(argv[1], &options, &client) == KV_OK);
                REQUIRE(pipe(gate) == 0);
                scenarios[i].run();
                end_process();
            }
            return have_children_succeeded() ? 0 : 1;
        }
    }
    return argc < 3 ? 0 : 2;
}
