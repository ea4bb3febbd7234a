/* SPDX-License-Identifier: Apache-2.0 */
/* guess: which of some names a person has meant. Pure; texts are borrowed. */
#ifndef KVCTL_GUESS_H
#define KVCTL_GUESS_H

#include <stddef.h>

/* Zero-initialised: no guess yet. */
struct kvctl_guess {
    const char *meant; /* NULL: nothing is near enough */
    size_t slips;
};

/* Take `meant` if `typed` is near to `spelling`, and nearer than to all before. */
void kvctl_guess_try(struct kvctl_guess *guess, const char *typed, const char *spelling,
                     const char *meant);

#endif
