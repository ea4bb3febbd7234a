/* SPDX-License-Identifier: Apache-2.0 */
/* lines: the lines that 'kvctl begin' and the prompt read, and passwords in files. Texts are
 * borrowed; one thread only. */
#ifndef CLIENT_KVCTL_CLI_LINES_H
#define CLIENT_KVCTL_CLI_LINES_H

#include "client/kvctl/cli/options.h"
#include "multicast/base/bytes.h"

/* Replace *ret with the next line of stdin, without its LF; a NUL follows it. Reading stops as soon
 * as it has more than `bytes_max`; a comment or padding is shortened instead. False: the input has
 * ended. */
bool kvctl_line_read(size_t bytes_max, struct kv_buffer *ret);

/* Return true if stdin already has more than blank lines and comments. It never waits, and
 * consumes what it reads. */
bool kvctl_lines_remain(void);

/* NULL, or why splitting this line as a shell does would change what was meant. */
const char *kvctl_line_doubt(const char *line);

/* Read a password, which is the first line of a file, into `room`. A failure has been reported in
 * the name of `command`. One that `is_new`, and so will be set, must not contain a NUL. */
enum kvctl_exit kvctl_line_read_password(const struct kvctl_options *options, const char *command,
                                         const char *path, bool is_new, char *room,
                                         size_t room_size);

#endif
