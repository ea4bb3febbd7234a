/* SPDX-License-Identifier: Apache-2.0 */
/* Exponentially distributed age of the items that are asked for. */
#include "bench/load/generator.h"

#include <math.h>

void bench_exponential_init(struct bench_exponential *exponential, uint64_t records,
                            double percentile, double fraction)
{
    double range = (double)records * fraction;

    exponential->gamma = -log(1.0 - percentile / 100.0) / range;
}

double bench_exponential_at(const struct bench_exponential *exponential, double uniform)
{
    /* The logarithm of 0 is no number that can be cut to an integer; half of the smallest step stands for it. */
    return -log(uniform > 0 ? uniform : 0x1p-54) / exponential->gamma;
}
