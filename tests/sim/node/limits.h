/* SPDX-License-Identifier: Apache-2.0 */
/* limits: in some worlds nodes keep few client sessions and little memory for snapshot views, so
 * that both are evicted. In some, a partition forgets each removal at once, or has the limits of
 * sizes_of_partition.h so low that a few keys reach them. The checks of the history judge what
 * clients see. */
#ifndef TESTS_SIM_NODE_LIMITS_H
#define TESTS_SIM_NODE_LIMITS_H

struct machine;

/* Begin with the product's limits; and lower some of them, before any node starts. */
void limits_begin(void);
void limits_draw(void);

/* Return whether even a small tag moves in parts. */
bool limits_divide_tags(void);

/* Give them to a new partition. */
void limits_apply(const struct machine *machine);

#endif
