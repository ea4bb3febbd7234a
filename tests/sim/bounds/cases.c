/* SPDX-License-Identifier: Apache-2.0 */
/* cases: see the header. The full product has thousands of cases, so PLANS pairs each circumstance
 * with the stores and widths at which it costs most. A plan takes every row that it can affect. */
#include "tests/sim/bounds/cases.h"

#include <stdio.h>

#include "multicast/base/assert.h"

#define CASES_MAX 1024

/* The values of the first five exceed the budgets of memory and of one iteration, and so do the
 * answers of all passes over MEDIUM. LARGE has one partition, because with two it would be a matter
 * of timing whether their halves of the work fall into the same iteration. */
static const struct store LARGE = {"large", 1, 176, 16, 1000000, 1, false, false};
static const struct store SPREAD = {"spread", 2, 176, 16, 1000000, 1, false, false};
static const struct store BUCKET = {"bucket", 2, 176, 16, 1000000, 1, true, false};
static const struct store APART = {"apart", 2, 176, 16, 1000000, 1, false, true};
static const struct store MODEST = {"modest", 2, 5000, 16, 30000, 1, false, false};
static const struct store MEDIUM = {"medium", 1, 512, 16, 8000, 24, false, false};
static const struct store MANY = {"many", 2, 16384, 16, 8, 1, false, false};
static const struct store NAMES = {"names", 4, 55000, 200, 0, 1, false, false};
static const struct store SHORT = {"short", 2, 14 * 16384, 8, 0, 1, false, false};

static bool is_any(const struct row *row)
{
    return row != NULL;
}

static bool carries_values(const struct row *row)
{
    return row->carries_values;
}

static bool carries_buckets(const struct row *row)
{
    return row->carries_values && row->driver == DRIVER_TOOL;
}

static bool is_move(const struct row *row)
{
    return row->code == KV_OP_MOVE;
}

static bool leaves_values(const struct row *row)
{
    return !row->carries_values;
}

static bool is_reading_step(const struct row *row)
{
    return row->driver == DRIVER_STEP && row->step < KV_GUARD_EXISTS && !row->writes;
}

static bool reads_keys(const struct row *row)
{
    return is_reading_step(row) || (row->driver == DRIVER_KEYS && !row->writes);
}

static bool is_lock_or_mput(const struct row *row)
{
    return row->code == KV_OP_LOCK || (row->code == KV_OP_MPUT && row->ttl_ms == 0);
}

static bool is_no_transaction(const struct row *row)
{
    return row->code != KV_OP_TXN;
}

static bool names_keys(const struct row *row)
{
    return row->driver == DRIVER_KEYS || row->driver == DRIVER_RANGE || row->driver == DRIVER_STEP;
}

static bool writes_keys(const struct row *row)
{
    return names_keys(row) && row->writes;
}

#define X(NAME, name) NAME = 1U << WIDTH_##NAME,
enum { WIDTH_MAP(X) };
#undef X

static const struct plan {
    const struct store *store;
    enum circumstance circumstance;
    unsigned widths;
    bool (*takes)(const struct row *row);
} PLANS[] = {
    {&LARGE, CIRCUMSTANCE_PLAIN, ONE | HEAVY | WIDE | SAME, leaves_values},
    {&LARGE, CIRCUMSTANCE_LOCKED, ONE, names_keys},
    {&LARGE, CIRCUMSTANCE_SNAPSHOT, ONE, writes_keys},
    {&LARGE, CIRCUMSTANCE_HISTORY, ONE | WIDE, writes_keys},
    {&LARGE, CIRCUMSTANCE_AWAY, ONE, writes_keys},
    {&LARGE, CIRCUMSTANCE_REPLAY, ONE, writes_keys},
    {&LARGE, CIRCUMSTANCE_PIPELINE, ONE, reads_keys},
    {&SPREAD, CIRCUMSTANCE_PLAIN, ONE, carries_values},
    {&BUCKET, CIRCUMSTANCE_PLAIN, ONE, carries_buckets},
    {&APART, CIRCUMSTANCE_PLAIN, ONE, is_move},
    {&SPREAD, CIRCUMSTANCE_LOCKED, ONE, is_move},
    {&APART, CIRCUMSTANCE_LOCKED, ONE, is_move},
    {&MODEST, CIRCUMSTANCE_PLAIN, ONE, is_move},
    {&MEDIUM, CIRCUMSTANCE_PLAIN, ONE, is_reading_step},
    {&MANY, CIRCUMSTANCE_PLAIN, WIDE, is_any},
    {&MANY, CIRCUMSTANCE_HISTORY, WIDE, writes_keys},
    {&NAMES, CIRCUMSTANCE_PLAIN, WIDE, is_no_transaction},
    {&SHORT, CIRCUMSTANCE_PLAIN, WIDE, is_lock_or_mput},
};

static struct bounds_case cases[CASES_MAX];
static uint32_t case_count;

static void add_case(const struct plan *plan, const struct row *row, enum width width)
{
#define X(NAME, name) #name,
    static const char *const circumstances[] = {CIRCUMSTANCE_MAP(X)};
    static const char *const widths[] = {WIDTH_MAP(X)};
#undef X
    KV_ASSERT(case_count < CASES_MAX);
    struct bounds_case *added = &cases[case_count++];
    *added = (struct bounds_case){"", plan->store, plan->circumstance, row, width};
    (void)snprintf(added->name, sizeof added->name, "%s/%s/%s/%s", plan->store->name,
                   circumstances[plan->circumstance], widths[width], row->name);
}

const struct bounds_case *cases_all(uint32_t *ret_count)
{
    case_count = 0;
    for (const struct plan *plan = PLANS; plan < PLANS + sizeof PLANS / sizeof *PLANS; plan++) {
        for (const struct row *row = ROWS; row->name != NULL; row++) {
            for (enum width width = 0; width < WIDTHS; width++) {
                if ((plan->widths >> width & 1) && plan->takes(row) && row_has_width(row, width)) {
                    add_case(plan, row, width);
                }
            }
        }
    }
    *ret_count = case_count;
    return cases;
}

struct budget_terms case_terms(const struct bounds_case *bounds_case, struct budget_grants granted)
{
    return (struct budget_terms){bounds_case->store->partitions + bounds_case->row->adds_partition,
                                 bounds_case->circumstance == CIRCUMSTANCE_SNAPSHOT, granted};
}
