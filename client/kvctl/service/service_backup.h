/* SPDX-License-Identifier: Apache-2.0 */
/* service_backup: backups of a BFT service [rules 35, 36 of docs/internals/protocol/bft.md].
 *
 *   "KVSBKUP1"  name  service key  u64 creation, microseconds since 1970  u64 index
 *   snapshot (bft_image.h)  signature of all before, by the service key
 *
 * Ownership.  An open backup maps its file, and its snapshot borrows from that. One thread. */
#ifndef KV_SERVICE_SERVICE_BACKUP_H
#define KV_SERVICE_SERVICE_BACKUP_H

#include "client/kvctl/service/service.h"
#include "partition/bft/bft_image.h"

struct service_backup {
    kv_slice mapped;
    char name[BFT_NAME_BYTES];
    bft_public_key key;
    uint64_t created_us, index;
    struct bft_image image;
};

/* Return true if the file begins like a BFT service's backup. */
bool service_is_backup(const char *path);

/* Verify it against the key that it names, which the caller compares with one that it trusts. NULL,
 * or a fixed text that says what is wrong. Close it in any case. */
const char *service_backup_open(const char *path, struct service_backup *ret);
void service_backup_close(struct service_backup *backup);

/* Write one, of a service that is open and locked. The lock is released on the way. */
bool service_backup_write(struct service *service, const char *path);

/* Write one from the file `image`, a snapshot that the caller has verified. */
bool service_backup_sign(struct service *service, const char *image, uint64_t index,
                         const char *path);

/* Find a BFT service and its key by the client file that the options name. */
bool service_open_by_client_file(struct service *service);

/* service_salvage.c: test whether a salvage is about a BFT service; run it with this kvd. */
bool service_is_salvage(const struct kvctl_options *options);
enum kvctl_exit service_salvage(const struct kvctl_options *options, const char *kvd);

/* Test whether the options name the client file of a BFT service; run `kvctl backup` for such a
 * service. */
bool service_is_named(const struct kvctl_options *options);
enum kvctl_exit service_backup_by_client_file(const struct kvctl_options *options,
                                              const char *path);

/* service_load.c: put its keys into an empty store, and compare a scan. NULL, or what has failed,
 * valid until the client's next call. After a failure, the client must only be closed. */
const char *service_backup_load(const struct service_backup *backup, kv_client **client,
                                const struct kvctl_options *options, uint64_t timeout_ms);

#endif
