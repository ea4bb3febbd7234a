/* SPDX-License-Identifier: Apache-2.0 */
/* order_passing: how an application tells the order which messages may be delivered out of
 * timestamp order. [isolation.md, I13] */
#ifndef KV_ORDER_PASSING_H
#define KV_ORDER_PASSING_H

#include "multicast/wire/entry.h"

enum order_passing {
    ORDER_PASSES, /* the message passes earlier messages with which it shares no key */
    ORDER_STAYS,  /* the message passes none, but may be passed */
    ORDER_BLOCKS  /* the message passes none, and none passes it */
};

/* Classifies a message and appends the uint64_t hashes of its keys to *ret_keys; a hash may repeat.
 * The result decides the delivered sequence. It must depend on the entry alone, and may change only
 * with a feature level. `context` is scratch space. It runs on the thread of order_step. */
typedef enum order_passing order_classify(void *context, const struct wire_entry *entry,
                                          struct kv_buffer *ret_keys);

#endif
