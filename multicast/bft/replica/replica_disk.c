/* SPDX-License-Identifier: Apache-2.0 */
/* replica_disk: log and checkpoints [bft.md, rules 12, 13].
 *
 *   cut -> freeze -> CHECK -> certificate -> write -> thaw -> sweep ... retire -> prune
 *
 * A state is written only when it is certified. So a replica's one checkpoint is correct, and can
 * always be sent to others. */
#include <unistd.h>

#include "multicast/bft/replica/replica_internal.h"

#define STATE_DIRECTORY "state"

/* Entries are kept this long after their checkpoint, so that a replica that lags a little needs no
 * snapshot. */
#define RETIRE_US 3000000

/* Entries executed in one iteration, so that a replica that catches up keeps receiving. */
#define ITERATION_ENTRIES_MAX BFT_WINDOW_MAX

/* The highest tag among the records in a segment of the log, or at the start of the next one. */
struct segment {
    uint64_t number, tag;
};

static void note_record(struct replica *replica, struct segment segment)
{
    struct segment *all = (void *)replica->segments.data;
    const size_t count = replica->segments.size / sizeof segment;
    if (count == 0 || all[count - 1].number != segment.number) {
        kv_buffer_append(&replica->segments, &segment, sizeof segment);
    } else if (segment.tag > all[count - 1].tag) {
        all[count - 1] = segment;
    }
}

void replica_append(struct replica *replica, kv_slice records)
{
    struct bft_item item;
    while (replica->failure == STATUS_OK && bft_next_item(&records, &item)) {
        note_record(replica, (struct segment){log_segment_now(replica->log), item.tag});
        const enum status status = log_append(
            replica->log, &(struct log_record){.kind = LOG_RECORD_ENTRY, .payload = item.bytes});
        if (status != STATUS_OK) {
            replica_note(replica, file_fail(replica->error, status, "the log in %s: %s",
                                            replica->settings->directory, status_text(status)));
        }
    }
}

/* [bft.md, rule 13] The log and the counter are kept. All replicas may have the same trouble, so
 * `state.wrong` is replaced only by a state that is known to have been certified since. */
static void set_state_aside(struct replica *replica)
{
    const struct file_path state = replica_path(replica, STATE_DIRECTORY);
    struct file_path aside = replica_path(replica, STATE_DIRECTORY ".wrong");
    if (replica->on_disk != REPLICA_DISK_CERTIFIED && access(aside.text, F_OK) == 0) {
        aside = replica_path(replica, replica->on_disk == REPLICA_DISK_EMPTY
                                          ? STATE_DIRECTORY ".empty"
                                          : STATE_DIRECTORY ".unreadable");
    }
    file_remove_tree(aside.text);
    if (replica_check(replica, file_rename(NULL, state.text, aside.text, replica->error))) {
        replica_journal_problem(replica->application.journal, PROBLEM_DATA_SUSPECT,
                                "the state is damaged or differs from the certified state; "
                                "moved it to %s and rebuilding it",
                                aside.text);
        replica_note(replica, STATUS_END);
    }
}

bool replica_check_state(struct replica *replica, enum status status)
{
    if (status == STATUS_OK || replica->failure != STATUS_OK) {
        return replica->failure == STATUS_OK;
    }
    if (status == STATUS_CORRUPT) {
        set_state_aside(replica);
    } else if (status == STATUS_UNAVAILABLE) {
        replica_note(replica, file_fail(replica->error, STATUS_IO,
                                        "the checkpoint in %s and a copy of it both refuse a "
                                        "write; nothing is lost; check the disk, and start again",
                                        replica_path(replica, STATE_DIRECTORY).text));
    } else {
        replica_note(replica,
                     file_fail(replica->error, status, "the checkpoint in %s: %s",
                               replica_path(replica, STATE_DIRECTORY).text, status_text(status)));
    }
    return false;
}

static bool open_state(struct replica *replica)
{
    struct kv_buffer bytes = {0};
    const enum status status = replica->application.ops->open(
        replica->application.state, replica_path(replica, STATE_DIRECTORY).text, &bytes);
    struct coder coder = {.rest = kv_buffer_slice(&bytes)};
    if (bytes.size > 0) {
        bft_code_certificate(&coder, &replica->saved);
    }
    if (status == STATUS_OK) {
        replica->on_disk = bytes.size > 0 ? REPLICA_DISK_CERTIFIED : REPLICA_DISK_EMPTY;
    }
    kv_buffer_close(&bytes);
    const bool is_unreadable = status == STATUS_OK && !coder_is_done(&coder);
    return replica_check_state(replica, is_unreadable ? STATUS_VERSION : status);
}

static enum status replay(struct replica *replica)
{
    struct log_record record;
    enum status status;
    uint64_t tag;
    while ((status = log_next(replica->log, &record, replica->error)) == STATUS_OK) {
        status = bft_replay(replica->core, record.payload, &tag);
        if (status != STATUS_OK) {
            return file_fail(
                replica->error, status,
                "the log in %s %s; replace this replica with 'kvctl service renew'",
                replica->settings->directory,
                status == STATUS_FOREIGN
                    ? "shows that the counter file is an old copy or another replica's, so "
                      "it must never sign"
                    : "contains an unreadable record");
        }
        note_record(replica, (struct segment){record.segment, tag});
    }
    if (status != STATUS_END) {
        return status;
    }
    const struct counter_request unfinished = bft_unfinished(replica->core);
    if (unfinished.kind == ATTESTATION_NONE) {
        return STATUS_OK;
    }
    if (!replica_sign(replica, unfinished, &(struct attestation){0})) {
        return replica->failure;
    }
    replica_journal_say(replica->application.journal,
                        "the trusted counter lacked the last request in the log, after a crash "
                        "or a rollback of its file; repeated that request");
    return STATUS_END;
}

enum status replica_recover(struct replica *replica, const struct counter_view *counter)
{
    const struct bft_settings settings = {replica->trust, BFT_WINDOW_MAX, BFT_CUT_ENTRIES};
    struct log_settings log = {.directory = replica->settings->directory, .node = {1}};
    struct bft_list first;
    coder_u64(&(struct coder){.rest = BFT_BYTES(counter->service)}, &log.cluster.value);
    if (!replica_check(replica, replica_read_list(replica, "list", &first, replica->error)) ||
        !replica_check(replica, log_open(&log, &replica->log, replica->error)) ||
        !open_state(replica)) {
        return replica->failure;
    }
    replica->given.path = replica_path(replica, "image.given");
    replica->taken.path = replica_path(replica, "image.taken");
    replica_drop_image(&replica->given);
    replica_drop_image(&replica->taken);
    replica->executed = replica->saved.at.index;
    replica->executed_list = replica->executed > 0 ? replica->saved.list : first;
    replica->core = bft_new(&settings, &first, counter,
                            replica->executed > 0 ? &replica->saved : NULL, replica->now);
    return replay(replica);
}

/* ---- The second thread. What a job reads does not change until the job has ended. ---- */

static void *work(void *job)
{
    struct replica *replica = job;
    const struct replica_application_ops *ops = replica->application.ops;
    void *state = replica->application.state;
    struct kv_buffer certificate = {0};
    replica->job_status = STATUS_OK;
    switch (replica->job) {
    case REPLICA_JOB_NONE:
        KV_UNREACHABLE();
    case REPLICA_JOB_WRITE:
        bft_code_certificate(CODER_TO(&certificate), &replica->saved);
        replica->job_status = ops->write(state, kv_buffer_slice(&certificate));
        break;
    case REPLICA_JOB_SWEEP:
        ops->sweep(replica->application.checkpoints);
        break;
    case REPLICA_JOB_PRUNE:
        log_sweep_run(replica->log);
        break;
    case REPLICA_JOB_DUMP:
        replica->job_status = ops->dump(state, replica->given.path.text, &replica->given.total);
        break;
    case REPLICA_JOB_PREPARE:
        bft_code_certificate(CODER_TO(&certificate), &replica->taken.certificate);
        replica->job_status =
            ops->prepare(state, replica->taken.path.text, kv_buffer_slice(&certificate),
                         replica->taken.certificate.state);
        break;
    }
    kv_buffer_close(&certificate);
    atomic_store(&replica->job_is_done, true);
    return NULL;
}

void replica_join_writer(struct replica *replica)
{
    if (replica->has_writer) {
        (void)pthread_join(replica->writer, NULL);
        replica->has_writer = false;
    }
}

void replica_start_job(struct replica *replica, enum replica_job job)
{
    KV_ASSERT(replica->job == REPLICA_JOB_NONE); /* [BR5] one job at a time */
    /* [BR2] A checkpoint needs a certified state and a synced log. */
    if (job == REPLICA_JOB_WRITE) {
        KV_ASSERT(replica->saved.at.index == replica->frozen);
        KV_ASSERT(BFT_SAME(replica->saved.state, replica->frozen_state));
        KV_ASSERT(!log_has_unsynced(replica->log));
    }
    replica->job = job;
    replica->has_writer = pthread_create(&replica->writer, NULL, work, replica) == 0;
    if (!replica->has_writer) {
        (void)work(replica);
    }
}

static bool thaw(struct replica *replica, bool written)
{
    const struct replica_application *application = &replica->application;
    KV_ASSERT(replica->job == REPLICA_JOB_NONE); /* [BR5] one job at a time */
    if (replica->frozen == 0) {
        return true;
    }
    replica->frozen = 0;
    return replica_check_state(replica, application->ops->thaw(application->checkpoints, written));
}

/* Compact the entries that a durable checkpoint covers, in memory and in the log. */
static void retire(struct replica *replica, const struct bft_certificate *saved)
{
    KV_ASSERT(replica->job == REPLICA_JOB_NONE); /* [BR5] one job at a time */
    KV_ASSERT(saved->at.index > replica->retired);
    struct segment *all = (void *)replica->segments.data;
    const size_t count = replica->segments.size / sizeof *all;
    size_t gone = 0;
    while (gone < count && all[gone].tag <= saved->at.index) {
        gone++;
    }
    const uint64_t first = gone < count ? all[gone].number : log_segment_now(replica->log);
    if (gone > 0) {
        replica->segments.size -= gone * sizeof *all;
        memmove(all, all + gone, replica->segments.size);
    }
    replica->retired = saved->at.index;
    (void)replica_step(replica, (struct bft_event){.kind = BFT_EVENT_SAVED, .certificate = saved});
    if (replica->given.certificate.at.index < replica->retired) {
        replica_drop_image(&replica->given);
    }
    if (replica->failure != STATUS_OK || first <= log_segment_first(replica->log)) {
        return;
    }
    replica_note(replica, log_give_up(replica->log, first, replica->error));
    if (replica->failure == STATUS_OK && log_sweep_begin(replica->log, /* spares */ 1)) {
        replica_start_job(replica, REPLICA_JOB_PRUNE);
    }
}

/* [bft.md, rule 19] A checkpoint of a new epoch must not reach the disk before the epoch
 * certificate, which slower replicas may still need. */
static bool sync_records(struct replica *replica)
{
    return replica_check(replica, log_sync(replica->log, replica->error));
}

static void install_snapshot(struct replica *replica, const char *sender)
{
    if (!sync_records(replica) || !thaw(replica, /* written */ false)) {
        return;
    }
    if (!replica_check_state(replica,
                             replica->application.ops->adopt(replica->application.state))) {
        return;
    }
    replica->on_disk = REPLICA_DISK_CERTIFIED;
    replica->saved = replica->taken.certificate;
    replica->executed = replica->saved.at.index;
    replica->executed_list = replica->saved.list;
    replica->cut = BFT_CUT_NONE;
    replica->follows_snapshot = true;
    replica_drop_open(replica);
    replica_drop_requests(replica); /* The skipped entries may have them. Their senders repeat. */
    replica_journal_say(replica->application.journal,
                        "installed the snapshot at index %" PRIu64 " from %s", replica->executed,
                        sender);
    retire(replica, &replica->saved);
}

static void on_prepared(struct replica *replica)
{
    const char *sender = replica->list.replicas[replica->giver].place;
    if (replica->job_status == STATUS_CORRUPT) {
        replica_journal_problem(replica->application.journal, PROBLEM_REPLICAS_DIFFER,
                                "the snapshot from %s differs from the certified state; asking "
                                "another replica",
                                sender);
    } else if (replica_check_state(replica, replica->job_status) &&
               bft_may_adopt(replica->core, &replica->taken.certificate)) {
        install_snapshot(replica, sender);
    }
    replica_drop_image(&replica->taken);
}

static void on_job_done(struct replica *replica)
{
    const enum replica_job job = replica->job;
    replica->job = REPLICA_JOB_NONE;
    switch (job) {
    case REPLICA_JOB_NONE:
    case REPLICA_JOB_SWEEP:
        break;
    case REPLICA_JOB_WRITE:
        if (replica_check_state(replica, replica->job_status) &&
            thaw(replica, /* written */ true)) {
            replica->on_disk = REPLICA_DISK_CERTIFIED;
            replica_start_job(replica, REPLICA_JOB_SWEEP);
        }
        break;
    case REPLICA_JOB_PRUNE:
        replica_note(replica, log_sweep_end(replica->log, replica->error));
        break;
    case REPLICA_JOB_DUMP:
        if (replica->job_status == STATUS_NO_SPACE) {
            replica_journal_say(
                replica->application.journal,
                "not enough disk space for the snapshot that another replica requested");
        } else if (replica_check_state(replica, replica->job_status)) {
            replica->given.certificate = replica->saved;
        }
        break;
    case REPLICA_JOB_PREPARE:
        on_prepared(replica);
        break;
    }
}

static void maybe_write(struct replica *replica)
{
    if (replica->frozen == 0 || replica->job != REPLICA_JOB_NONE) {
        return;
    }
    const struct bft_certificate *certificate = bft_certificate_at(replica->core, replica->frozen);
    if (certificate == NULL || !sync_records(replica)) {
        return;
    }
    if (!BFT_SAME(certificate->state, replica->frozen_state)) {
        set_state_aside(replica);
        return;
    }
    replica->saved = *certificate;
    replica_start_job(replica, REPLICA_JOB_WRITE);
}

/* [bft.md, rule 12] The time of a transfer grows with the state, so the entries beyond
 * REPLICA_LOG_BYTES may take as much memory as the state has bytes. */
bool replica_keeps_too_much(const struct replica *replica)
{
    const struct bft_status status = bft_status(replica->core);
    if (status.log_bytes <= REPLICA_LOG_BYTES) {
        return false;
    }
    const uint64_t bytes = status.log_bytes - REPLICA_LOG_BYTES;
    const uint64_t entries = status.log_entries * bytes / status.log_bytes;
    return bytes + entries * sizeof(struct bft_entry) > replica->saved.state.bytes;
}

void replica_disk_iterate(struct replica *replica)
{
    if (replica->job != REPLICA_JOB_NONE && atomic_exchange(&replica->job_is_done, false)) {
        replica_join_writer(replica);
        on_job_done(replica);
    }
    if (replica->job != REPLICA_JOB_NONE || replica->failure != STATUS_OK) {
        return;
    }
    /* A replica that is catching up will need the entries after its snapshot. */
    const bool due = kv_instant_reached(replica->retire_at, replica->now) &&
                     kv_instant_reached(replica->given.busy_until, replica->now);
    if (replica->saved.at.index > replica->retired && replica_keeps_too_much(replica)) {
        retire(replica, &replica->saved);
    } else if (replica->retiring.at.index > replica->retired && due) {
        retire(replica, &replica->retiring);
    } else if (replica->retiring.at.index <= replica->retired &&
               replica->saved.at.index > replica->retired) {
        replica->retiring = replica->saved;
        replica->retire_at = kv_instant_add(replica->now, RETIRE_US);
    }
    maybe_write(replica);
}

/* False: execution has to wait, because others need a checkpoint of exactly this state and the
 * second thread is busy. */
static bool maybe_freeze(struct replica *replica)
{
    const bool writes = replica->job != REPLICA_JOB_NONE;
    if (replica->cut == BFT_CUT_NEEDED && writes) {
        return false;
    }
    if (replica->cut != BFT_CUT_NONE && !writes && thaw(replica, /* written */ false)) {
        replica->frozen = replica->executed;
        replica->frozen_state = replica->application.ops->freeze(replica->application.state);
        (void)replica_step(replica, (struct bft_event){.kind = BFT_EVENT_STATE,
                                                       .index = replica->frozen,
                                                       .state = replica->frozen_state});
    }
    replica->cut = BFT_CUT_NONE;
    return true;
}

bool replica_deliver(struct replica *replica)
{
    const uint64_t before = replica->executed;
    if (replica->open.hold != BFT_HOLD_NONE) {
        replica_finish(replica);
    }
    while (replica->failure == STATUS_OK && replica->open.hold == BFT_HOLD_NONE &&
           maybe_freeze(replica) && replica->executed - before < ITERATION_ENTRIES_MAX) {
        const struct bft_entry *entry = bft_entry_at(replica->core, replica->executed + 1);
        maybe_write(replica);
        if (replica->failure != STATUS_OK || entry == NULL) {
            break;
        }
        replica->cut = entry->cut;
        replica_execute(replica, entry);
    }
    return replica->executed > before;
}
