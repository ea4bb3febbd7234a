/* SPDX-License-Identifier: Apache-2.0 */
/* keys_internal: keys as GnuTLS has them. */
#ifndef KV_NET_KEYS_INTERNAL_H
#define KV_NET_KEYS_INTERNAL_H

#include <gnutls/x509.h>

#include "multicast/net/keys.h"

/* Certificates of a file: one's own, and the chains of an old and a new authority, with repeats. */
#define KEYS_CERTIFICATES_MAX 16

/* Our serial numbers: a mark, the microsecond of making (big-endian), random bytes. The times of
 * X.509 are too coarse to tell which of two commands came first. */
#define KEYS_SERIAL_MARK "kv01"
enum { KEYS_SERIAL_TIME_AT = 4, KEYS_SERIAL_BYTES = 20 };

#define KEYS_US_PER_S UINT64_C(1000000)

struct keys {
    uint32_t owners;
    struct keys_who who;
    uint64_t believed; /* digest of the authorities */
    gnutls_x509_privkey_t key;
    gnutls_x509_crt_t certificates[KEYS_CERTIFICATES_MAX];
    unsigned count;
    unsigned chain; /* the first so many: the own certificate, its issuer, and so on */
    gnutls_certificate_credentials_t credentials;
    gnutls_priority_t priority;
};

/* Key and certificates of a file, whoever they name. Statuses of keys_load. */
enum status keys_read(const char *path, struct keys **ret, struct keys_error *error);

/* Like keys_read, but parse a text into zeroed keys. `path` is used only in *error. */
enum status keys_parse(const char *path, const gnutls_datum_t *text, struct keys *keys,
                       struct keys_error *error);

/* keys_chain.c: move the issuer of at[0] to at[1], and so on; returns the length of that chain.
 * The times of *who are narrowed to those at which all of the chain is valid. */
unsigned keys_chain_order(gnutls_x509_crt_t *at, unsigned count, struct keys_who *who);

/* Put the certificate of the private key first, and set `chain` and `who`. False: there is none. */
bool keys_order(struct keys *keys);

/* Count the certificates that are presented to peers: the chain without its root. */
unsigned keys_shown(const struct keys *keys);

/* Return whether an authority of loaded keys has signed this chain, whatever the time. */
bool keys_trust(const struct keys *keys, const gnutls_x509_crt_t *chain, unsigned count);

/* KEYS_NOBODY: its subject has another form. Texts are fit to be shown. */
struct keys_who keys_who_of(gnutls_x509_crt_t certificate);

/* Write the text; returns STATUS_INVALID. */
enum status keys_fail(struct keys_error *error, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Return whether a certificate is invalid at this machine's time. *ret then completes a sentence
 * about it. */
#define KEYS_UNTIMELY_BYTES 160
bool keys_is_untimely(const struct keys_who *who, char ret[KEYS_UNTIMELY_BYTES]);

#endif
