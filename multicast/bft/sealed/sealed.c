/* SPDX-License-Identifier: Apache-2.0 */
/* sealed: the core's entry point, and the order in which a replica does what is due. */
#include "multicast/bft/sealed/sealed_internal.h"

/* Nobody sends entries to a learner, so it asks for them more often. The service waits for it when its epoch begins. */
#define LEARNER_BEAT_US (SEALED_BEAT_US / 4)

struct item_head {
    uint64_t tag, size;
};

size_t sealed_item_begin(struct kv_buffer *items, uint64_t tag)
{
    kv_buffer_append(items, &(struct item_head){.tag = tag}, sizeof(struct item_head));
    return items->size;
}

void sealed_item_end(struct kv_buffer *items, size_t begun)
{
    const uint64_t size = items->size - begun;
    memcpy(items->data + begun - sizeof size, &size, sizeof size);
}

bool sealed_next_item(kv_slice *items, struct sealed_item *ret)
{
    struct coder coder = {.rest = *items};
    struct item_head head;
    coder_raw(&coder, &head, sizeof head);
    *ret = (struct sealed_item){head.tag, coder_take(&coder, head.size)};
    *items = coder.rest;
    return !coder.failed;
}

void sealed_send(struct sealed *sealed, uint32_t to, const struct sealed_message *message)
{
    if (to != sealed->era.self) {
        const size_t begun = sealed_item_begin(&sealed->effects.sends, to);
        sealed_encode(message, &sealed->effects.sends);
        sealed_item_end(&sealed->effects.sends, begun);
    }
}

void sealed_send_seal(struct sealed *sealed, uint32_t to, enum sealed_kind kind,
                      const struct seal *seal)
{
    if (seal->kind != SEAL_NONE) {
        sealed_send(sealed, to, &(struct sealed_message){.kind = kind, .seal = *seal});
    }
}

void sealed_ask(struct sealed *sealed, enum seal_kind kind, struct seal_mark mark)
{
    KV_ASSERT(sealed->effects.request.kind == SEAL_NONE);
    sealed->effects.request = (struct counter_request){kind, mark};
    if (kind == SEAL_PROMISE ? mark.term > sealed->counter.promised : !seal_is_note(kind)) {
        sealed_write_request(sealed); /* [rule 15] it changes the counter's state */
    }
}

bool sealed_believes(const struct sealed *sealed, const struct seal *seal, enum seal_kind kind)
{
    return sealed_is_sealed(&sealed->settings.trust, &sealed->era.list, seal, kind);
}

struct sealed *sealed_new(const struct sealed_settings *settings, const struct sealed_list *list,
                          const struct counter_view *counter,
                          const struct sealed_certificate *saved, kv_instant now)
{
    KV_ASSERT(settings->window >= 1 && settings->window <= SEALED_WINDOW_MAX);
    struct sealed *sealed =
        kv_alloc_zero(1, sizeof *sealed + settings->window * sizeof *sealed->votes);
    sealed->settings = *settings;
    sealed->counter = *counter;
    sealed->now = sealed->moved_at = now;
    sealed_enter(sealed, list, (struct seal_mark){.term = seal_first_term(list->era)});
    sealed->era.blank = list->era > 1;
    if (saved != NULL) {
        sealed_take_saved(sealed, saved);
        sealed->has_unlogged_link = sealed_link_of(sealed, seal_era(saved->at.term)) != NULL;
    }
    return sealed;
}

void sealed_destroy(struct sealed **sealed)
{
    struct sealed *gone = *sealed;
    *sealed = NULL;
    if (gone == NULL) {
        return;
    }
    gone->commit.index = UINT64_MAX;
    sealed_drop_log(gone, UINT64_MAX);
    sealed_sweep(gone, /* thorough */ false);
    kv_free(gone->log.at);
    kv_free(gone->tree.at);
    kv_buffer_close(&gone->effects.records);
    kv_buffer_close(&gone->effects.sends);
    kv_free(gone);
}

static void sealed_on_message(struct sealed *sealed, const struct sealed_message *message)
{
    switch (message->kind) {
#define X(NAME, name, number, form)                                                                \
    case SEALED_##NAME:                                                                            \
        sealed_on_##name(sealed, message);                                                         \
        break;
        SEALED_LOG_MESSAGES(X)
#undef X
        SEALED_DRIVER_MESSAGES(SEALED_CASE)
        SEALED_CLIENT_MESSAGES(SEALED_CASE)
        break;
    }
}

static void sealed_on_signed(struct sealed *sealed, struct seal seal)
{
    seal.member = sealed->era.self;
    switch (seal.kind) {
    case SEAL_PROMISE:
        sealed_signed_promise(sealed, &seal);
        break;
    case SEAL_LEAD:
    case SEAL_APPEND:
    case SEAL_ACCEPT:
        sealed_signed_last(sealed, &seal);
        break;
    case SEAL_SUSPECT:
        sealed->era.wishes[seal.member] = seal;
        sealed_send_seal(sealed, SEALED_TO_ALL, SEALED_SUSPECT, &seal);
        break;
    case SEAL_CHOICE:
        sealed->term.choice.seal = seal;
        sealed_repeat_term(sealed);
        break;
    case SEAL_OPEN:
        sealed->term.opens[seal.member] = seal;
        sealed_send_seal(sealed, sealed_leader(sealed), SEALED_OPEN, &seal);
        break;
    case SEAL_CHECK:
        sealed_count_check(sealed, &seal);
        sealed_send_seal(sealed, SEALED_TO_ALL, SEALED_CHECK, &seal);
        break;
    case SEAL_NONE:
    case SEAL_ANSWERS:
    case SEAL_REPORT:
        KV_UNREACHABLE();
    }
}

static void sealed_beat(struct sealed *sealed)
{
    const uint32_t asked = sealed->beats++ % (sealed->era.list.count + 1);
    sealed->beat_at = kv_instant_add(
        sealed->now, sealed->era.self == SEALED_NOBODY ? LEARNER_BEAT_US : SEALED_BEAT_US);
    sealed_sweep(sealed, /* thorough */ true);
    sealed_fetch_next(sealed, asked);
    sealed_fetch_missing(sealed, asked);
    sealed_repeat_era(sealed);
    if (sealed_serves(sealed)) {
        sealed_repeat_term(sealed);
        sealed_repeat_last(sealed);
    }
}

static void sealed_on_flush(struct sealed *sealed, kv_instant waiting_since)
{
    sealed_maybe_pass(sealed);
    if (kv_instant_reached(sealed->beat_at, sealed->now)) {
        sealed_beat(sealed);
    }
    if (sealed_maybe_promise(sealed) || !sealed_serves(sealed) || sealed_maybe_check(sealed) ||
        sealed->era.ended) {
        return;
    }
    const bool asked =
        sealed_has_started(sealed) ? sealed_maybe_accept(sealed) : sealed_maybe_open(sealed);
    if (!asked) {
        (void)sealed_maybe_suspect(sealed, waiting_since);
    }
}

const struct sealed_effects *sealed_step(struct sealed *sealed, const struct sealed_event *event)
{
    struct sealed_effects *effects = &sealed->effects;
    const uint64_t commit = sealed->commit.index;
    KV_ASSERT(effects->request.kind ==
              (event->kind == SEALED_EVENT_SIGNED ? event->seal->kind : SEAL_NONE));
    kv_buffer_clear(&effects->records);
    kv_buffer_clear(&effects->sends);
    effects->request.kind = SEAL_NONE;
    sealed->now = event->now;
    if (sealed->has_unlogged_link) {
        /* [rule 19] The next checkpoint replaces what may be its only durable copy. */
        sealed_write_links(sealed);
        sealed->has_unlogged_link = false;
    }
    if (sealed->era.certified.at.index <= commit) {
        sealed->moved_at = event->now;
    }
    switch (event->kind) {
    case SEALED_EVENT_MESSAGE:
        sealed_on_message(sealed, event->message);
        break;
    case SEALED_EVENT_FLUSH:
        sealed_on_flush(sealed, event->waiting_since);
        break;
    case SEALED_EVENT_PROPOSE:
        sealed_propose(sealed, event->body);
        break;
    case SEALED_EVENT_SIGNED:
        sealed_on_signed(sealed, *event->seal);
        break;
    case SEALED_EVENT_STATE:
        sealed_take_state(sealed, event->index, event->state);
        break;
    case SEALED_EVENT_SAVED:
        sealed_take_saved(sealed, event->certificate);
        break;
    }
    KV_ASSERT(sealed->commit.index >= commit);
    return effects;
}

kv_instant sealed_deadline(const struct sealed *sealed)
{
    return sealed->beat_at;
}

struct sealed_status sealed_status(const struct sealed *sealed)
{
    const uint64_t last = sealed->counter.last.mark.index;
    return (struct sealed_status){.list = &sealed->era.list,
                                  .self = sealed->era.self,
                                  .term = sealed->counter.promised,
                                  .commit = sealed->commit.index,
                                  .certified = sealed->era.certified.at.index,
                                  .ahead =
                                      last > sealed->commit.index ? last - sealed->commit.index : 0,
                                  .log_bytes = sealed->log_bytes,
                                  .accused = sealed->era.accused,
                                  .blank = sealed->era.blank,
                                  .serves = sealed_serves(sealed),
                                  .started = sealed_has_started(sealed),
                                  .wants_image = sealed_is_stalled(sealed)};
}
