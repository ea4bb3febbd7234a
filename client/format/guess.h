/* SPDX-License-Identifier: Apache-2.0 */
/* guess: which of some names a person has meant. Pure; texts are borrowed. */
#ifndef CLIENT_FORMAT_GUESS_H
#define CLIENT_FORMAT_GUESS_H

#include <stddef.h>

/* Zero-initialised: no guess yet. */
struct format_guess {
    const char *meant; /* NULL: nothing is near enough */
    size_t slips;
};

/* Take `meant` if `typed` is near to `spelling`, and nearer than to all before. */
void format_guess_try(struct format_guess *guess, const char *typed, const char *spelling,
                      const char *meant);

#endif
