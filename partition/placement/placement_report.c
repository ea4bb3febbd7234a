/* SPDX-License-Identifier: Apache-2.0 */
/* placement_report: see the header. */
#include "partition/placement/placement_report.h"

#include <sys/param.h>

#include "multicast/wire/fields.h"

/* A report should have about this many samples. When the load rises, the distance doubles after
 * each further such number, and no report takes more than SAMPLES_MAX. */
#define SAMPLES_WANTED 64
#define SAMPLES_MAX    1024

/* No partition serves this many operations between two reports. */
#define DISTANCE_MAX (1u << 20)

void placement_report_begin(enum placement_report_kind kind, kv_group_id group,
                            struct kv_buffer *ret)
{
    kv_buffer_clear(ret);
    wire_pack_nil(ret);
    wire_pack_uint(ret, kind);
    wire_pack_uint(ret, group.value);
}

void placement_report_add_size(uint32_t bucket, struct placement_size size, struct kv_buffer *ret)
{
    wire_pack_uint(ret, bucket);
    wire_pack_uint(ret, size.rows);
    wire_pack_uint(ret, size.kib);
    wire_pack_bool(ret, size.must_stay);
}

struct placement_report placement_report_open(kv_slice bytes)
{
    struct placement_report report = {.items = wire_reader_of(bytes)};
    if (bytes.size == 0 || !wire_read_nil(&report.items)) {
        return report;
    }
    const uint64_t kind = wire_read_uint(&report.items, PLACEMENT_REPORT_QUESTION);
    report.group.value = (uint16_t)wire_read_uint(&report.items, KV_GROUPS_MAX - 1);
    if (report.items.status == STATUS_OK) {
        report.kind = (enum placement_report_kind)kind;
    }
    return report;
}

bool placement_report_next_sample(struct placement_report *report, struct placement_weighted *ret)
{
    const uint64_t given = wire_read_uint(&report->items, UINT64_MAX);
    const uint32_t operations = (uint32_t)wire_read_uint(&report->items, UINT32_MAX);
    const uint32_t work = (uint32_t)wire_read_uint(&report->items, UINT32_MAX);
    if (report->items.status != STATUS_OK) {
        return false;
    }
    /* A client may have made the sample. */
    *ret = (struct placement_weighted){PLACEMENT_SAMPLE_EMPTY, operations, MAX(work, 1)};
    for (uint32_t i = 0; i < placement_sample_count(given); i++) {
        ret->sample = placement_sample_with(ret->sample, placement_sample_bucket(given, i));
    }
    return true;
}

bool placement_report_next_size(struct placement_report *report, uint32_t *ret_bucket,
                                struct placement_size *ret)
{
    const uint32_t bucket = (uint32_t)wire_read_uint(&report->items, KV_BUCKETS - 1);
    const uint32_t rows = (uint32_t)wire_read_uint(&report->items, UINT32_MAX);
    const uint32_t kib = (uint32_t)wire_read_uint(&report->items, UINT32_MAX);
    const bool must_stay = wire_read_bool(&report->items);
    if (report->items.status != STATUS_OK) {
        return false;
    }
    *ret_bucket = bucket;
    *ret = (struct placement_size){rows, kib, must_stay};
    return true;
}

/* ---- The picker ---- */

/* This is the mixer of SplitMix64. Workloads have periods, which fixed distances would follow. */
uint32_t placement_picker_draw(struct placement_picker *picker)
{
    uint64_t mixed = ++picker->draws * UINT64_C(0x9e3779b97f4a7c15);
    mixed = (mixed ^ mixed >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
    mixed = (mixed ^ mixed >> 27) * UINT64_C(0x94d049bb133111eb);
    return (uint32_t)(mixed >> 32);
}

static void set_distance(struct placement_picker *picker, uint64_t distance, uint32_t times)
{
    picker->distance = (uint32_t)MIN(distance, DISTANCE_MAX);
    picker->due_after = placement_picker_draw(picker) % (2 * times * picker->distance + 1);
}

void placement_picker_add(struct placement_picker *picker, const uint64_t *samples, uint32_t count,
                          uint32_t work)
{
    uint64_t distance = picker->distance;
    for (uint32_t i = 0; i < count && picker->samples < SAMPLES_MAX; i++) {
        wire_pack_uint(&picker->items, samples[i]);
        wire_pack_uint(&picker->items, (picker->passed + i) / count);
        wire_pack_uint(&picker->items, work);
        picker->samples++;
        const bool has_many =
            picker->samples > SAMPLES_WANTED && picker->samples % SAMPLES_WANTED == 0;
        distance = has_many ? 2 * distance + 1 : distance;
    }
    picker->operations += picker->passed;
    picker->passed = 0;
    set_distance(picker, distance, count);
}

void placement_picker_take(struct placement_picker *picker, kv_group_id group,
                           struct kv_buffer *ret)
{
    kv_buffer_clear(ret);
    if (picker->samples > 0) {
        placement_report_begin(PLACEMENT_REPORT_SAMPLES, group, ret);
        kv_buffer_append(ret, picker->items.data, picker->items.size);
    }
    set_distance(picker, (picker->operations + picker->passed) / SAMPLES_WANTED, 1);
    picker->samples = 0;
    picker->operations = 0;
    kv_buffer_clear(&picker->items);
}

void placement_picker_close(struct placement_picker *picker)
{
    kv_buffer_close(&picker->items);
    *picker = (struct placement_picker){0};
}
