/* SPDX-License-Identifier: Apache-2.0 */
/* member_disk: log and checkpoints [rules 12, 13].
 *
 *   cut -> freeze -> CHECK -> certificate -> write -> thaw -> sweep ... retire -> prune
 *
 * A state is written only when it is certified. So a replica's one checkpoint is correct, and can always be sent to others. */
#include "multicast/bft/member/member_internal.h"

#define STATE_DIRECTORY "state"

/* Entries are kept this long after their checkpoint, so that a replica that lags a little needs no snapshot. */
#define RETIRE_US 3000000

/* Entries executed in one turn, so that a replica that catches up keeps receiving. */
#define TURN_ENTRIES_MAX SEALED_WINDOW_MAX

/* The highest tag among the records in a segment of the log, or at the start of the next one. */
struct segment {
    uint64_t number, tag;
};

static void note_record(struct member *member, struct segment segment)
{
    struct segment *all = (void *)member->segments.data;
    const size_t count = member->segments.size / sizeof segment;
    if (count == 0 || all[count - 1].number != segment.number) {
        kv_buffer_append(&member->segments, &segment, sizeof segment);
    } else if (segment.tag > all[count - 1].tag) {
        all[count - 1] = segment;
    }
}

void member_append(struct member *member, kv_slice records)
{
    struct sealed_item item;
    while (member->failure == STATUS_OK && sealed_next_item(&records, &item)) {
        note_record(member, (struct segment){log_segment_now(member->log), item.tag});
        const enum status status = log_append(
            member->log, &(struct log_record){.kind = LOG_RECORD_ENTRY, .payload = item.bytes});
        if (status != STATUS_OK) {
            member_note(member, file_fail(member->error, status, "the log in %s: %s",
                                          member->settings->directory, status_text(status)));
        }
    }
}

/* [rule 13] The log and the counter are kept. */
static void set_state_aside(struct member *member)
{
    const struct file_path state = member_path(member, STATE_DIRECTORY);
    const struct file_path aside = member_path(member, STATE_DIRECTORY ".wrong");
    file_remove_tree(aside.text);
    if (member_check(member, file_rename(NULL, state.text, aside.text, member->error))) {
        member_journal_problem(member->application.journal, PROBLEM_DATA_SUSPECT,
                               "the state is damaged or differs from the certified state; "
                               "moved it to %s and rebuilding it",
                               aside.text);
        member_note(member, STATUS_END);
    }
}

bool member_check_state(struct member *member, enum status status)
{
    if (status == STATUS_OK || member->failure != STATUS_OK) {
        return member->failure == STATUS_OK;
    }
    if (status == STATUS_CORRUPT) {
        set_state_aside(member);
    } else {
        member_note(member,
                    file_fail(member->error, status, "the checkpoint in %s: %s",
                              member_path(member, STATE_DIRECTORY).text, status_text(status)));
    }
    return false;
}

static bool open_state(struct member *member)
{
    struct kv_buffer bytes = {0};
    const enum status status = member->application.ops->open(
        member->application.state, member_path(member, STATE_DIRECTORY).text, &bytes);
    struct coder coder = {.rest = kv_buffer_slice(&bytes)};
    if (bytes.size > 0) {
        sealed_code_certificate(&coder, &member->saved);
    }
    kv_buffer_close(&bytes);
    const bool is_unreadable = status == STATUS_OK && !coder_is_done(&coder);
    return member_check_state(member, is_unreadable ? STATUS_VERSION : status);
}

static enum status replay(struct member *member)
{
    struct log_record record;
    enum status status;
    uint64_t tag;
    while ((status = log_next(member->log, &record, member->error)) == STATUS_OK) {
        status = sealed_replay(member->core, record.payload, &tag);
        if (status != STATUS_OK) {
            return file_fail(
                member->error, status,
                "the log in %s %s; replace this replica with 'kvctl service renew'",
                member->settings->directory,
                status == STATUS_FOREIGN
                    ? "shows that the counter file is an old copy or another replica's, so "
                      "it must never sign"
                    : "contains an unreadable record");
        }
        note_record(member, (struct segment){record.segment, tag});
    }
    if (status != STATUS_END) {
        return status;
    }
    const struct counter_request unfinished = sealed_unfinished(member->core);
    if (unfinished.kind == SEAL_NONE) {
        return STATUS_OK;
    }
    if (!member_sign(member, unfinished, &(struct seal){0})) {
        return member->failure;
    }
    member_journal_say(member->application.journal,
                       "the trusted counter lacked the last request in the log, after a crash "
                       "or a rollback of its file; repeated that request");
    return STATUS_END;
}

enum status member_recover(struct member *member, const struct counter_view *counter)
{
    const struct sealed_settings settings = {member->trust, SEALED_WINDOW_MAX, SEALED_CUT_ENTRIES};
    struct log_settings log = {.directory = member->settings->directory, .node = {1}};
    struct sealed_list first;
    coder_u64(&(struct coder){.rest = SEAL_BYTES(counter->service)}, &log.cluster.value);
    if (!member_check(member, member_read_list(member, "list", &first, member->error)) ||
        !member_check(member, log_open(&log, &member->log, member->error)) || !open_state(member)) {
        return member->failure;
    }
    member->given.path = member_path(member, "image.given");
    member->taken.path = member_path(member, "image.taken");
    member_drop_image(&member->given);
    member_drop_image(&member->taken);
    member->executed = member->saved.at.index;
    member->executed_list = member->executed > 0 ? member->saved.list : first;
    member->core = sealed_new(&settings, &first, counter,
                              member->executed > 0 ? &member->saved : NULL, member->now);
    return replay(member);
}

/* ---- The second thread. What a job reads does not change until the job has ended. ---- */

static void work(void *job)
{
    struct member *member = job;
    const struct member_application_ops *ops = member->application.ops;
    void *state = member->application.state;
    struct kv_buffer certificate = {0};
    member->job_status = STATUS_OK;
    switch (member->job) {
    case MEMBER_JOB_NONE:
        KV_UNREACHABLE();
    case MEMBER_JOB_WRITE:
        sealed_code_certificate(CODER_TO(&certificate), &member->saved);
        member->job_status = ops->write(state, kv_buffer_slice(&certificate));
        break;
    case MEMBER_JOB_SWEEP:
        ops->sweep(member->application.checkpoints);
        break;
    case MEMBER_JOB_PRUNE:
        log_sweep_run(member->log);
        break;
    case MEMBER_JOB_DUMP:
        member->job_status = ops->dump(state, member->given.path.text, &member->given.total);
        break;
    case MEMBER_JOB_PREPARE:
        sealed_code_certificate(CODER_TO(&certificate), &member->taken.certificate);
        member->job_status =
            ops->prepare(state, member->taken.path.text, kv_buffer_slice(&certificate),
                         member->taken.certificate.state);
        break;
    }
    kv_buffer_close(&certificate);
}

static void drop(void *job)
{
    (void)job; /* the job is the replica itself, which destroy() frees */
}

void member_start_job(struct member *member, enum member_job job)
{
    KV_ASSERT(member->job == MEMBER_JOB_NONE); /* B5 */
    if (job == MEMBER_JOB_WRITE) {             /* B2 */
        KV_ASSERT(member->saved.at.index == member->frozen);
        KV_ASSERT(SEAL_SAME(member->saved.state, member->frozen_state));
        KV_ASSERT(!log_has_unsynced(member->log));
    }
    member->job = job;
    node_workers_add(member->writer,
                     &(struct node_work){.work = work, .drop = drop, .job = member});
    node_workers_flush(member->writer);
}

static bool thaw(struct member *member, bool written)
{
    const struct member_application *application = &member->application;
    KV_ASSERT(member->job == MEMBER_JOB_NONE); /* B5 */
    if (member->frozen == 0) {
        return true;
    }
    member->frozen = 0;
    return member_check_state(member, application->ops->thaw(application->checkpoints, written));
}

/* Compact the entries that a durable checkpoint covers, in memory and in the log. */
static void retire(struct member *member, const struct sealed_certificate *saved)
{
    KV_ASSERT(member->job == MEMBER_JOB_NONE); /* B5 */
    KV_ASSERT(saved->at.index > member->retired);
    struct segment *all = (void *)member->segments.data;
    const size_t count = member->segments.size / sizeof *all;
    size_t gone = 0;
    while (gone < count && all[gone].tag <= saved->at.index) {
        gone++;
    }
    const uint64_t first = gone < count ? all[gone].number : log_segment_now(member->log);
    if (gone > 0) {
        member->segments.size -= gone * sizeof *all;
        memmove(all, all + gone, member->segments.size);
    }
    member->retired = saved->at.index;
    (void)member_step(member,
                      (struct sealed_event){.kind = SEALED_EVENT_SAVED, .certificate = saved});
    if (member->given.certificate.at.index < member->retired) {
        member_drop_image(&member->given);
    }
    if (member->failure != STATUS_OK || first <= log_segment_first(member->log)) {
        return;
    }
    member_note(member, log_give_up(member->log, first, member->error));
    if (member->failure == STATUS_OK && log_sweep_begin(member->log, /* spares */ 1)) {
        member_start_job(member, MEMBER_JOB_PRUNE);
    }
}

/* [rule 19] A checkpoint of a new epoch must not reach the disk before the epoch certificate, which slower replicas may still need. */
static bool sync_records(struct member *member)
{
    return member_check(member, log_sync(member->log, member->error));
}

static void install_snapshot(struct member *member, const char *sender)
{
    if (!sync_records(member) || !thaw(member, /* written */ false)) {
        return;
    }
    if (!member_check_state(member, member->application.ops->adopt(member->application.state))) {
        return;
    }
    member->saved = member->taken.certificate;
    member->executed = member->saved.at.index;
    member->executed_list = member->saved.list;
    member->cut = SEALED_CUT_NONE;
    member_drop_open(member);
    member_journal_say(member->application.journal,
                       "installed the snapshot at index %" PRIu64 " from %s", member->executed,
                       sender);
    retire(member, &member->saved);
}

static void on_prepared(struct member *member)
{
    const char *sender = member->list.members[member->giver].place;
    if (member->job_status == STATUS_CORRUPT) {
        member_journal_problem(member->application.journal, PROBLEM_REPLICAS_DIFFER,
                               "the snapshot from %s differs from the certified state; asking "
                               "another replica",
                               sender);
    } else if (member_check_state(member, member->job_status) &&
               sealed_may_adopt(member->core, &member->taken.certificate)) {
        install_snapshot(member, sender);
    }
    member_drop_image(&member->taken);
}

static void on_job_done(struct member *member)
{
    const enum member_job job = member->job;
    member->job = MEMBER_JOB_NONE;
    switch (job) {
    case MEMBER_JOB_NONE:
    case MEMBER_JOB_SWEEP:
        break;
    case MEMBER_JOB_WRITE:
        if (member_check_state(member, member->job_status) && thaw(member, /* written */ true)) {
            member_start_job(member, MEMBER_JOB_SWEEP);
        }
        break;
    case MEMBER_JOB_PRUNE:
        member_note(member, log_sweep_end(member->log, member->error));
        break;
    case MEMBER_JOB_DUMP:
        if (member->job_status == STATUS_NO_SPACE) {
            member_journal_say(
                member->application.journal,
                "not enough disk space for the snapshot that another replica requested");
        } else if (member_check_state(member, member->job_status)) {
            member->given.certificate = member->saved;
        }
        break;
    case MEMBER_JOB_PREPARE:
        on_prepared(member);
        break;
    }
}

static void maybe_write(struct member *member)
{
    if (member->frozen == 0 || member->job != MEMBER_JOB_NONE) {
        return;
    }
    const struct sealed_certificate *certificate =
        sealed_certificate_at(member->core, member->frozen);
    if (certificate == NULL || !sync_records(member)) {
        return;
    }
    if (!SEAL_SAME(certificate->state, member->frozen_state)) {
        set_state_aside(member);
        return;
    }
    member->saved = *certificate;
    member_start_job(member, MEMBER_JOB_WRITE);
}

void member_disk_turn(struct member *member)
{
    struct node_work done;
    if (member->job != MEMBER_JOB_NONE && node_workers_take(member->writer, &done)) {
        on_job_done(member);
    }
    if (member->job != MEMBER_JOB_NONE || member->failure != STATUS_OK) {
        return;
    }
    /* A replica that is receiving our snapshot will need the entries after it. */
    const bool due = kv_instant_reached(member->retire_at, member->now) &&
                     kv_instant_reached(member->given.busy_until, member->now);
    if (member->saved.at.index > member->retired &&
        sealed_status(member->core).log_bytes > MEMBER_LOG_BYTES) {
        retire(member, &member->saved);
    } else if (member->retiring.at.index > member->retired && due) {
        retire(member, &member->retiring);
    } else if (member->retiring.at.index <= member->retired &&
               member->saved.at.index > member->retired) {
        member->retiring = member->saved;
        member->retire_at = kv_instant_add(member->now, RETIRE_US);
    }
    maybe_write(member);
}

/* False: execution has to wait, because others need a checkpoint of exactly this state and the second thread is busy. */
static bool maybe_freeze(struct member *member)
{
    const bool writes = member->job != MEMBER_JOB_NONE;
    if (member->cut == SEALED_CUT_NEEDED && writes) {
        return false;
    }
    if (member->cut != SEALED_CUT_NONE && !writes && thaw(member, /* written */ false)) {
        member->frozen = member->executed;
        member->frozen_state = member->application.ops->freeze(member->application.state);
        (void)member_step(member, (struct sealed_event){.kind = SEALED_EVENT_STATE,
                                                        .index = member->frozen,
                                                        .state = member->frozen_state});
    }
    member->cut = SEALED_CUT_NONE;
    return true;
}

bool member_deliver(struct member *member)
{
    const uint64_t before = member->executed;
    if (member->open.hold != SEALED_HOLD_NONE) {
        member_finish(member);
    }
    while (member->failure == STATUS_OK && member->open.hold == SEALED_HOLD_NONE &&
           maybe_freeze(member) && member->executed - before < TURN_ENTRIES_MAX) {
        const struct sealed_entry *entry = sealed_entry_at(member->core, member->executed + 1);
        maybe_write(member);
        if (member->failure != STATUS_OK || entry == NULL) {
            break;
        }
        member->cut = entry->cut;
        member_execute(member, entry);
    }
    return member->executed > before;
}
