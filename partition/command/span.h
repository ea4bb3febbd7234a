/* SPDX-License-Identifier: Apache-2.0 */
/* span: the longest prefix that the keys of one transaction share. A history stores its length, so
 * that undo learns of changes that it cannot see [history_rows.h, H19]. Pure. */
#ifndef PARTITION_COMMAND_SPAN_H
#define PARTITION_COMMAND_SPAN_H

#include "partition/command/command.h"

/* Zero is a span without keys. The prefix borrows from what was added first. */
struct wire_span {
    bool has_keys;
    kv_slice prefix;
};

/* Receipts and the pages of collections do not count. */
void wire_span_add_key(struct wire_span *span, kv_slice key);
void wire_span_add_range(struct wire_span *span, struct wire_range range);

/* Return the length of the prefix, or WIRE_PAST_NO_SPAN if there is no key. */
uint32_t wire_span_size(struct wire_span span);

/* Return the span of all that a command may change. Only an MPUT or a TXN has one, since other
 * commands with several keys, such as an expiry, are not atomic. */
uint32_t wire_span_of_command(const struct wire_command *command);

/* Find the span of each member, in a bundle of MPUTs or TXNs that names them. `ret` has room for
 * all members. */
void wire_spans_of_members(const struct wire_command *bundle, uint16_t *ret);

#endif
