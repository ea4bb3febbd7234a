/* SPDX-License-Identifier: Apache-2.0 */
/* monitor_log: the log of the process, on stderr; an event is one line, whatever it quotes.
 *
 * Threads. Any thread may log, and the node's does the rest. A line that cannot be written is
 * lost. */
#ifndef ORACLE_MONITOR_MONITOR_LOG_H
#define ORACLE_MONITOR_MONITOR_LOG_H

#include <jansson.h>

#include "multicast/node/base/node_observer.h"

/* "text" (the default), "logfmt" or "json"; and "error", "warn", "info" (the default) or "debug".
 * False: no such word; nothing has changed. */
bool monitor_log_set_format(const char *word);
bool monitor_log_set_level(const char *word);
void monitor_log_set_node(uint32_t node);

const char *monitor_log_level(void);
bool monitor_log_shows(enum node_severity severity);

/* `fields`: a flat object, which is freed; or NULL. */
void monitor_log(enum node_severity severity, const char *message, json_t *fields);

/* Count the lines that were dropped because nobody read stderr. */
uint64_t monitor_log_dropped(void);

#endif
