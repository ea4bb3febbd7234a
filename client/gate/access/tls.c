/* SPDX-License-Identifier: Apache-2.0 */
/* tls: GnuTLS takes one record at a time from the socket, so nothing waits in it that the loop
 * would not see. */
#include "client/gate/access/tls.h"

#include <errno.h>
#include <linux/tcp.h>
#include <netinet/in.h>
#include <pthread.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "client/gate/access/address.h"
#include "client/gate/access/budget.h"
#include "multicast/file/file_stamp.h"
#include "multicast/net/keys.h"

/* A long chain of certificates. */
#define FILE_BYTES_MAX (1024 * 1024)

/* Encrypted for one connection in one iteration. */
#define SEND_BYTES_MAX (256 * 1024)

/* GnuTLS verifies no longer chain. */
#define CHAIN_CERTIFICATES_MAX 16

/* A TLS client's first byte. */
#define HANDSHAKE_RECORD 22

/* The random bytes of a ClientHello alone have this size. */
#define HELLO_BYTES_MIN 32

/* PEM, each with a NUL. */
struct pair {
    struct kv_buffer certificate, key;
};

/* Static, because libmicrohttpd gives the callback no context. */
static struct pair current;
static pthread_mutex_t current_mutex = PTHREAD_MUTEX_INITIALIZER;

static gnutls_datum_t datum_of(const struct kv_buffer *text)
{
    return (gnutls_datum_t){text->data, (unsigned)text->size - 1};
}

static void close_pair(struct pair *pair)
{
    kv_buffer_close(&pair->certificate);
    kv_buffer_close(&pair->key);
}

/* Close *pair in any case. */
static bool read_pair(const struct gate_tls *tls, struct pair *pair, int64_t *ret_ends_s,
                      struct file_error *error)
{
    const char *certificate = tls->certificate_path, *key = tls->key_path;
    struct stat about;
    if (stat(key, &about) == 0 && (about.st_mode & S_IROTH) != 0) {
        (void)file_fail(error, STATUS_INVALID,
                        "other users can read the private key; run chmod 600 %s%s", key,
                        KEYS_SECRET_MODE_ADVICE);
        return false;
    }
    if (file_load(NULL, certificate, FILE_BYTES_MAX, &pair->certificate, error) != STATUS_OK ||
        file_load(NULL, key, FILE_BYTES_MAX, &pair->key, error) != STATUS_OK) {
        return false;
    }
    *ret_ends_s = keys_order_pem(&pair->certificate, kv_buffer_slice(&pair->key));
    kv_buffer_append(&pair->certificate, "", 1);
    kv_buffer_append(&pair->key, "", 1);
    const gnutls_datum_t chain = datum_of(&pair->certificate), secret = datum_of(&pair->key);
    gnutls_certificate_credentials_t trial;
    int code = gnutls_certificate_allocate_credentials(&trial);
    if (code >= 0) {
        code = gnutls_certificate_set_x509_key_mem(trial, &chain, &secret, GNUTLS_X509_FMT_PEM);
        gnutls_certificate_free_credentials(trial);
    }
    if (code < 0) {
        (void)file_fail(error, STATUS_INVALID, "%s with %s: %s", certificate, key,
                        gnutls_strerror(code));
    }
    return code >= 0;
}

static bool take_files(struct gate_tls *tls, struct file_error *error)
{
    struct pair pair = {0};
    int64_t ends_s = 0;
    bool good = read_pair(tls, &pair, &ends_s, error);
    if (good && tls->ends_s != 0 && ends_s != 0 && ends_s < time(NULL)) {
        (void)file_fail(error, STATUS_INVALID, "%s has expired; renew it", tls->certificate_path);
        good = false;
    }
    if (!good) {
        close_pair(&pair);
        return false;
    }
    pthread_mutex_lock(&current_mutex);
    close_pair(&current);
    current = pair;
    pthread_mutex_unlock(&current_mutex);
    tls->ends_s = ends_s;
    return true;
}

static bool stamp_files(struct gate_tls *tls)
{
    const bool changed = file_has_changed(tls->certificate_path, &tls->certificate_stamp);
    return file_has_changed(tls->key_path, &tls->key_stamp) || changed;
}

int gate_tls_retrieve_cb(gnutls_session_t session, const struct gnutls_cert_retr_st *info,
                         gnutls_pcert_st **ret_chain, unsigned *ret_count,
                         gnutls_ocsp_data_st **ret_ocsp, unsigned *ret_ocsp_count,
                         gnutls_privkey_t *ret_key, unsigned *ret_flags)
{
    (void)session, (void)info;
    unsigned count = CHAIN_CERTIFICATES_MAX;
    gnutls_pcert_st *chain = gnutls_malloc(count * sizeof *chain);
    gnutls_privkey_t key = NULL;
    pthread_mutex_lock(&current_mutex);
    const gnutls_datum_t text = datum_of(&current.certificate), secret = datum_of(&current.key);
    const bool copied =
        chain != NULL && gnutls_privkey_init(&key) >= 0 &&
        gnutls_privkey_import_x509_raw(key, &secret, GNUTLS_X509_FMT_PEM, NULL, 0) >= 0 &&
        gnutls_pcert_list_import_x509_raw(chain, &count, &text, GNUTLS_X509_FMT_PEM, 0) >= 0;
    pthread_mutex_unlock(&current_mutex);
    if (!copied) {
        gnutls_privkey_deinit(key);
        gnutls_free(chain);
        return -1;
    }
    *ret_chain = chain;
    *ret_count = count;
    *ret_ocsp = NULL;
    *ret_ocsp_count = 0;
    *ret_key = key;
    *ret_flags = GNUTLS_CERT_RETR_DEINIT_ALL;
    return 0;
}

bool gate_tls_load(struct gate_tls *tls, const char *certificate, const char *key,
                   struct file_error *error)
{
    tls->certificate_path = certificate;
    tls->key_path = key;
    int code = gnutls_certificate_allocate_credentials(&tls->credentials);
    if (code >= 0) {
        gnutls_certificate_set_retrieve_function3(tls->credentials, gate_tls_retrieve_cb);
        code = gnutls_priority_init(&tls->priorities, GATE_TLS_PRIORITIES, NULL);
    }
    if (code < 0) {
        (void)file_fail(error, STATUS_INVALID, "GnuTLS failed to start: %s", gnutls_strerror(code));
    }
    (void)stamp_files(tls);
    return code >= 0 && take_files(tls, error);
}

void gate_tls_reload(struct gate_tls *tls)
{
    struct file_error error;
    const bool changed = stamp_files(tls);
    /* Refused files are tried again: the process may only have lacked a descriptor. */
    if (!changed && !tls->refused) {
        return;
    }
    tls->refused = !take_files(tls, &error);
    if (!tls->refused) {
        fprintf(stderr, "kvgate: reloaded %s\n", tls->certificate_path);
    } else if (changed) {
        fprintf(stderr, "kvgate: keeping the old --tls-cert: %s\n", error.text);
    }
}

void gate_tls_close(struct gate_tls *tls)
{
    if (tls->credentials != NULL) {
        gnutls_certificate_free_credentials(tls->credentials);
    }
    gnutls_priority_deinit(tls->priorities);
    close_pair(&current);
    *tls = (struct gate_tls){0};
}

/* Only the socket can tell, because libmicrohttpd frees the TLS session before it reports a
 * connection's end. */
static bool may_have_read_hello(int socket)
{
    struct tcp_info info = {0};
    int unread = 0;
    if (getsockopt(socket, IPPROTO_TCP, TCP_INFO, &info, &(socklen_t){sizeof info}) != 0 ||
        ioctl(socket, FIONREAD, &unread) != 0) {
        return true;
    }
    return info.tcpi_bytes_received >= (uint64_t)unread + HELLO_BYTES_MIN;
}

/* GnuTLS gives up after the five bytes of a record's head, so the rest is still in the socket. If
 * it has not even begun, a TLS client's first byte is there. */
void gate_tls_note_end(int socket)
{
    static _Atomic uint64_t logged_us;
    uint8_t unread;
    if (recv(socket, &unread, 1, MSG_PEEK | MSG_DONTWAIT) != 1 || unread == HANDSHAKE_RECORD ||
        may_have_read_hello(socket)) {
        return;
    }
    char peer[GATE_ADDRESS_BYTES], local[GATE_ADDRESS_BYTES], text[4 * GATE_ADDRESS_BYTES];
    gate_address_of(socket, /* peer */ true, peer);
    gate_address_of(socket, /* peer */ false, local);
    (void)snprintf(text, sizeof text,
                   "a client does not use TLS, which %s requires; give it an https:// or "
                   "rediss:// address, or its option for TLS (its address: %s)",
                   local, peer);
    gate_log_warning(&logged_us, text);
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
    } else if (stream->session != NULL) {
        gate_tls_note_end(stream->socket);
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
    if (stream->shaking) {
        const int code = gnutls_handshake(stream->session);
        if (code < 0) {
            return as_system_call(code);
        }
        stream->shaking = false;
    }
    return as_system_call(gnutls_record_recv(stream->session, bytes, room));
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
