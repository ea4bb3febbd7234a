/* SPDX-License-Identifier: Apache-2.0 */
/* pump: the I/O threads, which make the system calls and the TLS of one event loop's connections.
 * [docs/internals/threads.md]
 *
 * A loop *lends* an open socket to a thread, and then exchanges only buffers with it. Framing,
 * limits and rights stay in the loop.
 *
 * IO1 A socket has one thread at a time, so its bytes keep their order.
 * IO2 A thread serves only sockets whose bytes flow freely. It *stops* serving one that has ended,
 *     that the kernel does not relieve of all output, or whose input the loop does not collect. The
 *     loop then takes the socket back, and applies its own rules for slow connections.
 * IO3 The buffers of all lent sockets stay within one limit, which the loop takes from its budget.
 *     Only the one read that each thread has begun can exceed it.
 * IO4 Sockets are lent only to a *crowd*: many connections that keep the loop busy. Fewer are
 *     answered sooner without the two wake-ups of a thread.
 * IO5 Taking a socket back loses no byte, and no end of its input.
 *
 * Threads.    The loop calls all functions. The threads call those of `struct pump_calls`.
 * Ownership.  The descriptor and its TLS session stay the loop's. It must not read, write or close
 *             them between pump_lend and pump_take_back. */
#ifndef KV_NET_PUMP_H
#define KV_NET_PUMP_H

#include <sys/types.h>
#include <sys/uio.h>

#include "multicast/base/bytes.h"

/* Beyond this many threads, the loop is always the limit. */
#define PUMP_THREADS_MAX 16

/* This stands for a number that pump_threads_for is to choose. */
#define PUMP_THREADS_AUTO UINT32_MAX

/* In the environment: the number of threads, unless an option gives it. */
#define PUMP_THREADS_VARIABLE "KV_IO_THREADS"
#define PUMP_THREADS_FORM     "auto or a number from 0 to 16"

/* For tests, in the environment: lend every socket as early and as often as possible. */
#define PUMP_EAGER_VARIABLE "KV_IO_EAGER"

/* A thread offers this much room for one read, and holds at most twice as much for the loop. */
#define PUMP_READ_BYTES ((size_t)64 * 1024)

/* A socket's output that waits for its thread. Nothing can overtake these bytes. */
#define PUMP_OUTPUT_BYTES_MAX ((size_t)512 * 1024)

/* A crowd is judged after each window, and has at least this many connections in it. */
#define PUMP_WINDOW_US     100000
#define PUMP_CROWD_SOCKETS 16

/* Return the number of threads that suits a process with so many cores. */
uint32_t pump_threads_for(uint32_t cores);

/* Read an option's value, or $KV_IO_THREADS if that is NULL. The result may be PUMP_THREADS_AUTO.
 * False: the text is not PUMP_THREADS_FORM. */
bool pump_threads_read(const char *option, uint32_t *ret);

struct pump_calls {
    /* As recv, with PUMP_READ_BYTES of room. It leaves nothing unread outside of the kernel. */
    ssize_t (*receive)(void *owner, uint8_t *bytes);
    /* Send some of *bytes, and leave the rest there. Return true if the kernel has them all. */
    bool (*send)(void *owner, kv_slice *bytes);
};

struct pumps;
struct pump_socket;

/* Start up to `count` threads. NULL: there are none, and the loop does its own I/O. `calls` must
 * outlive them. Destroy all sockets first. */
struct pumps *pumps_new(uint32_t count, const struct pump_calls *calls);
void pumps_destroy(struct pumps **pumps);

/* Return the limit of IO3 for this process. */
size_t pumps_bytes_max(void);

/* This descriptor is readable when pumps_visit has work. */
int pumps_fd(const struct pumps *pumps);

/* Call `visit` for each lent socket that has got input, or has stopped, since the last time. */
void pumps_visit(struct pumps *pumps, void (*visit)(void *owner));

/* Wake the threads for what was sent since the last call. Call it before the loop waits. */
void pumps_flush(struct pumps *pumps);

/* The threads' figures since they began. All are zero for NULL. */
struct pump_load {
    uint32_t threads;
    uint32_t lent;                     /* sockets that are lent now */
    uint64_t cpu_us[PUMP_THREADS_MAX]; /* by thread */
};
struct pump_load pumps_load(const struct pumps *pumps);

enum pump_advice { PUMP_STAY, PUMP_LEND, PUMP_TAKE_BACK };

/* [IO4] Count a use of a connection, and say where its socket belongs. *mark is the connection's
 * state for this, and begins as 0. Lending is advised once in a window at most. */
enum pump_advice pumps_advise(struct pumps *pumps, uint32_t *mark, uint64_t now_us);

/* Lend a socket that does not block, and for which no output waits. NULL: the kernel has no memory
 * for that, and the socket stays with the loop. */
struct pump_socket *pump_lend(struct pumps *pumps, int fd, void *owner);

/* As recv, for all that the thread has read. The bytes are valid until the next call for any
 * socket. A socket that was taken back gives what was left, and then EAGAIN if it has not ended. */
ssize_t pump_receive(struct pump_socket *socket, kv_slice *ret);

/* Copy all parts for the thread. False: nothing was copied; take the socket back. */
bool pump_send(struct pump_socket *socket, const struct iovec *parts, size_t count);

/* Return the bytes that were copied, and that the kernel may not have yet. */
size_t pump_unsent(const struct pump_socket *socket);

/* [IO2] Return true if the socket must be taken back. */
bool pump_has_stopped(const struct pump_socket *socket);

/* Wait for the thread's current system call on this socket, and send its output. Return what the
 * kernel does not take; the caller owns that. Then collect the input, and destroy the socket. */
struct kv_buffer pump_take_back(struct pump_socket *socket);
void pump_socket_destroy(struct pump_socket **socket);

#endif
