/* SPDX-License-Identifier: Apache-2.0 */
/* redis_socket: hiredis 0.14 has no TLS, and later versions need OpenSSL for it. So GnuTLS carries
 * the bytes between the socket and the two buffers of hiredis. */
#include "client/kvctl/transfer/redis_socket.h"

#include <arpa/inet.h>
#include <errno.h>
#include <gnutls/gnutls.h>
#include <hiredis/hiredis.h>
#include <hiredis/sds.h>
#include <stdio.h>
#include <string.h>

#include "client/kvctl/cli/target.h"
#include "multicast/base/bytes.h"

/* After an interrupt, a server that is silent for this long is not waited for. */
#define INTERRUPTED_TIMEOUT_S 1

#define RECORD_BYTES_MAX      16384
#define ERROR_BYTES           512

struct redis_tls {
    gnutls_certificate_credentials_t credentials;
    gnutls_session_t session;
    size_t sent; /* bytes of the context's output */
    char error[ERROR_BYTES];
};

/* ---- TLS ---- */

/* Clear errno before the call: GNUTLS_E_AGAIN is both the socket's timeout and a record without
 * data, such as a session ticket. */
static bool has_failed(ssize_t result)
{
    return result == GNUTLS_E_AGAIN ? errno == EAGAIN
                                    : result < 0 && gnutls_error_is_fatal((int)result) != 0;
}

static const char *explain(struct redis_tls *tls, ssize_t result, const char *advice)
{
    const bool is_alert = result == GNUTLS_E_FATAL_ALERT_RECEIVED;
    const char *why = result == GNUTLS_E_AGAIN ? strerror(ETIMEDOUT)
                      : is_alert ? gnutls_alert_get_name(gnutls_alert_get(tls->session))
                                 : gnutls_strerror((int)result);
    (void)snprintf(tls->error, sizeof tls->error, "TLS: %s%s%s",
                   is_alert ? "the server says: " : "", why == NULL ? "unknown error" : why,
                   is_alert ? "" : advice);
    return tls->error;
}

static const char *explain_certificate(struct redis_tls *tls)
{
    const unsigned status = gnutls_session_get_verify_cert_status(tls->session);
    if ((status & (GNUTLS_CERT_SIGNER_NOT_FOUND | GNUTLS_CERT_SIGNER_NOT_CA)) != 0) {
        return "TLS: its certificate is not from a trusted CA; give that CA with --ca-file";
    }
    if ((status & GNUTLS_CERT_UNEXPECTED_OWNER) != 0) {
        return "TLS: its certificate is for another host; use a name that the certificate has";
    }
    gnutls_datum_t text = {0};
    (void)gnutls_certificate_verification_status_print(status, GNUTLS_CRT_X509, &text, 0);
    (void)snprintf(tls->error, sizeof tls->error, "TLS: %.*s", (int)text.size,
                   text.data == NULL ? "" : (const char *)text.data);
    gnutls_free(text.data);
    return tls->error;
}

/* Hosted servers often share an address, and need the name. RFC 6066 allows no address there. */
static int name_server(gnutls_session_t session, const char *host)
{
    struct in_addr address;
    return strchr(host, ':') != NULL || inet_pton(AF_INET, host, &address) == 1
               ? 0
               : gnutls_server_name_set(session, GNUTLS_NAME_DNS, host, strlen(host));
}

static const char *begin_tls(struct redis_end *end, const char *ca_file)
{
    struct redis_tls *tls = kv_alloc_zero(1, sizeof *tls);
    end->tls = tls;
    int result = gnutls_certificate_allocate_credentials(&tls->credentials);
    if (result < 0) {
        return gnutls_strerror(result);
    }
    (void)gnutls_certificate_set_x509_system_trust(tls->credentials); /* A system may have none. */
    if (ca_file != NULL && gnutls_certificate_set_x509_trust_file(tls->credentials, ca_file,
                                                                  GNUTLS_X509_FMT_PEM) <= 0) {
        return "--ca-file cannot be read, or has no certificate in PEM format";
    }
    result = gnutls_init(&tls->session, GNUTLS_CLIENT | GNUTLS_NO_SIGNAL);
    result = result < 0 ? result : gnutls_set_default_priority(tls->session);
    result = result < 0
                 ? result
                 : gnutls_credentials_set(tls->session, GNUTLS_CRD_CERTIFICATE, tls->credentials);
    result = result < 0 ? result : name_server(tls->session, end->host);
    if (result < 0) {
        return gnutls_strerror(result);
    }
    gnutls_session_set_verify_cert(tls->session, end->host, 0);
    gnutls_transport_set_int(tls->session, end->context->fd);
    gnutls_handshake_set_timeout(tls->session, 0); /* The socket has the timeout. */
    do {
        errno = 0;
        result = gnutls_handshake(tls->session);
    } while (result < 0 && !has_failed(result) && !kvctl_interrupted());
    if (result == GNUTLS_E_CERTIFICATE_VERIFICATION_ERROR) {
        return explain_certificate(tls);
    }
    if (result < 0 && kvctl_interrupted()) {
        return "interrupted";
    }
    return result < 0 ? explain(tls, result, " (check that this port has TLS)") : NULL;
}

/* Send one record of the output. Without any, receive one. */
static const char *exchange_record(redisContext *context, struct redis_tls *tls)
{
    const size_t unsent = sdslen(context->obuf) - tls->sent;
    char bytes[RECORD_BYTES_MAX];
    errno = 0;
    const ssize_t result = unsent > 0
                               ? gnutls_record_send(tls->session, context->obuf + tls->sent, unsent)
                               : gnutls_record_recv(tls->session, bytes, sizeof bytes);
    if (result < 0) {
        return has_failed(result) ? explain(tls, result, "") : NULL;
    }
    if (result == 0) {
        return "the server has closed the connection";
    }
    if (unsent == 0) {
        return redisReaderFeed(context->reader, bytes, (size_t)result) == REDIS_OK
                   ? NULL
                   : context->reader->errstr;
    }
    tls->sent += (size_t)result;
    if (tls->sent == sdslen(context->obuf)) {
        sdssetlen(context->obuf, 0);
        tls->sent = 0;
    }
    return NULL;
}

/* ---- Connections ---- */

const char *redis_socket_open(struct redis_end *end, uint64_t timeout_ms, const char *ca_file)
{
    const struct timeval timeout = {(time_t)(timeout_ms / 1000),
                                    (suseconds_t)(timeout_ms % 1000 * 1000)};
    end->context = redisConnectWithTimeout(end->host, (int)end->port, timeout);
    if (end->context == NULL) {
        return "out of memory";
    }
    if (end->context->err != 0 || redisSetTimeout(end->context, timeout) != REDIS_OK) {
        return end->context->errstr;
    }
    return end->has_tls ? begin_tls(end, ca_file) : NULL;
}

void redis_socket_close(struct redis_end *end)
{
    struct redis_tls *tls = end->tls;
    if (tls != NULL && tls->session != NULL) {
        gnutls_deinit(tls->session);
    }
    if (tls != NULL && tls->credentials != NULL) {
        gnutls_certificate_free_credentials(tls->credentials);
    }
    kv_free(tls);
    redisFree(end->context);
    end->tls = NULL;
    end->context = NULL;
}

/* redisGetReply would begin its whole timeout again after a signal. An interrupt leaves a server
 * that answers a moment, so that the import can remove its temporary keys. */
const char *redis_socket_receive(const struct redis_end *end, void **ret)
{
    redisContext *context = end->context;
    for (int sent = 0;;) {
        if (redisGetReplyFromReader(context, ret) != REDIS_OK) {
            return context->errstr;
        }
        if (*ret != NULL) {
            return NULL;
        }
        if (kvctl_interrupted()) {
            (void)redisSetTimeout(context, (struct timeval){.tv_sec = INTERRUPTED_TIMEOUT_S});
        }
        const char *why = NULL;
        if (end->tls != NULL) {
            why = exchange_record(context, end->tls);
        } else if ((sent == 0 ? redisBufferWrite(context, &sent) : redisBufferRead(context)) !=
                   REDIS_OK) {
            why = context->errstr;
        }
        if (why != NULL) {
            return why;
        }
    }
}
