/* SPDX-License-Identifier: Apache-2.0 */
/* keys_internal: keys as GnuTLS has them. */
#ifndef KV_NET_KEYS_INTERNAL_H
#define KV_NET_KEYS_INTERNAL_H

#include <gnutls/x509.h>

#include "multicast/net/keys.h"

/* Certificates of a file: one's own, and the chains of an old and a new authority. */
#define KEYS_CERTIFICATES_MAX 8

/* Our serial numbers: a mark, the microsecond of making (big-endian), random bytes. The times of X.509 are too coarse to tell
 * which of two commands came first. */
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
    gnutls_certificate_credentials_t credentials;
    gnutls_priority_t priority;
};

/* Key and certificates of a file, whoever they name. Statuses of keys_load. */
enum status keys_read(const char *path, struct keys **ret, struct keys_error *error);

/* KEYS_NOBODY: its subject has another form. Texts are fit to be shown. */
struct keys_who keys_who_of(gnutls_x509_crt_t certificate);

/* Write the text; returns STATUS_INVALID. */
enum status keys_fail(struct keys_error *error, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Whether it is not valid at this machine's time; *ret then ends a sentence on a certificate. */
#define KEYS_UNTIMELY_BYTES 128
bool keys_is_untimely(const struct keys_who *who, char ret[KEYS_UNTIMELY_BYTES]);

#endif
