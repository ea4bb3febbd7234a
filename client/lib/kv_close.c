/* SPDX-License-Identifier: Apache-2.0 */
/* kv_close: closes a client, after it has given back what it holds. */
#include <unistd.h>

#include "client/core/client_closing.h"
#include "client/lib/admin/kv_inspect.h"
#include "client/lib/operations/kv_finding.h"
#include "client/lib/snapshots/kv_snapshot_internal.h"

/* Enough for a change of leader. A lock whose withdrawal is lost keeps its keys for its ttl. */
#define WITHDRAW_WAIT_US 2000000

bool kv_has_abandoned(const kv_client *client)
{
    return !client->spent && client_has_abandoned(client->core);
}

static void kv_free_client(kv_client *client)
{
    for (uint32_t slot = 0; slot < CLIENT_SLOTS_MAX; slot++) {
        if (client->writers[slot] != NULL) {
            wire_frame_writer_close(client->writers[slot]);
            kv_free(client->writers[slot]);
        }
    }
    kv_bundles_close(&client->bundles);
    kv_coalesce_close(&client->coalesce);
    kv_sequence_close(&client->sequence);
    kv_findings_destroy(&client->findings);
    while (client->calls != NULL) {
        struct kv_call *call = client->calls;
        client->calls = call->older;
        kv_finding_destroy(&call->finding);
        kv_free(call->place_of);
        kv_free(call);
    }
    kv_renewal_close(client);
    kv_fork_close(&client->fork);
    kv_locks_close(client);
    kv_sealed_close(&client->sealed);
    wire_frame_reader_close(&client->reader);
    client_effects_close(&client->effects);
    kv_keys_close(&client->keys);
    client_destroy(&client->core);
    kv_buffer_close(&client->piece);
    for (uint32_t i = 0; i < KV_READ_AHEAD_MAX; i++) {
        kv_buffer_close(&client->read_ahead.chunks[i]);
    }
    kv_buffer_close(&client->names);
    kv_buffer_close(&client->turn.uses);
    kv_buffer_close(&client->places);
    kv_buffer_close(&client->rows);
    wire_command_destroy(&client->command);
    kv_free(client);
}

static void kv_close_work(kv_client *client, void *unused)
{
    (void)unused;
    kv_send_bundles(client, /* all */ true);
    kv_renewal_release_all(client);
    kv_feed(client, &(struct client_event){.kind = CLIENT_EVENT_CLOSE, .now = kv_now()});
}

static bool kv_is_idle(kv_client *client, struct kv_wait *wait)
{
    (void)wait;
    return client_is_idle(client->core);
}

static bool kv_has_unlocked(kv_client *client, struct kv_wait *wait)
{
    (void)wait;
    return !client_has_outliving(client->core);
}

void kv_client_close(kv_client **client_ref)
{
    kv_client *client = *client_ref;
    if (client == NULL ||
        (client->fork.process == getpid() && !kv_claim_take(client, &client->owner).is_held) ||
        client->in_callback) {
        return;
    }
    *client_ref = NULL;
    if (client->fork.process != getpid()) {
        kv_free_client(
            client); /* the connections belong to the parent: they must not be touched here */
        return;
    }
    /* An interrupt is the usual reason to withdraw a lock request, so it must not end this wait. */
    client->is_interrupted = NULL;
    client->interrupted = false;
    const uint64_t patience_us = kv_patience_us(client, WITHDRAW_WAIT_US);
    const uint64_t latest_us = kv_now_us() + patience_us; /* All waits share one limit. */
    kv_sequence_end_unlocks(client, latest_us - patience_us / 2);
    if (!client->spent && client_has_outliving(client->core)) {
        kv_turn(client);
        (void)kv_wait(client, latest_us, kv_has_unlocked, NULL);
    }
    (void)kv_try(client, kv_close_work, NULL);
    const uint64_t wait_us = client_has_abandoned(client->core) ? patience_us : KV_CLOSE_WAIT_US;
    const uint64_t until_us = kv_now_us() + wait_us;
    kv_turn(client);
    (void)kv_wait(client, until_us < latest_us ? until_us : latest_us, kv_is_idle, NULL);
    net_client_close(&client->net);
    kv_free_client(client);
}
