/* SPDX-License-Identifier: Apache-2.0 */
/* keys_make: a small authority. Keys are ECDSA on P-256, which every TLS library and browser
 * takes. */
#include <arpa/inet.h>
#include <endian.h>
#include <gnutls/crypto.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "multicast/base/clock.h"
#include "multicast/file/file_writer.h"
#include "multicast/net/keys_internal.h"

/* Certificates begin so much before they are made: clocks differ. */
#define EARLIER_S 3600

/* To change an authority is work on every machine. */
#define AUTHORITY_DAYS   (20 * 365)

#define DAY_S            86400

#define KEY_ID_BYTES_MAX 64

struct keys_who keys_who_new(enum keys_kind kind, const char *name, uint32_t days)
{
    const uint64_t now_us = kv_unix_us();
    const int64_t now_s = (int64_t)(now_us / KV_US_PER_S);
    struct keys_who who = {.kind = kind,
                           .made_us = now_us,
                           .begins_s = now_s - EARLIER_S,
                           .ends_s = now_s + (int64_t)days * DAY_S};
    (void)snprintf(who.name, sizeof who.name, "%s", name);
    return who;
}

static bool set_name(gnutls_x509_crt_t certificate, const char *oid, const char *text)
{
    return gnutls_x509_crt_set_dn_by_oid(certificate, oid, 0, text, (unsigned)strlen(text)) == 0;
}

static bool describe(gnutls_x509_crt_t certificate, const struct keys_who *who, bool serves)
{
    static const char *const units[] = {
        [KEYS_NOBODY] = "authority", [KEYS_NODE] = "node", [KEYS_USER] = "user"};
    const bool signs = who->kind == KEYS_NOBODY && !serves;
    const uint64_t made = htobe64(who->made_us);
    const size_t random_at = KEYS_SERIAL_TIME_AT + sizeof made;
    uint8_t serial[KEYS_SERIAL_BYTES] = KEYS_SERIAL_MARK;
    memcpy(serial + KEYS_SERIAL_TIME_AT, &made, sizeof made);
    return gnutls_rnd(GNUTLS_RND_NONCE, serial + random_at, sizeof serial - random_at) == 0 &&
           gnutls_x509_crt_set_version(certificate, 3) == 0 &&
           gnutls_x509_crt_set_serial(certificate, serial, sizeof serial) == 0 &&
           gnutls_x509_crt_set_activation_time(certificate, who->begins_s) == 0 &&
           gnutls_x509_crt_set_expiration_time(certificate, who->ends_s) == 0 &&
           set_name(certificate, GNUTLS_OID_X520_ORGANIZATION_NAME, who->cluster) &&
           set_name(certificate, GNUTLS_OID_X520_ORGANIZATIONAL_UNIT_NAME,
                    serves ? "gateway" : units[who->kind]) &&
           set_name(certificate, GNUTLS_OID_X520_COMMON_NAME, who->name) &&
           (who->uri[0] == '\0' || gnutls_x509_crt_set_subject_alt_name(
                                       certificate, GNUTLS_SAN_URI, who->uri,
                                       (unsigned)strlen(who->uri), GNUTLS_FSAN_SET) == 0) &&
           gnutls_x509_crt_set_basic_constraints(certificate, signs, -1) == 0 &&
           gnutls_x509_crt_set_key_usage(certificate, signs ? GNUTLS_KEY_KEY_CERT_SIGN
                                                            : GNUTLS_KEY_DIGITAL_SIGNATURE) == 0;
}

/* Strict verifiers, such as Python's from 3.13 on, demand that a certificate names its issuer's
 * key, and that the issuer names its own. */
static bool name_issuer(gnutls_x509_crt_t certificate, gnutls_x509_crt_t issuer)
{
    uint8_t id[KEY_ID_BYTES_MAX];
    size_t size = sizeof id;
    return gnutls_x509_crt_get_subject_key_id(issuer, id, &size, NULL) != 0 ||
           gnutls_x509_crt_set_authority_key_id(certificate, id, size) == 0;
}

/* Sign an authority's own certificate again, with the id of its key. All that it has signed stays
 * valid, because its name and key are the same. */
static bool name_own_key(const struct keys *authority)
{
    gnutls_x509_crt_t own = authority->certificates[0];
    uint8_t id[KEY_ID_BYTES_MAX];
    size_t size = sizeof id;
    if (gnutls_x509_crt_get_subject_key_id(own, id, &size, NULL) == 0 ||
        gnutls_x509_crt_check_issuer(own, own) == 0) {
        return true;
    }
    size = sizeof id;
    return gnutls_x509_crt_get_key_id(own, 0, id, &size) == 0 &&
           gnutls_x509_crt_set_subject_key_id(own, id, size) == 0 &&
           gnutls_x509_crt_sign2(own, own, authority->key, GNUTLS_DIG_UNKNOWN, 0) == 0;
}

/* The unit `gateway` is no identity, and the purpose excludes use by a client. */
static bool describe_server(gnutls_x509_crt_t certificate, const char *const *hosts,
                            gnutls_x509_crt_t issuer)
{
    bool done = name_issuer(certificate, issuer) &&
                gnutls_x509_crt_set_key_purpose_oid(certificate, GNUTLS_KP_TLS_WWW_SERVER, 0) == 0;
    for (; done && *hosts != NULL; hosts++) {
        uint8_t address[sizeof(struct in6_addr)];
        const unsigned size = inet_pton(AF_INET, *hosts, address) == 1    ? sizeof(struct in_addr)
                              : inet_pton(AF_INET6, *hosts, address) == 1 ? sizeof address
                                                                          : 0;
        done = gnutls_x509_crt_set_subject_alt_name(
                   certificate, size > 0 ? GNUTLS_SAN_IPADDRESS : GNUTLS_SAN_DNSNAME,
                   size > 0 ? (const void *)address : *hosts,
                   size > 0 ? size : (unsigned)strlen(*hosts), GNUTLS_FSAN_APPEND) == 0;
    }
    return done;
}

/* Here and below, `hosts` is NULL unless the certificate is a gateway's. */
static bool generate(struct keys *made, const struct keys *signer, const char *const *hosts)
{
    made->count = gnutls_x509_crt_init(&made->certificates[0]) == 0;
    return made->count == 1 && gnutls_x509_privkey_init(&made->key) == 0 &&
           gnutls_x509_privkey_generate(made->key, GNUTLS_PK_ECDSA,
                                        GNUTLS_CURVE_TO_BITS(GNUTLS_ECC_CURVE_SECP256R1), 0) == 0 &&
           gnutls_x509_crt_set_key(made->certificates[0], made->key) == 0 &&
           describe(made->certificates[0], &made->who, /* serves */ hosts != NULL) &&
           (hosts == NULL ||
            describe_server(made->certificates[0], hosts, signer->certificates[0])) &&
           gnutls_x509_crt_sign2(made->certificates[0], signer->certificates[0], signer->key,
                                 GNUTLS_DIG_UNKNOWN, 0) == 0;
}

/* `result`: of the call that has made the text. */
static bool put_text(struct file_writer *file, int result, gnutls_datum_t *text)
{
    if (result == 0) {
        file_writer_put(file, text->data, text->size);
        gnutls_free(text->data);
    }
    return result == 0;
}

static bool put_certificates(struct file_writer *file, const struct keys *keys)
{
    bool done = true;
    for (unsigned i = 0; keys != NULL && i < keys->count && done; i++) {
        gnutls_datum_t text;
        done = put_text(file,
                        gnutls_x509_crt_export2(keys->certificates[i], GNUTLS_X509_FMT_PEM, &text),
                        &text);
    }
    return done;
}

/* authority: NULL if it is one. */
static enum status write_new(const char *path, const struct keys_who *who,
                             const struct keys *authority, const char *const *hosts,
                             struct keys_error *error)
{
    struct file_writer *file;
    struct file_error failure;
    gnutls_datum_t text;
    if (file_writer_new(path, FILE_WRITER_SECRET, &file, &failure) != STATUS_OK) {
        return keys_fail(error, "%s", failure.text);
    }
    struct keys *made = keys_keep(kv_alloc_zero(1, sizeof *made));
    made->who = *who;
    const bool whole = generate(made, authority == NULL ? made : authority, hosts) &&
                       put_text(file,
                                gnutls_x509_privkey_export2_pkcs8(made->key, GNUTLS_X509_FMT_PEM,
                                                                  NULL, GNUTLS_PKCS_PLAIN, &text),
                                &text) &&
                       put_certificates(file, made) && put_certificates(file, authority);
    keys_drop(&made);
    if (!whole) {
        file_writer_abort(&file, NULL);
        return keys_fail(error, "%s: GnuTLS cannot create a certificate for '%s' of '%s'", path,
                         who->name, who->cluster);
    }
    return file_writer_commit(&file, &failure) == STATUS_OK ? STATUS_OK
                                                            : keys_fail(error, "%s", failure.text);
}

enum status keys_make_authority(const char *path, const char *cluster, struct keys_error *error)
{
    if (access(path, F_OK) == 0) {
        return STATUS_EXISTS;
    }
    struct keys_who who = keys_who_new(KEYS_NOBODY, "", AUTHORITY_DAYS);
    (void)snprintf(who.cluster, sizeof who.cluster, "%s", cluster);
    (void)snprintf(who.name, sizeof who.name, "%" PRIu64,
                   who.made_us); /* many clusters have one name */
    return write_new(path, &who, /* authority */ NULL, /* hosts */ NULL, error);
}

/* The caller drops *ret in any case. */
static enum status read_authority(const char *path, struct keys_who *who, struct keys **ret,
                                  struct keys_error *error)
{
    const enum status status = keys_read(path, ret, error);
    if (status != STATUS_OK) {
        return status;
    }
    const struct keys_who *authority = &(*ret)->who;
    if (authority->ends_s < time(NULL)) {
        return keys_fail(error, "%s has expired, so certificates that it signs would be rejected",
                         path);
    }
    memcpy(who->cluster, authority->cluster, sizeof who->cluster);
    who->ends_s = who->ends_s < authority->ends_s ? who->ends_s : authority->ends_s;
    return STATUS_OK;
}

enum status keys_make(const char *path, const char *authority_path, const struct keys_who *who,
                      struct keys_error *error)
{
    struct keys *authority;
    struct keys_who full = *who;
    enum status status = read_authority(authority_path, &full, &authority, error);
    if (status == STATUS_OK) {
        status = write_new(path, &full, authority, /* hosts */ NULL, error);
    }
    keys_drop(&authority);
    return status;
}

static enum status write_trusted(const char *path, const struct keys *authority,
                                 struct keys_error *error)
{
    struct file_writer *file;
    struct file_error failure;
    if (file_writer_new(path, FILE_WRITER_REPLACE, &file, &failure) != STATUS_OK) {
        return keys_fail(error, "%s", failure.text);
    }
    if (!name_own_key(authority) || !put_certificates(file, authority)) {
        file_writer_abort(&file, NULL);
        return keys_fail(error, "%s: GnuTLS cannot write the authority's certificate", path);
    }
    return file_writer_commit(&file, &failure) == STATUS_OK ? STATUS_OK
                                                            : keys_fail(error, "%s", failure.text);
}

enum status keys_make_server(const struct keys_server *server, struct keys_error *error)
{
    struct keys *authority;
    struct keys_who who = keys_who_new(KEYS_NOBODY, "gateway", server->days);
    enum status status = read_authority(server->authority_path, &who, &authority, error);
    if (status == STATUS_OK) {
        status = write_trusted(server->trusted_path, authority, error);
    }
    if (status == STATUS_OK) {
        status = write_new(server->path, &who, authority, server->hosts, error);
    }
    keys_drop(&authority);
    return status;
}
