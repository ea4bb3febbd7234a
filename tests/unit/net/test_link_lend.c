/* SPDX-License-Identifier: Apache-2.0 */
/* Links that move between a server's loop and its I/O threads, with and without TLS. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "multicast/file/file.h"
#include "multicast/net/link_internal.h"
#include "tests/support/cases.h"

#define PATIENCE_US (60 * KV_US_PER_S)
#define LARGEST     ((size_t)700 * 1024)

enum { CLIENTS = 3, FRAMES = 300 };

static char directory[] = "/tmp/kv-lend-XXXXXX";
static struct link_set *server, *clients;
static struct link *made[CLIENTS];
static uint64_t until_us;
static uint8_t pattern[LARGEST + FRAMES];

static void secure(struct link_set *set, enum keys_kind kind, const char *name)
{
    struct keys_error error;
    struct keys *keys;
    const struct keys_who who = keys_who_new(kind, name, 1);
    assert_int_equal(keys_make(name, "authority", &who, &error), STATUS_OK);
    assert_int_equal(keys_load(name, &keys, &error), STATUS_OK);
    link_set_secure(set, keys, /* closed */ true);
    keys_drop(&keys);
}

static void open_sets(bool is_secure)
{
    struct names_endpoint endpoint = {"127.0.0.1", 0};
    struct names_addresses addresses = {0};
    struct link_settings settings = link_settings_default();
    server = link_set_new(&settings);
    link_set_start_threads(server, 2);
    settings.keeps_frames = true;
    clients = link_set_new(&settings);
    if (is_secure) {
        struct keys_error error;
        assert_true(mkdtemp(directory) != NULL && chdir(directory) == 0);
        assert_int_equal(keys_make_authority("authority", "demo", &error), STATUS_OK);
        secure(server, KEYS_NODE, "1");
        secure(clients, KEYS_USER, "ann");
        file_remove_tree(directory);
    }
    assert_true(names_numeric(&endpoint, &addresses));
    endpoint.port = (uint16_t)link_set_listen(server, &addresses.at[0]);
    for (uint32_t i = 0; i < CLIENTS; i++) {
        made[i] = link_connect(clients, &endpoint, i);
    }
}

static int begin(void **)
{
    for (size_t i = 0; i < sizeof pattern; i++) {
        pattern[i] = (uint8_t)(i % 251);
    }
    until_us = kv_monotonic_us() + PATIENCE_US;
    return setenv(PUMP_EAGER_VARIABLE, "1", 1);
}

static int end(void **)
{
    link_set_destroy(&clients);
    link_set_destroy(&server);
    return 0;
}

static void await(void)
{
    assert_true(kv_monotonic_us() < until_us);
    (void)link_set_wait(server, 100);
    (void)link_set_wait(clients, 0);
}

/* A few frames exceed a thread's buffers, and many end in the middle of a TLS record. */
static kv_slice frame_of(uint32_t number)
{
    return kv_slice_of(pattern + number, number % 29 == 0 ? LARGEST : number * 977 % 40000);
}

/* The server echoes frames, and takes links back at random. The clients read only now and then. */
static void assert_echoes_keep_their_order(void)
{
    struct kv_prng prng;
    uint32_t sent[CLIENTS] = {0}, echoed[CLIENTS] = {0}, total = 0, lent = 0, slot;
    kv_slice frame;
    kv_prng_init(&prng, 1);
    while (total < CLIENTS * FRAMES) {
        slot = (uint32_t)kv_prng_below(&prng, CLIENTS);
        if (sent[slot] < FRAMES && sent[slot] < echoed[slot] + 60) {
            assert_true(link_send(made[slot], NET_PROMPT, frame_of(sent[slot]++)));
        }
        await();
        for (struct link *link; (link = link_set_receive(server, &frame)) != NULL;) {
            lent += link->lent != NULL;
            assert_true(link_send(link, NET_PROMPT, frame));
            if (kv_prng_below(&prng, 4) == 0) {
                link_take_back(link);
            }
        }
        const bool reads = kv_prng_below(&prng, 50) == 0;
        for (struct link *link; reads && (link = link_set_receive(clients, &frame)) != NULL;) {
            assert_true(link_is_made(link, &slot));
            assert_true(kv_slice_equal(frame, frame_of(echoed[slot]++)));
            total++;
        }
    }
    assert_true(lent > 0);
    assert_int_equal(server->waiting_bytes + server->unfinished_bytes, 0);
}

CASE(frames_keep_their_bytes_and_order_whoever_has_the_socket)
{
    open_sets(/* is_secure */ false);
    assert_echoes_keep_their_order();
}

CASE(so_they_do_with_tls)
{
    open_sets(/* is_secure */ true);
    assert_echoes_keep_their_order();
}

/* Return the server's side of the first client's link, which is lent. */
static struct link *lent_link(void)
{
    kv_slice frame;
    struct link *link = NULL;
    open_sets(/* is_secure */ false);
    while (link == NULL || link->lent == NULL) {
        assert_true(link_send(made[0], NET_PROMPT, frame_of(1)));
        while ((link = link_set_receive(server, &frame)) == NULL) {
            await();
            assert_null(link_set_receive(clients, &frame));
        }
    }
    return link;
}

CASE(a_client_that_does_not_read_meets_the_limits_of_the_loop)
{
    struct link *link = lent_link();
    uint64_t given = 0;
    while (!link_is_backed_up(link)) {
        assert_true(link_send(link, NET_PROMPT, kv_slice_of(pattern, 10000)));
        given = link->output.given;
        await();
    }
    assert_null(link->lent);
    assert_true(link_is_congested(link));
    assert_true(given - link->output.written <= server->waiting_bytes);
}

CASE(output_that_comes_back_counts_against_the_limit_of_all_links)
{
    struct link *link = lent_link();
    const uint64_t id = link_id(link);
    server->settings.waiting_bytes_max = PUMP_OUTPUT_BYTES_MAX / 8;
    assert_int_equal(
        setsockopt(link_socket(link), SOL_SOCKET, SO_SNDBUF, &(int){16384}, sizeof(int)), 0);
    assert_true(link_send(link, NET_PROMPT, kv_slice_of(pattern, PUMP_OUTPUT_BYTES_MAX - 100)));
    assert_non_null(link->lent);
    while (link_find(server, id) != NULL) {
        await();
        assert_true(server->waiting_bytes <= server->settings.waiting_bytes_max);
    }
}

CASE(the_last_frame_before_a_close_arrives_in_both_directions)
{
    kv_slice frame;
    struct link *link = lent_link();
    const uint64_t id = link_id(link);
    assert_true(link_send(made[0], NET_PROMPT, frame_of(2)));
    assert_int_equal(shutdown(link_socket(made[0]), SHUT_WR), 0);
    while (link_set_receive(server, &frame) == NULL) {
        (void)link_set_wait(server, 100);
        assert_true(kv_monotonic_us() < until_us);
    }
    assert_true(kv_slice_equal(frame, frame_of(2)));
    assert_true(link_send(link, NET_PROMPT, frame_of(3)));
    while (link_find(server, id) != NULL) {
        await();
        assert_null(link_set_receive(server, &frame));
    }
    while (link_set_receive(clients, &frame) == NULL) {
        await();
    }
    assert_true(kv_slice_equal(frame, frame_of(3)));
}

CASE(a_dismissed_client_gets_its_reason)
{
    kv_slice frame;
    struct link *link = lent_link();
    link_dismiss(link, "is not wanted", frame_of(4));
    assert_true(link->lent == NULL && link->ahead == NULL);
    while (link_set_receive(clients, &frame) == NULL) {
        await();
    }
    assert_true(kv_slice_equal(frame, frame_of(4)));
}

CASES_MAIN(begin, end)
