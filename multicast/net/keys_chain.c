/* SPDX-License-Identifier: Apache-2.0 */
/* keys_chain: which certificate of a file has issued which, whatever their order in the file. */
#include <stdlib.h>
#include <string.h>

#include "multicast/net/keys_internal.h"

#define AT_ANY_TIME (GNUTLS_VERIFY_DISABLE_TIME_CHECKS | GNUTLS_VERIFY_DISABLE_TRUSTED_TIME_CHECKS)

static void swap(gnutls_x509_crt_t *at, unsigned a, unsigned b)
{
    gnutls_x509_crt_t kept = at[a];
    at[a] = at[b];
    at[b] = kept;
}

static bool has_signed(gnutls_x509_crt_t issuer, gnutls_x509_crt_t certificate)
{
    unsigned faults = 0;
    return gnutls_x509_crt_verify(certificate, &issuer, 1, AT_ANY_TIME, &faults) == 0 &&
           faults == 0;
}

/* Rank certificates for the same key: the best is already valid and expires last. */
static time_t rank_of(gnutls_x509_crt_t certificate)
{
    return gnutls_x509_crt_get_activation_time(certificate) > time(NULL)
               ? 0
               : gnutls_x509_crt_get_expiration_time(certificate);
}

/* Two authorities may have one name: a replaced one has another key, a renewed one lasts longer. */
static bool is_better_issuer(gnutls_x509_crt_t one, gnutls_x509_crt_t other, gnutls_x509_crt_t of)
{
    return has_signed(one, of) && (!has_signed(other, of) || rank_of(one) > rank_of(other));
}

unsigned keys_chain_order(gnutls_x509_crt_t *at, unsigned count, struct keys_who *who)
{
    unsigned length = 1;
    for (; length < count && !gnutls_x509_crt_check_issuer(at[length - 1], at[length - 1]);
         length++) {
        unsigned best = 0;
        for (unsigned i = length; i < count; i++) {
            if (gnutls_x509_crt_check_issuer(at[length - 1], at[i]) &&
                (best == 0 || is_better_issuer(at[i], at[best], at[length - 1]))) {
                best = i;
            }
        }
        if (best == 0) {
            break;
        }
        swap(at, length, best);
        const int64_t begins_s = gnutls_x509_crt_get_activation_time(at[length]);
        const int64_t ends_s = gnutls_x509_crt_get_expiration_time(at[length]);
        who->begins_s = begins_s > who->begins_s ? begins_s : who->begins_s;
        who->ends_with_authority = who->ends_with_authority || ends_s <= who->ends_s;
        who->ends_s = ends_s < who->ends_s ? ends_s : who->ends_s;
    }
    return length;
}

static bool is_for_key(gnutls_x509_crt_t certificate, gnutls_x509_privkey_t key)
{
    uint8_t ids[2][32] = {{0}};
    return gnutls_x509_crt_get_key_id(certificate, 0, ids[0], &(size_t){sizeof ids[0]}) == 0 &&
           gnutls_x509_privkey_get_key_id(key, 0, ids[1], &(size_t){sizeof ids[1]}) == 0 &&
           memcmp(ids[0], ids[1], sizeof ids[0]) == 0;
}

bool keys_order(struct keys *keys)
{
    gnutls_x509_crt_t *at = keys->certificates;
    bool found = false;
    for (unsigned i = 0; i < keys->count; i++) {
        if (is_for_key(at[i], keys->key) && (!found || rank_of(at[i]) > rank_of(at[0]))) {
            swap(at, 0, i);
            found = true;
        }
    }
    keys->who = keys_who_of(at[0]);
    keys->chain = keys_chain_order(at, keys->count, &keys->who);
    return found;
}

unsigned keys_shown(const struct keys *keys)
{
    gnutls_x509_crt_t last = keys->certificates[keys->chain - 1];
    return keys->chain - (keys->chain > 1 && gnutls_x509_crt_check_issuer(last, last));
}

bool keys_trust(const struct keys *keys, const gnutls_x509_crt_t *chain, unsigned count)
{
    gnutls_x509_trust_list_t trusted;
    gnutls_x509_crt_t copy[KEYS_CERTIFICATES_MAX];
    unsigned faults = 0;
    for (unsigned i = 0; i < count; i++) {
        copy[i] = chain[i];
    }
    gnutls_certificate_get_trust_list(keys->credentials, &trusted);
    return gnutls_x509_trust_list_verify_crt(
               trusted, copy, count,
               (unsigned)AT_ANY_TIME | (unsigned)GNUTLS_PROFILE_TO_VFLAGS(GNUTLS_PROFILE_LOW),
               &faults, NULL) == 0 &&
           faults == 0;
}

bool keys_may_replace(const struct keys *old, const struct keys *next)
{
    const bool was_trusted = keys_trust(old, next->certificates, keys_shown(next));
    const bool trusts_old = keys_trust(next, old->certificates, keys_shown(old));
    return (was_trusted && trusts_old) ||
           ((was_trusted || trusts_old) && keys_trust(next, next->certificates, keys_shown(next)));
}

bool keys_has_issuer(const struct keys *keys)
{
    return keys_trust(keys, keys->certificates, keys_shown(keys));
}

int64_t keys_order_pem(struct kv_buffer *certificates, kv_slice key)
{
    struct kv_buffer both = {0};
    struct keys *keys = keys_keep(kv_alloc_zero(1, sizeof *keys));
    struct keys_error error;
    kv_buffer_append(&both, certificates->data, certificates->size);
    kv_buffer_append(&both, "\n", 1);
    kv_buffer_append(&both, key.data, key.size);
    kv_buffer_append(&both, "", 1);
    const bool sound = keys_parse("", &(gnutls_datum_t){both.data, (unsigned)both.size - 1}, keys,
                                  &error) == STATUS_OK;
    const int64_t ends_s = sound ? keys->who.ends_s : 0;
    certificates->size = sound ? 0 : certificates->size;
    for (unsigned i = 0; sound && i < keys->chain; i++) {
        gnutls_datum_t text;
        if (gnutls_x509_crt_export2(keys->certificates[i], GNUTLS_X509_FMT_PEM, &text) == 0) {
            kv_buffer_append(certificates, text.data, text.size);
            gnutls_free(text.data);
        }
    }
    explicit_bzero(both.data, both.size);
    kv_buffer_close(&both);
    keys_drop(&keys);
    return ends_s;
}
