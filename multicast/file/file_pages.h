/* SPDX-License-Identifier: Apache-2.0 */
/* file_pages: asks the kernel about the cached pages of a mapped file, and has it read them.
 *
 * None of these functions reads the memory itself, so any address is safe, also one whose file has
 * been truncated or unmapped meanwhile. None fails. Any thread may call them. */
#ifndef KV_FILE_FILE_PAGES_H
#define KV_FILE_FILE_PAGES_H

#include <stddef.h>

/* An address in the last page of these bytes that is not in memory. NULL: all are, or the kernel
 * cannot tell. */
const void *file_pages_missing(const void *at, size_t bytes);

/* Start reading those that are missing, without waiting. The kernel may ignore it. */
void file_pages_request(const void *at, size_t bytes);

/* Drop pages that were requested from the cache, once they have come. The kernel may ignore it. */
void file_pages_release(const void *at, size_t bytes);

/* Wait until this page is in memory. Before Linux 5.14 it only waits for a moment, so a caller
 * must limit its tries. */
void file_page_wait(const void *at);

#endif
