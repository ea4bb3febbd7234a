/* SPDX-License-Identifier: Apache-2.0 */
/* kvd-liar: `kvd member` as an attacker would change it, for tests only. It is honest until a file
 * in its working directory says:
 *
 *   lie-answers   reads find nothing, and its counter attests that
 *   lie-logs      each other replica gets other entries
 *   lie-replies   answers are changed after their attestations
 *   lie-silence   nothing leaves
 *   lie-state     writes are stored with another value
 *   lie-images    its first snapshot is given under each new certificate
 *   lie-entries   it gives no entries to a replica that is behind
 *   lie-pieces    it gives no snapshot
 *   lie-slow      as leader it delays each packet by 300 ms
 *   lie-shares    its parts of threshold signatures are wrong
 *   lie-time      it votes for ticks at once, a year ahead
 *   lie-plans     as leader it proposes the mode `verify` */
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include "multicast/bft/replica/replica_internal.h"
#include "multicast/net/link.h"
#include "oracle/kvd/bft/bft_store_internal.h"
#include "partition/calls/calls_probe.h"

bool __real_link_send(struct link *link, enum net_priority priority, kv_slice frame);
bool __wrap_link_send(struct link *link, enum net_priority priority, kv_slice frame);
kv_slice __real_engine_read(struct engine *engine, kv_slice bytes);
kv_slice __wrap_engine_read(struct engine *engine, kv_slice bytes);
void __real_store_put(struct store *store, kv_slice key, kv_slice value, kv_timestamp version);
void __wrap_store_put(struct store *store, kv_slice key, kv_slice value, kv_timestamp version);

void __real_replica_maybe_propose(struct replica *replica);
void __wrap_replica_maybe_propose(struct replica *replica);
void __real_replica_maybe_vote(struct replica *replica);
void __wrap_replica_maybe_vote(struct replica *replica);
bft_digest __real_bft_vote_pack(struct bft_vote vote);
bft_digest __wrap_bft_vote_pack(struct bft_vote vote);
void __real_bft_store_plan(void *state, struct kv_buffer *ret);
void __wrap_bft_store_plan(void *state, struct kv_buffer *ret);

static bool lies(const char *how)
{
    return access(how, F_OK) == 0;
}

/* Packets that have not waited long enough are hidden from the honest code. */
void __wrap_replica_maybe_propose(struct replica *replica)
{
    struct replica_requests young = TAILQ_HEAD_INITIALIZER(young);
    struct replica_request *last;
    while (lies("lie-slow") && (last = TAILQ_LAST(&replica->requests, replica_requests)) != NULL &&
           replica->now.us - last->came.us < 300000) {
        TAILQ_REMOVE(&replica->requests, last, link);
        TAILQ_INSERT_HEAD(&young, last, link);
    }
    __real_replica_maybe_propose(replica);
    TAILQ_CONCAT(&replica->requests, &young, link);
}

void __wrap_replica_maybe_vote(struct replica *replica)
{
    __real_replica_maybe_vote(replica);
    if (replica->vote_at.us != KV_INSTANT_NEVER.us && lies("lie-time")) {
        replica->vote_at = kv_instant_min(replica->vote_at, kv_instant_add(replica->now, 20000));
    }
}

bft_digest __wrap_bft_vote_pack(struct bft_vote vote)
{
    vote.unix_us += lies("lie-time") ? UINT64_C(365) * 86400 * 1000000 : 0;
    return __real_bft_vote_pack(vote);
}

void __wrap_bft_store_plan(void *state, struct kv_buffer *ret)
{
    if (lies("lie-plans")) {
        wire_plan_encode(
            &(struct wire_plan){.mode = TURNS_VERIFY, .width = 8, .count = 1, .spares_all = true},
            ret);
    } else {
        __real_bft_store_plan(state, ret);
    }
}

kv_slice __wrap_engine_read(struct engine *engine, kv_slice bytes)
{
    static struct wire_answer nothing = {.verdict = WIRE_VERDICT_NOT_FOUND};
    static struct kv_buffer encoded;
    kv_buffer_clear(&encoded);
    wire_answer_encode(&nothing, &encoded);
    return lies("lie-answers") ? kv_buffer_slice(&encoded) : __real_engine_read(engine, bytes);
}

void __wrap_store_put(struct store *store, kv_slice key, kv_slice value, kv_timestamp version)
{
    __real_store_put(store, key, lies("lie-state") ? kv_slice_of_text("666") : value, version);
}

/* The last digit of the bytes becomes another one: a value, where there is one. */
static void change(kv_slice *bytes, uint32_t by, struct kv_buffer *copy)
{
    size_t at = bytes->size;
    kv_buffer_append(copy, bytes->data, bytes->size);
    while (at > 1 && (copy->data[at - 1] < '0' || copy->data[at - 1] > '9')) {
        at--;
    }
    if (at > 0) {
        copy->data[at - 1] ^= (uint8_t)by;
    }
    *bytes = kv_buffer_slice(copy);
}

bool __wrap_link_send(struct link *link, enum net_priority priority, kv_slice frame)
{
    static struct kv_buffer first_image;
    struct kv_buffer copy = {0}, forged = {0};
    struct bft_message message;
    uint32_t slot = 0;
    (void)link_is_made(link, &slot);
    if (lies("lie-silence") || !bft_decode(frame, &message) ||
        (message.kind == BFT_GIVE && (lies("lie-logs") || lies("lie-entries"))) ||
        (message.kind == BFT_PIECE && lies("lie-pieces"))) {
        return true;
    }
    if (message.kind == BFT_REPLY && lies("lie-replies")) {
        change(&message.reply.answers, 1, &copy);
    } else if (message.kind == BFT_ENTRIES && lies("lie-logs")) {
        change(&message.entries.blocks.at[0].body, slot % 2, &copy);
    } else if (message.kind == BFT_SHARE && lies("lie-shares")) {
        message.share.answer.part.bytes[0] ^= 1;
    } else if (message.kind == BFT_PIECE && lies("lie-images")) {
        kv_buffer_append(&first_image, message.piece.bytes.data,
                         first_image.size == 0 ? message.piece.bytes.size : 0);
        message.piece.bytes = kv_buffer_slice(&first_image);
        message.piece.total = first_image.size;
    }
    bft_encode(&message, &forged);
    const bool sent = __real_link_send(link, priority, kv_buffer_slice(&forged));
    kv_buffer_close(&copy);
    kv_buffer_close(&forged);
    return sent;
}

static void report(const char *line, void *unused)
{
    (void)unused;
    if (strstr(line, "rebuilding it") != NULL) {
        (void)unlink("lie-state"); /* the simulated fault is transient */
    }
    fprintf(stderr, "%s\n", line);
}

int main(int argc, char **argv)
{
    signal(SIGPIPE, SIG_IGN);
    if (argc == 4 && strcmp(argv[2], CALLS_PROBE_OPTION) == 0) {
        calls_probe_main(argv[3]);
    }
    if (argc == 4) { /* replica --load FILE */
        const char *why = bft_store_try_module(argv[3]);
        puts(why != NULL ? why : "ok");
        return why != NULL;
    }
    return argc >= 5 &&
           bft_store_run(&(struct replica_settings){argv[2], argv[3], argv[4], argv[5], -1, report,
                                                    NULL, NULL}) != STATUS_OK;
}
