/* SPDX-License-Identifier: Apache-2.0 */
/* fence: the lock of the job that this command is a part of, from the environment.
 *
 * A command that has --token sends the token with every operation, unless --no-wait is given.
 * KF1 Any other writing command first asks the oracle for the lock's keys. If the lock has ended,
 *     it exits with 4.
 * KF2 An operation on those keys carries the token, or fails at once if it cannot.
 * KF3 An operation on other keys, or in another cluster, goes without the token.
 *
 * kvctl_connect applies KF1, and kvctl_execute the rest. Threads: the main one. */
#ifndef KVCTL_FENCE_H
#define KVCTL_FENCE_H

#include "client/kvctl/cli/command.h"
#include "client/request/request_fence.h"

#define KVCTL_TOKEN_VARIABLE "KV_LOCK_TOKEN"

/* Read --token, or else the job's token. A failure has been reported. */
enum kvctl_exit kvctl_read_token(const struct kvctl_options *options, kv_token *ret);

/* Tell the job that is about to start which cluster has its lock. */
void kvctl_fence_export(const kv_client *client);

/* Call these two around each command. A failure has been reported. */
enum kvctl_exit kvctl_fence_begin(const struct kvctl_command *command,
                                  const struct kvctl_options *options);
void kvctl_fence_end(void);

/* Apply KF1. With any status but KV_OK, the command must write nothing. */
kv_status kvctl_fence_check(struct request_caller *caller);

/* A command that `writes_by_line` passes that check, and gets its result here. */
kv_status kvctl_fence_status(void);

/* Return the running command's fence. Its token is zero if KF1 to KF3 do not apply. */
const struct request_fence *kvctl_fence(void);

#endif
