/* SPDX-License-Identifier: Apache-2.0 */
/* keys: reads key files, and says what is wrong with them. */
#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

#include "multicast/base/decimal.h"
#include "multicast/base/limits.h"
#include "multicast/file/file_stamp.h"
#include "multicast/net/keys_internal.h"

/* KEYS_CERTIFICATES_MAX large ones, also in UTF-16. */
#define FILE_BYTES_MAX ((size_t)64 * 1024)

/* TLS 1.3 only; first the cipher and the group that cost least. */
#define PRIORITY                                                                                   \
    "NORMAL:-VERS-ALL:+VERS-TLS1.3:-CIPHER-ALL:+AES-128-GCM:+AES-256-GCM:+CHACHA20-POLY1305:-"     \
    "GROUP-ALL:+GROUP-X25519:+GROUP-SECP256R1"

enum status keys_fail(struct keys_error *error, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(error->text, sizeof error->text, format, arguments);
    va_end(arguments);
    return STATUS_INVALID;
}

/* "" unless the subject has it exactly once. */
static void read_name(gnutls_x509_crt_t certificate, const char *oid, char ret[KEYS_NAME_BYTES])
{
    size_t size = KEYS_NAME_BYTES;
    if (gnutls_x509_crt_get_dn_by_oid(certificate, oid, 1, 0, NULL, &(size_t){0}) !=
            GNUTLS_E_REQUESTED_DATA_NOT_AVAILABLE ||
        gnutls_x509_crt_get_dn_by_oid(certificate, oid, 0, 0, ret, &size) < 0 ||
        strlen(ret) != size) {
        ret[0] = '\0';
    }
    kv_text_tame(ret);
}

static void read_uri(gnutls_x509_crt_t certificate, char ret[KEYS_URI_BYTES])
{
    size_t size = KEYS_URI_BYTES - 1;
    if (gnutls_x509_crt_get_subject_alt_name(certificate, 0, ret, &size, NULL) != GNUTLS_SAN_URI ||
        strlen(ret) != size) {
        ret[0] = '\0';
    }
}

static uint64_t made_us_of(gnutls_x509_crt_t certificate, int64_t begins_s)
{
    uint8_t serial[KEYS_SERIAL_BYTES];
    size_t size = sizeof serial;
    uint64_t big_endian;
    if (gnutls_x509_crt_get_serial(certificate, serial, &size) < 0 || size != sizeof serial ||
        memcmp(serial, KEYS_SERIAL_MARK, KEYS_SERIAL_TIME_AT) != 0) {
        return begins_s > 0 ? (uint64_t)begins_s * KEYS_US_PER_S : 0;
    }
    memcpy(&big_endian, serial + KEYS_SERIAL_TIME_AT, sizeof big_endian);
    return be64toh(big_endian);
}

struct keys_who keys_who_of(gnutls_x509_crt_t certificate)
{
    struct keys_who who = {.begins_s = gnutls_x509_crt_get_activation_time(certificate),
                           .ends_s = gnutls_x509_crt_get_expiration_time(certificate)};
    char unit[KEYS_NAME_BYTES];
    uint64_t id = 0;
    gnutls_datum_t issuer;
    who.made_us = made_us_of(certificate, who.begins_s);
    if (gnutls_x509_crt_get_raw_issuer_dn(certificate, &issuer) == 0) {
        who.authority = XXH3_64bits(issuer.data, issuer.size);
        gnutls_free(issuer.data);
    }
    read_name(certificate, GNUTLS_OID_X520_ORGANIZATION_NAME, who.cluster);
    read_name(certificate, GNUTLS_OID_X520_ORGANIZATIONAL_UNIT_NAME, unit);
    read_name(certificate, GNUTLS_OID_X520_COMMON_NAME, who.name);
    read_uri(certificate, who.uri);
    if (who.cluster[0] == '\0' || who.name[0] == '\0') {
        return who;
    }
    if (strcmp(unit, "user") == 0) {
        who.kind = KEYS_USER;
    } else if (strcmp(unit, "node") == 0 &&
               kv_decimal_parse(kv_slice_of_text(who.name), KV_NODES_MAX, &id) && id >= 1) {
        who.kind = KEYS_NODE;
        who.node.value = (uint16_t)id;
    }
    return who;
}

bool keys_is_untimely(const struct keys_who *who, char ret[KEYS_UNTIMELY_BYTES])
{
    const time_t now = time(NULL);
    const bool early = now < who->begins_s;
    const time_t times[2] = {early ? who->begins_s : who->ends_s, now};
    char texts[2][sizeof "2000-01-01 00:00 UTC"] = {"?", "?"};
    for (size_t i = 0; i < 2; i++) {
        struct tm calendar;
        if (gmtime_r(&times[i], &calendar) != NULL) {
            (void)strftime(texts[i], sizeof texts[i], "%F %R UTC", &calendar);
        }
    }
    (void)snprintf(
        ret, KEYS_UNTIMELY_BYTES, "%s %.20s, and the clock says %.20s; renew %s or set the clock",
        early ? "starts" : "expired", texts[0], texts[1],
        !early && who->ends_with_authority ? "its CA, which has expired," : "it (kvctl keygen)");
    return early || now > who->ends_s;
}

/* Append a file. PEM is ASCII, so without its zeros UTF-16 is the same text. */
static enum status read_text(const char *path, bool is_private, gnutls_datum_t *text,
                             struct keys_error *error)
{
    uint8_t *bytes = text->data + text->size;
    struct stat file;
    const int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    const ssize_t size =
        fd < 0 || fstat(fd, &file) != 0 ? -1 : read(fd, bytes, FILE_BYTES_MAX - text->size);
    const int code = errno;
    if (fd >= 0) {
        (void)close(fd);
    }
    if (size < 0 && code == EACCES) {
        return keys_fail(error,
                         "%s: %s; this program runs as user %u, so chown the file and its "
                         "directory to that user" KEYS_SECRET_MODE_ADVICE,
                         path, strerror(code), (unsigned)geteuid());
    }
    if (size < 0) {
        (void)keys_fail(error, "%s: %s", path, strerror(code));
        return code == ENOENT || code == ENOTDIR ? STATUS_NOT_FOUND : STATUS_INVALID;
    }
    for (ssize_t i = 0; i < size; i++) {
        text->data[text->size] = bytes[i];
        text->size += bytes[i] != 0;
    }
    text->data[text->size] = 0;
    if (!is_private) {
        return (file.st_mode & S_IWOTH) == 0
                   ? STATUS_OK
                   : keys_fail(error, "other users can change this certificate; run chmod 644 '%s'",
                               path);
    }
    return (file.st_mode & (S_IWGRP | S_IRWXO)) == 0
               ? STATUS_OK
               : keys_fail(error,
                           "other users can read or change this private key; run chmod 600 '%s' "
                           "(or 640)" KEYS_SECRET_MODE_ADVICE,
                           path);
}

/* The files of an identity directory; the private key is the first. */
static const char *const parts[] = {"tls.key", "tls.crt", "ca.crt"};
#define PARTS (sizeof parts / sizeof parts[0])

static bool is_directory(const char *path)
{
    struct stat about;
    return stat(path, &about) == 0 && S_ISDIR(about.st_mode);
}

/* A renewal between two reads gives a key without its certificate. That is refused, and the caller
 * sees another change. */
static enum status read_directory(const char *path, gnutls_datum_t *text, struct keys_error *error)
{
    enum status status = STATUS_OK;
    for (size_t i = 0; i < PARTS && status == STATUS_OK; i++) {
        char part[PATH_MAX + sizeof "/tls.key"];
        (void)snprintf(part, sizeof part, "%s/%s", path, parts[i]);
        status = read_text(part, /* is_private */ i == 0, text, error);
        if (status == STATUS_NOT_FOUND) {
            return keys_fail(error,
                             "%s lacks %s; an identity directory needs tls.key, tls.crt and ca.crt",
                             path, parts[i]);
        }
        if (text->size < FILE_BYTES_MAX) { /* the part's last line may lack a line end */
            text->data[text->size++] = '\n';
            text->data[text->size] = 0;
        }
    }
    return status;
}

bool keys_have_changed(const char *path, uint64_t *stamp)
{
    if (path == NULL || !is_directory(path)) {
        return file_has_changed(path, stamp);
    }
    const uint64_t before = *stamp;
    uint64_t stamps[PARTS] = {0};
    for (size_t i = 0; i < PARTS; i++) {
        char part[PATH_MAX + sizeof "/tls.key"];
        (void)snprintf(part, sizeof part, "%s/%s", path, parts[i]);
        (void)file_has_changed(part, &stamps[i]);
    }
    *stamp = XXH3_64bits(stamps, sizeof stamps);
    return *stamp != before;
}

enum status keys_parse(const char *path, const gnutls_datum_t *text, struct keys *keys,
                       struct keys_error *error)
{
    unsigned count = KEYS_CERTIFICATES_MAX;
    if (gnutls_x509_privkey_init(&keys->key) < 0 ||
        gnutls_x509_privkey_import2(keys->key, text, GNUTLS_X509_FMT_PEM, NULL /* password */, 0) <
            0) {
        return keys_fail(error, "%s contains no complete, unencrypted PEM private key", path);
    }
    if (gnutls_x509_crt_list_import(keys->certificates, &count, text, GNUTLS_X509_FMT_PEM,
                                    GNUTLS_X509_CRT_LIST_IMPORT_FAIL_IF_EXCEED) <= 0) {
        return keys_fail(error,
                         "%s must contain 1 to %d complete PEM certificates; it may be truncated",
                         path, KEYS_CERTIFICATES_MAX);
    }
    keys->count = count;
    return keys_order(keys) ? STATUS_OK
                            : keys_fail(error, "%s has no certificate for its private key", path);
}

enum status keys_read(const char *path, struct keys **ret, struct keys_error *error)
{
    gnutls_datum_t text = {calloc(FILE_BYTES_MAX + 1, 1), 0};
    *ret = text.data == NULL ? NULL : keys_keep(calloc(1, sizeof **ret));
    if (*ret == NULL) {
        free(text.data);
        (void)keys_fail(error, "%s: out of memory", path);
        return STATUS_INVALID;
    }
    enum status status = is_directory(path) ? read_directory(path, &text, error)
                                            : read_text(path, /* is_private */ true, &text, error);
    status = status == STATUS_OK ? keys_parse(path, &text, *ret, error) : status;
    explicit_bzero(text.data, FILE_BYTES_MAX);
    free(text.data);
    if (status != STATUS_OK) {
        keys_drop(ret);
    }
    return status;
}

static enum status make_credentials(const char *path, struct keys *keys, struct keys_error *error)
{
    char when[KEYS_UNTIMELY_BYTES];
    if (keys->who.kind == KEYS_NOBODY) {
        return keys_fail(
            error,
            "%s: the certificate's subject must be O=CLUSTER, OU=node or user, CN=ID or NAME",
            path);
    }
    if (keys->count < 2) {
        return keys_fail(error, "%s lacks the CA certificate", path);
    }
    if (keys_is_untimely(&keys->who, when)) {
        return keys_fail(error, "%s: the certificate %s", path, when);
    }
    unsigned usage = 0;
    if (gnutls_x509_crt_get_key_usage(keys->certificates[0], &usage, NULL) >= 0 &&
        (usage & GNUTLS_KEY_DIGITAL_SIGNATURE) == 0) {
        return keys_fail(
            error, "%s: TLS 1.3 needs a certificate with the key usage digitalSignature", path);
    }
    int result = gnutls_certificate_allocate_credentials(&keys->credentials);
    result = result < 0 ? result
                        : gnutls_certificate_set_x509_key(keys->credentials, keys->certificates,
                                                          (int)keys_shown(keys), keys->key);
    result = result < 0 ? result
                        : gnutls_certificate_set_x509_trust(
                              keys->credentials, keys->certificates + 1, (int)keys->count - 1);
    result = result < 0 ? result : gnutls_priority_init(&keys->priority, PRIORITY, NULL);
    for (unsigned i = 1; i < keys->count && result >= 0; i++) {
        uint64_t print[4] = {0};
        result = gnutls_x509_crt_get_fingerprint(keys->certificates[i], GNUTLS_DIG_SHA256, print,
                                                 &(size_t){sizeof print});
        keys->believed += print[0];
    }
    return result < 0 ? keys_fail(error, "%s: %s", path, gnutls_strerror(result)) : STATUS_OK;
}

enum status keys_load(const char *path, struct keys **ret, struct keys_error *error)
{
    enum status status = keys_read(path, ret, error);
    status = status == STATUS_OK ? make_credentials(path, *ret, error) : status;
    if (status != STATUS_OK) {
        keys_drop(ret);
    }
    return status;
}

struct keys *keys_keep(struct keys *keys)
{
    if (keys != NULL) {
        keys->owners++;
    }
    return keys;
}

void keys_drop(struct keys **keys)
{
    struct keys *dropped = *keys;
    *keys = NULL;
    if (dropped == NULL || --dropped->owners > 0) {
        return;
    }
    for (unsigned i = 0; i < dropped->count; i++) {
        gnutls_x509_crt_deinit(dropped->certificates[i]);
    }
    if (dropped->credentials != NULL) {
        gnutls_certificate_free_credentials(dropped->credentials);
    }
    gnutls_priority_deinit(dropped->priority);
    gnutls_x509_privkey_deinit(dropped->key);
    free(dropped);
}

const struct keys_who *keys_who(const struct keys *keys)
{
    return &keys->who;
}

bool keys_believe_alike(const struct keys *a, const struct keys *b)
{
    return a != NULL && b != NULL && a->believed == b->believed;
}

bool keys_path_of_id(uint64_t id, char *ret, size_t size)
{
    const char *config = secure_getenv("XDG_CONFIG_HOME");
    const bool named = config != NULL && config[0] != '\0';
    const char *base = named ? config : secure_getenv("HOME");
    return base != NULL && (size_t)snprintf(ret, size, "%s%s/kv/%016" PRIx64 ".pem", base,
                                            named ? "" : "/.config", id) < size;
}
