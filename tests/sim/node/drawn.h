/* SPDX-License-Identifier: Apache-2.0 */
/* drawn: proves that the seeds send the nodes every operation, guard, step, form and option of the
 * command table (--commands).
 *
 * The items come from the tables of op.h and forms.h, so a new row is required at once, of a few
 * seeds without a profile. drawn.c names each item that another profile must draw instead, and each
 * that none does, with its reason. */
#ifndef KV_SIM_NODE_DRAWN_H
#define KV_SIM_NODE_DRAWN_H

#include <stdint.h>

#include "tests/sim/node/counts.h"

#define DRAWN_ITEMS_MAX 192

struct drawn {
    bool has[DRAWN_ITEMS_MAX];
};

void drawn_add(struct drawn *sum, const struct drawn *more);

/* The runs that are judged. With `all`, they are many, and must draw the rare items too. */
struct drawn_duty {
    bool (*has_scope)(enum count_scope scope);
    bool all;
};

/* Return how many required items are missing. The second also names them. */
uint32_t drawn_missing(const struct drawn *drawn, struct drawn_duty duty);
void drawn_print_missing(const struct drawn *drawn, struct drawn_duty duty);

#endif
