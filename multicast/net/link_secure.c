/* SPDX-License-Identifier: Apache-2.0 */
/* link_secure: who is at the other end of a link.
 *
 * 1. The first byte tells TLS from plain ZMTP. A set that takes both tries TLS first, and comes
 *    again without if it is answered in plain.
 * 2. Behind a step of a stranger's handshake the set rests from them for as long as it took: they
 *    get half of the thread at most.
 * 3. Who is turned away gets one frame that says why, and is not read any more. Its connection
 *    stays for a moment, so that the frame arrives and it does not come back at once.
 * 4. Handshakes begin in the order of their arrival, but the newest first while the oldest has used
 *    half of its time. Otherwise each one of a large crowd would get its turn just too late to
 *    finish, and come back. */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

#include "multicast/net/link_internal.h"

const struct keys_who *link_who(const struct link *link)
{
    static const struct keys_who nobody = {.kind = KEYS_NOBODY};
    return link == NULL || link->tls == NULL ? &nobody : tls_who(link->tls);
}

uint64_t *link_note(struct link *link)
{
    return link == NULL ? NULL : &link->note;
}

void link_dismiss(struct link *link, const char *why, kv_slice frame)
{
    const uint64_t id = link_id(link);
    link_report_stranger(link, why);
    (void)link_send(link, NET_PROMPT, frame);
    if (link_id(link) != id) {
        return;
    }
    link_take_back(link);
    if (link->hung_up) {
        link_close(link);
        return;
    }
    link_forget_input(link);
    link_set_state(link, LINK_DISMISSED, link->set->settings.patience_us);
}

void link_turn_away(struct link *link, const char *why)
{
    const struct link_settings *settings = &link->set->settings;
    link_dismiss(link, why == NULL ? "has no certificate" : why,
                 settings->refusal == NULL ? kv_slice_of(NULL, 0)
                                           : settings->refusal(why, settings->refusal_context));
}

void link_distrust(struct link *link, const char *why)
{
    struct link_target *target = link->target;
    (void)snprintf(target->distrust, sizeof target->distrust, "%s", why);
    target->pause_us = NET_RECONNECT_MS_MAX * NET_US_PER_MS; /* only a person can mend it */
    link_fail(link, target->distrust);
}

bool link_is_distrusted(const struct link *link)
{
    return link_why(link) == link->target->distrust;
}

static void renew(struct link *link)
{
    link_fail(link, NULL);
    link_hurry(link);
}

static void on_plain(struct link *link)
{
    if (link->target == NULL) {
        (void)link_say_hello(link);
    } else if (link->set->closed) {
        link_distrust(link, "has no certificate, so it cannot be authenticated");
    } else {
        link->target->plain = true;
        renew(link);
    }
}

static void on_proven(struct link *link)
{
    const struct keys_who *who = link_who(link);
    const bool wanted =
        link->target == NULL || (who->kind == KEYS_NODE && (!link->set->settings.slots_are_nodes ||
                                                            who->node.value == link->target->slot));
    if (!wanted) {
        link_distrust(link, "presented another node's certificate");
    } else if (link_say_hello(link)) {
        link_note_input(link, LINK_INPUT_READY); /* the peer's hello may have arrived too */
        if (link->output.frames > 0) {
            link_write_on(link); /* libzmq has no TLS, so frames need not wait a round trip */
        }
    }
}

static void on_unproven(struct link *link, const char *why)
{
    if (link->target != NULL) {
        link_distrust(link, why);
    } else if (link_say_hello(link)) {
        link_set_state(link, LINK_OPEN, 0); /* for one frame */
        link_turn_away(link, why);
    }
}

void link_step_tls(struct link *link)
{
    char why[TLS_WHY_BYTES] = "was dropped: out of memory";
    if (link->tls == NULL) {
        link->tls = tls_new(link->set->keys, link->fd, link->target == NULL);
    }
    const enum tls_step step = link->tls == NULL ? TLS_BROKEN : tls_shake(link->tls, why);
    switch (step) {
    case TLS_WAITING:
        link_note_input(link, LINK_INPUT_NONE);
        break;
    case TLS_GONE:
        link_fail(link, link_error_text(ECONNRESET));
        break;
    case TLS_PROVEN:
        on_proven(link);
        break;
    case TLS_UNPROVEN:
        on_unproven(link, why);
        break;
    case TLS_BROKEN:
        link_report_stranger(link, why);
        link_fail(link, "failed the TLS 1.3 handshake");
        break;
    }
}

/* False: there is none yet, or it has been dealt with. */
static bool begins_as_tls(struct link *link)
{
    uint8_t first = 0;
    const ssize_t size = recv(link->fd, &first, 1, MSG_PEEK);
    if (size < 0 && errno == EAGAIN) {
        link_note_input(link, LINK_INPUT_NONE);
    } else if (size <= 0) {
        link_fail(link, link_error_text(size == 0 ? ECONNRESET : errno));
    } else if (first != TLS_FIRST_BYTE) {
        on_plain(link);
    }
    return first == TLS_FIRST_BYTE;
}

void link_shake(struct link *link)
{
    struct link_set *set = link->set;
    if (link->steps == 0 && !begins_as_tls(link)) {
        return;
    }
    link->steps++;
    if (link->target != NULL) {
        link_step_tls(link);
        return;
    }
    link_note_input(link, LINK_INPUT_QUEUED);
    if (link->steps == 2) { /* in a crowd, who is half done ends before others begin */
        TAILQ_REMOVE(&set->queued, link, by_input);
        TAILQ_INSERT_HEAD(&set->queued, link, by_input);
    }
    link_shake_on_time(set);
}

static struct link *next_to_shake(const struct link_set *set, uint64_t now_us)
{
    struct link *first = TAILQ_FIRST(&set->queued);
    const bool is_late = first->steps < 2 && now_us + set->settings.patience_us / 2 > first->due_us;
    return is_late ? TAILQ_LAST(&set->queued, link_list) : first;
}

void link_shake_on_time(struct link_set *set)
{
    const uint64_t began_us = kv_monotonic_us();
    if (!TAILQ_EMPTY(&set->queued) && began_us >= set->shake_us) {
        const uint64_t spent_us = kv_time_us(CLOCK_THREAD_CPUTIME_ID);
        link_step_tls(next_to_shake(set, began_us));
        set->shake_us = kv_monotonic_us() + kv_time_us(CLOCK_THREAD_CPUTIME_ID) - spent_us;
    }
    if (!TAILQ_EMPTY(&set->queued)) {
        link_set_wake_at(set, set->shake_us);
    }
}

void link_set_secure(struct link_set *set, struct keys *keys, bool closed)
{
    const bool same = keys == set->keys;
    const bool alike = keys_believe_alike(keys, set->keys);
    struct keys *before = set->keys;
    if (keys != NULL && set->opened == NULL) {
        set->opened = kv_alloc(LINK_READ_BYTES + TLS_RECORD_BYTES);
    }
    set->keys = keys_keep(keys);
    set->closed = closed && keys != NULL;
    keys_drop(&before);
    for (uint32_t i = 0; i < set->link_count; i++) {
        struct link *link = set->links[i];
        const bool sealed = link->tls != NULL || link->state == LINK_SHAKE;
        const bool unfit = sealed ? !(link->target != NULL ? same : alike) : set->closed;
        if (link->target != NULL && link->state == LINK_PAUSE) {
            link->target->why = NULL;
            link_hurry(link);
        } else if (!unfit || link->fd < 0) {
            continue;
        } else if (link->target != NULL) {
            renew(link);
        } else if (sealed || link->trusted) {
            link_close(link); /* the peer reconnects at once */
        } else if (link->state == LINK_OPEN) {
            link_turn_away(link, NULL);
        }
    }
}

/* A peer that changes its authorities closes the links to it, and one that changes its certificate
 * the links from it: each direction is up to date on one of the two. */
kv_node_id link_set_would_lose(const struct link_set *set, const struct keys *keys)
{
    for (uint32_t i = 0; i < set->link_count; i++) {
        struct link *link = set->links[i];
        if (link_who(link)->kind == KEYS_NODE) {
            link_take_back(link); /* [IO1] The TLS session is read below. */
        }
        if (link->state == LINK_OPEN && link_who(link)->kind == KEYS_NODE &&
            (link->target != NULL ? !tls_would_be_trusted(link->tls, keys)
                                  : link->trusted && !tls_would_trust(link->tls, keys))) {
            return link_who(link)->node;
        }
    }
    return KV_NODE_NONE;
}

struct link *link_next_accepted(const struct link_set *set, uint32_t *place)
{
    while (*place < set->link_count) {
        struct link *link = set->links[(*place)++];
        if (link->target == NULL && link->state == LINK_OPEN) {
            return link;
        }
    }
    return NULL;
}
