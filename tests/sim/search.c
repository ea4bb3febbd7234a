/* SPDX-License-Identifier: Apache-2.0 */
/* search: see the header. */
#include "tests/sim/search.h"

#include <stdlib.h>
#include <sys/param.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "multicast/base/assert.h"

/* Most searches have a few hundred states, and must not pay for clearing a large table. */
#define CHAINS    8192
#define WORD_BITS 64

/* Each attempt before the last one visits at most so many states. */
#define ATTEMPT_STATES 50000

/* ---- Visited states ---- */

struct visit {
    uint64_t hash;
    uint64_t earlier; /* in its chain */
    uint64_t doubts[];
};

void search_visits_init(struct search_visits *visits, uint32_t doubts_max)
{
    *visits = (struct search_visits){.words = doubts_max / WORD_BITS + 1};
    visits->doubts = kv_alloc_zero(visits->words, sizeof *visits->doubts);
    visits->chains = kv_alloc_zero(CHAINS, sizeof *visits->chains);
}

void search_visits_close(struct search_visits *visits)
{
    kv_free(visits->doubts);
    kv_free(visits->chains);
    kv_buffer_close(&visits->visits);
}

void search_visits_toggle(struct search_visits *visits, uint32_t doubt)
{
    visits->doubts[doubt / WORD_BITS] ^= UINT64_C(1) << doubt % WORD_BITS;
}

static bool took_no_other_doubt(const struct search_visits *visits, const struct visit *visit)
{
    for (uint32_t i = 0; i < visits->words; i++) {
        if ((visit->doubts[i] & ~visits->doubts[i]) != 0) {
            return false;
        }
    }
    return true;
}

bool search_visits_add(struct search_visits *visits, uint64_t hash)
{
    const size_t doubts_bytes = visits->words * sizeof *visits->doubts;
    const struct visit added = {hash, visits->chains[hash % CHAINS]};
    for (uint64_t number = added.earlier; number != 0;) {
        const struct visit *visit =
            (const void *)(visits->visits.data + (number - 1) * (sizeof added + doubts_bytes));
        if (visit->hash == hash && took_no_other_doubt(visits, visit)) {
            return false;
        }
        number = visit->earlier;
    }
    kv_buffer_append(&visits->visits, &added, sizeof added);
    kv_buffer_append(&visits->visits, visits->doubts, doubts_bytes);
    visits->count++;
    visits->chains[hash % CHAINS] = visits->count;
    return true;
}

/* ---- The search ---- */

struct search {
    struct search_model model;
    const struct search_operation *operations; /* by their ends, so those in doubt are last */
    uint32_t count, answered_count, states_max;
    uint32_t delay_max; /* An operation in doubt is taken before so many later answers. */
    bool *taken;
    uint32_t furthest;
    struct search_visits visits;
};

struct point {
    struct search_state state;
    uint64_t taken_hash; /* hash of the answered operations that led to this point */
};

static bool can_finish(struct search *search, uint32_t due, const struct point *point);

static bool has_earlier_twin(const struct search *search, uint32_t i)
{
    return i > search->answered_count && !search->taken[i - 1] &&
           search->operations[i - 1].effect == search->operations[i].effect;
}

static bool is_overdue(const struct search *search, uint32_t due, uint32_t i)
{
    return i >= search->answered_count && due >= search->delay_max &&
           search->operations[i].began < search->operations[due - search->delay_max].ended;
}

static void toggle(struct search *search, uint32_t i)
{
    search->taken[i] = !search->taken[i];
    if (i >= search->answered_count) {
        search_visits_toggle(&search->visits, i - search->answered_count);
    }
}

/* Return whether operation i leaves an answered one that can never be taken. */
static bool strands(const struct search *search, uint32_t due, uint32_t i,
                    const struct point *before, const struct point *after)
{
    const struct search_model *model = &search->model;
    for (uint32_t other = due; model->is_stranded != NULL && other < search->answered_count;
         other++) {
        if (other != i && !search->taken[other] &&
            model->is_stranded(model->context, search->operations[other].number, &before->state,
                               &after->state)) {
            return true;
        }
    }
    return false;
}

/* Return whether operation i can come next, and if so, set *ret to the point after it. */
static bool fits(const struct search *search, uint32_t due, uint32_t i, const struct point *point,
                 struct point *ret)
{
    const struct search_operation *operation = &search->operations[i];
    if (search->taken[i] || operation->began > search->operations[due].ended ||
        is_overdue(search, due, i) ||
        (has_earlier_twin(search, i) && !is_overdue(search, due, i - 1))) {
        return false;
    }
    *ret = *point;
    if (i < search->answered_count) {
        ret->taken_hash ^= XXH3_64bits(&i, sizeof i);
    } else if (search->model.can_help != NULL &&
               !search->model.can_help(search->model.context, operation->number, &point->state,
                                       search->operations[due].ended)) {
        return false;
    }
    return search->model.apply(search->model.context, operation->number, &ret->state) &&
           !strands(search, due, i, point, ret);
}

static bool can_finish_after(struct search *search, uint32_t due, uint32_t i,
                             const struct point *after)
{
    toggle(search, i);
    const bool found = can_finish(search, due, after);
    toggle(search, i);
    return found;
}

/* All operations before `due` are taken. */
static bool can_finish(struct search *search, uint32_t due, const struct point *point)
{
    while (due < search->answered_count && search->taken[due]) {
        due++;
    }
    if (due == search->answered_count) {
        return true;
    }
    search->furthest = due > search->furthest ? due : search->furthest;
    if (search->visits.count == search->states_max ||
        !search_visits_add(&search->visits, XXH3_64bits(point, sizeof *point))) {
        return false;
    }
    struct point after;
    /* Taking a read as soon as it fits is never wrong. */
    for (uint32_t i = due; i < search->answered_count; i++) {
        if (search->operations[i].only_reads && fits(search, due, i, point, &after)) {
            return can_finish_after(search, due, i, &after);
        }
    }
    for (uint32_t i = due; i < search->count; i++) {
        if (!search->operations[i].only_reads && fits(search, due, i, point, &after) &&
            can_finish_after(search, due, i, &after)) {
            return true;
        }
    }
    return false;
}

static int compare(uint64_t a, uint64_t b)
{
    return (a > b) - (a < b);
}

static int by_end(const void *left, const void *right)
{
    const struct search_operation *a = left;
    const struct search_operation *b = right;
    if (a->ended != b->ended) {
        return compare(a->ended, b->ended);
    }
    return a->effect != b->effect ? compare(a->effect, b->effect) : compare(a->began, b->began);
}

static struct search_result attempt(struct search_model model, struct search_operation *operations,
                                    uint32_t count, uint32_t states_max, uint32_t delay_max)
{
    struct search search = {.model = model,
                            .operations = operations,
                            .count = count,
                            .states_max = states_max,
                            .delay_max = delay_max,
                            .taken = kv_alloc_zero(count + 1, sizeof(bool))};
    qsort(operations, count, sizeof *operations, by_end);
    for (uint32_t i = 0; i < count; i++) {
        search.answered_count += operations[i].ended != SEARCH_IN_DOUBT;
    }
    search_visits_init(&search.visits, count - search.answered_count);
    struct search_result result = {.verdict = SEARCH_FOUND};
    if (!can_finish(&search, 0, &(struct point){0})) {
        result.verdict = search.visits.count == states_max ? SEARCH_GAVE_UP : SEARCH_IMPOSSIBLE;
        result.unexplained = operations[search.furthest].number;
    }
    result.states = search.visits.count;
    search_visits_close(&search.visits);
    kv_free(search.taken);
    return result;
}

/* After a wrong step, a search tries all sets of the operations in doubt before it goes back. Most
 * were executed soon or never, so a long search first looks for such an order. */
struct search_result search_order(struct search_model model, struct search_operation *operations,
                                  uint32_t count, uint32_t states_max)
{
    const uint32_t first_states = MIN(states_max, ATTEMPT_STATES);
    struct search_result result = attempt(model, operations, count, first_states, count);
    if (result.verdict == SEARCH_IMPOSSIBLE && model.is_stranded != NULL) {
        /* Without is_stranded, a failed search names the stranded operation and not the writer. */
        model.is_stranded = NULL;
        const struct search_result plain = attempt(model, operations, count, first_states, count);
        KV_ASSERT(plain.verdict != SEARCH_FOUND);
        return plain.verdict == SEARCH_IMPOSSIBLE ? plain : result;
    }
    if (result.verdict != SEARCH_GAVE_UP || states_max <= ATTEMPT_STATES) {
        return result;
    }
    result.verdict = SEARCH_IMPOSSIBLE;
    for (uint32_t delay = 2; result.verdict == SEARCH_IMPOSSIBLE && delay < count;
         delay += delay / 2) {
        result = attempt(model, operations, count, ATTEMPT_STATES, delay);
    }
    return result.verdict == SEARCH_FOUND ? result
                                          : attempt(model, operations, count, states_max, count);
}
