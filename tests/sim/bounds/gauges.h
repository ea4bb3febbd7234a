/* SPDX-License-Identifier: Apache-2.0 */
/* gauges: what the nodes allocate, do in one iteration, send and write. The linker's --wrap puts
 * the gauges below the product, and they know no operation.
 *
 * 1. Memory is what a node has asked the allocator for, beyond what it had with an empty store. A
 *    frame belongs to its sender until it has been received.
 * 2. Only work that the source determines takes virtual time: hashing, allocations and LMDB's
 *    cursor steps. Instructions and copies depend on the compiler, so they are only counted. A case
 *    therefore takes the same course in every build. */
#ifndef KV_SIM_BOUNDS_GAUGES_H
#define KV_SIM_BOUNDS_GAUGES_H

#include "tests/sim/bounds/budgets.h"
#include "tests/sim/node/os.h"

/* The result of a case, in memory that its process shares with the one that judges it. */
extern struct figures {
    double of[GAUGES];
    const void *sites[GAUGES]; /* the code that had allocated most; NULL for other gauges */
    bool is_cut_short;         /* a figure became so large that the case was ended */
    struct budget_grants granted;
    uint32_t commands, succeeded;
    int other_status; /* the last kv_status that was not KV_OK */
} *figures;

/* ---- gauge_memory.c ---- */

/* Charge a node's process for its memory from now on, in place of the machine's previous one. */
void gauge_memory_attach(struct os_process *node);

/* Take what the nodes hold now as their zero. */
void gauge_memory_calibrate(void);

/* Raise a figure to the memory that the fullest node holds now. */
void gauge_memory_read(enum gauge gauge);

/* ---- gauge_work.c ---- */

extern struct gauge_totals {
    uint64_t link_bytes;
    uint64_t checkpoint_bytes[OS_MACHINES];
} gauge_totals;

/* Clear the figures and totals, and measure from now on. */
void gauges_begin(void);

/* Raise a figure to `value`. Return false if it is as high already, or nothing is measured yet. */
bool gauge_raise(enum gauge gauge, double value);

/* End the case, whose figures are then lower bounds. */
[[noreturn]] void gauges_cut_short(void);

void gauge_count_allocation(void);

/* Return false if this build counts no instructions, so that GAUGE_STEP is too low. */
bool gauge_counts_instructions(void);

/* The writes of this machine's checkpoints wait as long as it is named here. May be NULL. */
extern const struct os_machine *gauge_stalled_machine;

/* All checkpoints are written at this speed. */
extern uint64_t gauge_disk_bytes_per_us;

/* The simulated disk is running, whose memory is not the node's. */
extern bool gauge_is_in_disk;

#endif
