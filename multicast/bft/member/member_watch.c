/* SPDX-License-Identifier: Apache-2.0 */
/* member_watch: what a replica does by its own clock. It votes for ticks, times its leader, reloads
 * its certificate, and publishes its figures [rules 26 to 28]. */
#include "multicast/base/clock.h"
#include "multicast/bft/member/member_internal.h"

/* Between two copies of the figures; between two questions to the peers; until a silent peer counts
 * as unreachable. */
#define WATCH_US  200000
#define PING_US   1000000
#define SILENT_US 3000000

/* Entries that a ready replica may be behind: some seconds of a busy service. */
#define LAG_MAX 1024

void member_note_answered(struct member *member, struct member_stopwatch forwarded)
{
    if (forwarded.began.us == 0 || forwarded.began.us < member->term_began.us ||
        !member_has_settings(member)) {
        return;
    }
    const kv_instant now = {kv_monotonic_us()};
    const uint64_t waited_us = now.us - forwarded.began.us;
    const uint64_t rest_us = member->rest_us - forwarded.rest_us;
    const struct sealed_sample sample = {waited_us, waited_us > rest_us ? waited_us - rest_us : 0,
                                         member_shared(member)->policy.delay_ms * UINT64_C(1000)};
    const bool was_slow = sealed_pace_is_slow(&member->pace);
    if (sealed_pace_note_sample(&member->pace, now, sample)) {
        member->figures.late_packets_total++;
    }
    if (!was_slow && sealed_pace_is_slow(&member->pace)) {
        member_journal_say(
            member->application.journal,
            "the leader %s keeps delaying commands, the last one by %" PRIu64
            " ms; asking for another leader",
            member->list.members[sealed_leader_of(&member->list, member->term)].place,
            waited_us / 1000);
    }
}

static void vote(struct member *member)
{
    struct sealed_packet packet = {.key = member->key,
                                   .instance = sealed_vote_pack((struct sealed_vote){
                                       member->list.era, member->ticks, kv_unix_us()})};
    const struct seal_mark mark = sealed_vote_mark(member->trust.crypto, packet.instance);
    struct kv_buffer bytes = {0};
    struct seal seal;
    if (member_sign(member, (struct counter_request){SEAL_REPORT, mark}, &seal)) {
        packet.signature = seal.signature;
        sealed_code_packet(CODER_TO(&bytes), &packet);
        member_hold(member, kv_buffer_slice(&bytes), /* route */ 0, /* pass_after_us */ 0);
        kv_buffer_close(&bytes);
    }
}

/* [rule 28] The clock is read here, because member->now may be from before the last tick. */
void member_maybe_vote(struct member *member)
{
    const uint64_t ticks = member_shared(member)->clock.ticks;
    const kv_instant now = {kv_monotonic_us()};
    const enum sealed_hold hold = member->open.hold;
    if (!sealed_status(member->core).serves || hold > SEALED_HOLD_RUNNING ||
        (hold == SEALED_HOLD_NONE &&
         !member->application.ops->needs_time(member->application.state))) {
        member->vote_at = KV_INSTANT_NEVER;
        return;
    }
    if (ticks != member->ticks || member->vote_at.us == KV_INSTANT_NEVER.us) {
        member->ticks = ticks;
        member->vote_at = kv_instant_add(now, SEALED_TICK_US);
    } else if (kv_instant_reached(member->vote_at, now)) {
        member->vote_at = kv_instant_add(now, SEALED_TICK_US); /* in case this vote is lost */
        vote(member);
    }
}

static const char *why_unready(const struct member *member, const struct sealed_status *status)
{
    const struct member_figures *figures = &member->figures;
    if (!status->serves) {
        return "not a member of the current epoch";
    }
    if (figures->peers_unreachable > member->list.faults) {
        return "no quorum has answered for 3 s";
    }
    if (!status->started) {
        return "the replicas are choosing a leader";
    }
    if (figures->stalled != 0) {
        return "a crashing or missing procedure stops execution";
    }
    return figures->commit_index > member->executed + LAG_MAX ? "execution is far behind" : NULL;
}

static void publish(struct member *member)
{
    const struct sealed_status status = sealed_status(member->core);
    struct member_figures *figures = &member->figures;
    figures->epoch = member->list.era;
    figures->voter = status.serves;
    figures->leader = status.serves && sealed_leader_of(&member->list, status.term) == status.self;
    figures->peers_unreachable = 0;
    for (uint32_t i = 0; i < member->list.count; i++) {
        const bool is_silent =
            member->heard[i].us == 0 || member->now.us - member->heard[i].us > SILENT_US;
        if (i != status.self && is_silent) {
            figures->peers_unreachable++;
        }
    }
    figures->commit_index = status.commit > status.certified ? status.commit : status.certified;
    figures->executed_index = member->executed;
    figures->certified_index = status.certified;
    figures->log_bytes = status.log_bytes;
    figures->queued_packets = member->request_count;
    figures->queued_bytes = member->request_bytes;
    figures->accused_replicas = (uint64_t)__builtin_popcount(member->accused);
    figures->alarms_total = member->application.journal->alarms;
    figures->stalled = member->open.hold > SEALED_HOLD_RUNNING;
    figures->settings_serial = member_shared(member)->policy.serial;
    figures->ticks_total = member_shared(member)->clock.ticks;
    figures->membership_expiry_timestamp_seconds = member->list.ends_s;
    figures->unready = why_unready(member, &status);
    member->application.ops->count(member->application.state, figures);
    member->monitor = member->settings->publish(figures, member->settings->context);
}

void member_watch_turn(struct member *member)
{
    struct file_error error;
    if (!kv_instant_reached(member->watch_at, member->now)) {
        return;
    }
    member->watch_at = kv_instant_add(member->now, WATCH_US);
    if (member_secure(member, &error) != STATUS_OK) {
        member_journal_say(member->application.journal, "keeping the previous certificate: %s",
                           error.text);
    }
    if (member->settings->publish != NULL) {
        publish(member);
    }
    if (member->monitor[0] != '\0' && kv_instant_reached(member->ping_at, member->now)) {
        member->ping_at = kv_instant_add(member->now, PING_US);
        member_send(member, SEALED_TO_ALL, &(struct sealed_message){.kind = SEALED_ASK});
    }
}
