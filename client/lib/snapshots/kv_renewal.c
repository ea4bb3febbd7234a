/* SPDX-License-Identifier: Apache-2.0 */
/* kv_renewal: a client renews the snapshots of its listings whenever it runs, and closes them
 * without waiting. [snapshots.md, SN27, SN28]
 *
 * A cursor may be closed after its client, or while another thread uses that. So the one of the two
 * that comes last frees the snapshot. */
#include "client/lib/snapshots/kv_snapshot_internal.h"

/* Nodes keep an unread snapshot for a minute, so several renewals in a row may be lost. */
#define RENEW_US 10000000

/* A client has room for a limited number of notices. So it renews at most this many views at once,
 * and the others after a pause. */
#define RENEWED_VIEWS_MAX 128
#define RENEWAL_PAUSE_US  250000

/* Inside of kv_try. A page of one key renews the views. */
static void notify(kv_snapshot *snapshot, enum wire_op op)
{
    kv_client *client = snapshot->client;
    struct wire_command *command = client->command;
    struct client_aim aim = kv_snapshot_aim(snapshot);
    aim.is_notice = true;
    wire_command_begin(command, op);
    command->keys[command->key_count++] = snapshot->range.from;
    command->keys[command->key_count++] = snapshot->range.to;
    command->number = op == WIRE_OP_VIEW ? WIRE_VIEW_CLOSE : WIRE_SCAN_KEYS | WIRE_SCAN_VERSIONS;
    command->limit = op == WIRE_OP_SCAN;
    kv_feed(client, &(struct client_event){.kind = CLIENT_EVENT_SUBMIT,
                                           .now = kv_now(),
                                           .submit = {.command = command, .aim = &aim}});
}

/* A child closes nothing, because its parent may still be reading. */
static void close_views(kv_snapshot *snapshot)
{
    if (snapshot->forks == kv_forks()) {
        notify(snapshot, WIRE_OP_VIEW);
    }
}

void kv_snapshot_renew(kv_snapshot *snapshot)
{
    KV_ASSERT(!snapshot->renewal.is_on);
    snapshot->renewal.is_on = true;
    snapshot->renewal.due_us = kv_now_us() + RENEW_US;
    snapshot->renewal.next = snapshot->client->renewed;
    snapshot->client->renewed = snapshot;
}

void kv_renewal_stop(kv_snapshot *snapshot)
{
    if (snapshot->renewal.is_on) {
        kv_snapshot **link = &snapshot->client->renewed;
        while (*link != snapshot) {
            link = &(*link)->renewal.next;
        }
        *link = snapshot->renewal.next;
        snapshot->renewal.is_on = false;
    }
}

/* The next turn begins with this snapshot, so that the same ones are not always left out. */
static void rotate_to(kv_client *client, kv_snapshot *first)
{
    kv_snapshot **link = &client->renewed, **end = &first->renewal.next;
    while (*link != first) {
        link = &(*link)->renewal.next;
    }
    while (*end != NULL) {
        end = &(*end)->renewal.next;
    }
    *link = NULL;
    *end = client->renewed;
    client->renewed = first;
}

void kv_renewal_turn(kv_client *client)
{
    kv_snapshot *left_out = NULL;
    const uint64_t now_us = kv_now_us();
    uint32_t views = 0;
    for (kv_snapshot *next = client->renewed; next != NULL;) {
        kv_snapshot *snapshot = next;
        next = snapshot->renewal.next;
        if (snapshot->renewal.is_dropped) {
            close_views(snapshot);
            kv_snapshot_detach(&snapshot);
        } else if (now_us >= snapshot->renewal.due_us) {
            views += snapshot->count - snapshot->first;
            const bool fits = views <= RENEWED_VIEWS_MAX;
            snapshot->renewal.due_us = now_us + (fits ? RENEW_US : RENEWAL_PAUSE_US);
            if (fits) {
                notify(snapshot, WIRE_OP_SCAN);
            } else if (left_out == NULL) {
                left_out = snapshot;
            }
        }
    }
    if (left_out != NULL) {
        rotate_to(client, left_out);
    }
}

kv_instant kv_renewal_due(const kv_client *client)
{
    kv_instant due = KV_INSTANT_NEVER;
    for (const kv_snapshot *it = client->renewed; it != NULL; it = it->renewal.next) {
        due = kv_instant_min(due, (kv_instant){it->renewal.is_dropped ? 0 : it->renewal.due_us});
    }
    return due;
}

static void release_work(kv_client *client, void *unused)
{
    (void)unused;
    kv_renewal_turn(client);
    kv_flush(client);
}

void kv_snapshot_release(kv_snapshot **snapshot)
{
    kv_client *client = *snapshot == NULL ? NULL : (*snapshot)->client;
    if (client == NULL) {
        kv_snapshot_detach(snapshot);
        return;
    }
    KV_ASSERT((*snapshot)->renewal.is_on);
    (*snapshot)->renewal.is_dropped = true;
    *snapshot = NULL;
    KV_CLAIM(claim, client);
    if (claim.is_held && !client->in_callback) {
        (void)kv_try(client, release_work, NULL);
    }
}

void kv_renewal_release_all(kv_client *client)
{
    kv_renewal_turn(client);
    for (kv_snapshot *it = client->renewed; it != NULL; it = it->renewal.next) {
        close_views(it);
    }
}

void kv_renewal_close(kv_client *client)
{
    while (client->renewed != NULL) {
        kv_snapshot *snapshot = client->renewed;
        kv_renewal_stop(snapshot);
        snapshot->client = NULL;
        if (snapshot->renewal.is_dropped) {
            kv_snapshot_detach(&snapshot);
        }
    }
}
