/* SPDX-License-Identifier: Apache-2.0 */
/* run: the profile --gateways of kvsim-node (docs/internals/simulator.md). Redis clients work on
 * five keys through two gateways, while keys move, are locked, and are exported and imported.
 *
 * Two processes run the Redis server of kvgate, with stand-ins for libev, sockets and the Lua
 * processes. Clients send single commands, MULTI blocks with and without WATCH, scripts and
 * blocking pops for two lists, a sorted set and two strings. Elements have 1 to 2 kB, so
 * collections soon have pages. Keys also expire.
 *
 * Gateways are killed, stopped, paused and cut off, and their clocks jump. gateways.c also
 * steers them into narrow windows: it holds a commit back until a sweeper is about to act, makes
 * small commits staged, and makes rounds lose until they take a lock or a turn.
 *
 * Unless a partition stops at the end, a third process then runs what lies below HTTP
 * (requests.c): the admission with tiny budgets, the shared clients, client/request and the
 * feeds. The checks are:
 *
 * - redis: One serial order gives every reply in model.h, and no command reports a missing page.
 *   No EXEC runs after a change of its watched key.
 * - garbage: In the end the store has exactly the records and pages that its heads reach.
 * - isolation: In some runs a partition finally stops, and up to 800 clients abandon commands
 *   for it. Commands that name none of its keys are answered within 5 s, with a timeout of 60 s.
 * - requests: Compare-and-sets lose no update, and a payment that is sent three times with one
 *   idempotency key is made at most once. The admission's invariants hold after each step.
 * - watchers: Watchers that block, leave and resume see each change once and in order, or a gap.
 * - waiters, liveness: Once all faults are repaired, every command is answered, an undisturbed
 *   WATCH holds, and a push at one gateway wakes a waiter at the other.
 *
 * planted.cmake breaks these rules of docs/internals/protocol/gate.md: GT7, GT10, GT26, GT28, GT33
 * to GT36, GT38, GT40, GT45, GT47, GT48, GT54 and GT55. It also breaks the invariants GA3, GA5, HW1
 * and HW2. `make soak` finds at least one bug for each rule. */
#ifndef KV_SIM_GATE_RUN_H
#define KV_SIM_GATE_RUN_H

/* Change the drawn world to one that suits this profile. */
void gate_run_draw_world(void);

/* The operator's part, once the nodes have been started. */
void gate_run(void);

#endif
