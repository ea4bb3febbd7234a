/* SPDX-License-Identifier: Apache-2.0 */
/* The check of watches excuses the changes that a gap names, and no other difference. */
#include <string.h>

#include "tests/sim/node/os.h"
#include "tests/sim/node/values.h"
#include "tests/sim/node/watched.h"
#include "tests/support/cases.h"

static jmp_buf rejected;

void os_fail(const char *checker, const char *format, ...)
{
    (void)checker;
    (void)format;
    longjmp(rejected, 1);
}

bool values_has_date(uint32_t value)
{
    (void)value;
    return false;
}

/* A digit is a write of that value to key 0, at that index. The key moves from group 1 to group 2
 * after write 2. A "g" is a gap that names write 2, and an "h" one that names no write. With an
 * "e", the watch ends after it has passed all writes. */
static void observe(struct watched *watched, const char *events)
{
    for (const char *event = events; *event != '\0'; event++) {
        if (*event == 'g' || *event == 'h') {
            const kv_change gap = {
                .kind = KV_CHANGE_GAP, .group = 1, .index = *event == 'g' ? 2 : 3, .first = 9};
            watched_note(watched, 0, 0, &gap);
        } else if (*event == 'e') {
            watched_end(watched, (kv_watch_position[]){{1, 9}, {2, 9}}, 2);
        } else {
            const uint16_t value = (uint16_t)(*event - '0');
            const kv_change put = {
                .kind = KV_CHANGE_PUT, .group = value <= 2 ? 1 : 2, .index = value};
            watched_note(watched, 0, value, &put);
        }
    }
}

/* The first watch begins before write 1, and the second after a listing of it. */
static bool accepts(const char *from_start, const char *from_listing)
{
    static struct watched watches[2];
    memset(watches, 0, sizeof watches);
    for (uint32_t key = 0; key < SERIAL_KEYS; key++) {
        watches[0].count[key] = 1;
        watches[1].count[key] = 1;
    }
    watches[1].values[0][0] = 1;
    observe(&watches[0], from_start);
    observe(&watches[1], from_listing);
    if (setjmp(rejected) != 0) {
        return false;
    }
    watched_check(watches, 2);
    return true;
}

CASE(either_watch_may_lack_what_its_later_gap_names)
{
    assert_true(accepts("1234", "234"));
    assert_true(accepts("1234", "34g"));
    assert_true(accepts("134g", "234"));
}

CASE(a_gap_excuses_no_other_difference)
{
    static const char *const wrong[] = {"34", "34h", "4g", "43g", "9g", "1g", "334g"};
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        assert_false(accepts("1234", wrong[i]));
    }
    assert_false(accepts("134h", "234"));
    assert_false(accepts("14g", "234"));
    assert_false(accepts("143g", "234"));
}

CASE(a_watch_must_have_every_change_up_to_its_last_position)
{
    assert_true(accepts("1234", "23"));
    assert_true(accepts("1234", "234e"));
    assert_false(accepts("1234", "23e"));
}

CASES_MAIN(NULL, NULL)
