/* SPDX-License-Identifier: Apache-2.0 */
/* calls_crashes: the file is the slots as they are in memory. */
#include "partition/calls/calls_crashes.h"

#include <unistd.h>

enum status calls_crashes_open(struct calls_crashes *crashes, const char *directory,
                               struct file_error *error)
{
    const char *path = crashes->path.text;
    if (crashes->open) {
        return STATUS_OK;
    }
    crashes->handle = -1;
    enum status status = file_make_directory(NULL, directory, error);
    status =
        status == STATUS_OK ? file_path_join(&crashes->path, directory, "STRIKES", error) : status;
    status = status == STATUS_OK
                 ? file_open(NULL, path, access(path, F_OK) == 0 ? FILE_WRITE : FILE_CREATE,
                             &crashes->handle, error)
                 : status;
    status = status == STATUS_OK ? file_read(NULL, crashes->handle, path, crashes->slots,
                                             sizeof crashes->slots, 0, &(size_t){0}, error)
                                 : status;
    crashes->open = status == STATUS_OK;
    if (!crashes->open) {
        file_close(NULL, &crashes->handle);
    }
    return status;
}

void calls_crashes_close(struct calls_crashes *crashes)
{
    if (crashes->open) {
        file_close(NULL, &crashes->handle);
    }
}

static bool is_of(const struct calls_crash_record *record, kv_timestamp batch)
{
    return record->clock == batch.clock.value && record->group == batch.group.value;
}

/* Return the batch's own slot, or else the slot to reuse. */
static uint32_t slot_of(const struct calls_crashes *crashes, kv_timestamp batch)
{
    uint32_t oldest = 0;
    for (uint32_t i = 0; i < CALLS_CRASHES_SLOTS; i++) {
        if (crashes->running[i]) {
            continue;
        }
        if (is_of(&crashes->slots[i], batch)) {
            return i;
        }
        oldest = crashes->running[oldest] || crashes->slots[i].clock < crashes->slots[oldest].clock
                     ? i
                     : oldest;
    }
    return oldest;
}

uint32_t calls_crashes_of(const struct calls_crashes *crashes, kv_timestamp batch)
{
    const struct calls_crash_record *record = &crashes->slots[slot_of(crashes, batch)];
    return is_of(record, batch) ? record->count : 0;
}

/* A disk that takes nothing is the log's to tell of; batches go on without their guard. */
static void note(struct calls_crashes *crashes, uint32_t slot, struct calls_crash_record record)
{
    crashes->slots[slot] = record;
    crashes->running[slot] = record.count > 0;
    (void)file_write(NULL, crashes->handle, crashes->path.text, &record, sizeof record,
                     slot * sizeof record, NULL);
}

uint32_t calls_crashes_begin(struct calls_crashes *crashes, kv_timestamp batch)
{
    const uint32_t slot = slot_of(crashes, batch);
    const uint32_t before = is_of(&crashes->slots[slot], batch) ? crashes->slots[slot].count : 0;
    note(crashes, slot,
         (struct calls_crash_record){batch.clock.value, batch.group.value, before + 1});
    return slot;
}

void calls_crashes_end(struct calls_crashes *crashes, uint32_t slot)
{
    note(crashes, slot, (struct calls_crash_record){0});
}
