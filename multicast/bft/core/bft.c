/* SPDX-License-Identifier: Apache-2.0 */
/* bft: the core's entry point, and the order in which a replica does what is due. */
#include "multicast/bft/core/bft_internal.h"

/* Nobody sends entries to a learner, so it asks for them more often. The service waits for it when
 * its epoch begins. */
#define LEARNER_BEAT_US (BFT_BEAT_US / 4)

struct item_head {
    uint64_t tag, size;
};

size_t bft_item_begin(struct kv_buffer *items, uint64_t tag)
{
    kv_buffer_append(items, &(struct item_head){.tag = tag}, sizeof(struct item_head));
    return items->size;
}

void bft_item_end(struct kv_buffer *items, size_t begun)
{
    const uint64_t size = items->size - begun;
    memcpy(items->data + begun - sizeof size, &size, sizeof size);
}

bool bft_next_item(kv_slice *items, struct bft_item *ret)
{
    struct coder coder = {.rest = *items};
    struct item_head head;
    coder_raw(&coder, &head, sizeof head);
    *ret = (struct bft_item){head.tag, coder_take(&coder, head.size)};
    *items = coder.rest;
    return !coder.failed;
}

void bft_send(struct bft *bft, uint32_t to, const struct bft_message *message)
{
    if (to != bft->epoch.self) {
        const size_t begun = bft_item_begin(&bft->effects.sends, to);
        bft_encode(message, &bft->effects.sends);
        bft_item_end(&bft->effects.sends, begun);
    }
}

void bft_send_attestation(struct bft *bft, uint32_t to, enum bft_kind kind,
                          const struct attestation *attestation)
{
    if (attestation->kind != ATTESTATION_NONE) {
        bft_send(bft, to, &(struct bft_message){.kind = kind, .attestation = *attestation});
    }
}

void bft_ask(struct bft *bft, enum attestation_kind kind, struct bft_position mark)
{
    KV_ASSERT(bft->effects.request.kind == ATTESTATION_NONE);
    /* The promised term never falls. The counter's answer is an input, so this is asserted here. */
    KV_ASSERT(kind != ATTESTATION_PROMISE || mark.term >= bft->counter.promised);
    bft->effects.request = (struct counter_request){kind, mark};
    if (kind == ATTESTATION_PROMISE ? mark.term > bft->counter.promised
                                    : !attestation_is_note(kind)) {
        bft_write_request(bft); /* [bft.md, rule 15] the request changes the counter's state */
    }
}

bool bft_believes(const struct bft *bft, const struct attestation *attestation,
                  enum attestation_kind kind)
{
    return bft_is_attested(&bft->settings.trust, &bft->epoch.list, attestation, kind);
}

struct bft *bft_new(const struct bft_settings *settings, const struct bft_list *list,
                    const struct counter_view *counter, const struct bft_certificate *saved,
                    kv_instant now)
{
    KV_ASSERT(settings->window >= 1 && settings->window <= BFT_WINDOW_MAX);
    struct bft *bft = kv_alloc_zero(1, sizeof *bft + settings->window * sizeof *bft->votes);
    bft->settings = *settings;
    bft->counter = *counter;
    bft->now = bft->moved_at = now;
    bft_enter(bft, list, (struct bft_position){.term = bft_first_term(list->epoch)});
    bft->epoch.blank = list->epoch > 1;
    if (saved != NULL) {
        bft_take_saved(bft, saved);
        bft->has_unlogged_link = bft_link_of(bft, bft_epoch_of(saved->at.term)) != NULL;
    }
    return bft;
}

void bft_destroy(struct bft **bft)
{
    struct bft *gone = *bft;
    *bft = NULL;
    if (gone == NULL) {
        return;
    }
    gone->commit.index = UINT64_MAX;
    bft_drop_log(gone, UINT64_MAX);
    bft_sweep(gone, /* thorough */ false);
    kv_free(gone->log.at);
    kv_free(gone->tree.at);
    kv_buffer_close(&gone->effects.records);
    kv_buffer_close(&gone->effects.sends);
    kv_free(gone);
}

static void bft_on_message(struct bft *bft, const struct bft_message *message)
{
    switch (message->kind) {
#define X(NAME, name, number, form)                                                                \
    case BFT_##NAME:                                                                               \
        bft_on_##name(bft, message);                                                               \
        break;
        BFT_LOG_MESSAGES(X)
#undef X
        BFT_DRIVER_MESSAGES(BFT_CASE)
        BFT_CLIENT_MESSAGES(BFT_CASE)
        break;
    }
}

static void bft_on_signed(struct bft *bft, struct attestation attestation)
{
    attestation.replica = bft->epoch.self;
    switch (attestation.kind) {
    case ATTESTATION_PROMISE:
        bft_signed_promise(bft, &attestation);
        break;
    case ATTESTATION_LEAD:
    case ATTESTATION_APPEND:
    case ATTESTATION_ACCEPT:
        bft_signed_last(bft, &attestation);
        break;
    case ATTESTATION_SUSPECT:
        bft->epoch.wishes[attestation.replica] = attestation;
        bft_send_attestation(bft, BFT_TO_ALL, BFT_SUSPECT, &attestation);
        break;
    case ATTESTATION_CHOICE:
        bft->term.choice.attestation = attestation;
        bft_repeat_term(bft);
        break;
    case ATTESTATION_OPEN:
        bft->term.opens[attestation.replica] = attestation;
        bft_send_attestation(bft, bft_leader(bft), BFT_OPEN, &attestation);
        break;
    case ATTESTATION_CHECK:
        bft_count_check(bft, &attestation);
        bft_send_attestation(bft, BFT_TO_ALL, BFT_CHECK, &attestation);
        break;
    case ATTESTATION_NONE:
    case ATTESTATION_ANSWERS:
    case ATTESTATION_REPORT:
        KV_UNREACHABLE();
    }
}

static void bft_beat(struct bft *bft)
{
    const uint32_t asked = bft->beats++ % (bft->epoch.list.count + 1);
    bft->beat_at =
        kv_instant_add(bft->now, bft->epoch.self == BFT_NOBODY ? LEARNER_BEAT_US : BFT_BEAT_US);
    bft_sweep(bft, /* thorough */ true);
    bft_fetch_next(bft, asked);
    bft_fetch_missing(bft, asked);
    bft_repeat_epoch(bft);
    if (bft_serves(bft)) {
        bft_repeat_term(bft);
        bft_repeat_last(bft);
    }
}

static void bft_on_flush(struct bft *bft, kv_instant waiting_since)
{
    bft_maybe_pass(bft);
    if (kv_instant_reached(bft->beat_at, bft->now)) {
        bft_beat(bft);
    }
    if (bft_maybe_promise(bft) || !bft_serves(bft) || bft_maybe_check(bft) || bft->epoch.ended) {
        return;
    }
    const bool asked = bft_has_started(bft) ? bft_maybe_accept(bft) : bft_maybe_open(bft);
    if (!asked) {
        (void)bft_maybe_suspect(bft, waiting_since);
    }
}

const struct bft_effects *bft_step(struct bft *bft, const struct bft_event *event)
{
    struct bft_effects *effects = &bft->effects;
    const struct bft_position commit = bft->commit;
    KV_ASSERT(effects->request.kind ==
              (event->kind == BFT_EVENT_SIGNED ? event->attestation->kind : ATTESTATION_NONE));
    kv_buffer_clear(&effects->records);
    kv_buffer_clear(&effects->sends);
    effects->request.kind = ATTESTATION_NONE;
    bft->now = event->now;
    if (bft->has_unlogged_link) {
        /* [bft.md, rule 19] The next checkpoint replaces what may be its only durable copy. */
        bft_write_links(bft);
        bft->has_unlogged_link = false;
    }
    if (bft->epoch.certified.at.index <= commit.index) {
        bft->moved_at = event->now;
    }
    switch (event->kind) {
    case BFT_EVENT_MESSAGE:
        bft_on_message(bft, event->message);
        break;
    case BFT_EVENT_FLUSH:
        bft_on_flush(bft, event->waiting_since);
        break;
    case BFT_EVENT_PROPOSE:
        bft_propose(bft, event->body);
        break;
    case BFT_EVENT_SIGNED:
        bft_on_signed(bft, *event->attestation);
        break;
    case BFT_EVENT_STATE:
        bft_take_state(bft, event->index, event->state);
        break;
    case BFT_EVENT_SAVED:
        bft_take_saved(bft, event->certificate);
        break;
    }
    /* The commit never falls, and the head at a committed index never changes. */
    KV_ASSERT(bft->commit.index > commit.index || bft_same_place(bft->commit, commit));
    return effects;
}

kv_instant bft_deadline(const struct bft *bft)
{
    return bft->beat_at;
}

struct bft_status bft_status(const struct bft *bft)
{
    const uint64_t last = bft->counter.last.mark.index;
    const struct bft_certificate *newest = bft->epoch.certified.at.index > 0
                                               ? &bft->epoch.certified
                                               : bft_link_of(bft, bft->epoch.list.epoch - 1);
    return (struct bft_status){.list = &bft->epoch.list,
                               .self = bft->epoch.self,
                               .term = bft->counter.promised,
                               .commit = bft->commit.index,
                               .certified = bft->epoch.certified.at.index,
                               .ahead = last > bft->commit.index ? last - bft->commit.index : 0,
                               .log_bytes = bft->log_bytes,
                               .log_entries = bft->log.count,
                               .certified_bytes = newest != NULL ? newest->state.bytes : 0,
                               .accused = bft->epoch.accused,
                               .blank = bft->epoch.blank,
                               .serves = bft_serves(bft),
                               .started = bft_has_started(bft),
                               .wants_image = bft_is_stalled(bft)};
}
