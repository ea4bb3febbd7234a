/* SPDX-License-Identifier: Apache-2.0 */
/* A program that misuses libkv in a common way gets an error that names the cause. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <pthread.h>
#include <stdio.h>
#include <string.h>

#include "client/lib/kv.h"
#include "multicast/net/net.h"

/* This list names a server that never answers. It has a space after its comma. */
static char endpoints[2 * NAMES_ENDPOINT_BYTES + 2];

static void a_failed_open_has_a_text(void **state)
{
    (void)state;
    kv_client *client = NULL;
    assert_int_equal(kv_client_open("localhost", NULL, &client), KV_INVALID);
    assert_non_null(strstr(kv_client_error(client), "HOST:PORT"));
    assert_int_equal(kv_client_open(endpoints, NULL, &client), KV_OK);
    assert_string_equal(kv_client_error(NULL), "");
    kv_client_close(&client);
}

static void *intrude(void *context)
{
    kv_client *client = context;
    const kv_bytes key = kv_bytes_of("k", 1);
    assert_int_equal(kv_submit(client, &(kv_op){.code = KV_OP_GET, .key = key}, NULL, NULL),
                     KV_INVALID);
    assert_int_equal(kv_put(client, key, key), KV_INVALID);
    assert_int_equal(kv_lock(client, &key, 1, NULL, &(kv_token){0}), KV_INVALID);
    assert_int_equal(kv_watch_open(client, key, NULL, 0, 0, &(kv_watch *){NULL}), KV_INVALID);
    assert_int_equal(kv_user_remove(client, "ann"), KV_INVALID);
    kv_client_close(&client);
    assert_non_null(strstr(kv_client_error(client), "another thread"));
    return NULL;
}

static void run_thread(void *(*work)(void *), kv_client *client)
{
    pthread_t thread;
    assert_int_equal(pthread_create(&thread, NULL, work, client), 0);
    assert_int_equal(pthread_join(thread, NULL), 0);
}

/* The library asks this in the middle of a call. */
static bool let_intrude(void *client)
{
    run_thread(intrude, *(kv_client **)client);
    return true;
}

static void *use(void *client)
{
    assert_int_equal(kv_get(client, kv_bytes_of("k", 1), NULL), KV_INTERRUPTED);
    assert_string_equal(kv_client_error(client), "interrupted");
    return NULL;
}

static void threads_may_only_take_turns(void **state)
{
    (void)state;
    kv_client *client = NULL;
    const kv_client_options options = {.struct_size = sizeof options,
                                       .is_interrupted = let_intrude,
                                       .interrupt_context = (void *)&client};
    assert_int_equal(kv_client_open(endpoints, &options, &client), KV_OK);
    (void)use(client);
    run_thread(use, client);
    kv_client_close(&client);
    assert_null(client);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_failed_open_has_a_text),
                                       cmocka_unit_test(threads_may_only_take_turns)};
    struct net_server *server = NULL;
    const char *why = NULL;
    assert_int_equal(
        net_server_open(&(struct net_settings){.listen = "tcp://127.0.0.1:*"}, &server, &why),
        STATUS_OK);
    snprintf(endpoints, sizeof endpoints, "%s, %s", net_server_endpoint(server),
             net_server_endpoint(server));
    const int failed = cmocka_run_group_tests(tests, NULL, NULL);
    net_server_close(&server);
    return failed;
}
