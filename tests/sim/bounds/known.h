/* SPDX-License-Identifier: Apache-2.0 */
/* known: the violations that the product still has. This list may only shrink. */
#ifndef KV_SIM_BOUNDS_KNOWN_H
#define KV_SIM_BOUNDS_KNOWN_H

#include <stddef.h>

#include "tests/sim/bounds/budgets.h"

/* An entry is out of date when a figure has fallen to this part of its budget. Without the margin,
 * any small change of the product could flip a case that lies near its budget. */
#define KNOWN_MARGIN 0.75

/* The cases in which one cause exceeds one budget. */
struct known {
    enum gauge gauge;
    const char *text;
    /* Words, separated by spaces. A word that ends with a slash is a store, a circumstance and a
     * width. The words after it are rows, each of which completes the name of a case. */
    const char *cases;
};

/* The last entry has no text. */
extern const struct known KNOWN[];

/* A walk over the cases of an entry begins with {.rest = known->cases}. */
struct known_walk {
    const char *rest;
    size_t prefix_size;
    char name[64];
};

/* Put the next case into `name`. Return false at the end. */
bool known_next(struct known_walk *walk);

bool known_lists(const char *case_name, enum gauge gauge);

#endif
