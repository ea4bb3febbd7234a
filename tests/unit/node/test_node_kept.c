/* SPDX-License-Identifier: Apache-2.0 */
/* node_kept: every kept entry is found from its mark, with its term, whatever was replaced. */
/* Tests KL1 to KL3 of node_kept.h. */
#include "multicast/base/prng.h"
#include "multicast/node/storage/node_kept.h"
#include "tests/support/cases.h"

#define RUNS    200
#define STEPS   150
#define SPACING 8192
#define BYTES   100

/* The plain form: the last entry that was added at each index. */
struct model {
    struct node_kept_entry entries[STEPS + 1];
    uint64_t last, floor, term;
    struct log_place place;
};

static void add(struct kv_prng *prng, struct model *model, struct node_kept *kept)
{
    if (kv_prng_chance(prng, 1, 10)) {
        model->term++; /* a new leader, which may replace what is above the floor */
        model->last -= kv_prng_below(prng, model->last - model->floor + 1) / 4;
    }
    model->place.offset += 4096 * kv_prng_below(prng, 2);
    if (kv_prng_chance(prng, 1, 12)) {
        model->place = (struct log_place){model->place.segment + 1, 4096};
    }
    model->last++;
    model->entries[model->last] =
        (struct node_kept_entry){{model->last}, {model->term}, BYTES, model->place};
    node_kept_add(kept, &model->entries[model->last], SPACING);
}

static void compare(const struct model *model, const struct node_kept *kept)
{
    assert_int_equal(kept->floor.value, model->floor);
    assert_int_equal(kept->last.value, model->last);
    assert_int_equal(node_kept_term(kept, kept->floor).value,
                     model->entries[model->floor].term.value);
    for (uint64_t i = model->floor + 1; i <= model->last; i++) {
        const struct node_kept_entry *entry = &model->entries[i];
        const struct log_place place = node_kept_mark(kept, entry->index)->place;
        assert_int_equal(node_kept_term(kept, entry->index).value, entry->term.value);
        assert_int_equal(place.segment, entry->place.segment);
        assert_in_range(entry->place.offset - place.offset, 0, SPACING - 1);
        assert_true(node_kept_bytes_to(kept, entry->index) >=
                    node_kept_bytes_to(kept, (kv_index){i - 1}));
    }
}

CASE(every_kept_entry_is_near_its_mark_and_has_its_term)
{
    for (uint64_t run = 0; run < RUNS; run++) {
        struct kv_prng prng;
        struct node_kept kept = {0};
        struct model model = {.term = 1, .place = {1, 4096}};
        kv_prng_init(&prng, run);
        for (uint32_t step = 0; step < STEPS; step++) {
            add(&prng, &model, &kept);
            if (kv_prng_chance(&prng, 1, 20)) {
                model.floor = kv_prng_between(&prng, model.floor, model.last);
                node_kept_raise(&kept, (kv_index){model.floor});
            } else if (kv_prng_chance(&prng, 1, 20)) {
                const uint64_t segment = kv_prng_between(&prng, 1, model.place.segment + 1);
                while (model.floor < model.last &&
                       model.entries[model.floor + 1].place.segment < segment) {
                    model.floor++;
                }
                node_kept_raise(&kept, node_kept_floor_from(&kept, segment));
            }
            compare(&model, &kept);
        }
        node_kept_close(&kept);
    }
}

CASE(the_first_entry_of_a_pruned_log_needs_the_term_before_it)
{
    struct node_kept kept = {0};
    node_kept_add(&kept, &(struct node_kept_entry){{40}, {3}, BYTES, {7, 4096}}, SPACING);
    node_kept_add(&kept, &(struct node_kept_entry){{41}, {3}, BYTES, {7, 4096}}, SPACING);
    node_kept_anchor(&kept, (kv_index){30}, (kv_term){1});
    assert_int_equal(kept.floor.value, 40);
    node_kept_anchor(&kept, (kv_index){39}, (kv_term){2});
    assert_int_equal(kept.floor.value, 39);
    assert_int_equal(node_kept_term(&kept, (kv_index){39}).value, 2);
    assert_int_equal(node_kept_term(&kept, (kv_index){40}).value, 3);
    assert_int_equal(kept.bytes - node_kept_bytes_to(&kept, kept.floor), 2 * BYTES);
    node_kept_close(&kept);
}

CASES_MAIN(NULL, NULL)
