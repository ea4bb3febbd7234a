/* SPDX-License-Identifier: Apache-2.0 */
/* Under the policy move, a tenant's keys gather soon, and tenants spread over the partitions. */
#include "client/core/client_target.h"

#include <stdio.h>
#include <string.h>

#include "multicast/base/prng.h"
#include "tests/support/cases.h"

#define PARTITIONS 4
#define TENANTS    480
#define KEYS       8
#define CLIENTS    4
#define NAME_BYTES 48

typedef void name_function(uint32_t tenant, uint32_t key, char ret[NAME_BYTES]);

static struct wire_command command;
static struct client_families clients[CLIENTS];
static uint8_t places[TENANTS][KEYS];
static struct kv_prng prng;

static kv_group_id choose(struct client_families *client, enum wire_policy policy,
                          const char *const *keys, const uint8_t *owners)
{
    wire_command_begin(&command, WIRE_OP_MPUT);
    command.policy = policy;
    for (; *keys != NULL; keys++) {
        command.keys[command.key_count++] = kv_slice_of_text(*keys);
    }
    return client_target_choose(client, &command, owners);
}

static void begin(name_function *name_of)
{
    char name[NAME_BYTES];
    memset(clients, 0, sizeof clients);
    kv_prng_init(&prng, 1);
    for (uint32_t tenant = 0; tenant < TENANTS; tenant++) {
        for (uint32_t key = 0; key < KEYS; key++) {
            name_of(tenant, key, name);
            places[tenant][key] = (uint8_t)wire_home_of(kv_slice_of_text(name), PARTITIONS).value;
        }
    }
}

/* Each tenant makes `count` transfers. Return the percentage of them that move a key. */
static uint32_t transfer(name_function *name_of, uint32_t count)
{
    uint32_t moves = 0;
    for (uint32_t i = 0; i < count * TENANTS; i++) {
        const uint32_t tenant = i % TENANTS;
        const uint32_t from = (uint32_t)kv_prng_below(&prng, KEYS);
        const uint32_t to = (from + 1 + (uint32_t)kv_prng_below(&prng, KEYS - 1)) % KEYS;
        const uint8_t owners[] = {places[tenant][from], places[tenant][to]};
        if (owners[0] == owners[1]) {
            continue;
        }
        char names[2][NAME_BYTES];
        name_of(tenant, from, names[0]);
        name_of(tenant, to, names[1]);
        const kv_group_id target = choose(&clients[kv_prng_below(&prng, CLIENTS)], WIRE_POLICY_MOVE,
                                          (const char *[]){names[0], names[1], NULL}, owners);
        places[tenant][from] = (uint8_t)target.value;
        places[tenant][to] = (uint8_t)target.value;
        moves++;
    }
    return 100 * moves / (count * TENANTS);
}

static void expect_even_spread(void)
{
    uint32_t tenants[PARTITIONS + 1] = {0};
    for (uint32_t tenant = 0; tenant < TENANTS; tenant++) {
        tenants[places[tenant][0]]++;
    }
    for (uint32_t partition = 1; partition <= PARTITIONS; partition++) {
        assert_in_range(tenants[partition], TENANTS / PARTITIONS * 2 / 3,
                        TENANTS / PARTITIONS * 4 / 3);
    }
}

static void numbered(uint32_t tenant, uint32_t key, char ret[NAME_BYTES])
{
    (void)snprintf(ret, NAME_BYTES, "tenant%u/account%u", tenant, 7 + key);
}

static void worded(uint32_t tenant, uint32_t key, char ret[NAME_BYTES])
{
    static const char *const words[KEYS] = {"cart",  "card",  "credit", "café",
                                            "cafés", "total", "tax",    "taxes"};
    (void)snprintf(ret, NAME_BYTES, "shop:user:%u:%s", tenant, words[key]);
}

static void without_punctuation(uint32_t tenant, uint32_t key, char ret[NAME_BYTES])
{
    (void)snprintf(ret, NAME_BYTES, "t%uk%u", tenant, key);
}

static void tenant_last(uint32_t tenant, uint32_t key, char ret[NAME_BYTES])
{
    (void)snprintf(ret, NAME_BYTES, "%u:%u", key, tenant);
}

static void one_prefix(uint32_t tenant, uint32_t key, char ret[NAME_BYTES])
{
    (void)snprintf(ret, NAME_BYTES, "v1:account:%u", key * TENANTS + tenant);
}

CASE(tenants_that_begin_their_keys_gather_within_twenty_transfers_and_spread_evenly)
{
    static name_function *const namings[] = {numbered, worded, without_punctuation};
    for (size_t i = 0; i < sizeof namings / sizeof namings[0]; i++) {
        begin(namings[i]);
        (void)transfer(namings[i], 20);
        assert_in_range(transfer(namings[i], 10), 0, 3);
        expect_even_spread();
    }
}

CASE(tenants_with_other_names_gather_later_and_spread_evenly_too)
{
    static name_function *const namings[] = {tenant_last, one_prefix};
    for (size_t i = 0; i < sizeof namings / sizeof namings[0]; i++) {
        begin(namings[i]);
        (void)transfer(namings[i], 120);
        assert_in_range(transfer(namings[i], 10), 0, 3);
        expect_even_spread();
    }
}

CASE(most_keys_outweigh_a_family_and_the_least_key)
{
    for (uint8_t many = 1; many <= PARTITIONS; many++) {
        const uint8_t owners[] = {many % PARTITIONS + 1, many, many};
        const char *const keys[] = {"t/a", "t/b", "t/c", NULL};
        assert_int_equal(choose(clients, WIRE_POLICY_MOVE, keys, owners).value, many);
        assert_int_equal(choose(clients, WIRE_POLICY_BORROW, keys, owners).value, many);
    }
}

CASE(a_borrowing_command_runs_at_the_least_key_of_the_fullest_partitions)
{
    const char *const keys[] = {"t/e", "t/d", "t/c", "t/b", "t/a", NULL};
    assert_int_equal(choose(clients, WIRE_POLICY_BORROW, keys, (uint8_t[]){1, 1, 2, 2, 3}).value,
                     2);
    assert_int_equal(choose(clients, WIRE_POLICY_BORROW, keys, (uint8_t[]){2, 2, 1, 1, 3}).value,
                     1);
}

CASES_MAIN(NULL, NULL)
