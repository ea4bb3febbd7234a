/* SPDX-License-Identifier: Apache-2.0 */
/* service_probe: a blocking client for what the library does not show: membership lists, reports,
 * and replies with their attestations.
 *
 * Ownership.  A message that was heard borrows from the probe until its next call. One thread. */
#ifndef KV_SERVICE_SERVICE_PROBE_H
#define KV_SERVICE_SERVICE_PROBE_H

#include "client/kvctl/service/service.h"
#include "multicast/net/net.h"
#include "multicast/bft/core/bft_packet.h"

struct service_probe {
    struct net_client *net;
    uint32_t count; /* the number of slots */
    struct bft_verifier verifier;
    uint64_t now_s;    /* at which lists must not have ended; 0: they may have */
    const char *doubt; /* the reason why the last rejected answer was not trusted, or NULL */
    struct bft_message heard;
    kv_slice frame; /* the encoded form of `heard` */
    uint32_t slot;  /* the slot from which `heard` came */
};

/* `identity`: a key file, or NULL. Close the probe even after a failure. */
bool service_probe_open(struct service *service, struct service_probe *probe, bft_public_key key,
                        const char *identity);
void service_probe_close(struct service_probe *probe);

/* Also connect to these addresses: HOST:PORT,... */
void service_probe_add(struct service_probe *probe, const char *addresses);

/* Return true if connecting to an address has failed. A handshake that is still going on has not:
 * that of a distant replica ends long after the near ones have answered. */
bool service_probe_misses(const struct service_probe *probe, const char *address);

/* Send to all addresses. */
void service_probe_send(struct service_probe *probe, const struct bft_message *message);

/* Send to one address; and whether the last message came from there. */
void service_probe_send_to(struct service_probe *probe, const char *address,
                           const struct bft_message *message);
bool service_probe_is_from(const struct service_probe *probe, const char *address);

/* Wait for the next message. False: none came before `until_us` of kv_now_us. */
bool service_probe_hear(struct service_probe *probe, uint64_t until_us);

/* Read a key; true: the confirmed REPLY is what was heard last. */
bool service_probe_get(struct service_probe *probe, const bft_secret *secret, kv_slice key,
                       uint64_t until_us);

/* service_bft.c: a probe as the operator, to all known addresses; on failure it is closed.
 * And a confirmed read with it. */
bool service_probe_as_operator(struct service *service, struct service_probe *probe);
bool service_probe_confirm(struct service *service, struct service_probe *probe);

/* service_receipt.c: read the key in `word` as a client of the service that the options name.
 * The caller closes probe and key in any case. */
bool service_probe_as_client(struct service *service, struct service_probe *probe, const char *word,
                             struct kv_buffer *ret_key);
struct bft_fact;
void service_print_fact(const struct kvctl_options *options, const struct bft_fact *fact);

#endif
