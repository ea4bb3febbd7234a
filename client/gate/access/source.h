/* SPDX-License-Identifier: Apache-2.0 */
/* source: the watch of the store behind a feed (feeds.h), with a client of its own.
 * Threads: one at a time, and that of the core while it takes one. */
#ifndef CLIENT_GATE_SOURCE_H
#define CLIENT_GATE_SOURCE_H

#include "client/gate/access/account.h"
#include "client/gate/feeds/feeds.h"
#include "client/request/request_watch.h"

/* The text of a transaction ends so, after its parts. */
#define GATE_TRANSACTION_END "]}\n\n"

struct gate_source {
    struct feeds_feed feed; /* first: the core's effects name it by that */
    struct gate_account *account;
    kv_client *client;
    struct request_watch listing;
    struct kv_buffer prefix;
    bool due;        /* a change may be ready */
    uint64_t due_us; /* when a change may be ready even if nothing arrives */
};

struct feeds_positions gate_positions_of(const struct request_watch_query *query);

/* Return the variant of the feeds that can serve a watch like this one. */
uint64_t gate_variant_of(const struct request_watch *listing);

/* For the choice of a new feed, at the positions of the query. It blocks. NULL: it has failed. */
struct gate_source *gate_source_new(struct gate_account *account, struct request_watch_query asked,
                                    struct feeds_choice choice);
void gate_source_destroy(struct gate_source **source);

/* Give the core its changes for one iteration, each with its JSON and an empty line as data. The
 * data of a transaction end within its list of changes, and its parts are the items of that list.
 * Or end the feed, if the watch has failed or the user has been revoked. It does not block. */
void gate_source_read(struct gate_source *source, struct feeds *feeds);

#endif
