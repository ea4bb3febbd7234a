/* SPDX-License-Identifier: Apache-2.0 */
/* sizes: limits of the product that the small data of a run would never reach. The sources that
 * apply them are compiled again with this header first, so that each seed can draw them. */
#ifndef KV_SIM_NODE_SIZES_H
#define KV_SIM_NODE_SIZES_H

#include "multicast/bft/core/bft_message.h"
#include "multicast/raft/raft_catch_up.h"

enum {
    SIZES_CATCH_UP_BYTES_REAL = RAFT_CATCH_UP_BYTES_MAX,
    SIZES_BFT_BYTES_REAL = BFT_BYTES_WANTED
};

extern uint64_t sizes_catch_up_bytes, sizes_bft_bytes;

#undef RAFT_CATCH_UP_BYTES_MAX
#define RAFT_CATCH_UP_BYTES_MAX sizes_catch_up_bytes

#undef BFT_BYTES_WANTED
#define BFT_BYTES_WANTED sizes_bft_bytes

#endif
