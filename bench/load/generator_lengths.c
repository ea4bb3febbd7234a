/* SPDX-License-Identifier: Apache-2.0 */
/* Lengths of scans and of fields. */
#include "bench/load/generator.h"

#include "multicast/base/assert.h"

void bench_lengths_init(struct bench_lengths *lengths)
{
    KV_ASSERT(lengths->shape == BENCH_SHAPE_CONSTANT || lengths->min <= lengths->max);
    if (lengths->shape == BENCH_SHAPE_ZIPFIAN) {
        bench_zipfian_init(&lengths->zipfian, lengths->max - lengths->min + 1);
    }
}

uint32_t bench_lengths_draw(struct bench_lengths *lengths, struct kv_prng *prng)
{
    struct bench_zipfian *zipfian = &lengths->zipfian;
    uint64_t rank;

    switch (lengths->shape) {
    case BENCH_SHAPE_CONSTANT:
        return lengths->max;
    case BENCH_SHAPE_UNIFORM:
        return (uint32_t)kv_prng_between(prng, lengths->min, lengths->max);
    case BENCH_SHAPE_ZIPFIAN:
        rank = bench_zipfian_at(zipfian, zipfian->items, kv_prng_unit(prng));
        return rank < zipfian->items ? lengths->min + (uint32_t)rank : lengths->max;
    }
    KV_UNREACHABLE();
}
