/* SPDX-License-Identifier: Apache-2.0 */
/* sandbox: confines a process that runs other people's code, as kvgate's scripts and kvd's Lua
 * procedures do. It can then only read and write its standard input, use private memory that is not
 * executable, return from a signal handler, and exit. Every other system call fails with EPERM.
 *
 * Tests. tests/unit/file/test_sandbox.c */
#ifndef KV_FILE_SANDBOX_H
#define KV_FILE_SANDBOX_H

#include <stddef.h>

/* Confine the calling process for good, which must have one thread. Its data may then grow by
 * `more_bytes`, and it leaves no core dump. False: the kernel or a filter denies that, and the
 * caller must run no such code. */
bool sandbox_enter(size_t more_bytes);

#endif
