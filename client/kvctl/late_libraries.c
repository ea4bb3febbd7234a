/* SPDX-License-Identifier: Apache-2.0 */
/* late_libraries: kvctl loads libzmq and GnuTLS when it first calls them.
 *
 * With the twenty libraries that they need, these two take longer to load than a short command
 * takes to run. Few commands use libzmq, and a cluster without TLS needs neither. So this file
 * defines each of their functions that kvctl calls, and the linker then drops both libraries. The
 * compiler checks each row against the library's header.
 *
 * A function without a row still works, but makes every start of kvctl load its library again.
 *
 * Threads: any.
 *
 * Tests. tests/system/kvctl_start.sh */
#include <dlfcn.h>
#include <errno.h>
#include <gnutls/crypto.h>
#include <gnutls/gnutls.h>
#include <gnutls/x509.h>
#include <stdio.h>
#include <stdlib.h>
#include <zmq.h>

#include "client/format/exit_code.h"

/* Exit if the library or the symbol is missing, as the system's loader would have done. */
static void *find(const char *file, const char *name)
{
    const int error = errno;
    void *library = dlopen(file, RTLD_LAZY);
    void *symbol = library == NULL ? NULL : dlsym(library, name);
    if (symbol == NULL) {
        (void)fprintf(stderr, "kvctl: cannot load a library: %s; install the package with %s\n",
                      dlerror(), file);
        _Exit(KVCTL_EXIT_FAILURE);
    }
    errno = error;
    return symbol;
}

/* Apply F to up to six types, each with a name for its parameter. */
#define EACH(F, ...)          __VA_OPT__(EACH_1(F, __VA_ARGS__))
#define EACH_1(F, type, ...)  F(type, first) __VA_OPT__(, EACH_2(F, __VA_ARGS__))
#define EACH_2(F, type, ...)  F(type, second) __VA_OPT__(, EACH_3(F, __VA_ARGS__))
#define EACH_3(F, type, ...)  F(type, third) __VA_OPT__(, EACH_4(F, __VA_ARGS__))
#define EACH_4(F, type, ...)  F(type, fourth) __VA_OPT__(, EACH_5(F, __VA_ARGS__))
#define EACH_5(F, type, ...)  F(type, fifth) __VA_OPT__(, F(__VA_ARGS__, sixth))
#define PARAMETER(type, name) type name
#define ARGUMENT(type, name)  name

#define FORWARD(file, result, name, ...)                                                           \
    static typeof(name) *_Atomic found_##name;                                                     \
    result name(EACH(PARAMETER, __VA_ARGS__))                                                      \
    {                                                                                              \
        if (found_##name == NULL) {                                                                \
            found_##name = (typeof(name) *)find(file, #name);                                      \
        }                                                                                          \
        return found_##name(EACH(ARGUMENT, __VA_ARGS__));                                          \
    }                                                                                              \
    static_assert(true, "a row ends with a semicolon")

/* A row has the type of the result, the function, and the types of its parameters. */
#define ZMQ(...)    FORWARD(KVCTL_ZMQ_FILE, __VA_ARGS__)
#define GNUTLS(...) FORWARD(KVCTL_GNUTLS_FILE, __VA_ARGS__)

ZMQ(int, zmq_bind, void *, const char *);
ZMQ(int, zmq_close, void *);
ZMQ(int, zmq_connect, void *, const char *);
ZMQ(void *, zmq_ctx_new);
ZMQ(int, zmq_ctx_set, void *, int, int);
ZMQ(int, zmq_ctx_term, void *);
ZMQ(int, zmq_disconnect, void *, const char *);
ZMQ(int, zmq_getsockopt, void *, int, void *, size_t *);
ZMQ(int, zmq_msg_close, zmq_msg_t *);
ZMQ(void *, zmq_msg_data, zmq_msg_t *);
ZMQ(int, zmq_msg_get, const zmq_msg_t *, int);
ZMQ(int, zmq_msg_init, zmq_msg_t *);
ZMQ(int, zmq_msg_more, const zmq_msg_t *);
ZMQ(int, zmq_msg_recv, zmq_msg_t *, void *, int);
ZMQ(size_t, zmq_msg_size, const zmq_msg_t *);
ZMQ(int, zmq_send, void *, const void *, size_t, int);
ZMQ(int, zmq_setsockopt, void *, int, const void *, size_t);
ZMQ(void *, zmq_socket, void *, int);

GNUTLS(gnutls_alert_description_t, gnutls_alert_get, gnutls_session_t);
GNUTLS(const char *, gnutls_alert_get_name, gnutls_alert_description_t);
GNUTLS(int, gnutls_certificate_allocate_credentials, gnutls_certificate_credentials_t *);
GNUTLS(void, gnutls_certificate_free_credentials, gnutls_certificate_credentials_t);
GNUTLS(const gnutls_datum_t *, gnutls_certificate_get_peers, gnutls_session_t, unsigned *);
GNUTLS(void, gnutls_certificate_get_trust_list, gnutls_certificate_credentials_t,
       gnutls_x509_trust_list_t *);
GNUTLS(void, gnutls_certificate_server_set_request, gnutls_session_t, gnutls_certificate_request_t);
GNUTLS(int, gnutls_certificate_set_x509_key, gnutls_certificate_credentials_t, gnutls_x509_crt_t *,
       int, gnutls_x509_privkey_t);
GNUTLS(int, gnutls_certificate_set_x509_system_trust, gnutls_certificate_credentials_t);
GNUTLS(int, gnutls_certificate_set_x509_trust, gnutls_certificate_credentials_t,
       gnutls_x509_crt_t *, int);
GNUTLS(int, gnutls_certificate_set_x509_trust_file, gnutls_certificate_credentials_t, const char *,
       gnutls_x509_crt_fmt_t);
GNUTLS(int, gnutls_certificate_verification_status_print, unsigned, gnutls_certificate_type_t,
       gnutls_datum_t *, unsigned);
GNUTLS(int, gnutls_certificate_verify_peers2, gnutls_session_t, unsigned *);
GNUTLS(int, gnutls_credentials_set, gnutls_session_t, gnutls_credentials_type_t, void *);
GNUTLS(void, gnutls_deinit, gnutls_session_t);
GNUTLS(int, gnutls_error_is_fatal, int);
GNUTLS(int, gnutls_handshake, gnutls_session_t);
GNUTLS(void, gnutls_handshake_set_hook_function, gnutls_session_t, unsigned, int,
       gnutls_handshake_hook_func);
GNUTLS(void, gnutls_handshake_set_timeout, gnutls_session_t, unsigned);
GNUTLS(int, gnutls_init, gnutls_session_t *, unsigned);
GNUTLS(void, gnutls_priority_deinit, gnutls_priority_t);
GNUTLS(int, gnutls_priority_init, gnutls_priority_t *, const char *, const char **);
GNUTLS(int, gnutls_priority_set, gnutls_session_t, gnutls_priority_t);
GNUTLS(ssize_t, gnutls_record_recv, gnutls_session_t, void *, size_t);
GNUTLS(ssize_t, gnutls_record_send, gnutls_session_t, const void *, size_t);
GNUTLS(int, gnutls_rnd, gnutls_rnd_level_t, void *, size_t);
GNUTLS(int, gnutls_server_name_set, gnutls_session_t, gnutls_server_name_type_t, const void *,
       size_t);
GNUTLS(unsigned, gnutls_session_get_verify_cert_status, gnutls_session_t);
GNUTLS(void, gnutls_session_set_verify_cert, gnutls_session_t, const char *, unsigned);
GNUTLS(int, gnutls_set_default_priority, gnutls_session_t);
GNUTLS(const char *, gnutls_strerror, int);
GNUTLS(gnutls_transport_ptr_t, gnutls_transport_get_ptr, gnutls_session_t);
GNUTLS(void, gnutls_transport_set_int2, gnutls_session_t, int, int);
GNUTLS(void, gnutls_transport_set_ptr, gnutls_session_t, gnutls_transport_ptr_t);
GNUTLS(void, gnutls_transport_set_pull_function, gnutls_session_t, gnutls_pull_func);
GNUTLS(void, gnutls_transport_set_push_function, gnutls_session_t, gnutls_push_func);
GNUTLS(unsigned, gnutls_x509_crt_check_issuer, gnutls_x509_crt_t, gnutls_x509_crt_t);
GNUTLS(void, gnutls_x509_crt_deinit, gnutls_x509_crt_t);
GNUTLS(unsigned, gnutls_x509_crt_equals, gnutls_x509_crt_t, gnutls_x509_crt_t);
GNUTLS(int, gnutls_x509_crt_export2, gnutls_x509_crt_t, gnutls_x509_crt_fmt_t, gnutls_datum_t *);
GNUTLS(time_t, gnutls_x509_crt_get_activation_time, gnutls_x509_crt_t);
GNUTLS(int, gnutls_x509_crt_get_dn_by_oid, gnutls_x509_crt_t, const char *, unsigned, unsigned,
       void *, size_t *);
GNUTLS(time_t, gnutls_x509_crt_get_expiration_time, gnutls_x509_crt_t);
GNUTLS(int, gnutls_x509_crt_get_fingerprint, gnutls_x509_crt_t, gnutls_digest_algorithm_t, void *,
       size_t *);
GNUTLS(int, gnutls_x509_crt_get_key_id, gnutls_x509_crt_t, unsigned, unsigned char *, size_t *);
GNUTLS(int, gnutls_x509_crt_get_key_usage, gnutls_x509_crt_t, unsigned *, unsigned *);
GNUTLS(int, gnutls_x509_crt_get_raw_dn, gnutls_x509_crt_t, gnutls_datum_t *);
GNUTLS(int, gnutls_x509_crt_get_raw_issuer_dn, gnutls_x509_crt_t, gnutls_datum_t *);
GNUTLS(int, gnutls_x509_crt_get_serial, gnutls_x509_crt_t, void *, size_t *);
GNUTLS(int, gnutls_x509_crt_get_subject_alt_name, gnutls_x509_crt_t, unsigned, void *, size_t *,
       unsigned *);
GNUTLS(int, gnutls_x509_crt_get_subject_key_id, gnutls_x509_crt_t, void *, size_t *, unsigned *);
GNUTLS(int, gnutls_x509_crt_import, gnutls_x509_crt_t, const gnutls_datum_t *,
       gnutls_x509_crt_fmt_t);
GNUTLS(int, gnutls_x509_crt_init, gnutls_x509_crt_t *);
GNUTLS(int, gnutls_x509_crt_list_import, gnutls_x509_crt_t *, unsigned *, const gnutls_datum_t *,
       gnutls_x509_crt_fmt_t, unsigned);
GNUTLS(int, gnutls_x509_crt_set_activation_time, gnutls_x509_crt_t, time_t);
GNUTLS(int, gnutls_x509_crt_set_authority_key_id, gnutls_x509_crt_t, const void *, size_t);
GNUTLS(int, gnutls_x509_crt_set_basic_constraints, gnutls_x509_crt_t, unsigned, int);
GNUTLS(int, gnutls_x509_crt_set_dn_by_oid, gnutls_x509_crt_t, const char *, unsigned, const void *,
       unsigned);
GNUTLS(int, gnutls_x509_crt_set_expiration_time, gnutls_x509_crt_t, time_t);
GNUTLS(int, gnutls_x509_crt_set_key, gnutls_x509_crt_t, gnutls_x509_privkey_t);
GNUTLS(int, gnutls_x509_crt_set_key_purpose_oid, gnutls_x509_crt_t, const void *, unsigned);
GNUTLS(int, gnutls_x509_crt_set_key_usage, gnutls_x509_crt_t, unsigned);
GNUTLS(int, gnutls_x509_crt_set_serial, gnutls_x509_crt_t, const void *, size_t);
GNUTLS(int, gnutls_x509_crt_set_subject_alt_name, gnutls_x509_crt_t, gnutls_x509_subject_alt_name_t,
       const void *, unsigned, unsigned);
GNUTLS(int, gnutls_x509_crt_set_subject_key_id, gnutls_x509_crt_t, const void *, size_t);
GNUTLS(int, gnutls_x509_crt_set_version, gnutls_x509_crt_t, unsigned);
GNUTLS(int, gnutls_x509_crt_sign2, gnutls_x509_crt_t, gnutls_x509_crt_t, gnutls_x509_privkey_t,
       gnutls_digest_algorithm_t, unsigned);
GNUTLS(int, gnutls_x509_crt_verify, gnutls_x509_crt_t, const gnutls_x509_crt_t *, unsigned,
       unsigned, unsigned *);
GNUTLS(void, gnutls_x509_privkey_deinit, gnutls_x509_privkey_t);
GNUTLS(int, gnutls_x509_privkey_export2_pkcs8, gnutls_x509_privkey_t, gnutls_x509_crt_fmt_t,
       const char *, unsigned, gnutls_datum_t *);
GNUTLS(int, gnutls_x509_privkey_generate, gnutls_x509_privkey_t, gnutls_pk_algorithm_t, unsigned,
       unsigned);
GNUTLS(int, gnutls_x509_privkey_get_key_id, gnutls_x509_privkey_t, unsigned, unsigned char *,
       size_t *);
GNUTLS(int, gnutls_x509_privkey_import2, gnutls_x509_privkey_t, const gnutls_datum_t *,
       gnutls_x509_crt_fmt_t, const char *, unsigned);
GNUTLS(int, gnutls_x509_privkey_init, gnutls_x509_privkey_t *);
GNUTLS(int, gnutls_x509_trust_list_verify_crt, gnutls_x509_trust_list_t, gnutls_x509_crt_t *,
       unsigned, unsigned, unsigned *, gnutls_verify_output_function *);

static void free_late(void *memory)
{
    (*(const gnutls_free_function *)find(KVCTL_GNUTLS_FILE, "gnutls_free"))(memory);
}

gnutls_free_function gnutls_free = free_late;
