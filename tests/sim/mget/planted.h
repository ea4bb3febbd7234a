/* SPDX-License-Identifier: Apache-2.0 */
/* planted: the bugs of planted.cmake. Each lets an MGET skip a second round that it needs. */
#ifndef KV_SIM_MGET_PLANTED_H
#define KV_SIM_MGET_PLANTED_H

enum mget_bug {
    MGET_NO_BUG,
    MGET_CURSOR,      /* `finished` is the cursor */
    MGET_LOCK_WAITER, /* `finished` skips a write that waits for a lock; needs RELEASE to show */
    MGET_PASSED,      /* `finished` skips a write that the first unfinished one has passed */
    MGET_VERSION,     /* from here on: `changed` ignores this */
    MGET_DELETE,
    MGET_EXPIRY,
    MGET_MOVE,
    MGET_MIGRATION,
    MGET_TAGS,
    MGET_RELEASE,
    MGET_LOADED_REMOVAL,
    MGET_LOADED_MOVE
};

extern enum mget_bug mget_planted;

#define PLANTED(NAME) (mget_planted == MGET_##NAME)

#endif
