/* SPDX-License-Identifier: Apache-2.0 */
/* known: see the header. An entry names a budget, what exceeds it, and in which cases. */
#include "tests/sim/bounds/known.h"

#include <string.h>

#include "multicast/base/assert.h"

/* clang-format off */
const struct known KNOWN[] = {
    {GAUGE_MEMORY,
     "The results that a group keeps for resends are copied for each checkpoint.",
     "large/plain/one/ step_get "
     "large/locked/one/ step_get "
     "medium/plain/one/ step_get"},
    {GAUGE_MEMORY,
     "A flood of large operands, or of moves of large values, lies near the budget.",
     "large/plain/heavy/ cas "
     "spread/plain/one/ move"},
    {GAUGE_MEMORY,
     "The keys of an atomic command are held once for each of its groups.",
     "names/plain/wide/ lock put_ttl"},
    {GAUGE_KEPT,
     "The results that a group keeps for resends take most of the budget.",
     "large/plain/one/ step_get "
     "large/locked/one/ step_get "
     "large/pipeline/one/ step_get "
     "medium/plain/one/ step_get"},
    {GAUGE_TOUCHED,
     "One transaction verifies every value that it compares.",
     "large/plain/wide/ guard_gt"},
    {GAUGE_TOUCHED,
     "All pieces that a backup reads ahead are sent in one iteration.",
     "spread/plain/one/ mark "
     "bucket/plain/one/ mark"},
    {GAUGE_TOUCHED,
     "The keys of a lock are copied for each of its groups.",
     "names/plain/wide/ lock"},
    {GAUGE_SAVED,
     "Every checkpoint writes the results that a group keeps for resends.",
     "large/plain/one/ step_get "
     "large/locked/one/ step_get "
     "large/pipeline/one/ step_get "
     "medium/plain/one/ step_get"},
    {GAUGE_LINKS,
     "The keys of an atomic command travel to each of its groups, and others twice.",
     "names/plain/wide/ mput create move lock put_ttl"},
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
