/* SPDX-License-Identifier: Apache-2.0 */
/* bft_salvage: `kvd member --salvage`, the part of `kvctl salvage` that reads the directories of
 * BFT replicas [rule 43 of docs/internals/protocol/bft.md].
 *
 * Any of them may be the Byzantine replica's, so only certificates count. The directories are only
 * read, and nothing is signed. */
#ifndef KV_KVD_BFT_SALVAGE_H
#define KV_KVD_BFT_SALVAGE_H

#include <stdint.h>

/* The words are the service's public key, the operator's NAME.service, a scratch directory, and at
 * least one data directory. Reports on stdout, and leaves the files `image` and `index` in the
 * scratch directory. Returns 0, or 1 after an error message. After a procedure has ended kvd
 * twice, a third run in the same scratch directory stops at its call [bft.md, rule 33]. */
int bft_salvage_run(char **words, uint32_t count);

#endif
