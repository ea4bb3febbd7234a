/* SPDX-License-Identifier: Apache-2.0 */
/* request: a request in the queue of the admission core, and the counts of all of them. */
#ifndef KV_ADMISSION_REQUEST_H
#define KV_ADMISSION_REQUEST_H

#include <sys/queue.h>

#include "multicast/admission/reasons.h"
#include "multicast/base/fetch.h"
#include "multicast/base/hash_table.h"
#include "multicast/net/net.h"
#include "multicast/wire/message.h"

/* Each group's writes have the class with the group's number. */
#define ADMIT_CLASS_READS KV_GROUPS_MAX
#define ADMIT_CLASS_KEPT  (ADMIT_CLASS_READS + 1) /* This class has only held requests. */
#define ADMIT_CLASSES     (ADMIT_CLASS_KEPT + 1)

struct admit_arrival {
    struct net_route route;
    kv_group_id group;
    struct wire_request request;
    kv_instant arrived;
    kv_instant expires;         /* The core sets this time of the refusal. It may be NEVER. */
    uint64_t round;             /* The driver notes here which confirmation can serve a read. */
    struct admit_waited waited; /* A read may have been in the queue before. */
};

/* A tally finds the reason that has taken most of some time (cause.c). */
struct admit_tally {
    enum admit_reason leader;
    uint64_t lead_us;
    kv_instant until; /* The time is counted up to then. */
};

struct admit_request {
    struct admit_arrival arrival;     /* The request's body is `body`. */
    struct kv_fetch_progress fetched; /* The driver keeps this. */
    uint32_t copies; /* This many copies have had no answer. With none, the request is *kept*. */

    /* The other fields are private to the core. */
    uint32_t reasons;              /* Each reason for which the request has been held has a bit. */
    enum admit_reason last_reason; /* The request was last held for this reason. */
    kv_instant entered;
    uint64_t serial; /* The queue numbers the requests as they arrive. */
    struct admit_tally tally;
    struct admit_share *share;
    TAILQ_ENTRY(admit_request) in_share;
    LIST_ENTRY(admit_request) in_tick;
    struct admit_request_key {
        struct kv_message_key message;
        uint64_t group;
        uint64_t connection; /* a hash; 0 for a write with a session, whose id is unique */
    } key;
    UT_hash_handle hh;
    uint8_t body[];
};

struct admit_counts {
    uint64_t bytes; /* All stored requests take this memory. */
    uint32_t waiting[ADMIT_CLASSES], held[ADMIT_CLASSES];
    uint32_t by_reason[ADMIT_REASONS]; /* Requests that are not held count under NO_REASON. */
};

static inline kv_instant admit_deadline_of(const struct admit_arrival *arrival)
{
    const uint32_t ms = arrival->request.budget_ms;
    return ms == 0 || ms == UINT32_MAX ? KV_INSTANT_NEVER
                                       : kv_instant_add(arrival->arrived, UINT64_C(1000) * ms);
}

static inline bool admit_is_write(const struct admit_request *queued)
{
    return queued->arrival.request.mode == WIRE_REQUEST_ORDERED;
}

/* Return whether the request's user has changed while it waited. */
static inline bool admit_is_recalled(const struct admit_request *queued)
{
    return queued->arrival.expires.us == 0;
}

/* Return whether all of the request's waits so far are signs of overload. */
bool admit_shows_overload(const struct admit_request *queued);

/* Return why the request is held, or NO_REASON if it waits for its turn. */
enum admit_reason admit_held_for(const struct admit_request *queued);

#endif
