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

/* One backup into a file, and its summary. The cluster records its time, unless parent->instead is
 * set: a series does that itself, after it has verified and uploaded the file. */
enum kvctl_exit kvctl_backup_once(const struct kvctl_options *options, const struct backup_key *key,
                                  const char *path, const struct kvctl_parent *parent);

/* Have the cluster record the time of a finished backup. A failure is only a warning. */
void kvctl_backup_record(const struct kvctl_options *options, kv_client *client,
                         uint64_t created_us);

/* --every, --keep, --full-every */
enum kvctl_exit kvctl_backup_series(const struct kvctl_options *options,
                                    const struct backup_key *key, const char *directory);

/* --keep, once the file named `added` has been read back. */
enum kvctl_exit kvctl_backup_prune(const struct kvctl_options *options,
                                   const struct backup_key *key, const char *directory,
                                   const char *added);

/* The newest backup in a directory that is not later than --at, for a restore. Says which, and
 * which others might be meant. */
enum kvctl_exit kvctl_backup_newest(const struct kvctl_options *options,
                                    const struct backup_key *key, const char *directory,
                                    struct file_path *ret);

/* ---- backup_upload.c ---- */

/* Return the command of --upload or $KV_UPLOAD, or NULL. */
const char *kvctl_upload_command(const struct kvctl_options *options);

/* Run the command, and wait for it. `path` is the new backup, for the messages. */
enum kvctl_exit kvctl_backup_upload(const struct kvctl_options *options, const char *command,
                                    const char *path);

/* Tell the nodes whether a series with an upload command has failed. They show that as the problem
 * upload_fails. This is best effort, and silent. */
void kvctl_upload_tell(const struct kvctl_options *options, bool has_failed);

/* A series notes the number of its newest file that was uploaded, or 0. Without such a note, the
 * second function returns false. */
void kvctl_upload_mark(const struct kvctl_options *options, const char *directory,
                       unsigned long number);
bool kvctl_upload_read_mark(const char *directory, unsigned long *ret);

/* ---- backup_input.c ---- */

/* --backup-key; *ret is NULL without it. */
enum kvctl_exit kvctl_backup_key(const struct kvctl_options *options, struct backup_key **ret);

/* A backup to check or restore. A pipe is copied first, because it is read more than once. */
struct kvctl_backup_input {
    const struct kvctl_options *options; /* the caller sets these three */
    const char *command;
    const struct backup_key *key;
    struct file_path path;
    const char *pipe; /* the pipe's name in messages; NULL: `path` is not a copy */
    uint64_t bytes;   /* once it is checked */
};

/* `word` is a file, a pipe or "-". Close the input in any case. */
enum kvctl_exit kvctl_backup_input_open(struct kvctl_backup_input *input, const char *word);
void kvctl_backup_input_close(struct kvctl_backup_input *input);

/* Read all of it, with progress on a terminal. */
enum kvctl_exit kvctl_backup_input_check(struct kvctl_backup_input *input, struct backup_head *ret);

#endif
