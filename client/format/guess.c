/* SPDX-License-Identifier: Apache-2.0 */
/* guess: a slip is a letter that is wrong, missing, too many, or swapped with its neighbour. Case
 * is none. */
#include "client/format/guess.h"

#include <string.h>

/* No name is longer. */
#define GUESS_BYTES_MAX 32

/* One slip is allowed, and a second one in a name of this length. */
#define GUESS_LONG_BYTES 7

static size_t least(size_t a, size_t b)
{
    return a < b ? a : b;
}

static bool same(const char *a, const char *b)
{
    return strncasecmp(a, b, 1) == 0;
}

static size_t slips_between(const char *a, size_t a_size, const char *b, size_t b_size)
{
    size_t slips[GUESS_BYTES_MAX + 1][GUESS_BYTES_MAX + 1] = {{0}}; /* between their beginnings */
    for (size_t i = 0; i <= a_size; i++) {
        for (size_t j = 0; j <= b_size; j++) {
            size_t best = i + j;
            if (i > 0 && j > 0) {
                best = least(slips[i - 1][j - 1] + !same(a + i - 1, b + j - 1),
                             1 + least(slips[i - 1][j], slips[i][j - 1]));
            }
            if (i > 1 && j > 1 && same(a + i - 1, b + j - 2) && same(a + i - 2, b + j - 1)) {
                best = least(best, slips[i - 2][j - 2] + 1);
            }
            slips[i][j] = best;
        }
    }
    return slips[a_size][b_size];
}

void format_guess_try(struct format_guess *guess, const char *typed, const char *spelling,
                      const char *meant)
{
    const size_t size = strnlen(spelling, GUESS_BYTES_MAX);
    const size_t slips = slips_between(typed, strnlen(typed, GUESS_BYTES_MAX), spelling, size);
    if (slips <= (size < GUESS_LONG_BYTES ? 1U : 2U) &&
        (guess->meant == NULL || slips < guess->slips)) {
        *guess = (struct format_guess){meant, slips};
    }
}
