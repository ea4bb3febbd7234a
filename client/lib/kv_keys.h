/* SPDX-License-Identifier: Apache-2.0 */
/* kv_keys: a client's key: where it is found, and what follows when it is refused.
 *
 * 1. A key that is named, or that belongs to a cluster file which says that these endpoints are
 *    closed, is used from the first byte.
 * 2. Else the client begins without. A closed node tells its cluster's id and authority, and the
 *    key is chosen by them: so programs go on while their cluster is being closed, and the key of
 *    another cluster does no harm.
 * 3. The file is read again when it changes; one of another authority is taken only once a node is
 *    no longer trusted.
 *    A client that has had a key never speaks without one. */
#ifndef KV_LIB_KV_KEYS_H
#define KV_LIB_KV_KEYS_H

#include <limits.h>

#include "client/lib/kv.h"
#include "multicast/net/keys.h"
#include "multicast/net/net.h"
#include "multicast/net/password.h"
#include "multicast/wire/codec.h"

#define KV_KEYS_DEFAULT_PATHS 2

struct kv_keys {
    bool keyless;
    /* These paths stay valid when the program changes its directory. */
    char cluster_path[PATH_MAX];
    char default_paths[KV_KEYS_DEFAULT_PATHS][PATH_MAX]; /* $KV_CLUSTER or "", and ./kv-cluster */
    char path[PATH_MAX]; /* the identity file; "": none is needed so far */
    uint64_t stamp;
    kv_instant look_at;
    kv_instant retry_at; /* when to retry a rejected file; zero: there is none */
    struct keys *loaded; /* NULL with a path: nothing is sent, and `error` says why */
    struct keys *tried;  /* here, so that it is freed if memory runs out meanwhile */
    struct keys_error error;
    bool turned_away;
    char login[WIRE_USER_NAME_BYTES_MAX + 1]; /* "": none */
    uint64_t generation;                      /* the generation of that user */
    /* A gateway's login by a password has the user's number here, and otherwise this is 0. */
    uint32_t proven_user;
    struct password_proof proof;
    kv_instant proven_until[NET_CLIENT_SLOTS_MAX]; /* Later frames repeat the proof. */
};

/* `endpoint`: one of the caller's, as tcp://HOST:PORT. False: the client is spent. */
bool kv_keys_open(kv_client *client, const kv_client_options *options, const char *endpoint);
void kv_keys_close(struct kv_keys *keys);

/* The rest runs inside of kv_try. */
void kv_keys_turn(kv_client *client, kv_instant now);
void kv_keys_begin_frame(const kv_client *client, uint32_t slot, struct wire_frame_writer *frame);
bool kv_keys_may_send(const kv_client *client);

/* Return the question whether keys->proof is good, which borrows from it. The second function says
 * whether a message answers that question. */
struct wire_message kv_keys_proof_message(const struct kv_keys *keys);
bool kv_keys_answers_proof(const struct kv_keys *keys, const struct wire_message *message);

/* True: it was a refusal of this client, and has been dealt with. */
bool kv_keys_on_message(kv_client *client, uint32_t slot, const struct wire_message *message);

#endif
