/* SPDX-License-Identifier: Apache-2.0 */
/* target: which cluster a command speaks to, and a client for it.
 *
 * endpoints.h says where to look. With a file the name of the cluster is known, and any other
 * cluster is refused. */
#ifndef KVCTL_TARGET_H
#define KVCTL_TARGET_H

#include "client/endpoints/endpoints.h"
#include "client/kvctl/cli/report.h"
#include "multicast/config/node_config.h"
#include "client/request/request_lock.h"
#include "multicast/file/file.h"

#define KVCTL_FILE_NAME "cluster.yaml"

/* Return the directory that `path` stands for: a cluster file stands for the one that holds it. */
struct file_path kvctl_directory_of(const char *path);

/* Default deadline of an operation. */
#define KVCTL_TIMEOUT_MS_DEFAULT 5000

struct kvctl_target {
    struct kv_endpoints endpoints;
    struct node_config *config; /* NULL if only endpoints are known */
};

/* Find it. A failure has been reported. Close it in any case. */
enum kvctl_exit kvctl_target_find(const struct kvctl_options *options, struct kvctl_target *target);

/* The same for a cluster file or the directory of one. */
enum kvctl_exit kvctl_target_of_path(const struct kvctl_options *options, const char *path,
                                     struct kvctl_target *target);
void kvctl_target_close(struct kvctl_target *target);

/* Fail if the command writes keys, and its job's lock has ended. A failure has been reported. */
enum kvctl_exit kvctl_check_lock(const struct kvctl_options *options, kv_client *client);

/* Open a client, and call kvctl_check_lock. A failure has been reported. */
enum kvctl_exit kvctl_connect(const struct kvctl_options *options,
                              const struct kvctl_target *target, kv_client **ret);

/* For a command that opens clients again and again: until kvctl_follow_end, a scout follows the
 * cluster's nodes and guides each new client. Returns it (borrowed), or NULL; reports nothing. */
struct kv_scout *kvctl_follow_begin(const struct kvctl_options *options);
void kvctl_follow_end(void);

/* Both in one, for commands that do not need the target any more. */
enum kvctl_exit kvctl_connect_any(const struct kvctl_options *options, kv_client **ret);

/* Submit and wait, like kv_execute. Every blocking write goes this way: it obeys the job's lock
 * (fence.h), retries while a key is locked, and notes the holder for kvctl_fail_status. After an
 * interrupt, the status tells whether the operation is in doubt; the client stays open.
 * Free *ret_result, which may be NULL. `ret_result` may be NULL too. */
kv_status kvctl_execute(kv_client *client, const kv_op *op, kv_result **ret_result);

/* The same way to the cluster, for client/request. */
struct request_caller kvctl_caller_of(kv_client *client);

/* Note the lock that explains the status of an operation that did not use kvctl_execute. */
void kvctl_find_holder(kv_client *client, const kv_op *op, kv_status status);

/* Keep the reason that a caller of kvctl_caller_of has got, as kvctl_execute does. */
void kvctl_keep_reason(const struct request_caller *caller);

/* After kvctl_execute has returned this status: which key is locked, and since when; and a clause
 * to append if a lock that is not granted yet was in the way. "" if there is none. Valid until the
 * next operation. */
const char *kvctl_locked_text(kv_status status);
const char *kvctl_waiter_text(kv_status status);

/* Report a status of the library other than KV_OK. what is the command and its key. */
enum kvctl_exit kvctl_fail_status(const struct kvctl_options *options, const kv_client *client,
                                  kv_status status, const char *what);

static inline uint64_t kvctl_timeout_ms(const struct kvctl_options *options, uint64_t otherwise)
{
    return options->timeout_ms == 0 ? otherwise : options->timeout_ms;
}

/* Wait up to ms, or until interrupted. */
void kvctl_pause(uint64_t ms);

/* Refuse an output file that the command also reads, such as its key. A failure has been reported. */
enum kvctl_exit kvctl_check_output(const struct kvctl_options *options, const char *command,
                                   const char *path);

#endif
