/* SPDX-License-Identifier: Apache-2.0 */
/* changes: a watch's question to a state machine, and the answer. */
#ifndef PARTITION_COMMAND_CHANGES_H
#define PARTITION_COMMAND_CHANGES_H

#include "multicast/base/bytes.h"
#include "multicast/base/ids.h"

/* All deliveries from position `first` to `last` have executed since the machine was loaded. */
struct machine_watch {
    kv_slice prefix;
    uint64_t from; /* index (wire/message_watch.h) */
    uint64_t first, last;
    uint64_t recorded_end; /* Earlier positions have executed, perhaps before it was loaded. */
    kv_timestamp finished; /* as in machine_context */
    size_t bytes_max;      /* beyond it there is at most one change in the answer */
    unsigned wants;        /* as in wire_watch_request */
    const struct wire_user *user; /* deleted ranges are cut to its prefixes; NULL: it has none */
};

struct machine_changes {
    bool gap; /* `from` is below `first`: there may have been changes that are not here any more */
    uint64_t first; /* index from which on nothing is missing */
    uint64_t next;  /* the index at which the watch goes on */
    bool more;      /* at once: what is behind it has not been looked at */
    uint32_t count;
};

#endif
