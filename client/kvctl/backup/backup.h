/* SPDX-License-Identifier: Apache-2.0 */
/* backup: what the files of `kvctl backup` share. A function that returns an exit code has reported
 * its failure. Inputs are borrowed. */
#ifndef CLIENT_KVCTL_BACKUP_H
#define CLIENT_KVCTL_BACKUP_H

#include "client/kvctl/cli/command.h"
#include "partition/backup/backup_file.h"

/* An earlier backup that has been checked. */
struct kvctl_parent {
    struct backup_head head; /* a cluster of another name is refused; "": any */
    struct backup_part parts[KV_GROUPS_MAX];
    const char *path; /* NULL: the new one is full all the same */
    /* If set: the path of the full backup that is made instead, unless the cluster has this id. */
    const char *instead;
    kv_epoch id;
};

/* One backup into a file, and its summary. */
enum kvctl_exit kvctl_backup_once(const struct kvctl_options *options, const char *path,
                                  const struct kvctl_parent *parent);

/* --every, --keep */
enum kvctl_exit kvctl_backup_series(const struct kvctl_options *options, const char *directory);

/* The newest backup in a directory, for a restore. Says which, and which others might be meant. */
enum kvctl_exit kvctl_backup_newest(const struct kvctl_options *options, const char *directory,
                                    struct file_path *ret);

#endif
