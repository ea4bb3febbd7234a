/* SPDX-License-Identifier: Apache-2.0 */
/* os_children: a simulated node's Lua processes, which are real processes of kvsim-lua.
 *
 * A node and its child take turns. The simulator stands still while the child runs, takes its whole
 * message, and hands that to the node after a virtual delay. The child has neither a clock nor a
 * timer (lua_main.c), so a seed still repeats. */
#ifndef TESTS_SIM_NODE_OS_CHILDREN_H
#define TESTS_SIM_NODE_OS_CHILDREN_H

#include <stdint.h>
#include <sys/types.h>

extern struct os_children {
    bool are_wanted;      /* Otherwise programs_host.c stands in for them. */
    uint64_t turn_us_max; /* A child's turn takes up to this virtual time. */
    uint64_t kills;       /* so far */
} os_children;

/* Return the child at the other end of this descriptor, or NULL if it is another socket. */
struct os_child *os_child_of(int fd);

/* These work as send and recv do on a socket with a timeout. */
ssize_t os_child_send(struct os_child *child, const void *data, size_t size);
ssize_t os_child_receive(struct os_child *child, void *ret, size_t size);

/* Kill all children, whether they are idle or in a call. */
void os_children_kill(void);

/* Kill them and wait for them, so that the run leaves no orphans. No call may follow. */
void os_children_end(void);

#endif
