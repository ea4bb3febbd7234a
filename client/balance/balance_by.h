/* SPDX-License-Identifier: Apache-2.0 */
/* balance_by: the measures that an operator can ask to have evened out. Pure. */
#ifndef CLIENT_BALANCE_BALANCE_BY_H
#define CLIENT_BALANCE_BALANCE_BY_H

#include <string.h>

enum balance_by {
    BALANCE_BY_DEFAULT, /* as BOTH, but within the promises of the commands without --by */
    BALANCE_BY_BOTH,
    BALANCE_BY_SIZE,
    BALANCE_BY_LOAD,
    BALANCE_BY_COUNT
};

/* False: the word names no measure. */
static inline bool balance_by_parse(const char *word, enum balance_by *ret)
{
    static const char *const words[] = {[BALANCE_BY_BOTH] = "both",
                                        [BALANCE_BY_SIZE] = "size",
                                        [BALANCE_BY_LOAD] = "load",
                                        [BALANCE_BY_COUNT] = "count"};
    for (enum balance_by by = BALANCE_BY_BOTH; by <= BALANCE_BY_COUNT; by++) {
        if (strcmp(word, words[by]) == 0) {
            *ret = by;
            return true;
        }
    }
    return false;
}

#endif
