/* SPDX-License-Identifier: Apache-2.0 */
/* bft_mark: see the header. */
#include "partition/bft/bft_mark.h"

#include <endian.h>
#include <sodium.h>

#include "multicast/bft/counter/counter_sodium.h"

/* A snapshot's overhead for each row, and its maximum fixed overhead for names and the
 * certificate. */
#define IMAGE_ROW_BYTES       16
#define IMAGE_FIXED_BYTES_MAX (64 * 1024)

/* A bit of the encoded clock, which no timestamp reaches. */
#define HAS_SETTINGS (UINT64_C(1) << 63)

/* [bft.md, rule 41] These are such bits of `configured`, so that a released kvctl still reads the
 * mark. */
#define HAS_VERSION_3 (UINT64_C(1) << 63)
#define AWAITS_TICK   (UINT64_C(1) << 62)

static void code_configured(struct coder *coder, struct bft_mark *mark)
{
    uint64_t word = mark->configured | (mark->shared.has_version_3 ? HAS_VERSION_3 : 0) |
                    (mark->shared.awaits_tick ? AWAITS_TICK : 0);
    coder_u64(coder, &word);
    if (coder->out == NULL) {
        mark->configured = word & ~(HAS_VERSION_3 | AWAITS_TICK);
        mark->shared.has_version_3 = (word & HAS_VERSION_3) != 0;
        mark->shared.awaits_tick = (word & AWAITS_TICK) != 0;
    }
}

static void code_table(struct coder *coder, struct kv_buffer *table, uint32_t bytes_max)
{
    kv_slice bytes = kv_buffer_slice(table);
    coder_slice(coder, &bytes, bytes_max);
    if (coder->out == NULL) {
        kv_buffer_clear(table);
        kv_buffer_append(table, bytes.data, bytes.size);
    }
}

void bft_code_mark(struct coder *coder, struct bft_mark *mark)
{
    uint64_t clock = mark->clock | (mark->shared.policy.serial > 0 ? HAS_SETTINGS : 0);
    coder_u64(coder, &clock);
    if (coder->out == NULL) {
        bft_mark_close(mark);
        *mark = (struct bft_mark){.clock = clock & ~HAS_SETTINGS};
    }
    code_table(coder, &mark->owners, KV_SESSIONS_MAX * sizeof(struct bft_owner));
    coder_raw(coder, mark->sum.lanes, sizeof mark->sum.lanes);
    coder_u64(coder, &mark->sum.bytes);
    if ((clock & HAS_SETTINGS) != 0) {
        bft_code_shared(coder, &mark->shared);
        code_configured(coder, mark);
        code_table(coder, &mark->leases, BFT_LEASES_MAX * sizeof(struct bft_lease));
    }
}

void bft_mark_close(struct bft_mark *mark)
{
    kv_buffer_close(&mark->owners);
    kv_buffer_close(&mark->leases);
}

void bft_count_row(struct bft_sum *sum, uint32_t table, const struct kv_map_row *row, bool comes)
{
    static const uint8_t nonce[crypto_stream_chacha20_NONCEBYTES];
    struct {
        uint64_t numbers[4];
        uint8_t key[KV_KEY_BYTES_MAX];
    } front = {.numbers = {htole64(table), htole64(row->version.clock.value),
                           htole64(row->version.group.value), htole64(row->key.size)}};
    uint16_t lanes[BFT_SUM_LANES];
    memcpy(front.key, row->key.data, row->key.size);
    const bft_digest digest = bft_sodium()->hash(
        BFT_HASH_OF_ROW, kv_slice_of(&front, sizeof front.numbers + row->key.size), row->value);
    const uint64_t sign = comes ? 1 : UINT64_MAX;
    crypto_stream_chacha20((uint8_t *)lanes, sizeof lanes, nonce, digest.bytes);
    for (uint32_t i = 0; i < BFT_SUM_LANES; i++) {
        sum->lanes[i] =
            htole16((uint16_t)(le16toh(sum->lanes[i]) + (uint32_t)sign * le16toh(lanes[i])));
    }
    sum->bytes += sign * (IMAGE_ROW_BYTES + row->key.size + row->value.size);
}

struct bft_state bft_state_of(kv_slice mark, kv_slice head, const struct bft_sum *sum)
{
    return (struct bft_state){bft_sodium()->hash(BFT_HASH_OF_STATE, mark, head),
                              IMAGE_FIXED_BYTES_MAX + mark.size + head.size + sum->bytes};
}
