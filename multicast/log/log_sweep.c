/* SPDX-License-Identifier: Apache-2.0 */
/* log_sweep: the files of segments that were given up go, or become spares: one by one, each
 * durably, so that what is left has no gap and no spare is written to under its old name. */
#include "multicast/base/assert.h"
#include "multicast/log/log_internal.h"

bool log_sweep_begin(struct log *log, uint32_t spares)
{
    struct log_sweep *sweep = &log->sweep;
    KV_ASSERT(spares <= LOG_SPARES_MAX);
    while (log->spares.count > spares) {
        sweep->surplus.numbers[sweep->surplus.count++] = log->spares.numbers[--log->spares.count];
    }
    sweep->to = log->first;
    sweep->keep = spares - log->spares.count;
    return log->poisoned == STATUS_OK && (sweep->from < sweep->to || sweep->surplus.count > 0);
}

void log_sweep_run(struct log *log)
{
    const struct log_directory *directory = &log->directory;
    struct log_sweep *sweep = &log->sweep;
    enum status status = STATUS_OK;
    for (uint64_t number = sweep->from; number < sweep->to && status == STATUS_OK; number++) {
        status = log_segment_remove(directory, number, number - sweep->from < sweep->keep,
                                    &sweep->error);
    }
    while (sweep->surplus.count > 0 && status == STATUS_OK) {
        struct file_path path;
        status = log_segment_path(directory, sweep->surplus.numbers[--sweep->surplus.count],
                                  /* finished */ false, &path, &sweep->error);
        status =
            status != STATUS_OK ? status : file_unlink(directory->io, path.text, &sweep->error);
        if (status == STATUS_IO && log_is_missing(directory->io, path.text)) {
            status = STATUS_OK;
        }
    }
    sweep->status = status;
}

enum status log_sweep_end(struct log *log, struct file_error *error)
{
    struct log_sweep *sweep = &log->sweep;
    if (sweep->status != STATUS_OK) {
        log->poisoned = sweep->status;
        log->error = sweep->error;
        return file_fail(error, log->poisoned, "%s", log->error.text);
    }
    for (uint64_t number = sweep->from; number < sweep->to && number - sweep->from < sweep->keep;
         number++) {
        log->spares.numbers[log->spares.count++] = number;
    }
    sweep->from = sweep->to;
    return STATUS_OK;
}
