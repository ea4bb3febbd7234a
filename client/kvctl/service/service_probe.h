/* SPDX-License-Identifier: Apache-2.0 */
/* service_probe: a client that waits, for what the library does not show: lists, reports and sealed answers as they came.
 *
 * Ownership.  A message that was heard borrows from the probe until its next call. One thread. */
#ifndef KV_SERVICE_SERVICE_PROBE_H
#define KV_SERVICE_SERVICE_PROBE_H

#include "client/kvctl/service/service.h"
#include "multicast/net/net.h"
#include "multicast/bft/sealed/sealed_packet.h"

struct service_probe {
    struct net_client *net;
    uint32_t count; /* of slots */
    struct sealed_belief belief;
    uint64_t now_s;    /* at which lists must not have ended; 0: they may have */
    const char *doubt; /* of the last answer that was not believed, or NULL */
    struct sealed_message heard;
    kv_slice frame; /* of that */
};

/* `identity`: a key file, or NULL. Close it whatever comes of this. */
bool service_probe_open(struct service *service, struct service_probe *probe, seal_key key,
                        const char *identity);
void service_probe_close(struct service_probe *probe);

/* Talk to these, too: HOST:PORT,... */
void service_probe_add(struct service_probe *probe, const char *addresses);

/* Whether an address is known not to be connected. */
bool service_probe_misses(const struct service_probe *probe, const char *address);

/* To all. */
void service_probe_send(struct service_probe *probe, const struct sealed_message *message);

/* False: nothing until then, by kv_now_us. */
bool service_probe_hear(struct service_probe *probe, uint64_t until_us);

/* Append the body of a GET. */
void service_encode_get(kv_slice key, struct kv_buffer *ret);

/* Read a key; true: the confirmed REPLY is what was heard last. */
bool service_probe_get(struct service_probe *probe, const seal_secret *secret, kv_slice key,
                       uint64_t until_us);

#endif
