/* SPDX-License-Identifier: Apache-2.0 */
/* salvage: a backup from what is left of a cluster that has lost a quorum for good.
 * [docs/internals/protocol/elastic.md, "Salvage"] */
#ifndef ORACLE_KVD_SALVAGE_H
#define ORACLE_KVD_SALVAGE_H

#include <stdint.h>

/* Read the data directories of stopped nodes, say on stdout what is lost, ask on stdin if anything
 * is, and write a backup. The words are FILE DIR... with --fill-from and --backup-key among them,
 * and are reordered. Returns the exit status, as kvctl has them: 0; 1 it has failed; 2 usage; 4 the
 * loss was not agreed to. */
int salvage_run(char **words, uint32_t count);

/* Replace the damaged or missing checkpoints of a stopped node, where that loses nothing. The words
 * are DIR OTHER... with the same options. Returns 0, 1 if a replica stays unusable, or 2. */
int salvage_run_repair(char **words, uint32_t count);

#endif
