/* SPDX-License-Identifier: Apache-2.0 */
/* tls: TLS 1.3 between a link and its socket, by GnuTLS. Both sides show a certificate.
 *
 * Nothing blocks. Behind the handshake a read or a write is one system call, however many records
 * it has.
 * Threads. One at a time; any may call tls_who.
 * Ownership. The socket stays the caller's; the keys are kept. */
#ifndef KV_NET_TLS_H
#define KV_NET_TLS_H

#include <sys/types.h>
#include <sys/uio.h>

#include "multicast/net/keys.h"

/* Plain bytes of a record: a read may bring so many more than it took from the socket. */
#define TLS_RECORD_BYTES ((size_t)16 * 1024)

/* Bytes that the other side may send until it is known: a chain of large certificates. */
#define TLS_HANDSHAKE_BYTES_MAX ((size_t)32 * 1024)

#define TLS_FIRST_BYTE          0x16
#define TLS_WHY_BYTES           288

struct tls;

/* NULL: no memory. */
struct tls *tls_new(struct keys *keys, int fd, bool accepted);
void tls_destroy(struct tls **tls);

enum tls_step {
    TLS_WAITING, /* for the socket */
    TLS_GONE,    /* the peer has hung up */
    TLS_PROVEN,
    TLS_UNPROVEN, /* the peer's certificate is invalid; the peer can be told so */
    TLS_BROKEN
};

/* Go on with the handshake. `why` is written with the last two, to follow "the other side". */
enum tls_step tls_shake(struct tls *tls, char why[TLS_WHY_BYTES]);

/* Return the peer's authenticated identity, which is nobody until the handshake succeeds. */
const struct keys_who *tls_who(const struct tls *tls);

/* If this side changed to `keys`: whether the other side, a server, has named one of their
 * authorities as trusted; and whether they would trust the other side's certificate. */
bool tls_would_be_trusted(const struct tls *tls, const struct keys *keys);
bool tls_would_trust(const struct tls *tls, const struct keys *keys);

/* Decrypt all that was read from the socket into `plain`, which has TLS_RECORD_BYTES more room than
 * that. Its bytes, or -1. */
ssize_t tls_open(struct tls *tls, kv_slice sealed, uint8_t *plain);

/* As sendmsg, but 0 instead of EAGAIN. What is encrypted counts as taken; call it again, with no
 * parts if need be, when the socket has room. */
ssize_t tls_send(struct tls *tls, const struct iovec *parts, size_t count);

/* Return true if encrypted bytes wait for that room. This takes NULL. */
bool tls_has_unsent(const struct tls *tls);

#endif
