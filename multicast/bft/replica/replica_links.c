/* SPDX-License-Identifier: Apache-2.0 */
/* replica_links: a replica's connections, and its answers to the operator's LIST and ASK. An answer
 * goes back on the link of its request. */
#include <errno.h>

#include "multicast/base/address.h"
#include "multicast/bft/counter/counter_sodium.h"
#include "multicast/bft/replica/replica_internal.h"

/* Frames handled in one iteration. Verifying their signatures takes at most 20 ms. */
#define ITERATION_FRAMES_MAX 256

/* [AT3] The epoch's membership list, with the latest expiry that the operator has signed. */
#define RENEWED_FILE "list.renewed"

static bool endpoint_of(const char *address, struct names_endpoint *ret)
{
    char text[NAMES_ENDPOINT_BYTES];
    (void)kv_address_with_scheme(kv_slice_of_text(address), text, sizeof text);
    return names_parse(text, ret) && ret->port != 0;
}

/* Return whether a certificate names a replica. */
static bool names_replica(const struct keys_who *who, uint32_t *ret_epoch, bft_public_key *ret_key)
{
    return who->kind == KEYS_NODE && bft_uri_parse(who->uri, ret_epoch, ret_key);
}

enum status replica_secure(struct replica *replica, struct file_error *error)
{
    const char *path = replica->settings->key_path;
    struct keys *keys = NULL;
    struct keys_error failure;
    bft_public_key key;
    if (path == NULL) {
        replica->named = true;
        return STATUS_OK;
    }
    const bool is_loaded = replica->figures.certificate_expiry_timestamp_seconds != 0;
    if (!keys_have_changed(path, &replica->key_stamp) && is_loaded) {
        return STATUS_OK;
    }
    if (keys_load(path, &keys, &failure) != STATUS_OK) {
        return file_fail(error, STATUS_UNSAFE, "%s", failure.text);
    }
    replica->named =
        names_replica(keys_who(keys), &(uint32_t){0}, &key) && BFT_SAME(key, replica->key);
    replica->figures.certificate_expiry_timestamp_seconds = (uint64_t)keys_who(keys)->ends_s;
    link_set_secure(replica->links, keys, /* closed */ true);
    keys_drop(&keys);
    return STATUS_OK;
}

bool replica_may_copy(const struct replica *replica, const struct link *link)
{
    const struct keys_who *who = link_who(link);
    uint32_t epoch;
    bft_public_key key;
    return replica->settings->key_path == NULL || !replica_has_settings(replica) ||
           (who->kind == KEYS_USER && strcmp(who->name, "admin") == 0) ||
           (names_replica(who, &epoch, &key) && bft_list_may_read(&replica->list, &key, epoch));
}

enum status replica_listen(struct replica *replica)
{
    struct link_settings settings = link_settings_default();
    struct names_endpoint endpoint;
    struct names_addresses addresses = {0};
    const char *why = endpoint_of(replica->settings->address, &endpoint)
                          ? names_to_bind(&endpoint, &addresses)
                          : "expected HOST:PORT";
    bool listens = false;
    settings.report = replica->settings->report;
    replica->links = link_set_new(&settings);
    for (uint32_t i = 0; replica->links != NULL && i < addresses.count; i++) {
        if (link_set_listen(replica->links, &addresses.at[i]) >= 0) {
            listens = true;
        }
    }
    if (!listens) {
        return file_fail(replica->error, STATUS_NETWORK, "cannot listen on %s: %s",
                         replica->settings->address, why != NULL ? why : strerror(errno));
    }
    return replica_secure(replica, replica->error);
}

enum status replica_read_list(struct replica *replica, const char *name, struct bft_list *ret,
                              struct file_error *error)
{
    const struct file_path path = replica_path(replica, name);
    struct kv_buffer bytes = {0};
    const enum status status = file_load(NULL, path.text, BFT_BYTES_WANTED, &bytes, error);
    struct coder coder = {.rest = kv_buffer_slice(&bytes)};
    *ret = (struct bft_list){0};
    bft_code_list(&coder, ret);
    kv_buffer_close(&bytes);
    if (status != STATUS_OK ||
        (coder_is_done(&coder) && bft_list_is_signed(&replica->trust, ret))) {
        return status;
    }
    return file_fail(error, STATUS_CORRUPT,
                     "%s is not a membership list of this service; replace this replica "
                     "with 'kvctl service renew'",
                     path.text);
}

static bool lasts_longer(const struct replica *replica, const struct bft_list *list)
{
    const bft_digest own = bft_list_digest(replica->trust.crypto, &replica->list);
    const bft_digest other = bft_list_digest(replica->trust.crypto, list);
    return BFT_SAME(own, other) && list->ends_s > replica->list.ends_s &&
           bft_list_is_signed(&replica->trust, list);
}

static void enter_epoch(struct replica *replica, const struct bft_status *status)
{
    struct bft_list renewed;
    struct names_endpoint endpoint;
    for (uint32_t i = 0; i <= status->list->count; i++) {
        const struct bft_replica *peer = &status->list->replicas[i];
        if (BFT_SAME(peer->key, replica->list.replicas[i].key)) {
            continue;
        }
        if (replica->peers[i] != NULL) {
            link_close(replica->peers[i]);
        }
        replica->peers[i] = NULL;
        if (!BFT_SAME(peer->key, replica->key) && endpoint_of(peer->address, &endpoint)) {
            replica->peers[i] = link_connect(replica->links, &endpoint, i);
        }
        replica->accused &= ~(1U << i);
        replica->heard[i] = (kv_instant){0};
    }
    replica->list = *status->list;
    if (replica_read_list(replica, RENEWED_FILE, &renewed, NULL) == STATUS_OK &&
        lasts_longer(replica, &renewed)) {
        replica->list = renewed;
    }
    replica_journal_say(
        replica->application.journal, "configuration epoch %u: %s", replica->list.epoch,
        status->self == BFT_NOBODY ? "this replica is a learner" : "this replica is a voter");
}

void replica_follow_epoch(struct replica *replica)
{
    const struct bft_status status = bft_status(replica->core);
    struct replica_request *request;
    if (status.list->epoch != replica->list.epoch) {
        enter_epoch(replica, &status);
    }
    if (status.term != replica->term && status.serves) {
        if (bft_epoch_of(replica->term) == bft_epoch_of(status.term)) {
            replica->figures.leader_changes_total++;
        }
        replica->term = status.term;
        replica->term_began = replica->now;
        bft_pace_on_term(&replica->pace, replica->now, replica->list.faults);
        replica_journal_say(
            replica->application.journal, "term %u: the leader is %s", (uint32_t)status.term,
            replica->list.replicas[bft_leader_of(&replica->list, status.term)].place);
        TAILQ_FOREACH(request, &replica->requests, link)
        {
            request->pass_at = replica->now;
        }
    }
    replica_accuse(replica, status.accused,
                   "the same index twice, or a state that differs from the certified state");
}

/* [bft.md, rule 24] Users get only replies. Other frames with data go only to replicas and the
 * operator. */
static void send_on(const struct replica *replica, struct link *link, enum net_priority priority,
                    kv_slice frame)
{
    if (!bft_frame_has_data(frame) || replica_may_copy(replica, link) ||
        (link_who(link)->kind == KEYS_USER && bft_frame_kind(frame) == BFT_REPLY)) {
        (void)link_send(link, priority, frame);
    }
}

void replica_send_frame(struct replica *replica, uint64_t to, kv_slice frame)
{
    struct link *back = to == BFT_TO_SENDER ? link_find(replica->links, replica->sender) : NULL;
    if (back != NULL) {
        send_on(replica, back, NET_BULK, frame);
    }
    for (uint32_t i = 0; i <= replica->list.count; i++) {
        if (replica->peers[i] != NULL &&
            (i == to || (to == BFT_TO_ALL && i < replica->list.count))) {
            send_on(replica, replica->peers[i], NET_PROMPT, frame);
        }
    }
}

void replica_send(struct replica *replica, uint32_t to, const struct bft_message *message)
{
    kv_buffer_clear(&replica->frame);
    bft_encode(message, &replica->frame);
    replica_send_frame(replica, to, kv_buffer_slice(&replica->frame));
}

void replica_send_report(struct replica *replica, bft_digest nonce)
{
    static const bft_digest none;
    const struct bft_status status = bft_status(replica->core);
    struct bft_message message = {.kind = BFT_REPORT,
                                  .report = {.nonce = nonce,
                                             .key = replica->key,
                                             .term = status.term,
                                             .executed = replica->executed,
                                             .certified = status.certified,
                                             .accused = replica->accused,
                                             .ready = !status.wants_image,
                                             .list = replica->list}};
    if (status.serves && !BFT_SAME(nonce, none)) {
        (void)replica_sign(
            replica,
            (struct counter_request){ATTESTATION_REPORT,
                                     bft_report_mark(replica->trust.crypto, &message.report)},
            &message.report.attestation);
    }
    replica_send(replica, BFT_TO_SENDER, &message);
}

void replica_on_ask(struct replica *replica, const struct bft_message *message)
{
    replica_send_report(replica, message->nonce);
}

void replica_on_list(struct replica *replica, const struct bft_message *message)
{
    if (lasts_longer(replica, &message->list)) {
        replica->list = message->list;
        kv_buffer_clear(&replica->frame);
        bft_code_list(CODER_TO(&replica->frame), &replica->list);
        replica_note(replica, file_replace(NULL, replica_path(replica, RENEWED_FILE).text,
                                           kv_buffer_slice(&replica->frame), replica->error));
    } else if (replica->next.epoch <= replica->list.epoch &&
               bft_list_follows(&replica->trust, &replica->list, &message->list)) {
        replica->next = message->list;
        replica->next_came = replica->now;
        /* The operator may fail before it has told the leader. */
        replica_send(replica, BFT_TO_ALL, message);
    }
}

static void on_message(struct replica *replica, const struct bft_message *message)
{
    switch (message->kind) {
        BFT_LOG_MESSAGES(BFT_CASE)
        (void)replica_step(replica,
                           (struct bft_event){.kind = BFT_EVENT_MESSAGE, .message = message});
        break;
#define X(NAME, name, number, form)                                                                \
    case BFT_##NAME:                                                                               \
        replica_on_##name(replica, message);                                                       \
        break;
        BFT_DRIVER_MESSAGES(X)
#undef X
        BFT_CLIENT_MESSAGES(BFT_CASE)
        break;
    }
}

/* A name is resolved only on reconnection, so a link to the wrong replica must end. An unknown key
 * of this service may be a successor at that address, from which this replica can learn. The report
 * need not be attested: a false one only ends its sender's own connection. */
static void leave_if_misdirected(struct replica *replica, uint32_t slot,
                                 const struct bft_message *message)
{
    const struct bft_replica *expected = &replica->list.replicas[slot];
    if (message->kind != BFT_REPORT) {
        return;
    }
    bool wrong = false;
    if (!BFT_SAME(message->report.key, expected->key)) {
        for (uint32_t i = 0; i < replica->list.count; i++) {
            wrong = wrong || BFT_SAME(message->report.key, replica->list.replicas[i].key);
        }
        wrong = wrong || (message->report.ready &&
                          !bft_list_is_signed(&replica->trust, &message->report.list));
    }
    if (wrong && !replica->misdirected[slot]) {
        replica_journal_say(replica->application.journal,
                            "%s leads to another replica; if that lasts, check the name server",
                            expected->address);
    }
    replica->misdirected[slot] = wrong;
    if (wrong) {
        replica->heard[slot] = (kv_instant){0};
        link_distrust(replica->peers[slot], "is another replica");
    }
}

bool replica_receive(struct replica *replica)
{
    struct bft_message message;
    const struct link *link;
    kv_slice frame;
    uint32_t count = 0;
    for (; count < ITERATION_FRAMES_MAX && replica->failure == STATUS_OK &&
           (link = link_set_receive(replica->links, &frame)) != NULL;
         count++) {
        uint32_t slot;
        replica->sender = link_id(link);
        if (link_is_made(link, &slot)) {
            replica->heard[slot] = replica->now;
        }
        if (bft_decode(frame, &message)) {
            if (link_is_made(link, &slot)) {
                leave_if_misdirected(replica, slot, &message);
            }
            on_message(replica, &message);
        }
    }
    return count > 0;
}
