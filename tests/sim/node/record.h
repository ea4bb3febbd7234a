/* SPDX-License-Identifier: Apache-2.0 */
/* record: the history of a run, taken where the client library calls its core, and its checks. */
#ifndef KV_SIM_NODE_RECORD_H
#define KV_SIM_NODE_RECORD_H

#include "client/lib/kv.h"
#include "multicast/base/ids.h"
#include "tests/sim/node/os.h"

/* Record what this process asks of the library from now on, except scans and calls; or stop
 * that. */
void record_process(const struct os_process *process);
void record_stop(void);

/* The process is gone: nobody knows what became of its operations. */
void record_on_exit(struct os_process *process);

/* The client session of this machine's last PUT under this prefix, once that has completed. It is
 * zero if none has left by itself since record_forget_session. */
#define RECORD_SESSION_PREFIX "ended"
void record_forget_session(void);
kv_session_id record_last_session(void);

/* A new moment, after all others. */
uint64_t record_moment(void);

/* A read of one key that the history has not seen by itself, between two moments. NULL: absent. */
void record_read(kv_bytes key, const kv_bytes *value, uint64_t from, uint64_t to);

/* Record a write that may take effect once, from now on. NULL: it deletes the key. */
void record_possible_write(kv_bytes key, const kv_bytes *value);

/* Record the steps of this process's transactions as such writes. Each value must be one that its
 * key has had before. */
void record_undo(const struct os_process *process);

/* Record that the lock or lease which a client has last used may be ended from now on. Returns its
 * token, or zero if there is none. */
enum record_grant { RECORD_LOCK, RECORD_LEASE, RECORD_GRANTS };
kv_timestamp record_possible_end(enum record_grant grant);

/* Record an increment of a key by 1: first the request, then its status and the sum. */
uint32_t record_count_begin(kv_bytes key);
void record_count_end(uint32_t number, kv_status status, int64_t sum);

/* Run check_linear, check_locks and check_lives on all of it. */
void record_check(uint32_t drift_permille);

#endif
