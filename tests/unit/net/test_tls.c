/* SPDX-License-Identifier: Apache-2.0 */
/* Links with keys: who gets in, who is told why not, and what strangers can cost. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "multicast/file/file.h"
#include "multicast/net/net_internal.h"
#include "multicast/net/tls.h"
#include "tests/unit/net/net_rig.h"

enum { DAY_S = 86400 };

static char directory[] = "/tmp/kv-tls-XXXXXX";
static struct net_server *server;
static struct net_client *client;
static struct keys_error error;
static uint64_t until_us;
static time_t clock_ahead_s, monotonic_ahead_s;

time_t __real_time(time_t *ret);
time_t __wrap_time(time_t *ret);

time_t __wrap_time(time_t *ret)
{
    return __real_time(ret) + clock_ahead_s;
}

int __real_clock_gettime(clockid_t clock, struct timespec *ret);
int __wrap_clock_gettime(clockid_t clock, struct timespec *ret);

int __wrap_clock_gettime(clockid_t clock, struct timespec *ret)
{
    const int failed = __real_clock_gettime(clock, ret);
    ret->tv_sec += clock == CLOCK_MONOTONIC ? monotonic_ahead_s : 0;
    return failed;
}

static int make_authorities(void **state)
{
    (void)state;
    first_transport = other_transport = NET_TRANSPORT_DIRECT;
    return mkdtemp(directory) == NULL || chdir(directory) != 0 ||
           keys_make_authority("ours", "demo", &error) != STATUS_OK ||
           keys_make_authority("theirs", "demo", &error) != STATUS_OK;
}

static int remove_files(void **state)
{
    (void)state;
    file_remove_tree(directory);
    return 0;
}

static struct kv_buffer bytes_of(const char *path)
{
    struct kv_buffer bytes = {0};
    assert_int_equal(file_load(NULL, path, 65536, &bytes, NULL), STATUS_OK);
    return bytes;
}

static void write_key(const char *mode, const uint8_t *bytes, size_t size)
{
    FILE *file = fopen("key", mode);
    assert_int_equal(fwrite(bytes, 1, size, file), size);
    assert_int_equal(fclose(file), 0);
}

/* Into the file "key". Users have a day, nodes a year. */
static void make(const char *authority, enum keys_kind kind, const char *name)
{
    const struct keys_who who = keys_who_new(kind, name, kind == KEYS_USER ? 1 : 365);
    assert_int_equal(keys_make("key", authority, &who, &error), STATUS_OK);
}

static void secure(struct net_server *which, enum keys_kind kind, const char *name, bool closed)
{
    struct keys *keys;
    make("ours", kind, name);
    assert_int_equal(keys_load("key", &keys, &error), STATUS_OK);
    assert_true(net_server_secure(which, keys, closed));
    keys_drop(&keys);
}

static void come_with_key(void)
{
    struct keys *keys;
    assert_int_equal(keys_load("key", &keys, &error), STATUS_OK);
    assert_true(net_client_secure(client, keys));
    keys_drop(&keys);
}

static int begin(void **state)
{
    (void)state;
    clock_ahead_s = 0;
    until_us = now_us() + PATIENCE_US;
    server = server_new();
    secure(server, KEYS_NODE, "1", true);
    client = client_of(server);
    make("ours", KEYS_USER, "ann");
    return 0;
}

static int end(void **state)
{
    (void)state;
    client_close(&client);
    server_close(&server);
    return 0;
}

static void go_on(const void *awaited)
{
    assert_true(now_us() < until_us);
    step(awaited);
}

static void assert_served(const char *words, const char *name)
{
    assert_int_equal(net_client_send(client, 0, text(words)), STATUS_OK);
    const struct net_route route = server_expect(server, words);
    assert_string_equal(net_server_who(server, &route)->name, name);
    net_server_send_route(server, &route, NET_BULK, text(words));
    (void)client_expect(client, words);
}

static void assert_turned_away(const char *why)
{
    const uint64_t before = net_server_counters(server).frames_in;
    uint32_t slot;
    kv_slice frame;
    assert_int_equal(net_client_send(client, 0, text("let me in")), STATUS_OK);
    while (net_client_receive(client, &slot, &frame) != STATUS_OK) {
        go_on(client);
    }
    assert_non_null(memmem(frame.data, frame.size, why, strlen(why)));
    go_on(NULL);
    assert_int_equal(net_server_counters(server).frames_in, before);
    assert_true(net_server_refused(server) > 0);
}

static void assert_distrusts(const char *why)
{
    assert_int_equal(net_client_send(client, 0, text("a secret")), STATUS_OK);
    while (!net_client_distrusts(client, 0)) {
        go_on(NULL);
    }
    assert_non_null(strstr(net_client_why(client, 0), why));
    assert_int_equal(net_server_counters(server).frames_in, 0);
}

static void frames_of_every_size_come_with_the_name_of_their_sender(void **state)
{
    (void)state;
    static const size_t sizes[] = {
        0, 1, TLS_RECORD_BYTES - 9, TLS_RECORD_BYTES, 200000, KV_FRAME_BYTES_MAX};
    static char words[KV_FRAME_BYTES_MAX + 1];
    come_with_key();
    for (size_t i = 0; i < sizeof sizes / sizeof sizes[0]; i++) {
        for (size_t at = 0; at < sizes[i]; at++) {
            words[at] = (char)('a' + at % 23);
        }
        assert_served(words, "ann");
    }
}

static void who_has_no_key_is_served_until_the_server_is_closed(void **state)
{
    (void)state;
    secure(server, KEYS_NODE, "1", false);
    assert_served("open", "");
    secure(server, KEYS_NODE, "1", true);
    assert_turned_away("no certificate");
    client_close(&client);
    other_transport = NET_TRANSPORT_ZEROMQ;
    client = client_of(server);
    other_transport = NET_TRANSPORT_DIRECT;
    assert_turned_away("no certificate");
}

static void neither_side_believes_another_authority(void **state)
{
    (void)state;
    make("theirs", KEYS_USER, "ann");
    come_with_key();
    assert_distrusts("node '1' that is from a different CA");
    struct kv_buffer ours = bytes_of("ours");
    write_key("a", ours.data, ours.size);
    kv_buffer_close(&ours);
    come_with_key();
    assert_turned_away("user 'ann' that is from a different CA");
}

static void a_user_is_no_authority(void **state)
{
    (void)state;
    assert_int_equal(rename("key", "ann"), 0);
    make("ann", KEYS_NODE, "2");
    come_with_key();
    assert_turned_away("does not validate");
}

static void a_certificate_counts_only_in_its_time(void **state)
{
    (void)state;
    come_with_key();
    clock_ahead_s = -DAY_S;
    assert_distrusts("set the clock");
    clock_ahead_s = 2 * DAY_S;
    assert_turned_away("user 'ann' that expired");
}

static void a_client_with_a_key_talks_only_to_nodes(void **state)
{
    (void)state;
    come_with_key();
    secure(server, KEYS_USER, "bob", true);
    assert_distrusts("another node's certificate");
    assert_true(net_server_secure(server, NULL, false));
    come_with_key();
    assert_distrusts("cannot be authenticated");
}

static uint16_t sender_at(struct net_server *to)
{
    struct net_route route;
    kv_slice frame;
    go_on(NULL);
    while (net_server_receive(to, &route, &frame) != STATUS_OK) {
        net_server_send_peer(server, (kv_node_id){2}, NET_PROMPT, text("append"));
        go_on(to);
    }
    return net_server_who(to, &route)->node.value;
}

static void nodes_reach_each_other_at_each_step_of_closing_and_no_other_one(void **state)
{
    (void)state;
    struct net_server *peer = server_new();
    secure(server, KEYS_NODE, "1", false);
    assert_int_equal(net_server_connect(server, (kv_node_id){2}, net_server_endpoint(peer)),
                     STATUS_OK);
    assert_int_equal(sender_at(peer), 0);
    secure(peer, KEYS_NODE, "2", true);
    assert_int_equal(sender_at(peer), 1);
    assert_int_equal(net_server_connect(server, (kv_node_id){3}, net_server_endpoint(peer)),
                     STATUS_OK);
    while (strstr(net_server_why(server, (kv_node_id){3}), "another node's certificate") == NULL) {
        go_on(NULL);
    }
    server_close(&peer);
}

static int connect_plainly(void)
{
    struct names_endpoint endpoint;
    struct names_addresses addresses;
    assert_true(names_parse(net_server_endpoint(server), &endpoint) &&
                names_numeric(&endpoint, &addresses));
    const int fd = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(connect(fd, &addresses.at[0].any, sizeof addresses.at[0]), 0);
    return fd;
}

static void await_closed(int fd)
{
    char bytes[4096];
    for (ssize_t size; (size = recv(fd, bytes, sizeof bytes, MSG_DONTWAIT)) > 0 ||
                       (size < 0 && errno == EAGAIN);) {
        if (size < 0) {
            go_on(NULL);
        }
    }
    (void)close(fd);
}

/* Each of them sends only the first message of a handshake. */
static void come_as_crowd(int *crowd, int count)
{
    char why[TLS_WHY_BYTES];
    struct rlimit limit;
    struct keys *keys;
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &limit), 0);
    limit.rlim_cur = limit.rlim_max;
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &limit), 0);
    come_with_key();
    assert_served("before", "ann");
    assert_int_equal(keys_load("key", &keys, &error), STATUS_OK);
    for (int i = 0; i < count; i++) {
        crowd[i] = connect_plainly();
        struct tls *tls = tls_new(keys, crowd[i], false);
        assert_int_equal(tls_shake(tls, why), TLS_WAITING);
        tls_destroy(&tls);
    }
    keys_drop(&keys);
    assert_served("meanwhile", "ann");
}

static bool has_had_turn(int fd)
{
    char byte;
    return recv(fd, &byte, 1, MSG_DONTWAIT | MSG_PEEK) > 0;
}

static void a_crowd_that_has_waited_for_long_is_served_newest_first(void **state)
{
    (void)state;
    enum { CROWD = 64 };
    int crowd[CROWD];
    monotonic_ahead_s = -NET_HANDSHAKE_MS / 2 / 1000;
    come_as_crowd(crowd, CROWD);
    while (!has_had_turn(crowd[2])) { /* all are accepted meanwhile */
        go_on(NULL);
    }
    monotonic_ahead_s = 0;
    while (!has_had_turn(crowd[CROWD - 1])) {
        go_on(NULL);
    }
    assert_false(has_had_turn(crowd[CROWD / 2]));
    for (int i = 0; i < CROWD; i++) {
        (void)close(crowd[i]);
    }
}

static void a_thousand_half_done_handshakes_end_and_others_are_served_meanwhile(void **state)
{
    (void)state;
    enum { CROWD = 1000 };
    int crowd[CROWD];
    come_as_crowd(crowd, CROWD);
    assert_false(has_had_turn(crowd[CROWD - 1]));
    come_with_key();
    assert_served("on a new connection", "ann");
    for (int i = 0; i < CROWD; i++) {
        await_closed(crowd[i]);
    }
    assert_true(net_server_refused(server) >= CROWD);
}

static void assert_no_key(const char *why)
{
    struct keys *keys;
    assert_int_equal(keys_load("key", &keys, &error), STATUS_INVALID);
    assert_non_null(strstr(error.text, why));
}

static void a_key_file_is_whole_private_and_in_its_time(void **state)
{
    (void)state;
    struct kv_buffer whole = bytes_of("key");
    clock_ahead_s = 2 * DAY_S;
    assert_no_key("expired");
    clock_ahead_s = 0;
    assert_int_equal(chmod("key", 0644), 0);
    assert_no_key("chmod 600 'key'");
    assert_int_equal(chmod("key", 0600), 0);
    for (size_t size = 0; size < whole.size - strlen("-----END CERTIFICATE-----\n"); size += 37) {
        write_key("w", whole.data, size);
        assert_no_key("key ");
    }
    kv_buffer_close(&whole);
}

static void a_key_file_may_have_been_saved_on_windows(void **state)
{
    (void)state;
    struct kv_buffer whole = bytes_of("key");
    struct kv_buffer wide = {0};
    kv_buffer_append(&wide, "\xff\xfe", 2);
    for (size_t at = 0; at < whole.size; at++) {
        kv_buffer_append(&wide, "\r", whole.data[at] == '\n' ? 2 : 0);
        kv_buffer_append(&wide, (uint8_t[]){whole.data[at], 0}, 2);
    }
    write_key("w", wide.data, wide.size);
    come_with_key();
    assert_served("hello", "ann");
    kv_buffer_close(&wide);
    kv_buffer_close(&whole);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(frames_of_every_size_come_with_the_name_of_their_sender,
                                        begin, end),
        cmocka_unit_test_setup_teardown(who_has_no_key_is_served_until_the_server_is_closed, begin,
                                        end),
        cmocka_unit_test_setup_teardown(neither_side_believes_another_authority, begin, end),
        cmocka_unit_test_setup_teardown(a_user_is_no_authority, begin, end),
        cmocka_unit_test_setup_teardown(a_certificate_counts_only_in_its_time, begin, end),
        cmocka_unit_test_setup_teardown(a_client_with_a_key_talks_only_to_nodes, begin, end),
        cmocka_unit_test_setup_teardown(
            nodes_reach_each_other_at_each_step_of_closing_and_no_other_one, begin, end),
        cmocka_unit_test_setup_teardown(
            a_thousand_half_done_handshakes_end_and_others_are_served_meanwhile, begin, end),
        cmocka_unit_test_setup_teardown(a_crowd_that_has_waited_for_long_is_served_newest_first,
                                        begin, end),
        cmocka_unit_test_setup_teardown(a_key_file_is_whole_private_and_in_its_time, begin, end),
        cmocka_unit_test_setup_teardown(a_key_file_may_have_been_saved_on_windows, begin, end),
    };
    return cmocka_run_group_tests(tests, make_authorities, remove_files);
}
