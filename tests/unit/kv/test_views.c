/* SPDX-License-Identifier: Apache-2.0 */
/* Views keep their moment and their limits, and pauses keep their allowance. [snapshots.md] */
/* Tests VW1 and VW2 of kv_views.h. */
#include <string.h>

#include "multicast/base/prng.h"
#include "partition/kv/kv_views.h"
#include "partition/kv/writers/kv_pause.h"
#include "partition/store/store_walk.h"
#include "tests/support/cases.h"
#include "tests/unit/kv/script.h"

static struct kv_views views;
static struct wire_command command;

static int set_up(void **state)
{
    (void)state;
    views = (struct kv_views){.stores = {store_new(), store_new()}, .bytes_max = 100000};
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    kv_views_clear(&views);
    store_destroy(&views.stores[KV_VIEW_ROWS]);
    store_destroy(&views.stores[KV_VIEW_BONDS]);
    return 0;
}

static const struct wire_command *view_of(const char *from, const char *to, uint32_t user,
                                          uint64_t id)
{
    wire_command_begin(&command, WIRE_OP_VIEW);
    command.keys[command.key_count++] = kv_slice_of_text(from);
    command.keys[command.key_count++] = kv_slice_of_text(to);
    command.view = (struct wire_view){.id = id, .opener = 1, .user = user};
    return &command;
}

static uint64_t open_view(const char *from, const char *to, uint32_t user)
{
    return kv_views_open(&views, view_of(from, to, user, 0), (struct machine_moment){0});
}

static struct kv_view *find(uint32_t user, uint64_t id)
{
    return kv_views_find(&views, view_of("", "", user, id));
}

static void put(const char *key, size_t size)
{
    static const uint8_t zeros[100000];
    store_put(views.stores[KV_VIEW_ROWS], kv_slice_of(key, 1), kv_slice_of(zeros, size),
              (kv_timestamp){0});
}

/* Keys are the letters; a value's size tells which write it is from, and 0 is an absent key. */
static void change_some(struct kv_prng *prng, size_t sizes[26])
{
    for (uint64_t left = kv_prng_below(prng, 40); left > 0; left--) {
        const char key = (char)('a' + kv_prng_below(prng, 26));
        sizes[key - 'a'] = kv_prng_chance(prng, 1, 3) ? 0 : kv_prng_between(prng, 1, 99);
        if (sizes[key - 'a'] > 0) {
            put(&key, sizes[key - 'a']);
        } else {
            (void)store_remove(views.stores[KV_VIEW_ROWS], kv_slice_of(&key, 1));
        }
    }
}

CASE(a_view_shows_its_moment_in_both_directions)
{
    size_t now[26] = {0}, then[26];
    struct kv_prng prng;
    (void)state;
    kv_prng_init(&prng, 1);
    for (int round = 0; round < 200; round++) {
        const uint64_t id = open_view("c", "x", 1);
        memcpy(then, now, sizeof then);
        change_some(&prng, now);
        const struct kv_view *view = find(1, id);
        struct store_walk walk = {.store = views.stores[KV_VIEW_ROWS],
                                  .kept = kv_views_kept(&views, view, KV_VIEW_ROWS),
                                  .from = view->range.from,
                                  .to = view->range.to,
                                  .backward = round % 2 == 1};
        struct kv_map_row row;
        store_walk_begin(&walk);
        for (int step = 0; step < 'x' - 'c'; step++) {
            const int key = walk.backward ? 'w' - step : 'c' + step;
            if (then[key - 'a'] > 0) {
                assert_true(store_walk_next(&walk, &row));
                assert_int_equal(row.key.data[0], key);
                assert_int_equal(row.value.size, then[key - 'a']);
            }
        }
        assert_false(store_walk_next(&walk, &row));
        kv_views_close(&views, view_of("", "", 1, id));
    }
    assert_int_equal(views.bytes, 0);
}

static const struct wire_command *scoped_view_of(const char *prefix)
{
    (void)view_of("", "", 2, 0);
    command.values[command.value_count++] = kv_slice_of_text(prefix);
    return &command;
}

static size_t size_in(const struct kv_view *view, const char *key)
{
    struct kv_map_row row;
    assert_true(store_get_kept(views.stores[KV_VIEW_ROWS],
                               kv_views_kept(&views, view, KV_VIEW_ROWS), kv_slice_of_text(key),
                               &row));
    return row.value.size;
}

CASE(a_view_of_a_user_with_prefixes_keeps_only_its_keys)
{
    put("a", 1);
    put("b", 1);
    const uint64_t older = open_view("", "", 1);
    const uint64_t own = kv_views_open(&views, scoped_view_of("a"), (struct machine_moment){0});
    const uint64_t newer = open_view("", "", 1);
    put("b", 2);
    assert_int_equal(find(2, own)->bytes, 0);
    put("a", 2);
    kv_views_close(&views, view_of("", "", 1, newer));
    assert_int_equal(kv_map_entries(find(2, own)->kept[KV_VIEW_ROWS]), 1);
    assert_int_equal(size_in(find(2, own), "a"), 1);
    kv_views_close(&views, view_of("", "", 2, own));
    assert_int_equal(size_in(find(1, older), "a"), 1);
    assert_int_equal(size_in(find(1, older), "b"), 1);
}

CASE(a_view_serves_no_key_that_its_user_has_gained_since)
{
    struct wire_scope *scope = wire_scope_new(scoped_view_of("a"));
    command.op = WIRE_OP_SCAN;
    assert_true(wire_scope_serves(scope, &command));
    command.values[command.value_count++] = kv_slice_of_text("b");
    assert_false(wire_scope_serves(scope, &command));
    command.value_count = 0;
    assert_false(wire_scope_serves(scope, &command));
    kv_free(scope);
}

CASE(a_pause_of_a_user_with_prefixes_holds_only_writers_of_its_keys)
{
    struct kv_pause pause = {.cap_us = KV_PAUSE_UNCAPPED};
    assert_int_equal(kv_pause_begin(&pause, scoped_view_of("a"), 0, (kv_instant){1}), 0);
    wire_command_begin(&command, WIRE_OP_PUT);
    command.keys[command.key_count++] = kv_slice_of_text("a1");
    assert_true(kv_pause_holds(&pause, &command));
    command.keys[0] = kv_slice_of_text("b1");
    assert_false(kv_pause_holds(&pause, &command));
    kv_pause_close(&pause);
}

struct seen_view {
    uint64_t id; /* 0: closed */
    char from[2], to[2];
    size_t sizes[26];
};

static void assert_view_shows(const struct seen_view *seen, bool backward)
{
    const struct kv_view *view = find(1, seen->id);
    struct store_walk walk = {.store = views.stores[KV_VIEW_ROWS],
                              .kept = kv_views_kept(&views, view, KV_VIEW_ROWS),
                              .from = view->range.from,
                              .to = view->range.to,
                              .backward = backward};
    struct kv_map_row row;
    store_walk_begin(&walk);
    for (int step = 0; step < seen->to[0] - seen->from[0]; step++) {
        const char key = (char)(backward ? seen->to[0] - 1 - step : seen->from[0] + step);
        const size_t size = seen->sizes[key - 'a'];
        assert_int_equal(store_get_kept(walk.store, walk.kept, kv_slice_of(&key, 1), &row),
                         size > 0);
        if (size > 0) {
            assert_int_equal(row.value.size, size);
            assert_true(store_walk_next(&walk, &row));
            assert_int_equal(row.key.data[0], key);
            assert_int_equal(row.value.size, size);
        }
    }
    assert_false(store_walk_next(&walk, &row));
}

CASE(views_that_share_rows_keep_their_moments_whichever_is_closed)
{
    enum { VIEWS = 8 };
    struct seen_view seen[VIEWS] = {0};
    size_t now[26] = {0};
    struct kv_prng prng;
    (void)state;
    kv_prng_init(&prng, 2);
    for (int round = 0; round < 5000; round++) {
        struct seen_view *one = &seen[kv_prng_below(&prng, VIEWS)];
        kv_views_close(&views, view_of("", "", 1, one->id));
        one->from[0] = (char)('a' + 4 * kv_prng_below(&prng, 4));
        one->to[0] = (char)('z' - 4 * kv_prng_below(&prng, 4));
        one->id = open_view(one->from, one->to, 1);
        memcpy(one->sizes, now, sizeof now);
        if (kv_prng_chance(&prng, 1, 2)) {
            change_some(&prng, now);
        }
        for (int i = 0; i < VIEWS; i++) {
            if (seen[i].id != 0) {
                assert_view_shows(&seen[i], round % 2 == 1);
            }
        }
    }
}

CASE(an_old_row_is_kept_once_for_all_views)
{
    put("a", 60000);
    for (int i = 0; i < KV_VIEWS_MAX; i++) {
        (void)open_view("", "", 1);
    }
    put("a", 1);
    assert_int_equal(views.count, KV_VIEWS_MAX);
    assert_in_range(views.bytes, 60000, 61000);
}

CASE(abandoned_views_go_before_a_larger_one_that_is_read)
{
    put("a", 9000);
    put("b", 50000);
    const uint64_t read = open_view("", "", 1);
    put("b", 1);
    for (int i = 0; i < 100; i++) {
        (void)open_view("", "", 1);
        assert_non_null(find(1, read));
        put("a", 9000);
        assert_true(views.bytes <= views.bytes_max);
    }
    assert_non_null(find(1, read));
    assert_in_range(views.limit_drops, 90, 99);
}

CASE(a_user_with_too_many_views_loses_her_own_idlest)
{
    const uint64_t other = open_view("", "", 2), read = open_view("", "", 1);
    const uint64_t idle = open_view("", "", 1);
    for (int i = 0; i < KV_VIEWS_MAX; i++) {
        assert_non_null(find(1, read));
        (void)open_view("", "", 1);
    }
    assert_int_equal(views.count, KV_VIEWS_MAX);
    assert_null(find(1, idle));
    assert_non_null(find(2, other));
    assert_null(find(1, other));
}

CASE(the_largest_view_goes_when_memory_is_short)
{
    put("a", 10);
    put("x", 60000);
    put("y", 60000);
    const uint64_t small = open_view("a", "b", 1), large = open_view("x", "", 1);
    put("a", 1);
    put("x", 1);
    assert_non_null(find(1, large));
    put("y", 1);
    assert_null(find(1, large));
    assert_non_null(find(1, small));
}

CASE(only_an_idle_view_gets_too_old)
{
    const uint64_t idle = open_view("", "", 1), read = open_view("", "", 1);
    for (int i = 0; i < 3 * KV_VIEW_IDLE_SWEEPS; i++) {
        assert_true(kv_views_sweep(&views));
        assert_int_equal(views.count, i < KV_VIEW_IDLE_SWEEPS ? 2 : 1);
        assert_non_null(find(1, read));
    }
    assert_null(find(1, idle));
}

/* Loading replaces rows unseen, so the view would show the present as the past. */
CASE(loading_a_state_drops_all_views)
{
    struct script *script = script_new(1, 1);
    struct kv_buffer saved = {0};
    (void)state;
    script->command = *view_of("", "", 1, 0);
    assert_int_equal(script_read(script), WIRE_VERDICT_OK);
    const struct wire_view view = {.id = (uint64_t)script->answer.number, .user = 1};
    script_command(script, WIRE_OP_MGET);
    script_key(script, kv_slice_of_text("a"));
    script->command.view = view;
    assert_int_equal(script_read(script), WIRE_VERDICT_OK);
    script->machine.ops->save(script->machine.state, /* rows */ true, &saved);
    assert_int_equal(
        script->machine.ops->load(script->machine.state, kv_buffer_slice(&saved), NULL), STATUS_OK);
    assert_int_equal(script_read(script), WIRE_VERDICT_TOO_OLD);
    kv_buffer_close(&saved);
    script_destroy(&script);
}

static void expire_at(struct script *script, const char *key, int64_t end_ms)
{
    assert_int_equal(script_run(script, WIRE_OP_PUT, key, "1", NULL), WIRE_VERDICT_OK);
    script_command(script, WIRE_OP_TXN);
    script_key(script, kv_slice_of_text(key));
    script->command.steps[0] = (struct wire_step){.kind = WIRE_STEP_END, .number = end_ms};
    script->command.branch_count[WIRE_BRANCH_THEN] = 1;
    assert_int_equal(script_execute(script), WIRE_VERDICT_OK);
}

static uint64_t ask_view_at(struct script *script, uint64_t now_ms, uint64_t id, int64_t bits)
{
    script->clock = now_ms * 1000;
    script->command = *view_of("a", "m", 1, id);
    script->command.number = bits;
    assert_int_equal(script_read(script), WIRE_VERDICT_OK);
    return (uint64_t)script->answer.number;
}

CASE(a_view_is_not_confirmed_after_a_date_in_its_range)
{
    struct script *script = script_new(1, 1);
    (void)state;
    expire_at(script, "x", 100);
    expire_at(script, "b", 200);
    expire_at(script, "c", 300);
    const uint64_t first = ask_view_at(script, 50, 0, 0);
    assert_int_equal(ask_view_at(script, 199, first, 0), first);
    const uint64_t second = ask_view_at(script, 200, first, 0);
    assert_int_not_equal(second, first);
    assert_true(script->answer.more);
    assert_int_equal(ask_view_at(script, 299, second, 0), second);
    assert_int_equal(ask_view_at(script, 300, second, WIRE_VIEW_KEEP_DATE), second);
    script_destroy(&script);
}

CASE(a_pause_holds_only_the_writers_of_its_range)
{
    struct kv_pause pause = {.cap_us = KV_PAUSE_UNCAPPED};
    (void)state;
    assert_int_equal(kv_pause_begin(&pause, view_of("b", "d", 1, 0), 0, (kv_instant){1}), 0);
    for (const char *key = "abcd"; *key != '\0'; key++) {
        wire_command_begin(&command, WIRE_OP_DELETE);
        command.keys[command.key_count++] = kv_slice_of(key, 1);
        assert_int_equal(kv_pause_holds(&pause, &command), *key == 'b' || *key == 'c');
        command.op = WIRE_OP_GET;
        assert_false(kv_pause_holds(&pause, &command));
    }
    kv_pause_close(&pause);
}

CASE(an_opener_that_never_resumes_gets_a_tenth_of_the_time)
{
    struct kv_pause pause = {.cap_us = KV_PAUSE_UNCAPPED};
    uint64_t paused_ms = 0;
    (void)state;
    for (kv_instant now = {1000000}; now.us < 101000000; now.us += 1000) {
        (void)kv_pause_begin(&pause, view_of("", "", 1, 0), 0, now);
        kv_pause_tick(&pause, now);
        paused_ms += pause.active;
    }
    assert_in_range(paused_ms, 9500, 10500);
    kv_pause_close(&pause);
}

static uint64_t pause_ms(uint64_t cap_us, uint64_t round_trip_ms)
{
    struct kv_pause pause = {.cap_us = cap_us};
    const kv_instant now = {1};
    assert_int_equal(kv_pause_begin(&pause, view_of("", "", 1, 0), round_trip_ms * 1000, now), 0);
    const uint64_t us = kv_pause_deadline(&pause).us - now.us;
    kv_pause_close(&pause);
    return us / 1000;
}

CASE(only_long_round_trips_lengthen_a_pause_and_never_beyond_a_cap)
{
    assert_int_equal(pause_ms(KV_PAUSE_UNCAPPED, 20), 250);
    assert_int_equal(pause_ms(KV_PAUSE_UNCAPPED, 140), 1400);
    assert_int_equal(pause_ms(KV_PAUSE_UNCAPPED, 4000), 5000);
    assert_int_equal(pause_ms(250000, 140), 250);
}

CASES_MAIN(set_up, tear_down)
