/* SPDX-License-Identifier: Apache-2.0 */
/* bft_image: see the header. */
#include "partition/bft/bft_image.h"

#include "multicast/base/little_endian.h"

#define IMAGE_MAGIC UINT64_C(0x314547414d49564b) /* "KVIMAGE1" */

/* The first byte of the expiry binding of a key with a TTL (partition/kv/kv_bonds.h). */
#define BOND_TIME 'T'

static uint64_t get_number(struct coder *coder, size_t size)
{
    const kv_slice bytes = coder_take(coder, size);
    return coder->failed ? 0 : kv_le_get(bytes.data, size);
}

static kv_slice get_name(struct coder *coder)
{
    return coder_take(coder, get_number(coder, 1));
}

static bool is(kv_slice name, const char *text)
{
    return kv_slice_equal(name, kv_slice_of_text(text));
}

static bool get_row(struct coder *coder, struct kv_map_row *ret)
{
    const size_t key_size = get_number(coder, 2);
    ret->version.clock.value = get_number(coder, 8);
    ret->version.group.value = (uint16_t)get_number(coder, 2);
    const size_t value_size = get_number(coder, 4);
    coder_require(coder, key_size >= 1 && key_size <= KV_KEY_BYTES_MAX &&
                             value_size <= KV_VALUE_BYTES_MAX);
    ret->key = coder_take(coder, key_size);
    ret->value = coder_take(coder, value_size);
    return !coder->failed;
}

/* Returns its rows, and takes them away from `sum` unless that is NULL. Keys must ascend, because
 * 65,536 copies of a row have the sum 0. */
static kv_slice get_table(struct coder *coder, uint32_t number, struct bft_sum *sum)
{
    uint64_t left = get_number(coder, 8);
    const kv_slice begun = coder->rest;
    kv_slice before = {0};
    for (struct kv_map_row row; left > 0 && get_row(coder, &row); left--) {
        coder_require(coder, kv_slice_compare(before, row.key) < 0);
        before = row.key;
        if (sum != NULL) {
            bft_count_row(sum, number, &row, /* comes */ false);
        }
    }
    return kv_slice_of(begun.data, begun.size - coder->rest.size);
}

/* A table's number is in the sum, but its name is not. So the numbers say which is which. */
enum { TABLE_ROWS = 0, TABLE_BONDS = 2 };

bool bft_image_open(kv_slice bytes, const struct bft_state *wanted, struct bft_image *ret)
{
    static const struct bft_sum nothing;
    struct coder coder = {.rest = bytes}, of_mark = {0};
    struct bft_mark mark = {0};
    kv_slice head = {0};
    coder_require(&coder, get_number(&coder, 8) == IMAGE_MAGIC);
    (void)get_number(&coder, 2); /* the group */
    const uint64_t blobs = get_number(&coder, 2);
    const uint64_t tables = get_number(&coder, 2);
    (void)get_number(&coder, 2);
    for (uint64_t i = 0; i < blobs; i++) {
        const kv_slice name = get_name(&coder);
        const kv_slice blob = coder_take(&coder, get_number(&coder, 8));
        if (is(name, "engine")) {
            head = blob;
        }
        if (is(name, "mark")) {
            of_mark.rest = blob;
        }
    }
    const kv_slice whole_mark = of_mark.rest; /* the certificate is at its end */
    bft_code_mark(&of_mark, &mark);
    const struct bft_state found = bft_state_of(
        kv_slice_of(whole_mark.data, whole_mark.size - of_mark.rest.size), head, &mark.sum);
    *ret = (struct bft_image){.time_us = bft_expiry_us(&mark),
                              .module_count = mark.shared.policy.module_count};
    for (uint32_t i = 0; i < tables; i++) {
        (void)get_name(&coder);
        const kv_slice rows = get_table(&coder, i, wanted != NULL ? &mark.sum : NULL);
        if (i == TABLE_ROWS) {
            ret->rows = rows;
        }
        if (i == TABLE_BONDS) {
            ret->bonds = rows;
        }
    }
    (void)get_number(&coder, 8); /* a checksum, which proves nothing */
    bft_mark_close(&mark);
    return coder_is_done(&coder) && !of_mark.failed &&
           (wanted == NULL || (BFT_SAME(found, *wanted) && BFT_SAME(mark.sum, nothing)));
}

/* The key's expiry binding; empty: it has none. Both tables ascend. */
static kv_slice take_bond(struct bft_image *image, kv_slice key)
{
    struct kv_map_row bond;
    for (struct coder coder = {.rest = image->bonds};
         get_row(&coder, &bond) && kv_slice_compare(bond.key, key) <= 0;
         image->bonds = coder.rest) {
        if (kv_slice_equal(bond.key, key)) {
            return bond.value;
        }
    }
    return (kv_slice){0};
}

bool bft_image_next(struct bft_image *image, struct bft_key *ret)
{
    struct kv_map_row row;
    for (struct coder coder = {.rest = image->rows}; get_row(&coder, &row);) {
        struct coder bond = {.rest = take_bond(image, row.key)};
        image->rows = coder.rest;
        *ret = (struct bft_key){row.key, row.value, 0};
        if (!coder_has_more(&bond)) {
            return true;
        }
        const bool timed = get_number(&bond, 1) == BOND_TIME;
        const uint64_t until_us = get_number(&bond, 8);
        if (timed && until_us > image->time_us) {
            const uint64_t left_ms = (until_us - image->time_us + 999) / 1000;
            ret->ttl_ms = left_ms < UINT32_MAX ? (uint32_t)left_ms : UINT32_MAX;
            return true;
        }
    }
    return false;
}
