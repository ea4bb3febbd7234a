/* SPDX-License-Identifier: Apache-2.0 */
/* tls: GnuTLS reads from memory and writes into memory; only the handshake reads the socket itself,
 * so it takes no byte too many. */
#include "multicast/net/tls.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

#include "multicast/net/keys_internal.h"
#include "multicast/net/net_internal.h"

/* Bytes that are encrypted for one system call, and that a link at rest keeps memory for. */
#define SEAL_BYTES_MAX (4 * TLS_RECORD_BYTES)
#define KEPT_BYTES_MAX TLS_RECORD_BYTES

/* A SHA-1 or SHA-256 digest of a public key. */
#define KEY_ID_BYTES 32

struct tls {
    gnutls_session_t session;
    struct keys *keys;
    int fd;
    /* Not in the first step of who connects: the link looks at the first byte of the answer. */
    bool listens;
    bool shaken;
    size_t allowance; /* bytes that the handshake may still read */
    kv_slice input;
    struct kv_buffer output;
    size_t sent; /* bytes of `output` that were sent */
    struct keys_who who;
    struct kv_buffer asked; /* a server's request for our certificate: it names its authorities */
};

static ssize_t pull(gnutls_transport_ptr_t self, void *data, size_t size)
{
    struct tls *tls = self;
    if (!tls->shaken && tls->listens) {
        const ssize_t got =
            tls->allowance == 0 ? 0 : recv(tls->fd, data, net_min(size, tls->allowance), 0);
        tls->allowance -= got > 0 ? (size_t)got : 0;
        return got;
    }
    if (tls->input.size == 0) {
        errno = EAGAIN;
        return -1;
    }
    size = net_min(size, tls->input.size);
    memcpy(data, tls->input.data, size);
    tls->input = kv_slice_of(tls->input.data + size, tls->input.size - size);
    return (ssize_t)size;
}

static ssize_t push(gnutls_transport_ptr_t self, const void *data, size_t size)
{
    kv_buffer_append(&((struct tls *)self)->output, data, size);
    return (ssize_t)size;
}

static int on_request(gnutls_session_t session, unsigned type, unsigned when, unsigned incoming,
                      const gnutls_datum_t *message)
{
    (void)type, (void)when;
    if (incoming != 0) {
        kv_buffer_append(&((struct tls *)gnutls_transport_get_ptr(session))->asked, message->data,
                         message->size);
    }
    return 0;
}

struct tls *tls_new(struct keys *keys, int fd, bool accepted)
{
    const unsigned role =
        accepted ? GNUTLS_SERVER : GNUTLS_CLIENT | GNUTLS_FORCE_CLIENT_CERT | GNUTLS_KEY_SHARE_TOP;
    struct tls *tls = kv_alloc(sizeof *tls);
    *tls = (struct tls){.keys = keys_keep(keys),
                        .fd = fd,
                        .listens = accepted,
                        .allowance = TLS_HANDSHAKE_BYTES_MAX};
    gnutls_session_t session;
    tls->session =
        gnutls_init(&session, role | GNUTLS_NONBLOCK | GNUTLS_NO_TICKETS) < 0 ? NULL : session;
    if (tls->session == NULL || gnutls_priority_set(session, keys->priority) < 0 ||
        gnutls_credentials_set(session, GNUTLS_CRD_CERTIFICATE, keys->credentials) < 0) {
        tls_destroy(&tls);
        return NULL;
    }
    if (accepted) {
        gnutls_certificate_server_set_request(
            session, GNUTLS_CERT_REQUEST); /* judged below, where we can say why */
    }
    gnutls_handshake_set_hook_function(session, GNUTLS_HANDSHAKE_CERTIFICATE_REQUEST,
                                       GNUTLS_HOOK_PRE, on_request);
    gnutls_handshake_set_timeout(session, 0); /* the link keeps the time */
    gnutls_transport_set_ptr(session, tls);
    gnutls_transport_set_pull_function(session, pull);
    gnutls_transport_set_push_function(session, push);
    return tls;
}

void tls_destroy(struct tls **tls)
{
    if (*tls != NULL) {
        gnutls_deinit((*tls)->session);
        keys_drop(&(*tls)->keys);
        kv_buffer_close(&(*tls)->output);
        kv_buffer_close(&(*tls)->asked);
        kv_free(*tls);
        *tls = NULL;
    }
}

/* The certificates that the other side has shown; returns how many. */
static unsigned import_shown(const struct tls *tls, gnutls_x509_crt_t ret[KEYS_CERTIFICATES_MAX])
{
    unsigned count = 0;
    unsigned made = 0;
    const gnutls_datum_t *shown = gnutls_certificate_get_peers(tls->session, &count);
    for (; shown != NULL && made < count && made < KEYS_CERTIFICATES_MAX &&
           gnutls_x509_crt_init(&ret[made]) == 0;
         made++) {
        if (gnutls_x509_crt_import(ret[made], &shown[made], GNUTLS_X509_FMT_DER) != 0) {
            gnutls_x509_crt_deinit(ret[made]);
            break;
        }
    }
    return made;
}

static void drop_shown(gnutls_x509_crt_t *shown, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        gnutls_x509_crt_deinit(shown[i]);
    }
}

/* Return the identity that the peer claims. Its validity is that of the whole chain up to our
 * authorities, so a connection expires with any certificate in it. */
static struct keys_who claimed(const struct tls *tls)
{
    gnutls_x509_crt_t shown[KEYS_CERTIFICATES_MAX];
    gnutls_x509_crt_t all[2 * KEYS_CERTIFICATES_MAX];
    const unsigned count = import_shown(tls, shown);
    const unsigned total = count + tls->keys->count - 1;
    if (count == 0) {
        return (struct keys_who){0};
    }
    struct keys_who who = keys_who_of(shown[0]);
    for (unsigned i = 0; i < total; i++) {
        all[i] = i < count ? shown[i] : tls->keys->certificates[i - count + 1];
    }
    (void)keys_chain_order(all, total, &who);
    drop_shown(shown, count);
    return who;
}

static enum tls_step judge(struct tls *tls, char why[TLS_WHY_BYTES])
{
    const struct keys_who who = claimed(tls);
    char when[KEYS_UNTIMELY_BYTES];
    unsigned faults = 0;
    const char *fault = NULL;
    if (who.kind == KEYS_NOBODY) {
        (void)snprintf(why, TLS_WHY_BYTES, "presented no node or user certificate");
        return TLS_UNPROVEN;
    }
    if (keys_is_untimely(&who, when)) {
        fault = when;
    } else if (gnutls_certificate_verify_peers2(tls->session, &faults) < 0 || faults != 0) {
        fault = (faults & GNUTLS_CERT_SIGNER_NOT_FOUND) != 0
                    ? "is from a different CA"
                    : "its CA does not validate, or not at this time";
    } else if (strcmp(who.cluster, tls->keys->who.cluster) != 0) {
        fault = "is for another cluster";
    } else {
        tls->who = who;
        return TLS_PROVEN;
    }
    (void)snprintf(why, TLS_WHY_BYTES, "presented a certificate of %s '%s' that %s",
                   who.kind == KEYS_NODE ? "node" : "user", who.name, fault);
    return TLS_UNPROVEN;
}

/* False: errno. */
static bool flush(struct tls *tls)
{
    if (tls->output.size == 0) {
        return true;
    }
    const ssize_t size =
        send(tls->fd, tls->output.data + tls->sent, tls->output.size - tls->sent, MSG_NOSIGNAL);
    tls->sent += size > 0 ? (size_t)size : 0;
    if (tls->sent == tls->output.size) {
        tls->sent = tls->output.size = 0;
    }
    return size >= 0 || errno == EAGAIN;
}

enum tls_step tls_shake(struct tls *tls, char why[TLS_WHY_BYTES])
{
    size_t before;
    int result;
    do { /* GnuTLS also says "again" after a record that it skips */
        before = tls->allowance;
        result = gnutls_handshake(tls->session);
    } while (result == GNUTLS_E_AGAIN && tls->allowance < before);
    tls->listens = true;
    (void)flush(tls); /* a failure shows in the next read */
    if (result == GNUTLS_E_AGAIN) {
        return TLS_WAITING;
    }
    if (tls->allowance > 0 &&
        (result == GNUTLS_E_PREMATURE_TERMINATION || result == GNUTLS_E_PULL_ERROR)) {
        return TLS_GONE;
    }
    if (result < 0) {
        (void)snprintf(why, TLS_WHY_BYTES, "failed the TLS 1.3 handshake (%s)",
                       tls->allowance == 0 ? "too long" : gnutls_strerror(result));
        return TLS_BROKEN;
    }
    tls->shaken = true;
    return judge(tls, why);
}

const struct keys_who *tls_who(const struct tls *tls)
{
    return &tls->who;
}

/* Count the distinct keys of the file's authorities that have this name. */
static unsigned count_namesakes(const struct keys *keys, gnutls_datum_t name)
{
    uint8_t ids[KEYS_CERTIFICATES_MAX][KEY_ID_BYTES] = {{0}};
    unsigned count = 0;
    for (unsigned i = 1; i < keys->count; i++) {
        gnutls_datum_t subject;
        if (gnutls_x509_crt_get_raw_dn(keys->certificates[i], &subject) != 0) {
            continue;
        }
        (void)gnutls_x509_crt_get_key_id(keys->certificates[i], 0, ids[count],
                                         &(size_t){KEY_ID_BYTES});
        bool counts = subject.size == name.size && memcmp(subject.data, name.data, name.size) == 0;
        for (unsigned earlier = 0; earlier < count; earlier++) {
            counts = counts && memcmp(ids[earlier], ids[count], KEY_ID_BYTES) != 0;
        }
        count += counts;
        gnutls_free(subject.data);
    }
    return count;
}

/* A peer lists only the names of the authorities that it trusts, and a new authority often has the
 * name of the old one. So the name must be listed once for each key that has it. */
static bool is_listed(const struct tls *tls, const struct keys *keys, gnutls_datum_t name)
{
    unsigned listed = 0;
    for (size_t at = 0; at + name.size <= tls->asked.size; at++) {
        listed += memcmp(tls->asked.data + at, name.data, name.size) == 0;
    }
    return listed > 0 && listed >= count_namesakes(keys, name);
}

bool tls_would_be_trusted(const struct tls *tls, const struct keys *keys)
{
    /* The peer has accepted the present issuer. */
    bool trusted = tls->asked.size == 0 ||
                   (tls->keys->chain > 1 && keys->chain > 1 &&
                    gnutls_x509_crt_equals(tls->keys->certificates[1], keys->certificates[1]) != 0);
    for (unsigned i = 0; i < keys->chain && !trusted; i++) {
        gnutls_datum_t issuer;
        if (gnutls_x509_crt_get_raw_issuer_dn(keys->certificates[i], &issuer) == 0) {
            trusted = is_listed(tls, keys, issuer);
            gnutls_free(issuer.data);
        }
    }
    return trusted;
}

bool tls_would_trust(const struct tls *tls, const struct keys *keys)
{
    gnutls_x509_crt_t chain[KEYS_CERTIFICATES_MAX];
    const unsigned count = import_shown(tls, chain);
    const bool trusts = count == 0 || keys_trust(keys, chain, count);
    drop_shown(chain, count);
    return trusts;
}

ssize_t tls_open(struct tls *tls, kv_slice sealed, uint8_t *plain)
{
    const size_t room = sealed.size + TLS_RECORD_BYTES;
    size_t size = 0;
    tls->input = sealed;
    while (tls->input.size > 0) {
        const size_t before = tls->input.size;
        const ssize_t got = gnutls_record_recv(tls->session, plain + size, room - size);
        if (got <= 0 && (got != GNUTLS_E_AGAIN || tls->input.size == before)) {
            return -1;
        }
        size += got > 0 ? (size_t)got : 0;
    }
    return (ssize_t)size;
}

struct cursor {
    const struct iovec *part, *end;
    size_t at; /* in the part */
};

/* The bytes of the next record: where they are if they fill one, else gathered in `room`. */
static kv_slice next_record(struct cursor *cursor, uint8_t room[TLS_RECORD_BYTES])
{
    kv_slice record = {room, 0};
    while (cursor->part < cursor->end && record.size < TLS_RECORD_BYTES) {
        const size_t size =
            net_min(cursor->part->iov_len - cursor->at, TLS_RECORD_BYTES - record.size);
        if (size == TLS_RECORD_BYTES) {
            record.data = (const uint8_t *)cursor->part->iov_base + cursor->at;
        } else if (size > 0) {
            memcpy(room + record.size, (const uint8_t *)cursor->part->iov_base + cursor->at, size);
        }
        record.size += size;
        cursor->at += size;
        if (cursor->at == cursor->part->iov_len) {
            cursor->part++;
            cursor->at = 0;
        }
    }
    return record;
}

/* The other side may have asked for smaller records. */
static bool seal(struct tls *tls, kv_slice plain)
{
    for (size_t at = 0; at < plain.size;) {
        const ssize_t size = gnutls_record_send(tls->session, plain.data + at, plain.size - at);
        if (size <= 0) {
            errno = EPROTO;
            return false;
        }
        at += (size_t)size;
    }
    return true;
}

ssize_t tls_send(struct tls *tls, const struct iovec *parts, size_t count)
{
    uint8_t room[TLS_RECORD_BYTES];
    struct cursor cursor = {parts, parts + count, 0};
    size_t taken = 0;
    bool sound = flush(tls);
    while (sound && tls->output.size == 0 && cursor.part < cursor.end) {
        while (sound && tls->output.size < SEAL_BYTES_MAX && cursor.part < cursor.end) {
            const kv_slice record = next_record(&cursor, room);
            sound = seal(tls, record);
            taken += record.size;
        }
        sound = sound && flush(tls);
    }
    if (tls->output.size == 0 && tls->output.capacity > KEPT_BYTES_MAX) {
        kv_buffer_close(&tls->output);
    }
    return sound ? (ssize_t)taken : -1;
}

bool tls_has_unsent(const struct tls *tls)
{
    return tls != NULL && tls->output.size > 0;
}
