/* SPDX-License-Identifier: Apache-2.0 */
/* member: the driver of a member of a sealed service: clock, links, log, counter and checkpoints around multicast/bft/sealed.
 *
 * One thread takes turns: receive; execute what is committed and seal its answers; sign what is due, the log first; propose. A second
 * one writes checkpoints and images. In its directory a member finds `list`, which the operator has put there, and keeps the rest.
 *
 * Ownership.  Settings and application outlive the run. Slots keep no pointer to their inputs. */
#ifndef KV_MEMBER_MEMBER_H
#define KV_MEMBER_MEMBER_H

#include "multicast/file/file.h"
#include "multicast/bft/sealed/sealed.h"
#include "multicast/bft/sealed/sealed_packet.h"

/* Answers and states are a function of the calls alone, byte by byte. CORRUPT from any slot but `prepare`: the own state is damaged. */
struct member_application_ops {
    /* Go on from the checkpoint in `directory`; append the certificate that was written with it, nothing if there is none. */
    enum status (*open)(void *state, const char *directory, struct kv_buffer *ret_certificate);
    /* [rule 1] An entry begins. Its leader claims `clock`; the operator has signed that it is `earliest` at least. Microseconds since 1970. */
    void (*begin)(void *state, uint64_t index, uint64_t clock, uint64_t earliest);
    /* Set outcome, timestamp and body of *ret, valid until the next call. The call is signed by `client`, and may be anything. */
    enum status (*execute)(void *state, seal_digest client, const struct sealed_call *call,
                           struct sealed_answer *ret);
    /* Keep the state of now while it goes on changing, until it is written or given up. */
    struct sealed_state (*freeze)(void *state);
    enum status (*thaw)(void *state, bool written);
    /* The state becomes the one that was prepared, durably. Nothing is frozen. */
    enum status (*adopt)(void *state);

    /* On the other thread, one at a time, beside begin and execute. */

    /* Make the frozen state durable. */
    enum status (*write)(void *state, kv_slice certificate);
    /* Free what the thaw behind a write has left. */
    void (*sweep)(void *state);
    /* Write the last checkpoint into a file. */
    enum status (*dump)(void *state, const char *path, uint64_t *ret_bytes);
    /* Make a checkpoint of such a file, beside the own one. CORRUPT: it has not this certificate and this state. */
    enum status (*prepare)(void *state, const char *path, kv_slice certificate,
                           struct sealed_state wanted);
};

struct member_application {
    const struct member_application_ops *ops;
    void *state;
};

struct member_settings {
    const char *directory;
    const char *address;  /* HOST:PORT to listen at */
    const char *counter;  /* the socket of its kvcounter */
    const char *key_path; /* of a node (keys.h): links speak TLS only. NULL: plain */
    int stop_fd;          /* readable when it is to end */
    void (*report)(const char *line, void *unused); /* for the operator's log */
};

/* Serve until told to stop (OK). END: it has set a wrong state aside, or brought its counter up to date; run it again with a new application [rules 13, 15].
 * NETWORK: address or counter cannot be had. FOREIGN: the counter is not the one that the log knows [rule 16]. UNSAFE: the key file.
 * Else statuses of log.h. */
KV_MUST_CHECK enum status member_run(const struct member_settings *settings,
                                     struct member_application application,
                                     struct file_error *error);

#endif
