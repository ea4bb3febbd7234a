/* SPDX-License-Identifier: Apache-2.0 */
/* import_paged: stores the paged Redis collections of a file, each whole or not at all.
 * [gate.md]
 *
 * Memory grows by about 60 bytes per page, and by its key and 100 bytes per collection.
 *
 * GT40 The rows of a collection may stand anywhere in the file, and a sweeper deletes pages whose
 *      head is not there. So records, pages and heads wait in a temporary file until the input has
 *      ended. The import checks that a head has all its pages. It then writes the collection as a
 *      gateway writes a new one (GT35): under a new generation, staged, and with its head last. So
 *      no sweeper and no earlier state of the collection can interfere.
 *
 * Tests. tests/gate/test_export.py, the simulator in tests/sim/gate/run.h */
#ifndef CLIENT_KVCTL_TRANSFER_IMPORT_PAGED_H
#define CLIENT_KVCTL_TRANSFER_IMPORT_PAGED_H

#include <stdio.h>

#include "client/kvctl/transfer/rows.h"
#include "client/lib/kv.h"

/* Zero-initialise it, and set the first three fields. */
struct paged_import {
    kv_client *client; /* NULL: collections are only checked */
    bool if_absent;

    uint64_t replaced; /* rows that lost to another row of their key */
    uint64_t unused;   /* transient rows, and the records and pages that no head has used so far */

    FILE *spool;
    uint64_t spool_bytes;
    int error;              /* the errno of the temporary file, or 0 */
    struct kv_buffer pages; /* the location of each page and record */
    bool sorted;
    struct paged_head *heads; /* a hash table by key, in the order of the file */
};

/* True: the row was taken, and the caller must not store it. */
bool paged_import_take(struct paged_import *import, const struct rows_row *row);

struct paged_outcome {
    uint64_t line, item; /* the head's position in the file */
    uint64_t rows;       /* the head, and the record and the pages that it has used */
    /* KV_OK, KV_EXISTS with if_absent, or the cluster's failure. KV_INVALID: see `why`. */
    kv_status status;
    char why[400];
};

/* Store the next collection, once all rows are taken. This blocks. False: there is none left. */
bool paged_import_store_next(struct paged_import *import, struct paged_outcome *ret);

void paged_import_close(struct paged_import *import);

#endif
