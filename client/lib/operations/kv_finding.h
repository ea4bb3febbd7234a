/* SPDX-License-Identifier: Apache-2.0 */
/* kv_finding: sends a call again with the keys that its procedure needs (needs.h).
 * [docs/internals/protocol/finding.md]
 *
 * FK6 Each *round* is an operation of the core, and begins only after the last has ended without
 *     effect. A NEEDS is logged and recorded like any answer, so no late copy of an earlier round
 *     can run. The found keys only grow, and the rounds share the call's deadline. From the third
 *     on, none begins in the last quarter of the time. So a call whose keys keep changing ends as
 *     KV_CONFLICT, and not in doubt.
 * FK7 The client remembers the fixed keys that a procedure has needed, and borrows them at once.
 *     Now and then one call goes without them, and shows whether they are still needed. If a call
 *     with remembered keys is refused, they are forgotten, and it is sent again without them.
 *
 * Threads. The client's. All but the last two functions run inside of kv_try.
 *
 * Tests. tests/gate/test_finding.py, tests/sim/node/scripts.c, tests/sim/node/mix_calls.c */
#ifndef CLIENT_LIB_OPERATIONS_KV_FINDING_H
#define CLIENT_LIB_OPERATIONS_KV_FINDING_H

#include "client/core/client.h"
#include "client/lib/operations/kv_call.h"
#include "partition/command/call.h"

/* A call that may find keys, from its submission to its callback. Lists are as in needs.h. */
struct kv_finding {
    /* [FK8] kv_sequence.c reads the first two, and sets the third. */
    struct kv_buffer found; /* the keys that it borrows beyond those that its caller has listed */
    struct kv_buffer reach; /* The call holds its place for these prefixes. */
    bool follows_doubt;     /* An earlier write, perhaps of a key that it will find, is in doubt. */

    bool knows_reach; /* Otherwise `reach` stands for all keys with a tag. */
    bool has_remembered, has_secret, has_spanned;
    uint32_t rounds;             /* those that have been submitted */
    uint64_t program, procedure; /* hashes of their names */
    kv_instant last_round_at;    /* [FK6] No later round begins. */
    struct client_submit submit; /* the last round's */
    struct kv_buffer listed;     /* the caller's keys of other tags */
    kv_slice tag;
    struct wire_call call;
    struct wire_row row; /* the last answer's text, without its trailer */
    kv_slice trailer;    /* that answer's list, which lasts only until its callback */
    bool lacks_keys;     /* That answer is a NEEDS. */
    uint8_t bytes[];     /* storage for the tag and the call */
};

/* Give a new call its `finding`, if client->command may be a Lua call that can find keys. That
 * command may then have changed. */
void kv_finding_begin(kv_client *client, struct kv_call *call);

/* Take the trailer and its bit off the result of a round. */
void kv_finding_take_trailer(struct kv_finding *finding, kv_result *result);

/* A round has ended so; *result may be NULL. Return true if another has begun. Otherwise both, and
 * the client's error, are those that the caller is to get. */
bool kv_finding_goes_on(kv_client *client, struct kv_call *call, kv_status *status,
                        kv_result **result);

/* kv_command.c: replace the plain call in client->command by one that borrows the steps' keys. */
void kv_add_borrowed(kv_client *client, const kv_op *op);

/* A client's knowledge of programs and procedures; NULL until its first such call. */
struct kv_findings;

void kv_finding_destroy(struct kv_finding **finding);
void kv_findings_destroy(struct kv_findings **findings);

#endif
