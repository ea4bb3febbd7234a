/* SPDX-License-Identifier: Apache-2.0 */
/* links: what the nodes report about their links to each other, in the notes of a status.
 *
 * Ownership. Inputs are borrowed; JSON that is returned is the caller's. */
#ifndef CLIENT_SURVEY_LINKS_H
#define CLIENT_SURVEY_LINKS_H

#include <jansson.h>

#include "client/lib/kv.h"

struct survey_link {
    uint64_t round_trip_us; /* 0: not known */
    uint64_t retransmissions;
    /* A state from node_mesh.h; borrowed from the status; "": nothing was reported. */
    const char *state;
};

/* The link from the node at this place in the status to another node. */
struct survey_link survey_link_of(const kv_cluster_status *status, uint32_t place, uint32_t to);

/* Return true if some node that has answered is connected to this one. */
bool survey_is_reached_by_peers(const kv_cluster_status *status, uint32_t node);

/* Rows {from, to, state, round_trip_ms, retransmissions}: at most `most`, of which bad and long
 * links are left out last. */
json_t *survey_link_rows(const kv_cluster_status *status, size_t most);

#endif
