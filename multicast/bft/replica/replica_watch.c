/* SPDX-License-Identifier: Apache-2.0 */
/* replica_watch: what a replica does by its own clock. It votes for ticks, times its leader,
 * reloads its certificate, and publishes its figures [bft.md, rules 26 to 28]. */
#include "multicast/base/clock.h"
#include "multicast/bft/replica/replica_internal.h"

/* Between two copies of the figures; between two questions to the peers; until a silent peer counts
 * as unreachable. */
#define WATCH_US  200000
#define PING_US   1000000
#define SILENT_US 3000000

/* Entries that a ready replica may be behind: some seconds of a busy service. */
#define LAG_MAX 1024

void replica_note_answered(struct replica *replica, struct replica_stopwatch forwarded)
{
    if (forwarded.began.us == 0 || forwarded.began.us < replica->term_began.us ||
        !replica_has_settings(replica)) {
        return;
    }
    const kv_instant now = {kv_monotonic_us()};
    const uint64_t waited_us = now.us - forwarded.began.us;
    const uint64_t rest_us = replica->rest_us - forwarded.rest_us;
    const struct bft_sample sample = {waited_us, waited_us > rest_us ? waited_us - rest_us : 0,
                                      replica_shared(replica)->policy.delay_ms * UINT64_C(1000)};
    const bool was_slow = bft_pace_is_slow(&replica->pace);
    if (bft_pace_note_sample(&replica->pace, now, sample)) {
        replica->figures.late_packets_total++;
    }
    if (!was_slow && bft_pace_is_slow(&replica->pace)) {
        replica_journal_say(
            replica->application.journal,
            "the leader %s keeps delaying commands, the last one by %" PRIu64
            " ms; asking for another leader",
            replica->list.replicas[bft_leader_of(&replica->list, replica->term)].place,
            waited_us / 1000);
    }
}

static void vote(struct replica *replica)
{
    struct bft_packet packet = {.key = replica->key,
                                .instance = bft_vote_pack((struct bft_vote){
                                    replica->list.epoch, replica->ticks, kv_unix_us()})};
    const struct bft_position mark = bft_vote_mark(replica->trust.crypto, packet.instance);
    struct kv_buffer bytes = {0};
    struct attestation attestation;
    if (replica_sign(replica, (struct counter_request){ATTESTATION_REPORT, mark}, &attestation)) {
        packet.signature = attestation.signature;
        bft_code_packet(CODER_TO(&bytes), &packet);
        replica_hold(replica, kv_buffer_slice(&bytes), /* route */ 0, /* pass_after_us */ 0);
        kv_buffer_close(&bytes);
    }
}

/* [bft.md, rule 28] The clock is read here, because replica->now may be from before the last
 * tick. */
void replica_maybe_vote(struct replica *replica)
{
    const uint64_t ticks = replica_shared(replica)->clock.ticks;
    const kv_instant now = {kv_monotonic_us()};
    const enum bft_hold hold = replica->open.hold;
    if (!bft_status(replica->core).serves || hold > BFT_HOLD_RUNNING ||
        (hold == BFT_HOLD_NONE &&
         !replica->application.ops->needs_time(replica->application.state))) {
        replica->vote_at = KV_INSTANT_NEVER;
        return;
    }
    if (ticks != replica->ticks || replica->vote_at.us == KV_INSTANT_NEVER.us) {
        const bool is_next =
            ticks == replica->ticks + 1 && replica->vote_at.us != KV_INSTANT_NEVER.us;
        replica->vote_due_us = bft_vote_due_us(replica_shared(replica),
                                               is_next ? replica->vote_due_us : UINT64_MAX, now.us);
        replica->vote_at.us = replica->vote_due_us;
        replica->ticks = ticks;
    } else if (kv_instant_reached(replica->vote_at, now)) {
        replica->vote_at = kv_instant_add(now, BFT_TICK_US); /* in case this vote is lost */
        vote(replica);
    }
}

static const char *why_unready(const struct replica *replica, const struct bft_status *status)
{
    const struct replica_figures *figures = &replica->figures;
    if (status->wants_image) {
        return "it needs a snapshot from another replica";
    }
    if (!status->serves) {
        return "not a member of the current epoch";
    }
    if (figures->peers_unreachable > replica->list.faults) {
        return "no quorum has answered for 3 s";
    }
    if (!status->started) {
        return "the replicas are choosing a leader";
    }
    if (figures->stalled != 0) {
        return "a crashing or missing procedure stops execution";
    }
    return figures->commit_index > replica->executed + LAG_MAX ? "execution is far behind" : NULL;
}

static void publish(struct replica *replica)
{
    const struct bft_status status = bft_status(replica->core);
    struct replica_figures *figures = &replica->figures;
    figures->epoch = replica->list.epoch;
    figures->voter = status.serves;
    figures->leader = replica_leads(replica);
    figures->peers_unreachable = 0;
    for (uint32_t i = 0; i < replica->list.count; i++) {
        const bool is_silent =
            replica->heard[i].us == 0 || replica->now.us - replica->heard[i].us > SILENT_US;
        if (i != status.self && is_silent) {
            figures->peers_unreachable++;
        }
    }
    figures->commit_index = status.commit > status.certified ? status.commit : status.certified;
    figures->executed_index = replica->executed;
    figures->certified_index = status.certified;
    figures->log_bytes = status.log_bytes;
    figures->queued_packets = replica->request_count;
    figures->queued_bytes = replica->request_bytes;
    figures->accused_replicas = (uint64_t)__builtin_popcount(replica->accused);
    figures->alarms_total = replica->application.journal->alarms;
    figures->stalled = replica->open.hold > BFT_HOLD_RUNNING;
    figures->settings_serial = replica_shared(replica)->policy.serial;
    figures->ticks_total = replica_shared(replica)->clock.ticks;
    figures->membership_expiry_timestamp_seconds = replica->list.ends_s;
    figures->unready = why_unready(replica, &status);
    replica->application.ops->count(replica->application.state, figures);
    replica->monitor = replica->settings->publish(figures, replica->settings->context);
}

void replica_watch_iterate(struct replica *replica)
{
    struct file_error error;
    if (!kv_instant_reached(replica->watch_at, replica->now)) {
        return;
    }
    replica->watch_at = kv_instant_add(replica->now, WATCH_US);
    if (replica_secure(replica, &error) != STATUS_OK) {
        replica_journal_say(replica->application.journal, "keeping the previous certificate: %s",
                            error.text);
    }
    if (replica->settings->publish != NULL) {
        publish(replica);
    }
    if (kv_instant_reached(replica->ping_at, replica->now)) {
        replica->ping_at = kv_instant_add(replica->now, PING_US);
        replica_send(replica, BFT_TO_ALL, &(struct bft_message){.kind = BFT_ASK});
        replica_ask_to_keep_entries(replica);
        /* [bft.md, rule 43] No attestation syncs the last commit certificate of an idle service. */
        if (replica->failure == STATUS_OK && bft_status(replica->core).serves &&
            replica->request_count == 0) {
            replica_note(replica, log_sync(replica->log, replica->error));
        }
    }
}
