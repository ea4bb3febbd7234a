/* SPDX-License-Identifier: Apache-2.0 */
/* data_commands: the commands that read, write, lock and watch keys. */
#ifndef CLIENT_KVCTL_DATA_DATA_COMMANDS_H
#define CLIENT_KVCTL_DATA_DATA_COMMANDS_H

#include "client/kvctl/cli/command.h"

/* The options of a command that sets keys. */
#define KVCTL_WITH_WRITE                                                                           \
    KVCTL_WITH_CLIENT, KVCTL_WITH(ENCODING), KVCTL_WITH(LITERAL), KVCTL_WITH(READ_FILES),          \
        KVCTL_WITH(TOKEN), KVCTL_WITH(NO_WAIT), KVCTL_WITH(TTL), KVCTL_WITH(SESSION)

#define KVCTL_SEPARATORS ":/"

/* Read the prefix of 'ls' or 'du', and check the separators. A failure has been reported. */
enum kvctl_exit kvctl_read_level(const struct kvctl_command *command,
                                 const struct kvctl_options *options, struct kv_buffer *ret);

/* Return the bytes of all histories that meet this prefix, as far as the user may ask for them. */
uint64_t kvctl_history_bytes(kv_client *client, kv_slice prefix);

extern const struct kvctl_command_group kvctl_data_commands;

kvctl_run kvctl_run_data;
kvctl_run kvctl_run_create;
kvctl_run kvctl_run_delete;
kvctl_run kvctl_run_txn;
kvctl_run kvctl_run_scan;
kvctl_run kvctl_run_names;
kvctl_run kvctl_run_usage;
kvctl_run kvctl_run_snapshot_open;
kvctl_run kvctl_run_snapshot_close;
kvctl_run kvctl_run_begin;
kvctl_run kvctl_run_keep_history;
kvctl_run kvctl_run_watch;
kvctl_run kvctl_run_pipe;
kvctl_run kvctl_run_ttl;
kvctl_run kvctl_run_lock;
kvctl_run kvctl_run_unlock;
kvctl_run kvctl_run_locks;
kvctl_run kvctl_run_session_open;
kvctl_run kvctl_run_session_list;
kvctl_run kvctl_run_session_end;

/* Call this after deleting a prefix. If an admin has frozen exactly that with --allow-deletes, it
 * is a tenant that is being erased, and stored answers must not outlast it. Reports a failure. */
enum kvctl_exit kvctl_finish_erasure(const struct kvctl_options *options, kv_client *client,
                                     kv_bytes prefix);

#endif
