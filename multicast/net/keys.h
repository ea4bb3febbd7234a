/* SPDX-License-Identifier: Apache-2.0 */
/* keys: who somebody is, and the file that proves it (docs/operations/security.md).
 *
 * A key file is PEM: a private key, its certificate, and those of the trusted authorities, in any
 * order. The subject of a certificate is O=<cluster>, OU=node or user, CN=<id or name>. A
 * directory with tls.key, tls.crt and ca.crt, as Kubernetes mounts a Secret, counts as one file.
 *
 * Threads.    One at a time for keys and all links that use them.
 * Ownership.  Keys are counted: each load or keep is ended by a drop. What they return is valid as
 *             long as they are. */
#ifndef KV_NET_KEYS_H
#define KV_NET_KEYS_H

#include "multicast/base/bytes.h"
#include "multicast/base/ids.h"
#include "multicast/base/status.h"

/* The size of a cluster or user name, with the final NUL. X.509 allows this much for O and CN. */
#define KEYS_NAME_BYTES 65

/* The size of a URI in a certificate, with the final NUL: enough for a 32-byte key in hex and a
 * prefix. */
#define KEYS_URI_BYTES 96

/* The directory of identity files beside a cluster file, and the file that programs use there. */
#define KEYS_DIRECTORY  "keys"
#define KEYS_ADMIN_FILE KEYS_DIRECTORY "/user-admin.pem"

enum keys_kind { KEYS_NOBODY, KEYS_NODE, KEYS_USER };

/* The identity in a certificate. Times are since 1970. */
struct keys_who {
    enum keys_kind kind;
    kv_node_id node; /* NODE */
    char cluster[KEYS_NAME_BYTES];
    char name[KEYS_NAME_BYTES];
    char uri[KEYS_URI_BYTES]; /* the first subjectAltName if it is a URI, or "" */
    uint64_t made_us;
    int64_t begins_s, ends_s; /* between them its whole chain is valid */
    bool ends_with_authority; /* so a new certificate of the same authority lasts no longer */
    uint64_t
        authority; /* digest of its issuer's name: to choose among files, never to believe one */
};

struct keys_error {
    char text[512]; /* names the file, and what mends it */
};

struct keys;

/* STATUS_NOT_FOUND; STATUS_INVALID: others may read it, it is not whole, or not valid now. */
KV_MUST_CHECK enum status keys_load(const char *path, struct keys **ret, struct keys_error *error);

/* As file_has_changed, but of a directory it looks at the three files. */
bool keys_have_changed(const char *path, uint64_t *stamp);

/* Ends the advice to run chmod, which cannot change a mounted Secret. */
#define KEYS_SECRET_MODE_ADVICE "; for a Kubernetes Secret, set defaultMode: 0440 and an fsGroup"

/* Both take NULL. */
struct keys *keys_keep(struct keys *keys);
void keys_drop(struct keys **keys);

const struct keys_who *keys_who(const struct keys *keys);

/* Return whether both trust the same authorities. */
bool keys_believe_alike(const struct keys *a, const struct keys *b);

/* Return whether `next` can talk to those who accept `old`, as far as the two files tell: they
 * share an authority, as in a renewal and in each step of a change of authority. */
bool keys_may_replace(const struct keys *old, const struct keys *next);

/* Return whether the file has the CA that issued its own certificate. */
bool keys_has_issuer(const struct keys *keys);

/* For a server whose certificates and key are two PEM texts, without NULs: rewrite the first as the
 * key's certificate followed by its chain. Returns the chain's earliest expiry as Unix time; 0: the
 * texts do not fit together, and nothing has changed. */
int64_t keys_order_pem(struct kv_buffer *certificates, kv_slice key);

/* Warnings begin so long before a certificate expires. */
#define KEYS_WARN_DAYS 30

/* Find the path of this user's identity file for a cluster id, in ~/.config/kv. Returns false if
 * there is no home directory. */
bool keys_path_of_id(uint64_t id, char *ret, size_t size);

/* keys_make.c: write a key file with mode 0600, whole or not at all; its key is new. An authority
 * never replaces a file (STATUS_EXISTS). Of `who`, kind, name, URI and the times count; a
 * certificate ends no later than its authority. */
KV_MUST_CHECK enum status keys_make_authority(const char *path, const char *cluster,
                                              struct keys_error *error);
KV_MUST_CHECK enum status keys_make(const char *path, const char *authority_path,
                                    const struct keys_who *who, struct keys_error *error);

/* Write a key file for a gateway's listeners, which is no identity, and a file of the authority's
 * certificates for its clients. */
struct keys_server {
    const char *path, *trusted_path, *authority_path;
    const char *const *hosts; /* DNS names and IP addresses, and then NULL */
    uint32_t days;
};
KV_MUST_CHECK enum status keys_make_server(const struct keys_server *server,
                                           struct keys_error *error);

/* Somebody whose certificate is made now and lasts so long. */
struct keys_who keys_who_new(enum keys_kind kind, const char *name, uint32_t days);

#endif
