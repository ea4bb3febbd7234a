/* SPDX-License-Identifier: Apache-2.0 */
/* tls: the gate as an ordinary TLS server, whose clients show a password and no certificate. */
#ifndef CLIENT_GATE_TLS_H
#define CLIENT_GATE_TLS_H

#include <gnutls/abstract.h>

#include "multicast/file/file.h"

#define GATE_TLS_PRIORITIES "NORMAL:-VERS-ALL:+VERS-TLS1.3:+VERS-TLS1.2"

/* Zero is valid to close. A process has one at most. One thread loads, reloads and closes it; any
 * thread may read ends_s and make handshakes. */
struct gate_tls {
    const char *certificate_path, *key_path; /* borrowed */
    uint64_t certificate_stamp, key_stamp;
    bool refused;           /* the files as they are now */
    _Atomic int64_t ends_s; /* Unix time: the earliest expiry in the chain; 0: not known */
    gnutls_certificate_credentials_t credentials;
    gnutls_priority_t priorities;
};

/* Read both files. False: *error says why not. Close it in any case. */
bool gate_tls_load(struct gate_tls *tls, const char *certificate, const char *key,
                   struct file_error *error);
void gate_tls_close(struct gate_tls *tls);

/* Use the files for new connections if they have changed, fit together and have not expired. The
 * outcome of each change goes to stderr. */
void gate_tls_reload(struct gate_tls *tls);

/* For GnuTLS: gives a handshake its own copy of the current certificate and key. */
gnutls_certificate_retrieve_function3 gate_tls_retrieve_cb;

/* Call this before a TLS socket is closed. It logs, at most once a minute, if the client
 * has sent something other than TLS. Any thread. */
void gate_tls_note_end(int socket);

/* A socket that does not block, with or without TLS. One thread at a time reads and writes it. */
struct gate_stream {
    int socket;               /* -1: closed */
    gnutls_session_t session; /* NULL: plain */
    bool shaking;
    struct pump_socket *lent; /* NULL: no I/O thread has it (pump.h) */
    uint32_t mark;            /* the state of pumps_advise */
};

/* Takes the socket; tls may be NULL. False: there is no memory, and it is closed. */
bool gate_stream_open(struct gate_stream *stream, int socket, const struct gate_tls *tls);
void gate_stream_close(struct gate_stream *stream);

/* As recv, with room for 16 KiB at least; it also makes the handshake. As send; what was not taken
 * must be given again. */
ssize_t gate_stream_receive(struct gate_stream *stream, void *bytes, size_t room);
ssize_t gate_stream_send(struct gate_stream *stream, const uint8_t *bytes, size_t size);

/* Return true if the handshake waits for room to write. */
bool gate_stream_wants_room(const struct gate_stream *stream);

#endif
