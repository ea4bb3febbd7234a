/* SPDX-License-Identifier: Apache-2.0 */
/* Priorities, bounds and names of links. The test holds the other end of a socket pair, and is the
 * name server. */
#include <errno.h>
#include <glob.h>
#include <netdb.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <string.h>
#include <unistd.h>

#include "multicast/net/link_internal.h"
#include "tests/support/cases.h"

#define PATIENCE_US (20 * KV_US_PER_S)
#define LARGE       ((size_t)1024 * 1024)

static struct link_set *set;
static uint8_t large[LARGE];
static uint64_t until_us;
static uint32_t frames, reports;
static uint64_t last_link;

static sem_t name_server_speaks;
static _Atomic(const char *) address_of_moving;

int __real_getaddrinfo(const char *host, const char *service, const struct addrinfo *hints,
                       struct addrinfo **ret);
int __wrap_getaddrinfo(const char *host, const char *service, const struct addrinfo *hints,
                       struct addrinfo **ret);

int __wrap_getaddrinfo(const char *host, const char *service, const struct addrinfo *hints,
                       struct addrinfo **ret)
{
    if ((hints->ai_flags & AI_NUMERICHOST) != 0) {
        return __real_getaddrinfo(host, service, hints, ret);
    }
    if (strcmp(host, "both") == 0) {
        return __real_getaddrinfo(NULL /* ::1 and 127.0.0.1 */, "1", hints, ret);
    }
    if (strcmp(host, "moving") == 0) {
        return __real_getaddrinfo(address_of_moving, service, hints, ret);
    }
    if (strcmp(host, "silent") == 0) {
        (void)sem_wait(&name_server_speaks);
    }
    return EAI_NONAME;
}

static void count_report(const char *line, void *context)
{
    (void)line;
    (void)context;
    reports++;
}

static int begin(void **state)
{
    (void)state;
    struct link_settings settings = link_settings_default();
    settings.report = count_report;
    set = link_set_new(&settings);
    frames = reports = 0;
    until_us = kv_monotonic_us() + PATIENCE_US;
    return 0;
}

static int end(void **state)
{
    (void)state;
    link_set_destroy(&set);
    return 0;
}

static void step(void)
{
    kv_slice frame;
    assert_true(kv_monotonic_us() < until_us);
    (void)link_set_wait(set, NET_US_PER_MS);
    for (struct link *link; (link = link_set_receive(set, &frame)) != NULL; frames++) {
        last_link = link_id(link);
    }
}

static void say(int fd, kv_slice bytes)
{
    for (size_t at = 0; at < bytes.size; step()) {
        const ssize_t sent = send(fd, bytes.data + at, bytes.size - at, MSG_NOSIGNAL);
        at += sent > 0 ? (size_t)sent : 0;
    }
}

static void say_head(int fd, size_t size)
{
    uint8_t head[ZMTP_HEAD_BYTES_MAX];
    say(fd, zmtp_head(size, false, head));
}

/* Returns the last one. */
static uint8_t hear(int fd, size_t size)
{
    ssize_t got = 0;
    for (; size > 0; step()) {
        got = read(fd, large, net_min(size, LARGE));
        size -= got > 0 ? (size_t)got : 0;
    }
    return got > 0 ? large[got - 1] : 0;
}

static int mute_client(void)
{
    int pair[2];
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair), 0);
    link_adopt(set, pair[0]);
    return pair[1];
}

struct client {
    int fd;
    uint64_t id;
};

static struct client client_new(void)
{
    const int fd = mute_client();
    say(fd, zmtp_hello(ZMTP_DEALER));
    (void)hear(fd, zmtp_hello(ZMTP_ROUTER).size);
    say_head(fd, 0);
    frames = 0;
    return (struct client){fd, last_link};
}

static bool send_large(struct client to)
{
    return link_send(link_find(set, to.id), NET_BULK, kv_slice_of(large, LARGE));
}

static bool is_closed(int fd)
{
    ssize_t got;
    do {
        got = recv(fd, large, LARGE, MSG_DONTWAIT);
    } while (got > 0);
    return got == 0 || errno == ECONNRESET;
}

CASE(a_prompt_frame_overtakes_bulk_that_has_not_begun)
{
    const struct client client = client_new();
    assert_true(send_large(client));
    assert_true(send_large(client));
    assert_true(link_send(link_find(set, client.id), NET_PROMPT, kv_slice_of_text("!")));
    assert_int_equal(hear(client.fd, 9 + LARGE + 3), '!');
    (void)hear(client.fd, 9 + LARGE);
    assert_int_equal(set->waiting_bytes, 0);
}

CASE(a_client_is_not_read_until_it_takes_its_answers)
{
    set->settings.answer_bytes_max = LARGE / 2;
    const struct client client = client_new();
    assert_true(send_large(client));
    say_head(client.fd, 0);
    assert_int_equal(frames, 0);
    (void)hear(client.fd, LARGE);
    assert_int_equal(frames, 1);
}

CASE(what_waits_is_bounded_for_one_link_and_for_all)
{
    set->settings.accepted_bytes_max = 5 * LARGE / 2;
    set->settings.waiting_bytes_max = 2 * LARGE;
    const struct client fullest = client_new();
    const struct client other = client_new();
    assert_true(send_large(fullest));
    assert_true(send_large(fullest));
    assert_false(send_large(fullest));
    assert_true(send_large(other));
    assert_true(is_closed(fullest.fd));
    assert_false(is_closed(other.fd));
}

CASE(who_stalls_in_a_frame_gives_its_memory_to_who_waits)
{
    const struct client stalled = client_new();
    const struct client waiting = client_new();
    set->settings.unfinished_bytes_max = LARGE;
    set->settings.patience_us = 50000;
    say_head(stalled.fd, LARGE);
    say(stalled.fd, kv_slice_of(large, LARGE / 2));
    say_head(waiting.fd, LARGE);
    say(waiting.fd, kv_slice_of(large, LARGE));
    assert_int_equal(frames, 1);
    assert_true(is_closed(stalled.fd));
    assert_int_equal(set->unfinished_bytes, 0);
}

CASE(a_frame_that_trickles_is_life_and_dies_with_its_connection)
{
    const struct client client = client_new();
    say_head(client.fd, LARGE);
    while (!link_is_arriving(link_find(set, client.id))) {
        say(client.fd, kv_slice_of(large, 1));
    }
    (void)close(client.fd);
    step();
    assert_int_equal(frames + set->unfinished_bytes, 0);
    (void)client_new(); /* in the same place */
    assert_null(link_find(set, client.id));
}

CASE(handshakes_are_bounded_in_number_and_time)
{
    set->settings.handshakes_max = 1;
    set->settings.patience_us = 20000;
    const int first = mute_client();
    const int second = mute_client();
    assert_true(is_closed(first));
    assert_false(is_closed(second));
    while (!is_closed(second)) {
        step();
    }
}

CASE(another_kind_of_socket_is_told_so)
{
    static const char ready[] = "\4\31\5READY\13Socket-Type\0\0\0\3PUB";
    const int fd = mute_client();
    say(fd, kv_slice_of(zmtp_hello(ZMTP_DEALER).data, 64));
    (void)hear(fd, zmtp_hello(ZMTP_ROUTER).size);
    say(fd, kv_slice_of(ready, sizeof ready - 1));
    (void)hear(fd, 8);
    assert_memory_equal(large + 3, "ERROR", 5);
    assert_true(is_closed(fd));
}

static union names_address address_of(const char *host, uint16_t port)
{
    struct names_endpoint endpoint = {.port = port};
    struct names_addresses addresses;
    memcpy(endpoint.host, host, strlen(host));
    assert_true(names_numeric(&endpoint, &addresses));
    return addresses.at[0];
}

static uint16_t listen_at(const char *host)
{
    const union names_address address = address_of(host, 0);
    const int port = link_set_listen(set, &address);
    if (port < 0) {
        print_message("skipped: this machine has no IPv6\n");
        skip();
    }
    return (uint16_t)port;
}

static void await_why(const struct link *link, const char *why)
{
    while (strcmp(link_why(link), why) != 0) {
        step();
    }
}

CASE(strangers_are_told_of_once_for_an_address)
{
    const union names_address address = address_of("127.0.0.1", listen_at("127.0.0.1"));
    for (int i = 0; i < 3; i++) {
        const int fd = socket(AF_INET, SOCK_STREAM, 0);
        assert_int_equal(connect(fd, &address.any, sizeof address), 0);
        say(fd, kv_slice_of_text("GET /"));
        while (!is_closed(fd)) {
            step();
        }
    }
    assert_int_equal(reports, 1);
}

static size_t files_in(const char *pattern)
{
    glob_t found;
    assert_int_equal(glob(pattern, 0, NULL, &found), 0);
    const size_t count = found.gl_pathc;
    globfree(&found);
    return count;
}

CASE(a_client_has_no_thread_and_two_descriptors_beside_its_links)
{
    char endpoint[NAMES_ENDPOINT_BYTES];
    struct net_client *client;
    names_format(&(struct names_endpoint){"127.0.0.1", listen_at("127.0.0.1")}, endpoint);
    const size_t threads = files_in("/proc/self/task/*");
    const size_t descriptors = files_in("/proc/self/fd/*");
    assert_int_equal(net_client_open(NET_TRANSPORT_DIRECT, &client), STATUS_OK);
    assert_int_equal(net_client_connect(client, 0, endpoint), STATUS_OK);
    assert_int_equal(files_in("/proc/self/task/*"), threads);
    assert_int_equal(files_in("/proc/self/fd/*"), descriptors + 3);
    net_client_close(&client);
}

CASE(every_address_of_a_name_is_tried)
{
    await_why(link_connect(set, &(struct names_endpoint){"both", listen_at("127.0.0.1")}, 0), "");
    await_why(link_connect(set, &(struct names_endpoint){"both", listen_at("::1")}, 0), "");
    address_of_moving = "::1";
    await_why(link_connect(set, &(struct names_endpoint){"moving", listen_at("::1")}, 0), "");
}

CASE(a_name_is_looked_up_anew_for_each_round)
{
    address_of_moving = "127.0.0.2";
    const struct link *link =
        link_connect(set, &(struct names_endpoint){"moving", listen_at("127.0.0.1")}, 0);
    await_why(link, "connection refused");
    address_of_moving = "127.0.0.1";
    await_why(link, "");
}

CASE(a_silent_name_server_holds_up_only_its_name)
{
    const uint16_t port = listen_at("127.0.0.1");
    assert_int_equal(sem_init(&name_server_speaks, 0, 0), 0);
    const struct link *held = link_connect(set, &(struct names_endpoint){"silent", port}, 0);
    await_why(link_connect(set, &(struct names_endpoint){"both", port}, 1), "");
    assert_string_equal(link_why(held), "no answer from the name server yet");
    (void)sem_post(&name_server_speaks);
    await_why(held, "no such host");
}

CASE(links_that_fail_together_do_not_come_back_in_step)
{
    uint64_t shortest = UINT64_MAX;
    uint64_t longest = 0;
    const struct names_endpoint endpoint = {"127.0.0.1", listen_at("127.0.0.1")};
    for (uint32_t i = 0; i < 32; i++) {
        struct link *link = link_connect(set, &endpoint, i);
        link->target->pause_us = NET_RECONNECT_MS_MAX * NET_US_PER_MS;
        link_fail(link, "by the test");
        const uint64_t pause_us = link->due_us - kv_monotonic_us();
        shortest = net_min(shortest, pause_us);
        longest = pause_us > longest ? pause_us : longest;
    }
    assert_in_range(longest, shortest + 100000, NET_RECONNECT_MS_MAX * NET_US_PER_MS);
}

CASES_MAIN(begin, end)
