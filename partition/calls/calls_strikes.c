/* SPDX-License-Identifier: Apache-2.0 */
/* calls_strikes: the file is the slots as they are in memory. */
#include "partition/calls/calls_strikes.h"

#include <unistd.h>

enum status calls_strikes_open(struct calls_strikes *strikes, const char *directory,
                               struct file_error *error)
{
    const char *path = strikes->path.text;
    if (strikes->open) {
        return STATUS_OK;
    }
    strikes->handle = -1;
    enum status status = file_make_directory(NULL, directory, error);
    status =
        status == STATUS_OK ? file_path_join(&strikes->path, directory, "STRIKES", error) : status;
    status = status == STATUS_OK
                 ? file_open(NULL, path, access(path, F_OK) == 0 ? FILE_WRITE : FILE_CREATE,
                             &strikes->handle, error)
                 : status;
    status = status == STATUS_OK ? file_read(NULL, strikes->handle, path, strikes->slots,
                                             sizeof strikes->slots, 0, &(size_t){0}, error)
                                 : status;
    strikes->open = status == STATUS_OK;
    if (!strikes->open) {
        file_close(NULL, &strikes->handle);
    }
    return status;
}

void calls_strikes_close(struct calls_strikes *strikes)
{
    if (strikes->open) {
        file_close(NULL, &strikes->handle);
    }
}

static bool is_of(const struct calls_strike *strike, kv_timestamp batch)
{
    return strike->clock == batch.clock.value && strike->group == batch.group.value;
}

/* Return the batch's own slot, or else the slot to reuse. */
static uint32_t slot_of(const struct calls_strikes *strikes, kv_timestamp batch)
{
    uint32_t oldest = 0;
    for (uint32_t i = 0; i < CALLS_STRIKES_SLOTS; i++) {
        if (strikes->running[i]) {
            continue;
        }
        if (is_of(&strikes->slots[i], batch)) {
            return i;
        }
        oldest = strikes->running[oldest] || strikes->slots[i].clock < strikes->slots[oldest].clock
                     ? i
                     : oldest;
    }
    return oldest;
}

uint32_t calls_strikes_of(const struct calls_strikes *strikes, kv_timestamp batch)
{
    const struct calls_strike *strike = &strikes->slots[slot_of(strikes, batch)];
    return is_of(strike, batch) ? strike->count : 0;
}

/* A disk that takes nothing is the log's to tell of; batches go on without their guard. */
static void note(struct calls_strikes *strikes, uint32_t slot, struct calls_strike strike)
{
    strikes->slots[slot] = strike;
    strikes->running[slot] = strike.count > 0;
    (void)file_write(NULL, strikes->handle, strikes->path.text, &strike, sizeof strike,
                     slot * sizeof strike, NULL);
}

uint32_t calls_strikes_begin(struct calls_strikes *strikes, kv_timestamp batch)
{
    const uint32_t slot = slot_of(strikes, batch);
    const uint32_t before = is_of(&strikes->slots[slot], batch) ? strikes->slots[slot].count : 0;
    note(strikes, slot, (struct calls_strike){batch.clock.value, batch.group.value, before + 1});
    return slot;
}

void calls_strikes_end(struct calls_strikes *strikes, uint32_t slot)
{
    note(strikes, slot, (struct calls_strike){0});
}
