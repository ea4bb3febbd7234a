/* SPDX-License-Identifier: Apache-2.0 */
/* log_syncer: the thread that syncs a written batch while the log's own thread goes on.
 *
 * One sync runs at a time, and nothing is written meanwhile. The thread reads the open segment's
 * handle and path, and changes only its own struct. */
#include <pthread.h>
#include <sys/eventfd.h>

#include "multicast/base/assert.h"
#include "multicast/base/clock.h"
#include "multicast/log/log_internal.h"

struct log_syncer {
    pthread_t thread;
    pthread_mutex_t mutex;
    pthread_cond_t changed;
    bool wanted, ending; /* under the mutex; the thread clears `wanted` when it has finished */
    int bell_fd;
    enum status status;
    struct file_error error;
    uint64_t took_us;
};

static enum status sync_written(const struct log *log, struct file_error *error)
{
    const char *path = log->segment.path.text;
    enum status status = file_failpoint(FAILPOINT_WAL_BEFORE_SYNC, path, error);
    status = status != STATUS_OK ? status
                                 : file_sync(log->directory.io, log->segment.handle, path, error);
    return status != STATUS_OK ? status : file_failpoint(FAILPOINT_WAL_AFTER_SYNC, path, error);
}

static void *run_syncer(void *context)
{
    const struct log *log = context;
    struct log_syncer *syncer = log->syncer;
    pthread_mutex_lock(&syncer->mutex);
    while (!syncer->ending) {
        if (!syncer->wanted) {
            pthread_cond_wait(&syncer->changed, &syncer->mutex);
            continue;
        }
        pthread_mutex_unlock(&syncer->mutex);
        const uint64_t began_us = kv_monotonic_us();
        syncer->status = sync_written(log, &syncer->error);
        syncer->took_us = kv_monotonic_us() - began_us;
        pthread_mutex_lock(&syncer->mutex);
        syncer->wanted = false;
        pthread_mutex_unlock(&syncer->mutex);
        pthread_cond_broadcast(&syncer->changed);
        (void)eventfd_write(syncer->bell_fd, 1);
        pthread_mutex_lock(&syncer->mutex);
    }
    pthread_mutex_unlock(&syncer->mutex);
    return NULL;
}

bool log_syncer_open(struct log *log, int bell_fd)
{
    if (log->syncer == NULL) {
        log->syncer = kv_alloc(sizeof *log->syncer);
        *log->syncer = (struct log_syncer){.mutex = PTHREAD_MUTEX_INITIALIZER,
                                           .changed = PTHREAD_COND_INITIALIZER,
                                           .bell_fd = bell_fd};
        if (pthread_create(&log->syncer->thread, NULL, run_syncer, log) != 0) {
            kv_free(log->syncer);
            log->syncer = NULL;
        }
    }
    return log->syncer != NULL;
}

static void tell(struct log_syncer *syncer, bool *flag)
{
    pthread_mutex_lock(&syncer->mutex);
    *flag = true;
    pthread_mutex_unlock(&syncer->mutex);
    pthread_cond_broadcast(&syncer->changed);
}

void log_syncer_start(struct log *log)
{
    KV_ASSERT(!log->syncing);
    log->syncing = true;
    tell(log->syncer, &log->syncer->wanted);
}

bool log_sync_has_ended(struct log *log, bool wait)
{
    struct log_syncer *syncer = log->syncer;
    if (!log->syncing) {
        return true;
    }
    pthread_mutex_lock(&syncer->mutex);
    while (wait && syncer->wanted) {
        pthread_cond_wait(&syncer->changed, &syncer->mutex);
    }
    log->syncing = syncer->wanted;
    pthread_mutex_unlock(&syncer->mutex);
    if (log->syncing) {
        return false;
    }
    if (syncer->status == STATUS_OK) {
        log->durable = log->chain.sequence;
        log->counters.syncs++;
        log->counters.last_sync_us = syncer->took_us;
    } else if (log->poisoned == STATUS_OK) {
        log->poisoned = syncer->status;
        log->error = syncer->error;
    }
    return true;
}

void log_syncer_close(struct log *log)
{
    if (log->syncer != NULL) {
        (void)log_sync_has_ended(log, true);
        tell(log->syncer, &log->syncer->ending);
        pthread_join(log->syncer->thread, NULL);
        pthread_cond_destroy(&log->syncer->changed);
        pthread_mutex_destroy(&log->syncer->mutex);
        kv_free(log->syncer);
        log->syncer = NULL;
    }
}
