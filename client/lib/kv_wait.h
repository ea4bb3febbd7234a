/* SPDX-License-Identifier: Apache-2.0 */
/* kv_wait: the one loop in which libkv waits for the cluster.
 *
 * 1. A wait ends when its condition holds, when its time is over, or when the client is spent,
 *    refused or interrupted. The last two are remembered until the next call begins, so that
 *    they end the remaining waits of this call too, and stay the reason in kv_client_error.
 * 2. An interrupt also ends the operations in flight, as their deadlines would. Blocking calls
 *    keep their callbacks' state on the stack, and so cannot return before that. Only an UNLOCK
 *    goes on afterwards, without its caller. */
#ifndef CLIENT_LIB_KV_WAIT_H
#define CLIENT_LIB_KV_WAIT_H

#include "client/lib/kv.h"

/* A condition may change these fields. */
struct kv_wait {
    void *context;
    uint64_t until_us;
    bool has_wake; /* The next sleep ends at wake_us instead of until_us. */
    uint64_t wake_us;
    bool makes_turns; /* The condition calls kv_turn itself, after it has asked what is due. */
};

typedef bool kv_wait_condition(kv_client *client, struct kv_wait *wait);

/* This condition holds when its context, a bool, is true. */
bool kv_wait_flag(kv_client *client, struct kv_wait *wait);

/* kv_wait alternates sleep and iterations until the condition holds, and returns whether it does.
 * The caller makes the first iteration, which sends its question. */
bool kv_wait(kv_client *client, uint64_t until_us, kv_wait_condition *condition, void *context);

/* These do the client's work for so long. kv_run_until stops early once a deadline has passed. */
void kv_run_for(kv_client *client, uint64_t us);
void kv_run_until(kv_client *client, uint64_t us, uint64_t until_us);

/* kv_begin_call forgets why the waits of the last call ended. */
void kv_begin_call(kv_client *client);

/* Begin a call that fails at once with this text. */
void kv_refuse_call(kv_client *client, const char *error);

/* These check a public call before it does anything. If they return false, they have set the
 * client's error. kv_may_block is false in a callback. */
static inline bool kv_require(kv_client *client, bool condition, const char *error)
{
    if (!condition) {
        kv_refuse_call(client, error);
    }
    return condition;
}
bool kv_require_prefix(kv_client *client, kv_bytes prefix);
bool kv_may_block(kv_client *client);

/* Return a timeout for poll(2). UINT64_MAX gives -1. */
int kv_ms_until(uint64_t until_us);

/* kv_is_interrupted asks the program. */
bool kv_is_interrupted(const kv_client *client);

/* kv_take_interrupt also acts on the answer, by rule 2 above. */
bool kv_take_interrupt(kv_client *client);

/* kv_is_cut_short tells whether waiting is of no use, whatever time is left. */
bool kv_is_cut_short(const kv_client *client);
bool kv_may_wait(const kv_client *client, uint64_t until_us);

#define KV_ERROR_BYTES_MAX 512

/* kv_operation.c: a blocking call submits with kv_on_done and its waiter, and then calls
 * kv_await. */
struct kv_waiter {
    kv_client *client;
    bool done;
    bool wants_result, result_lost;
    kv_status status;
    kv_result *result;
    /* Other operations may fail later in the same iteration, so a failure's reason is kept here. */
    bool is_denied;
    char error[KV_ERROR_BYTES_MAX];
};
/* False: the client is NULL, or may not block now. */
bool kv_waiter_init(kv_client *client, kv_result **ret, struct kv_waiter *waiter);
void kv_on_done(void *context, kv_status status, kv_result *result);
kv_status kv_await(kv_client *client, struct kv_waiter *waiter, kv_result **ret);

#endif
