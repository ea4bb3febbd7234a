/* SPDX-License-Identifier: Apache-2.0 */
/* request_delete: deletes a range of any size, one page of keys after the other. That is not
 * atomic, and a key that is created behind the present page stays. It spares the same reserved keys
 * as a scan leaves out (reserved.h).
 *
 * Threads: that of the caller. */
#ifndef CLIENT_REQUEST_REQUEST_DELETE_H
#define CLIENT_REQUEST_REQUEST_DELETE_H

#include "client/format/reserved.h"
#include "client/request/request_fence.h"

struct request_deletion {
    /* The owner sets these, and zeroes the rest. They are borrowed. */
    struct wire_range range;
    const struct request_fence *fence;
    kv_token token; /* this and the next are those of each KV_OP_DELETE */
    bool no_wait;
    bool only_counts;
    /* Called after each page that was deleted, with the time of kv_now_us at which it was asked
     * for. Any status but KV_OK stops the deletion, unless that was the last page. */
    kv_status (*on_page)(void *context, const kv_result *page, uint64_t start_us);
    void *context;

    uint64_t deleted; /* keys that are known to be deleted, also after a failure */
    bool in_doubt;    /* further keys may have been deleted, or may still be */
    bool is_frozen;   /* the status is KV_REFUSED, because of request_meets_frozen */
};

/* Each read and each delete has the caller's whole timeout. The first failure ends the deletion,
 * and sets caller->reason. The caller needs a client of its own. */
kv_status request_delete_pages(struct request_caller *caller, struct request_deletion *deletion);

/* The answer is that of an atomic range delete. After a failure, "deleted" has the count. */
json_t *request_deletion_json(const struct request_deletion *deletion, kv_status status,
                              const struct request_reason *reason);

/* Return true if a frozen prefix that allows no deletes shares keys with this range, and false if
 * that is not so or not known. A deletion that goes page by page asks this before it begins. */
bool request_meets_frozen(kv_client *client, struct wire_range range);
#define REQUEST_MEETS_FROZEN "a prefix among these keys is frozen; see 'kvctl freeze'"

#endif
