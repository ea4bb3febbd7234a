/* SPDX-License-Identifier: Apache-2.0 */
/* member_links: a replica's connections, and its answers to the operator's LIST and ASK. An answer goes back on the link of its request. */
#include <errno.h>

#include "multicast/bft/counter/counter_sodium.h"
#include "multicast/bft/member/member_internal.h"
#include "multicast/file/file_stamp.h"

/* Frames handled in one turn. Verifying their signatures takes at most 20 ms. */
#define TURN_FRAMES_MAX 256

/* [C3] The epoch's membership list, with the latest expiry that the operator has signed. */
#define RENEWED_FILE "list.renewed"

static bool endpoint_of(const char *address, struct names_endpoint *ret)
{
    char text[NAMES_ENDPOINT_BYTES];
    snprintf(text, sizeof text, "tcp://%s", address);
    return names_parse(text, ret) && ret->port != 0;
}

/* Whether a certificate names a replica. */
static bool names_replica(const struct keys_who *who, uint32_t *ret_era, seal_key *ret_key)
{
    return who->kind == KEYS_NODE && seal_uri_parse(who->uri, ret_era, ret_key);
}

enum status member_secure(struct member *member, struct file_error *error)
{
    const char *path = member->settings->key_path;
    struct keys *keys = NULL;
    struct keys_error failure;
    seal_key key;
    if (path == NULL) {
        member->named = true;
        return STATUS_OK;
    }
    const bool is_loaded = member->figures.certificate_expiry_timestamp_seconds != 0;
    if (!file_has_changed(path, &member->key_stamp) && is_loaded) {
        return STATUS_OK;
    }
    if (keys_load(path, &keys, &failure) != STATUS_OK) {
        return file_fail(error, STATUS_UNSAFE, "%s", failure.text);
    }
    member->named =
        names_replica(keys_who(keys), &(uint32_t){0}, &key) && SEAL_SAME(key, member->key);
    member->figures.certificate_expiry_timestamp_seconds = (uint64_t)keys_who(keys)->ends_s;
    link_set_secure(member->links, keys, /* closed */ true);
    keys_drop(&keys);
    return STATUS_OK;
}

bool member_may_copy(const struct member *member, const struct link *link)
{
    const struct keys_who *who = link_who(link);
    uint32_t era;
    seal_key key;
    return member->settings->key_path == NULL || !member_has_settings(member) ||
           (who->kind == KEYS_USER && strcmp(who->name, "admin") == 0) ||
           (names_replica(who, &era, &key) && sealed_list_may_read(&member->list, &key, era));
}

enum status member_listen(struct member *member)
{
    struct link_settings settings = link_settings_default();
    struct names_endpoint endpoint;
    struct names_addresses addresses = {0};
    const char *why = endpoint_of(member->settings->address, &endpoint)
                          ? names_to_bind(&endpoint, &addresses)
                          : "expected HOST:PORT";
    bool listens = false;
    settings.report = member->settings->report;
    member->links = link_set_new(&settings);
    for (uint32_t i = 0; member->links != NULL && i < addresses.count; i++) {
        if (link_set_listen(member->links, &addresses.at[i]) >= 0) {
            listens = true;
        }
    }
    if (!listens) {
        return file_fail(member->error, STATUS_NETWORK, "cannot listen on %s: %s",
                         member->settings->address, why != NULL ? why : strerror(errno));
    }
    return member_secure(member, member->error);
}

enum status member_read_list(struct member *member, const char *name, struct sealed_list *ret,
                             struct file_error *error)
{
    const struct file_path path = member_path(member, name);
    struct kv_buffer bytes = {0};
    const enum status status = file_load(NULL, path.text, SEALED_BYTES_WANTED, &bytes, error);
    struct coder coder = {.rest = kv_buffer_slice(&bytes)};
    *ret = (struct sealed_list){0};
    sealed_code_list(&coder, ret);
    kv_buffer_close(&bytes);
    if (status != STATUS_OK ||
        (coder_is_done(&coder) && sealed_list_is_signed(&member->trust, ret))) {
        return status;
    }
    return file_fail(error, STATUS_CORRUPT,
                     "%s is not a membership list of this service; replace this replica "
                     "with 'kvctl service renew'",
                     path.text);
}

static bool lasts_longer(const struct member *member, const struct sealed_list *list)
{
    const seal_digest own = sealed_list_digest(member->trust.crypto, &member->list);
    const seal_digest other = sealed_list_digest(member->trust.crypto, list);
    return SEAL_SAME(own, other) && list->ends_s > member->list.ends_s &&
           sealed_list_is_signed(&member->trust, list);
}

static void enter_era(struct member *member, const struct sealed_status *status)
{
    struct sealed_list renewed;
    struct names_endpoint endpoint;
    for (uint32_t i = 0; i <= status->list->count; i++) {
        const struct sealed_member *peer = &status->list->members[i];
        if (SEAL_SAME(peer->key, member->list.members[i].key)) {
            continue;
        }
        if (member->peers[i] != NULL) {
            link_close(member->peers[i]);
        }
        member->peers[i] = NULL;
        if (!SEAL_SAME(peer->key, member->key) && endpoint_of(peer->address, &endpoint)) {
            member->peers[i] = link_connect(member->links, &endpoint, i);
        }
        member->accused &= ~(1U << i);
        member->heard[i] = (kv_instant){0};
    }
    member->list = *status->list;
    if (member_read_list(member, RENEWED_FILE, &renewed, NULL) == STATUS_OK &&
        lasts_longer(member, &renewed)) {
        member->list = renewed;
    }
    member_journal_say(member->application.journal, "configuration epoch %u: %s", member->list.era,
                       status->self == SEALED_NOBODY ? "this replica is a learner"
                                                     : "this replica is a voter");
}

void member_follow_era(struct member *member)
{
    const struct sealed_status status = sealed_status(member->core);
    struct member_request *request;
    if (status.list->era != member->list.era) {
        enter_era(member, &status);
    }
    if (status.term != member->term && status.serves) {
        if (seal_era(member->term) == seal_era(status.term)) {
            member->figures.leader_changes_total++;
        }
        member->term = status.term;
        member->term_began = member->now;
        sealed_pace_on_term(&member->pace, member->now, member->list.faults);
        member_journal_say(
            member->application.journal, "term %u: the leader is %s", (uint32_t)status.term,
            member->list.members[sealed_leader_of(&member->list, status.term)].place);
        TAILQ_FOREACH(request, &member->requests, link)
        {
            request->pass_at = member->now;
        }
    }
    member_accuse(member, status.accused,
                  "the same index twice, or a state that differs from the certified state");
}

/* [rule 24] Users get only replies. Other frames with data go only to replicas and the operator. */
static void send_on(const struct member *member, struct link *link, enum net_lane lane,
                    kv_slice frame)
{
    if (!sealed_frame_has_data(frame) || member_may_copy(member, link) ||
        (link_who(link)->kind == KEYS_USER && sealed_frame_kind(frame) == SEALED_REPLY)) {
        (void)link_send(link, lane, frame);
    }
}

void member_send_frame(struct member *member, uint64_t to, kv_slice frame)
{
    struct link *back = to == SEALED_TO_SENDER ? link_find(member->links, member->sender) : NULL;
    if (back != NULL) {
        send_on(member, back, NET_BULK, frame);
    }
    for (uint32_t i = 0; i <= member->list.count; i++) {
        if (member->peers[i] != NULL &&
            (i == to || (to == SEALED_TO_ALL && i < member->list.count))) {
            send_on(member, member->peers[i], NET_PROMPT, frame);
        }
    }
}

void member_send(struct member *member, uint32_t to, const struct sealed_message *message)
{
    kv_buffer_clear(&member->frame);
    sealed_encode(message, &member->frame);
    member_send_frame(member, to, kv_buffer_slice(&member->frame));
}

void member_send_report(struct member *member, seal_digest nonce)
{
    static const seal_digest none;
    const struct sealed_status status = sealed_status(member->core);
    struct sealed_message message = {.kind = SEALED_REPORT,
                                     .report = {.nonce = nonce,
                                                .key = member->key,
                                                .term = status.term,
                                                .executed = member->executed,
                                                .certified = status.certified,
                                                .accused = member->accused,
                                                .ready = !status.blank,
                                                .list = member->list}};
    if (status.serves && !SEAL_SAME(nonce, none)) {
        (void)member_sign(
            member,
            (struct counter_request){SEAL_REPORT,
                                     sealed_report_mark(member->trust.crypto, &message.report)},
            &message.report.seal);
    }
    member_send(member, SEALED_TO_SENDER, &message);
}

void member_on_ask(struct member *member, const struct sealed_message *message)
{
    member_send_report(member, message->nonce);
}

void member_on_list(struct member *member, const struct sealed_message *message)
{
    if (lasts_longer(member, &message->list)) {
        member->list = message->list;
        kv_buffer_clear(&member->frame);
        sealed_code_list(CODER_TO(&member->frame), &member->list);
        member_note(member, file_replace(NULL, member_path(member, RENEWED_FILE).text,
                                         kv_buffer_slice(&member->frame), member->error));
    } else if (member->next.era <= member->list.era &&
               sealed_list_follows(&member->trust, &member->list, &message->list)) {
        member->next = message->list;
        member->next_came = member->now;
        /* The operator may fail before it has told the leader. */
        member_send(member, SEALED_TO_ALL, message);
    }
}

static void on_message(struct member *member, const struct sealed_message *message)
{
    switch (message->kind) {
        SEALED_LOG_MESSAGES(SEALED_CASE)
        (void)member_step(member,
                          (struct sealed_event){.kind = SEALED_EVENT_MESSAGE, .message = message});
        break;
#define X(NAME, name, number, form)                                                                \
    case SEALED_##NAME:                                                                            \
        member_on_##name(member, message);                                                         \
        break;
        SEALED_DRIVER_MESSAGES(X)
#undef X
        SEALED_CLIENT_MESSAGES(SEALED_CASE)
        break;
    }
}

bool member_receive(struct member *member)
{
    struct sealed_message message;
    const struct link *link;
    kv_slice frame;
    uint32_t count = 0;
    for (; count < TURN_FRAMES_MAX && member->failure == STATUS_OK &&
           (link = link_set_receive(member->links, &frame)) != NULL;
         count++) {
        uint32_t slot;
        member->sender = link_id(link);
        if (link_is_made(link, &slot)) {
            member->heard[slot] = member->now;
        }
        if (sealed_decode(frame, &message)) {
            on_message(member, &message);
        }
    }
    return count > 0;
}
