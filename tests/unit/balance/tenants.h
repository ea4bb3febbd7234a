/* SPDX-License-Identifier: Apache-2.0 */
/* tenants: a seeded cluster of tenants for the tests of client/balance, and samples of its load. */
#ifndef TESTS_UNIT_BALANCE_TENANTS_H
#define TESTS_UNIT_BALANCE_TENANTS_H

#include "client/balance/balance.h"
#include "multicast/base/prng.h"

#define TENANTS 300
#define MIB     (UINT64_C(1) << 20)

/* Three busy nodes take about this many samples in half of the default interval. */
#define SAMPLES 3000

extern struct balance_facts facts;
extern struct wire_directory map;
extern struct wire_wanted next;
extern struct kv_prng prng;
extern uint32_t tenant_buckets[TENANTS];
extern double demand[KV_BUCKETS]; /* the true load */

/* Return the number of clusters for each property, which KV_SEEDS sets. */
uint64_t seeds(void);

/* Make a new cluster without load, whose tenants' sizes follow Zipf's law. */
void begin(uint64_t seed, uint32_t partitions);
void add_tenant(uint32_t bucket, uint64_t bytes);
void add_untagged(uint64_t bytes_each);

/* The load follows the same law. Its ranks are those of the sizes, rotated by `shift`. */
void set_demand(uint32_t shift);

/* Give each tenant 1 MiB, or an equal part of this much load. */
void set_equal_sizes(void);
void set_equal_demand(double total);

/* Sample the demand for one period, or for both periods of the facts. */
void sample(struct balance_work *ret);
void watch(void);

/* Plan from `map` into `next`, and carry that out. */
enum balance_verdict plan(enum balance_by by);
void migrate(void);

/* Fail the test unless a property holds. */
void check(bool holds, const char *what, uint64_t seed, double figure);

#endif
