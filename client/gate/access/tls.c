/* SPDX-License-Identifier: Apache-2.0 */
/* tls: GnuTLS takes one record at a time from the socket, so nothing waits in it that the loop
 * would not see. */
#include "client/gate/access/tls.h"

#include <errno.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "multicast/net/keys.h"

/* A long chain of certificates. */
#define FILE_BYTES_MAX (1024 * 1024)

/* Encrypted for one connection in one turn. */
#define SEND_BYTES_MAX (256 * 1024)

bool gate_tls_load(struct gate_tls *tls, const char *certificate, const char *key,
                   struct file_error *error)
{
    struct stat about;
    if (stat(key, &about) == 0 && (about.st_mode & S_IROTH) != 0) {
        (void)file_fail(error, STATUS_INVALID,
                        "other users can read the private key; run chmod 600 %s", key);
        return false;
    }
    if (file_load(NULL, certificate, FILE_BYTES_MAX, &tls->certificate, error) != STATUS_OK ||
        file_load(NULL, key, FILE_BYTES_MAX, &tls->key, error) != STATUS_OK) {
        return false;
    }
    tls->ends_s = keys_order_pem(&tls->certificate, kv_buffer_slice(&tls->key));
    kv_buffer_append(&tls->certificate, "", 1);
    kv_buffer_append(&tls->key, "", 1);
    const gnutls_datum_t chain = {tls->certificate.data, (unsigned)tls->certificate.size - 1},
                         secret = {tls->key.data, (unsigned)tls->key.size - 1};
    int code = gnutls_certificate_allocate_credentials(&tls->credentials);
    if (code >= 0) {
        code = gnutls_certificate_set_x509_key_mem(tls->credentials, &chain, &secret,
                                                   GNUTLS_X509_FMT_PEM);
    }
    if (code >= 0) {
        code = gnutls_priority_init(&tls->priorities, GATE_TLS_PRIORITIES, NULL);
    }
    if (code < 0) {
        (void)file_fail(error, STATUS_INVALID, "%s with %s: %s", certificate, key,
                        gnutls_strerror(code));
    }
    return code >= 0;
}

void gate_tls_close(struct gate_tls *tls)
{
    if (tls->credentials != NULL) {
        gnutls_certificate_free_credentials(tls->credentials);
    }
    gnutls_priority_deinit(tls->priorities);
    kv_buffer_close(&tls->certificate);
    kv_buffer_close(&tls->key);
    *tls = (struct gate_tls){0};
}

bool gate_stream_open(struct gate_stream *stream, int socket, const struct gate_tls *tls)
{
    *stream = (struct gate_stream){.socket = socket, .shaking = tls != NULL};
    if (tls == NULL) {
        return true;
    }
    if (gnutls_init(&stream->session, GNUTLS_SERVER | GNUTLS_NONBLOCK | GNUTLS_NO_SIGNAL) < 0 ||
        gnutls_priority_set(stream->session, tls->priorities) < 0 ||
        gnutls_credentials_set(stream->session, GNUTLS_CRD_CERTIFICATE, tls->credentials) < 0) {
        gate_stream_close(stream);
        return false;
    }
    gnutls_transport_set_int(stream->session, socket);
    return true;
}

void gate_stream_close(struct gate_stream *stream)
{
    if (stream->session != NULL && !stream->shaking) {
        (void)gnutls_bye(stream->session, GNUTLS_SHUT_WR);
    }
    gnutls_deinit(stream->session);
    close(stream->socket);
    *stream = (struct gate_stream){.socket = -1};
}

static ssize_t as_system_call(ssize_t result)
{
    errno = result == GNUTLS_E_AGAIN || result == GNUTLS_E_INTERRUPTED ? EAGAIN : EPROTO;
    return result < 0 ? -1 : result;
}

ssize_t gate_stream_receive(struct gate_stream *stream, void *bytes, size_t room)
{
    if (stream->session == NULL) {
        return recv(stream->socket, bytes, room, 0);
    }
    const int code = stream->shaking ? gnutls_handshake(stream->session) : 0;
    stream->shaking = code < 0;
    return as_system_call(code < 0 ? code : gnutls_record_recv(stream->session, bytes, room));
}

ssize_t gate_stream_send(struct gate_stream *stream, const uint8_t *bytes, size_t size)
{
    size_t sent = 0;
    ssize_t more = 0;
    if (stream->session == NULL) {
        return send(stream->socket, bytes, size, MSG_NOSIGNAL);
    }
    while (sent < size && sent < SEND_BYTES_MAX &&
           (more = gnutls_record_send(stream->session, bytes + sent, size - sent)) > 0) {
        sent += (size_t)more;
    }
    return as_system_call(sent > 0 ? (ssize_t)sent : more);
}

bool gate_stream_wants_room(const struct gate_stream *stream)
{
    return stream->shaking && gnutls_record_get_direction(stream->session) == 1;
}
