/* SPDX-License-Identifier: Apache-2.0 */
/* engine_saved: what engine_save.c and engine_load.c agree on. The layout stands in engine_save.c. */
#ifndef KV_ENGINE_ENGINE_SAVED_H
#define KV_ENGINE_ENGINE_SAVED_H

#include "partition/engine/engine_internal.h"

#define ENGINE_SAVE_MAGIC UINT32_C(0x3345564b) /* "KVE3" */
#define ENGINE_SAVE_MAGIC_HEAD                                                                     \
    UINT32_C(0x3348564b) /* "KVH3": without the rows of the machine's stores */

/* "KVL1": level and epoch stand in front of the rest. */
#define ENGINE_SAVE_MAGIC_LEVEL UINT32_C(0x314c564b)

/* "KVS1": the serial of the last delivery follows, because it is not the cursor. */
#define ENGINE_SAVE_MAGIC_SERIAL UINT32_C(0x3153564b)

/* Flags of a run. */
#define ENGINE_SAVED_HAS_SESSION 1u
#define ENGINE_SAVED_ANSWERS     2u
#define ENGINE_SAVED_KNOWN       4u
#define ENGINE_SAVED_YIELDS      8u  /* from REPLAY_LEVEL_TRUST on */
#define ENGINE_SAVED_VETOED      16u /* these three only where there were offers */
#define ENGINE_SAVED_RESOLVED    32u
#define ENGINE_SAVED_PASSED      64u  /* also of a record: its serial is not its timestamp */
#define ENGINE_SAVED_IMPATIENT   128u /* from REPLAY_LEVEL_BACKUPS on */

/* A flag in the byte of a run's state; from REPLAY_LEVEL_WAIT_QUEUE on. */
#define ENGINE_SAVED_WAIT_QUEUE 128u

/* With this bit in its state, a run has its u64 position after its ordered time. */
#define ENGINE_SAVED_RECORDED 64u

/* Another flag in that byte; from WIRE_LEVEL_LIFETIMES on. */
#define ENGINE_SAVED_DATED 32u

/* The other flags of a record. From REPLAY_LEVEL_BOUNDS on, one that runs has its bits `trimmed`. */
#define ENGINE_SAVED_COMPLETE 1u
#define ENGINE_SAVED_TRIMMED  6u
_Static_assert(ENGINE_SAVED_TRIMMED == (1u << ENGINE_ANSWER_MEDIUM | 1u << ENGINE_ANSWER_SMALL),
               "the bits are saved as they are");

/* Flags of a vote: it is there; it is in the log, or acknowledged. */
#define ENGINE_SAVED_PRESENT    1u
#define ENGINE_SAVED_SETTLED    2u
#define ENGINE_SAVED_VOTE_FLAGS 3u

#endif
