/* SPDX-License-Identifier: Apache-2.0 */
/* paged: what export, import and salvage know about the gateway's keys. [gate.md, GT30 to GT32,
 * GT44]
 *
 * A large Redis collection is a head under its own key, a record, and the pages that the head
 * reaches. These rows are one value, copied together or not at all. One thread at a time. */
#ifndef CLIENT_COLLECTIONS_PAGED_H
#define CLIENT_COLLECTIONS_PAGED_H

#include "client/collections/names.h"

enum redis_row_kind {
    REDIS_ROW_PLAIN,    /* a row that depends on no other */
    REDIS_ROW_HEAD,     /* the head of a paged collection, in any database */
    REDIS_ROW_RECORD,   /* a record, whose name has at least REDIS_RECORD_FRONT bytes */
    REDIS_ROW_PAGE,     /* a page, whose name has at least REDIS_PAGE_FRONT bytes */
    REDIS_ROW_TRANSIENT /* messages, subscriptions, a SCAN cursor or a mirror's position */
};

enum redis_row_kind redis_row_kind_of(kv_slice key, kv_slice value);

/* Gives the bytes of a page, which must stay valid until the next call. False: it is not there. */
typedef bool (*redis_page_source)(void *context, kv_slice name, kv_slice *ret);

struct redis_paged {
    uint64_t generation, epoch;
    struct kv_buffer ids; /* the page ids, ascending, REDIS_PAGE_ID_BYTES each */
};

/* List the pages of a REDIS_ROW_HEAD. Only inner pages are read, so the caller must check that the
 * listed ones exist. False: an inner page is missing or corrupt, and the list is empty. The caller
 * closes ret->ids in both cases. */
bool redis_paged_list(kv_slice key, kv_slice head, redis_page_source source, void *context,
                      struct redis_paged *ret);

static inline size_t redis_paged_count(const struct redis_paged *paged)
{
    return paged->ids.size / REDIS_PAGE_ID_BYTES;
}

/* Return true if the list has the page with this id of REDIS_PAGE_ID_BYTES. */
bool redis_paged_has(const struct redis_paged *paged, const uint8_t *id);

#endif
