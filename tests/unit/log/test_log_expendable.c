/* SPDX-License-Identifier: Apache-2.0 */
/* Damage to segments that the owner does not need is dropped, and any other is refused (L5). */
/* Tests L5 of log.h. */
#include <stdio.h>
#include <string.h>

#include "multicast/log/log_format.h"
#include "tests/support/cases.h"
#include "tests/unit/log/log_fixture.h"

#define NEEDED 4
#define LAST   6

enum damage { HEADER, BATCH, TRUNCATED, EMPTY, MISSING, DAMAGES };

static struct log_fixture fixture;

static void fill_to(uint64_t segment)
{
    while (log_segment_now(fixture.log) < segment) {
        assert_int_equal(fixture_batch(&fixture, 0, 2), STATUS_OK);
    }
}

static void make_log(void)
{
    size_t count;
    fixture_init(&fixture, 1, UINT64_C(8) * LOG_BLOCK_BYTES);
    fixture_recover(&fixture, &count);
    fill_to(LAST);
    assert_int_equal(log_need_from(fixture.log, NEEDED, NULL), STATUS_OK);
}

static void damage(unsigned segment, enum damage kind)
{
    char path[64];
    size_t size;
    (void)snprintf(path, sizeof path, FIXTURE_DIRECTORY "/wal/%08u.seg", segment);
    if (kind == HEADER || kind == BATCH) {
        file_io_fault_bytes(fixture.fault, path, &size)[kind * LOG_BLOCK_BYTES + 40] ^= 1;
        file_io_fault_changed(fixture.fault, path);
    } else if (kind == MISSING) {
        file_io_fault_remove(fixture.fault, path);
    } else {
        file_io_fault_truncate(fixture.fault, path, kind == EMPTY ? 0 : LOG_BLOCK_BYTES + 9);
    }
}

/* Returns whether it has warned. */
static bool recover_from(uint64_t segment)
{
    const size_t appended = fixture.appended;
    size_t count;
    fixture.begin = segment;
    fixture_recover(&fixture, &count);
    assert_int_equal(count, appended);
    const bool warned = log_warning(fixture.log)[0] != '\0';
    fixture_kill(&fixture);
    return warned;
}

CASE(the_log_opens_exactly_if_the_needed_segments_are_whole)
{
    for (unsigned kinds = 0; kinds < DAMAGES * DAMAGES; kinds++) {
        for (unsigned last = 1; last <= LAST; last++) {
            for (unsigned other = 0; other < last && other < NEEDED; other++) {
                make_log();
                log_close(&fixture.log);
                damage(last, kinds % DAMAGES);
                if (other > 0) {
                    damage(other, kinds / DAMAGES);
                }
                if (last < NEEDED) {
                    assert_true(recover_from(last + 1));
                    assert_false(recover_from(last + 1));
                } else if (last < LAST || kinds % DAMAGES != TRUNCATED) { /* a torn tail */
                    assert_int_equal(fixture_open(&fixture), STATUS_CORRUPT);
                }
                fixture_close(&fixture);
            }
        }
    }
}

CASE(the_power_may_fail_while_segments_are_dropped)
{
    bool hit = true;
    for (uint64_t call = 1; hit; call++) {
        make_log();
        log_close(&fixture.log);
        damage(2, BATCH);
        file_io_fault_arm(fixture.fault, FILE_IO_FAULT_CRASH, call);
        (void)fixture_open(&fixture);
        hit = file_io_fault_hit(fixture.fault);
        fixture_kill(&fixture);
        file_io_fault_power_cut(fixture.fault, FILE_IO_FAULT_RANDOM);
        file_io_fault_arm(fixture.fault, FILE_IO_FAULT_NONE, 0);
        (void)recover_from(3);
        fixture_close(&fixture);
    }
}

CASE(a_running_log_removes_and_recycles_damaged_segments)
{
    for (unsigned round = 0; round < 2 * DAMAGES; round++) {
        make_log();
        damage(2, round / 2);
        fixture.spares = round % 2 * LOG_SPARES_MAX;
        assert_int_equal(fixture_prune(&fixture, NEEDED), STATUS_OK);
        fill_to(LAST + NEEDED);
        fixture_kill(&fixture);
        assert_false(recover_from(NEEDED));
        fixture_close(&fixture);
    }
}

CASES_MAIN(NULL, NULL)
