/* SPDX-License-Identifier: Apache-2.0 */
/* bft: the profile in which each host runs the real BFT replica and its trusted counter.
 *
 * All replicas are correct here; Byzantine ones are the subject of kvsim-bft. The rules are those
 * of docs/internals/protocol/bft.md. Besides the history of the clients, we check that
 *   1. replicas execute the same entry at each index [rule 5];
 *   2. a restarted replica has the entries and the evidence for what its counter has attested
 *      [rules 4, 8];
 *   3. its counter is not behind any attestation that it has released [rules 15, 16];
 *   4. it has the certificate that led it into its epoch [rule 19];
 *   5. no replica raises an alarm, and no program exits without a reason;
 *   6. without faults, a new replica needs one snapshot, however long it verifies that [rule 12].
 *
 * There are 3 to 5 hosts, with a cheap stand-in for Ed25519. Clients also use TTLs, leases and
 * procedures. Besides the usual faults, the counter is killed, and its file is rolled back by
 * one or two changes. The operator (bft_operator.c) changes the settings, begins epochs,
 * replaces replicas, and lets one rebuild a damaged checkpoint. Some snapshots are slow to verify,
 * and some packets arrive again seconds later.
 *
 * `make soak` removes rules 4, 12, 15 and 19 from the real driver, and the sync from the
 * counter, and requires a violation for each. */
#ifndef KV_SIM_NODE_BFT_H
#define KV_SIM_NODE_BFT_H

#include "multicast/bft/core/bft_list.h"
#include "tests/sim/node/world.h"

/* The client file, on the machines of the operator and of the clients. */
#define BFT_SERVICE_FILE "simulated.kvs"

/* ---- bft_hosts.c ---- */

void bft_hosts_begin(void);

/* Create the counter of a spare host, which joins with `epoch`. Returns its entry for a list. */
struct bft_replica bft_host_prepare(struct host *host, bft_public_key service, uint32_t epoch);

/* Give a prepared host its first list, and let the service manager run its programs. */
void bft_host_enable(struct host *host, struct bft_list list);

/* For the service manager: start the replica. Its counter follows by itself. */
void bft_host_start(struct host *host);

/* Make a host slow to verify each snapshot; count those that it has installed. */
void bft_host_slow_down(const struct host *host);
uint32_t bft_host_snapshots(const struct host *host);

/* The hash by which the settings name the file of procedures.h. */
bft_digest bft_module_digest(void);

/* Faults: the counter is killed; or both programs are, and the counter's file is put back by one or
 * two changes. If the replica then refuses to start, the operator finds the current file again. */
void bft_kill_counter(struct host *host);
void bft_roll_back_counter(struct host *host);

/* ---- bft_operator.c ---- */

int bft_operator_run(void);

#endif
