/* SPDX-License-Identifier: Apache-2.0 */
/* The I/O threads on socket pairs. The test is both the loop and the other side.
 *
 * Tests IO1, IO2, IO3, IO4 and IO5 of pump.h. */
#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "multicast/base/clock.h"
#include "multicast/net/pump_meter.h"
#include "tests/support/cases.h"

#define PATIENCE_MS 20000

struct end {
    int fd, other;
    struct pump_socket *lent;
};

static struct pumps *pumps;
static uint8_t pattern[PUMP_OUTPUT_BYTES_MAX];
static uint64_t thread_cpu_us; /* the time that the loop seems to have used */

int __real_clock_gettime(clockid_t clock, struct timespec *ret);
int __wrap_clock_gettime(clockid_t clock, struct timespec *ret);

int __wrap_clock_gettime(clockid_t clock, struct timespec *ret)
{
    if (clock != CLOCK_THREAD_CPUTIME_ID) {
        return __real_clock_gettime(clock, ret);
    }
    *ret = (struct timespec){(time_t)(thread_cpu_us / KV_US_PER_S),
                             (long)(thread_cpu_us % KV_US_PER_S * 1000)};
    return 0;
}

static ssize_t receive(void *owner, uint8_t *bytes)
{
    return recv(((struct end *)owner)->fd, bytes, PUMP_READ_BYTES, 0);
}

static bool transmit(void *owner, kv_slice *bytes)
{
    const ssize_t size = send(((struct end *)owner)->fd, bytes->data, bytes->size, MSG_NOSIGNAL);
    if (size > 0) {
        *bytes = kv_slice_of(bytes->data + size, bytes->size - (size_t)size);
    }
    return bytes->size == 0;
}

static int begin(void **)
{
    static const struct pump_calls calls = {.receive = receive, .send = transmit};
    for (size_t i = 0; i < sizeof pattern; i++) {
        pattern[i] = (uint8_t)(i % 251);
    }
    pumps = pumps_new(2, &calls);
    return unsetenv(PUMP_THREADS_VARIABLE);
}

static int finish(void **)
{
    pumps_destroy(&pumps);
    return 0;
}

static void lend(struct end *end)
{
    int pair[2];
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair), 0);
    assert_int_equal(setsockopt(pair[0], SOL_SOCKET, SO_SNDBUF, &(int){32768}, sizeof(int)), 0);
    *end = (struct end){.fd = pair[0], .other = pair[1]};
    end->lent = pump_lend(pumps, end->fd, end);
}

static void close_end(struct end *end)
{
    pump_socket_destroy(&end->lent);
    (void)close(end->fd);
    (void)close(end->other);
}

static void await_readable(int fd)
{
    assert_int_equal(poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, PATIENCE_MS), 1);
}

static void ignore(void *) {}

static void await_news(void)
{
    pumps_flush(pumps);
    await_readable(pumps_fd(pumps));
    pumps_visit(pumps, ignore);
}

static void await_stop(const struct end *end)
{
    while (!pump_has_stopped(end->lent)) {
        await_news();
    }
}

static bool send_part(const struct end *end, size_t from, size_t size)
{
    return pump_send(end->lent, &(struct iovec){pattern + from, size}, 1);
}

/* Read all that the kernel has, which must go on in the pattern. Return the new position. */
static size_t read_pattern(int fd, size_t at)
{
    static uint8_t bytes[PUMP_OUTPUT_BYTES_MAX];
    for (ssize_t size; (size = recv(fd, bytes, sizeof bytes, 0)) > 0; at += (size_t)size) {
        assert_memory_equal(bytes, pattern + at, (size_t)size);
    }
    return at;
}

CASE(a_thread_sends_parts_in_their_order_once_it_is_woken)
{
    struct end end;
    lend(&end);
    assert_true(send_part(&end, 0, 10) && send_part(&end, 10, 90));
    pumps_flush(pumps);
    for (size_t at = 0; at < 100; at = read_pattern(end.other, at)) {
        await_readable(end.other);
    }
    assert_int_equal(pump_take_back(end.lent).size, 0);
    close_end(&end);
}

CASE(the_end_of_the_input_follows_its_bytes_also_after_the_socket_is_back)
{
    struct end end;
    kv_slice input;
    lend(&end);
    assert_int_equal(write(end.other, pattern, 5), 5);
    assert_int_equal(shutdown(end.other, SHUT_WR), 0);
    await_stop(&end);
    assert_false(send_part(&end, 0, 1));
    assert_int_equal(pump_take_back(end.lent).size, 0);
    assert_int_equal(pump_receive(end.lent, &input), 5);
    assert_memory_equal(input.data, pattern, 5);
    assert_int_equal(pump_receive(end.lent, &input), 0);
    close_end(&end);
}

CASE(output_that_the_kernel_does_not_take_comes_back_whole)
{
    struct end end;
    lend(&end);
    assert_true(send_part(&end, 0, sizeof pattern));
    assert_false(send_part(&end, 0, 1));
    await_stop(&end);
    struct kv_buffer rest = pump_take_back(end.lent);
    const size_t sent = read_pattern(end.other, 0);
    assert_int_equal(sent + rest.size, sizeof pattern);
    assert_memory_equal(rest.data, pattern + sent, rest.size);
    kv_buffer_close(&rest);
    close_end(&end);
}

CASE(output_that_no_thread_has_seen_is_sent_when_the_socket_is_taken_back)
{
    struct end end;
    lend(&end);
    assert_true(send_part(&end, 0, 100));
    assert_int_equal(pump_take_back(end.lent).size, 0);
    assert_int_equal(read_pattern(end.other, 0), 100);
    close_end(&end);
}

/* Write until the thread reads no more, and take the socket back. Return the bytes written. */
static size_t flood(struct end *end)
{
    size_t written = 0;
    while (!pump_has_stopped(end->lent)) {
        const ssize_t size = write(end->other, pattern + written, PUMP_READ_BYTES / 2);
        assert_true(size > 0 && written < 4 * PUMP_READ_BYTES);
        written += (size_t)size;
        await_news();
    }
    assert_int_equal(pump_take_back(end->lent).size, 0);
    return written;
}

CASE(input_that_the_loop_does_not_collect_is_bounded_for_each_socket_and_for_all)
{
    enum { COUNT = 128 };
    static struct end ends[COUNT];
    size_t written[COUNT];
    size_t held = 0;
    for (size_t i = 0; i < COUNT; i++) {
        lend(&ends[i]);
        written[i] = flood(&ends[i]);
    }
    for (size_t i = 0; i < COUNT; i++) {
        kv_slice input;
        (void)pump_receive(ends[i].lent, &input);
        assert_true(input.size <= 2 * PUMP_READ_BYTES);
        assert_true(kv_slice_equal(input, kv_slice_of(pattern, input.size)));
        assert_int_equal(read_pattern(ends[i].fd, input.size), written[i]);
        held += input.size;
        close_end(&ends[i]);
    }
    assert_in_range(held, pumps_bytes_max() / 2, pumps_bytes_max());
}

CASE(output_is_bounded_for_all_sockets)
{
    enum { COUNT = 40 }; /* No thread is woken for so few. */
    static struct end ends[COUNT];
    size_t held = 0;
    for (size_t i = 0; i < COUNT; i++) {
        lend(&ends[i]);
        held += send_part(&ends[i], 0, sizeof pattern) ? sizeof pattern : 0;
    }
    assert_in_range(held, pumps_bytes_max() / 2, pumps_bytes_max());
    for (size_t i = 0; i < COUNT; i++) {
        struct kv_buffer rest = pump_take_back(ends[i].lent);
        kv_buffer_close(&rest);
        close_end(&ends[i]);
    }
}

/* Use so many connections often in one window. Return the first advice in the next one. */
static enum pump_advice advice_after(uint32_t count, uint64_t busy_percent)
{
    static uint32_t marks[2 * PUMP_CROWD_SOCKETS];
    static uint64_t now_us = KV_US_PER_S;
    for (uint32_t use = 0; use < 100 * count; use++) {
        (void)pumps_advise(pumps, &marks[use % count], now_us);
    }
    now_us += PUMP_WINDOW_US;
    thread_cpu_us += PUMP_WINDOW_US * busy_percent / 100;
    const enum pump_advice advice = pumps_advise(pumps, &marks[0], now_us);
    assert_int_not_equal(pumps_advise(pumps, &marks[0], now_us), PUMP_LEND);
    return advice;
}

CASE(only_many_connections_that_keep_the_loop_busy_are_a_crowd)
{
    assert_int_equal(advice_after(1, 100), PUMP_TAKE_BACK);
    assert_int_equal(advice_after(PUMP_CROWD_SOCKETS - 1, 100), PUMP_TAKE_BACK);
    assert_int_equal(advice_after(2 * PUMP_CROWD_SOCKETS, 40), PUMP_TAKE_BACK);
    assert_int_equal(advice_after(PUMP_CROWD_SOCKETS, 60), PUMP_LEND);
    assert_int_equal(advice_after(PUMP_CROWD_SOCKETS, 40), PUMP_LEND);
    assert_int_equal(advice_after(PUMP_CROWD_SOCKETS, 20), PUMP_TAKE_BACK);
    assert_int_equal(advice_after(PUMP_CROWD_SOCKETS, 60), PUMP_LEND);
    assert_int_equal(advice_after(1, 100), PUMP_TAKE_BACK);
}

CASE(small_machines_get_no_threads_unless_the_user_says_so)
{
    const uint32_t by_cores[][2] = {{0, 0}, {2, 0}, {3, 0}, {4, 2}, {7, 3}, {8, 4}, {128, 4}};
    uint32_t count;
    for (size_t i = 0; i < sizeof by_cores / sizeof by_cores[0]; i++) {
        assert_int_equal(pump_threads_for(by_cores[i][0]), by_cores[i][1]);
    }
    assert_true(pump_threads_read(NULL, &count) && count == PUMP_THREADS_AUTO);
    assert_int_equal(setenv(PUMP_THREADS_VARIABLE, "7", 1), 0);
    assert_true(pump_threads_read(NULL, &count) && count == 7);
    assert_true(pump_threads_read("0", &count) && count == 0);
    assert_true(pump_threads_read("auto", &count) && count == PUMP_THREADS_AUTO);
    assert_false(pump_threads_read("17", &count) || pump_threads_read("", &count));
}

/* The arguments are the cores that were used or idle during one second. */
static enum pump_limit limit_of(double loop, double first, double second, double idle)
{
    struct pump_meter meter = {0};
    const struct pump_load load = {.threads = 2,
                                   .cpu_us = {(uint64_t)(first * 1e6), (uint64_t)(second * 1e6)}};
    pump_meter_measure(&meter, (struct resources_times){.idle = 1}, &(struct pump_load){0}, 1);
    pump_meter_measure(&meter, (struct resources_times){loop, 1 + idle}, &load, 1 + KV_US_PER_S);
    return pump_meter_limit(&meter);
}

CASE(the_busiest_thread_is_the_limit_if_it_is_saturated_beside_idle_cores)
{
    assert_int_equal(limit_of(0.9, 0.8, 0.1, 2), PUMP_LIMIT_LOOP);
    assert_int_equal(limit_of(0.8, 0.1, 0.9, 2), PUMP_LIMIT_THREAD);
    assert_int_equal(limit_of(0.6, 0.6, 0.6, 2), PUMP_LIMIT_NONE);
    assert_int_equal(limit_of(0.9, 0.9, 0.9, 0.1), PUMP_LIMIT_NONE);
}

CASES_MAIN(begin, finish)
