/* SPDX-License-Identifier: Apache-2.0 */
/* client_map: what a client knows about each endpoint, node and group. */
#ifndef CLIENT_CORE_CLIENT_MAP_H
#define CLIENT_CORE_CLIENT_MAP_H

#include "client/core/client.h"
#include "client/core/client_distance.h"
#include "client/core/client_confirmers.h"

struct client_endpoint {
    bool connected;
    bool refused;
    kv_instant greeted_at; /* first, since it was connected */
    struct kv_buffer text;
};

struct client_node {
    bool known;
    /* The reason if the node's last reply refused this client; otherwise 0. */
    enum wire_refusal_reason foreign;
    bool connected;
    bool holds;          /* client_links.c: requests may be held for it */
    uint32_t link_bytes; /* that have been sent since its link last had room */
    kv_instant heard;
    kv_instant silent_until;
    struct client_distance distance;
    uint32_t endpoint_size;
    uint8_t endpoint[WIRE_ENDPOINT_BYTES_MAX];
};

struct client_group {
    struct wire_config config; /* count 0: not known */
    kv_node_id leader;
    uint32_t rotation;
    kv_node_id named; /* the leader that a replica has named last, even if it is silent */
    kv_instant named_at;
    uint64_t answers_us[2]; /* the latencies of the group's last two answers */
    kv_timestamp finished;  /* [placement.md, RD10] the highest that a replica has reported */
    kv_instant overloaded_until, probe_at; /* client_overload.c */
    uint32_t credit;
    struct client_survey survey;
};

#endif
