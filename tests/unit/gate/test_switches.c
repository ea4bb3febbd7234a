/* SPDX-License-Identifier: Apache-2.0 */
/* The rounds in which a gateway watches another one for +switch-master. The clock, the client and
 * the node are fakes, so an outage takes no time. [gate.md, GT78] */
#include <stdio.h>
#include <string.h>

#include "client/gate/access/address.h"
#include "client/gate/redis/server/server_internal.h"
#include "client/lib/admin/kv_inspect.h"
#include "client/lib/kv_discovery.h"
#include "client/survey/survey.h"
#include "tests/support/cases.h"

/* A fake ignores most of its arguments. NOLINTBEGIN(misc-unused-parameters) */
#pragma GCC diagnostic ignored "-Wunused-parameter"

#define ROUND_US 500000

/* This many rounds outlast the silence after which a gateway counts as gone. */
#define LONG_ROUNDS 20

#define ENTRY(name) "\"" name "\":{\"redis\":\"" name "\",\"sentinel\":\"watched\"}"
#define ALONE       "{\"gateways\":{" ENTRY("own") "}}"
#define BOTH        "{\"gateways\":{" ENTRY("own") "," ENTRY("other") "}}"

static struct facts {
    uint64_t now_us;
    const char *report; /* NULL: the node does not answer */
    bool has_map;
    uint64_t candidate_us;
    uint32_t map_requests, warnings, announcements;
} facts;

static struct server fake;

uint64_t kv_now_us(void)
{
    return facts.now_us;
}

bool kv_is_welcome(const kv_client *client)
{
    return facts.has_map;
}

bool kv_discovery_await(kv_client *client, uint64_t until_us)
{
    facts.map_requests++;
    facts.has_map = true;
    return true;
}

uint64_t kv_patience_us(const kv_client *client, uint64_t near_us)
{
    return near_us;
}

/* A client without a map knows no node to ask. */
kv_status kv_inspect(kv_client *client, const kv_cluster_status *status, uint32_t node,
                     const char *question, uint64_t timeout_ms, kv_inspect_cb each, void *context)
{
    if (facts.has_map && facts.report != NULL) {
        each(context, 1, kv_bytes_of(facts.report, strlen(facts.report)));
    }
    return KV_OK;
}

double survey_number(const json_t *object, const char *name)
{
    return 0; /* Every entry is fresh. */
}

const char *survey_word(const json_t *object, const char *name)
{
    return json_string_value(json_object_get(object, name));
}

kv_status gate_account_take(struct gate_account *account, kv_client **ret)
{
    return KV_OK;
}

void gate_account_give(struct gate_account *account, kv_client **client) {}

uint64_t gate_master_name_hash(const char *name)
{
    return 1;
}

void gate_announce(const struct gate *gate, kv_client *client, const char *address,
                   const char *state, uint64_t candidate_us)
{
    facts.candidate_us = candidate_us;
}

bool gate_is_loopback(const char *address)
{
    return false;
}

uint32_t gate_access_hash(const struct gate *gate)
{
    return 0;
}

void gate_log_warning(_Atomic uint64_t *logged_us, const char *text)
{
    facts.warnings++;
}

bool server_channels_has(const struct server_connection *connection, kv_slice channel,
                         bool by_pattern)
{
    return true;
}

void server_channels_tell(struct server_connection *connection, kv_slice channel, kv_slice text)
{
    assert_true(kv_slice_equal(text, kv_slice_of_text("kv other own")));
    facts.announcements++;
}

void server_jobs_start(struct server_jobs *jobs, struct server_job job)
{
    job.gate = fake.gate;
    job.work(&job);
    job.finish(&job);
    kv_buffer_close(&job.found);
}

void server_sentinel_address(const struct server_connection *connection,
                             char ret[SERVER_SENTINEL_ADDRESS_BYTES])
{
    (void)snprintf(ret, SERVER_SENTINEL_ADDRESS_BYTES, "own");
}

uint32_t server_sentinel_names(const struct server *server,
                               const char *ret[SERVER_MASTER_NAMES_MAX])
{
    ret[0] = "kv";
    return 1;
}

enum server_contact server_sentinel_probe(const struct gate *gate, uint64_t wait_us)
{
    return SERVER_CONTACT_GOOD;
}

bool server_sentinel_words(const char *address, char ret[SERVER_SENTINEL_WORDS_BYTES])
{
    (void)snprintf(ret, SERVER_SENTINEL_WORDS_BYTES, "%s", address);
    return true;
}

static int setup(void **state)
{
    static struct gate gate = {.listeners = "redis"};
    static struct server_tenant tenant;
    static struct server_connection subscriber;
    facts = (struct facts){0};
    fake = (struct server){.gate = &gate};
    tenant = (struct server_tenant){0};
    LIST_INSERT_HEAD(&fake.tenants, &tenant, in_server);
    LIST_INSERT_HEAD(&fake.connections, &subscriber, in_server);
    LIST_INSERT_HEAD(&tenant.subscribers, &subscriber, in_subscribers);
    fake.switches = server_switches_new(&fake);
    server_switches_note(fake.switches, &subscriber);
    return 0;
}

static int teardown(void **state)
{
    server_switches_destroy(&fake.switches);
    return 0;
}

static void run_rounds(uint32_t count, const char *report)
{
    facts.report = report;
    for (uint32_t i = 0; i < count; i++) {
        facts.now_us += ROUND_US;
        server_switches_iterate(fake.switches);
    }
}

/* A request for the map may wait for a silent node, which would slow every round down. */
CASE(only_a_round_with_a_new_client_waits_for_the_map)
{
    run_rounds(LONG_ROUNDS, BOTH);
    assert_int_equal(facts.map_requests, 1);
    assert_int_equal(facts.warnings, 0);
}

CASE(silence_counts_only_while_a_node_lists_the_observer)
{
    run_rounds(1, BOTH);
    run_rounds(LONG_ROUNDS, NULL);
    assert_int_equal(facts.announcements, 0);
    assert_true(facts.warnings > 0);
    run_rounds(LONG_ROUNDS, ALONE);
    assert_int_equal(facts.announcements, 1);
}

#define CANDIDATE(name, us)                                                                        \
    "\"" name "\":{\"redis\":\"" name "\",\"sentinel\":\"watched\",\"candidate_us\":" #us "}"
#define WITH_OWN(entry) "{\"gateways\":{" CANDIDATE("own", 5) "," entry "}}"

CASE(agreeing_gateways_keep_the_oldest_candidate_until_it_goes)
{
    static struct gate gate = {
        .listeners = "redis", .redis_address = "own", .agrees_on_master = true};
    server_switches_destroy(&fake.switches);
    fake.gate = &gate;
    fake.switches = server_switches_new(&fake);
    assert_null(server_switches_candidate(fake.switches, "kv", 0));
    run_rounds(1, WITH_OWN(CANDIDATE("other", 4) "," CANDIDATE("new", 6)));
    run_rounds(LONG_ROUNDS, NULL);
    assert_string_equal(server_switches_candidate(fake.switches, "kv", 0), "other");
    run_rounds(LONG_ROUNDS, WITH_OWN(CANDIDATE("other", 4)));
    assert_int_equal(facts.announcements, 0);
    run_rounds(LONG_ROUNDS, WITH_OWN(CANDIDATE("new", 6)));
    run_rounds(LONG_ROUNDS, WITH_OWN(CANDIDATE("other", 7) "," ENTRY("alone")));
    assert_string_equal(server_switches_candidate(fake.switches, "kv", 0), "own");
    assert_null(server_switches_candidate(fake.switches, "kv", 2));
    assert_int_equal(facts.announcements, 1);
    assert_int_equal(facts.candidate_us, 3); /* just older than the master that it has replaced */
    fake.sentinel.contact = SERVER_CONTACT_LOST;
    run_rounds(1, NULL);
    assert_int_equal(facts.candidate_us, 0);
}

/* NOLINTEND(misc-unused-parameters) */

CASES_MAIN(setup, teardown)
