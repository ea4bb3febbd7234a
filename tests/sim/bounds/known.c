/* SPDX-License-Identifier: Apache-2.0 */
/* known: see the header. An entry names a budget, what exceeds it, and in which cases. */
#include "tests/sim/bounds/known.h"

#include <string.h>

#include "multicast/base/assert.h"

/* clang-format off */
const struct known KNOWN[] = {
    {GAUGE_MEMORY,
     "Small changes to large values fill the memory with copies, also in a replay.",
     "large/plain/one/ append step_append step_end step_last "
     "large/locked/one/ append step_append step_end step_last "
     "large/snapshot/one/ append step_append step_end step_last "
     "large/away/one/ append step_append step_end step_last "
     "large/replay/one/ append step_append step_end step_last"},
    {GAUGE_MEMORY,
     "Reads that have waited for a lock all get their answers at once.",
     "large/locked/one/ get mget step_get ttl"},
    {GAUGE_MEMORY,
     "The answers of transactions that read values pile up.",
     "large/plain/one/ step_get "
     "medium/plain/one/ step_get"},
    {GAUGE_MEMORY,
     "Moves of large values all begin at once.",
     "spread/plain/one/ move"},
    {GAUGE_MEMORY,
     "A bucket of large values moves whole.",
     "bucket/plain/one/ handover"},
    {GAUGE_MEMORY,
     "Wide commands on four partitions are held once for each partition.",
     "names/plain/wide/ delete mput create move lock put_ttl"},
    {GAUGE_MEMORY,
     "A flood of commands with large operands takes about as much as the budget, or more.",
     "large/plain/heavy/ put_if_absent cas append"},
    {GAUGE_KEPT,
     "The answers of killed callers stay, and so do the buffers that held them.",
     "large/plain/one/ step_get "
     "large/locked/one/ step_get "
     "large/pipeline/one/ step_get "
     "medium/plain/one/ step_get"},
    {GAUGE_KEPT,
     "Wide commands on four partitions leave large buffers behind.",
     "names/plain/wide/ delete mput create move lock put_ttl"},
    {GAUGE_STEP,
     "Wide commands on four partitions run in one iteration on all of them.",
     "names/plain/wide/ delete create move lock put_ttl"},
    {GAUGE_TOUCHED,
     "Small changes to large values are all executed in one iteration.",
     "large/plain/one/ append step_append step_end step_last "
     "large/locked/one/ append step_append step_end step_last "
     "large/snapshot/one/ append step_append step_end step_last "
     "large/away/one/ append step_append step_end step_last "
     "large/replay/one/ append step_append step_end step_last"},
    {GAUGE_TOUCHED,
     "Reads that are ordered, or have waited, copy all their answers in one iteration.",
     "large/plain/one/ step_get "
     "large/locked/one/ get mget step_get ttl "
     "large/pipeline/one/ step_get "
     "medium/plain/one/ step_get"},
    {GAUGE_TOUCHED,
     "Range deletes and range guards handle several times the bytes of their values.",
     "large/plain/one/ delete_range guard_range "
     "large/plain/wide/ delete_range guard_range "
     "large/snapshot/one/ delete_range "
     "large/away/one/ delete_range "
     "large/replay/one/ delete_range"},
    {GAUGE_TOUCHED,
     "A flood of commands with large operands takes about as much as the budget, or more.",
     "large/plain/heavy/ put_if_absent cas append"},
    {GAUGE_TOUCHED,
     "The end of a lock hashes the values of its keys, and so do the commands that it releases.",
     "large/locked/one/ put put_if_absent delete cas incr mput scan create move lock where "
         "step_put step_put_if_absent step_delete step_cas step_incr step_stat step_replace "
         "guard_exists guard_absent guard_eq guard_ne guard_lt guard_gt guard_at_least "
         "guard_at_most guard_version put_ttl keys count scan_reverse delete_range guard_range"},
    {GAUGE_TOUCHED,
     "A lookup hashes the whole value, even if the command neither compares nor returns it.",
     "large/plain/one/ put put_if_absent delete cas incr mput create lock step_put "
         "step_put_if_absent step_delete step_cas step_incr step_stat step_replace "
         "guard_exists guard_absent guard_eq guard_ne guard_lt guard_gt guard_at_least "
         "guard_at_most guard_version put_ttl "
     "large/plain/wide/ delete mget mput create lock step_get step_put step_put_if_absent "
         "step_delete step_cas step_incr step_append step_stat step_end step_last step_replace "
         "guard_exists guard_absent guard_eq guard_ne guard_lt guard_gt guard_at_least "
         "guard_at_most guard_version put_ttl "
     "large/snapshot/one/ put put_if_absent delete cas incr mput create move lock step_put "
         "step_put_if_absent step_delete step_cas step_incr step_replace put_ttl "
     "large/away/one/ put put_if_absent delete cas incr mput create move lock step_put "
         "step_put_if_absent step_delete step_cas step_incr step_replace put_ttl "
     "large/replay/one/ put put_if_absent delete cas incr mput create move lock step_put "
         "step_put_if_absent step_delete step_cas step_incr step_replace put_ttl "
     "large/pipeline/one/ step_stat"},
    {GAUGE_TOUCHED,
     "A backup handles too many bytes in one iteration.",
     "spread/plain/one/ mark "
     "bucket/plain/one/ mark"},
    {GAUGE_TOUCHED,
     "Values that change their partition are handled in one iteration.",
     "spread/plain/one/ move "
     "bucket/plain/one/ handover"},
    {GAUGE_TOUCHED,
     "Wide commands on four partitions are copied for each of them.",
     "names/plain/wide/ delete create move lock"},
    {GAUGE_SAVED,
     "Every checkpoint writes the answers of killed callers again.",
     "large/plain/one/ step_get "
     "large/locked/one/ step_get "
     "large/pipeline/one/ step_get "
     "medium/plain/one/ step_get"},
    {GAUGE_LINKS,
     "Wide commands on four partitions travel whole to each of them.",
     "names/plain/wide/ delete mput create move lock put_ttl"},
    {GAUGE_LINKS,
     "In a flood, commands with large operands travel several times.",
     "large/plain/heavy/ put cas"},
    {GAUGE_UNANSWERED,
     "Transactions that read large values end in doubt if their caller reads slowly.",
     "large/pipeline/one/ step_get"},
    {0}};
/* clang-format on */

bool known_next(struct known_walk *walk)
{
    while (*walk->rest != '\0') {
        const size_t size = strcspn(walk->rest, " ");
        const bool is_prefix = size == 0 || walk->rest[size - 1] == '/';
        const size_t at = is_prefix ? 0 : walk->prefix_size;
        KV_ASSERT(at + size < sizeof walk->name);
        memcpy(walk->name + at, walk->rest, size);
        walk->name[at + size] = '\0';
        walk->rest += size + strspn(walk->rest + size, " ");
        if (!is_prefix) {
            return true;
        }
        walk->prefix_size = size;
    }
    return false;
}

bool known_lists(const char *case_name, enum gauge gauge)
{
    for (const struct known *known = KNOWN; known->text != NULL; known++) {
        for (struct known_walk walk = {.rest = known->cases}; known_next(&walk);) {
            if (known->gauge == gauge && strcmp(walk.name, case_name) == 0) {
                return true;
            }
        }
    }
    return false;
}
