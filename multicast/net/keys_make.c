/* SPDX-License-Identifier: Apache-2.0 */
/* keys_make: a small authority. Keys are ECDSA on P-256, which every TLS library and browser
 * takes. */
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
#define AUTHORITY_DAYS (20 * 365)

#define DAY_S          86400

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

static bool describe(gnutls_x509_crt_t certificate, const struct keys_who *who)
{
    static const char *const units[] = {
        [KEYS_NOBODY] = "authority", [KEYS_NODE] = "node", [KEYS_USER] = "user"};
    const bool signs = who->kind == KEYS_NOBODY;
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
           set_name(certificate, GNUTLS_OID_X520_ORGANIZATIONAL_UNIT_NAME, units[who->kind]) &&
           set_name(certificate, GNUTLS_OID_X520_COMMON_NAME, who->name) &&
           (who->uri[0] == '\0' || gnutls_x509_crt_set_subject_alt_name(
                                       certificate, GNUTLS_SAN_URI, who->uri,
                                       (unsigned)strlen(who->uri), GNUTLS_FSAN_SET) == 0) &&
           gnutls_x509_crt_set_basic_constraints(certificate, signs, -1) == 0 &&
           gnutls_x509_crt_set_key_usage(certificate, signs ? GNUTLS_KEY_KEY_CERT_SIGN
                                                            : GNUTLS_KEY_DIGITAL_SIGNATURE) == 0;
}

static bool generate(struct keys *made, const struct keys *signer)
{
    made->count = gnutls_x509_crt_init(&made->certificates[0]) == 0;
    return made->count == 1 && gnutls_x509_privkey_init(&made->key) == 0 &&
           gnutls_x509_privkey_generate(made->key, GNUTLS_PK_ECDSA,
                                        GNUTLS_CURVE_TO_BITS(GNUTLS_ECC_CURVE_SECP256R1), 0) == 0 &&
           gnutls_x509_crt_set_key(made->certificates[0], made->key) == 0 &&
           describe(made->certificates[0], &made->who) &&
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
                             const struct keys *authority, struct keys_error *error)
{
    struct file_writer *file;
    struct file_error failure;
    gnutls_datum_t text;
    if (file_writer_new(path, FILE_WRITER_SECRET, &file, &failure) != STATUS_OK) {
        return keys_fail(error, "%s", failure.text);
    }
    struct keys *made = keys_keep(kv_alloc_zero(1, sizeof *made));
    made->who = *who;
    const bool whole = generate(made, authority == NULL ? made : authority) &&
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
    return write_new(path, &who, NULL, error);
}

enum status keys_make(const char *path, const char *authority_path, const struct keys_who *who,
                      struct keys_error *error)
{
    struct keys *authority;
    enum status status = keys_read(authority_path, &authority, error);
    if (status == STATUS_OK && authority->who.ends_s < time(NULL)) {
        status = keys_fail(error, "%s has expired, so certificates that it signs would be rejected",
                           authority_path);
    } else if (status == STATUS_OK) {
        struct keys_who full = *who;
        memcpy(full.cluster, authority->who.cluster, sizeof full.cluster);
        full.ends_s = full.ends_s < authority->who.ends_s ? full.ends_s : authority->who.ends_s;
        status = write_new(path, &full, authority, error);
    }
    keys_drop(&authority);
    return status;
}
