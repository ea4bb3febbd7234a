/* SPDX-License-Identifier: Apache-2.0 */
/* tag_advice: the part of `rebalance plan` that says which keys should get a hash tag. It gives the
 * nodes' samples of the last seconds to client/balance/stems.h. The nodes answer only admins. */
#ifndef CLIENT_KVCTL_TAG_ADVICE_H
#define CLIENT_KVCTL_TAG_ADVICE_H

#include "client/kvctl/admin/elastic.h"

/* Return the advice as a new JSON object, and append it to *ret_text as lines, each after a line
 * end. Names are escaped there. This blocks for about a second at most. A failure to get samples is
 * part of the advice. */
json_t *kvctl_tag_advice(const struct kvctl_elastic *elastic, struct kv_buffer *ret_text);

#endif
