/* SPDX-License-Identifier: Apache-2.0 */
/* report: what kvctl says.
 *
 * Results go to stdout; everything else goes to stderr, as one line, in the form that -o asks
 * for. So a script may parse stdout without looking at it first, and stderr is JSON too when it
 * asked for JSON. */
#ifndef KVCTL_REPORT_H
#define KVCTL_REPORT_H

#include <jansson.h>

#include "client/format/json.h"
#include "client/kvctl/cli/options.h"

/* Say on stderr why the command failed, with what to do. Returns code. */
enum kvctl_exit kvctl_fail(const struct kvctl_options *options, enum kvctl_exit code,
                           const char *format, ...) __attribute__((format(printf, 3, 4)));

/* Say something that is not a result, unless -q or -o json. */
void kvctl_note(const struct kvctl_options *options, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Print one JSON value as a line. Frees value. */
void kvctl_print_json(FILE *file, json_t *value);

/* End of a command: code, or FAILURE if stdout could not be written. */
enum kvctl_exit kvctl_flush(const struct kvctl_options *options, enum kvctl_exit code);

/* Columns aligned over all rows, two spaces between them; the last one is not padded. */
struct kvctl_table {
    uint32_t columns;
    uint32_t cell_count;
    char **cells;
};

/* Add the next cell, row by row. */
void kvctl_table_add(struct kvctl_table *table, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Print all rows and forget them, or only forget them. */
void kvctl_table_print(struct kvctl_table *table, FILE *file);
void kvctl_table_clear(struct kvctl_table *table);

/* SIGINT and SIGTERM only set a flag, so that what is in flight can be told. SIGPIPE is ignored:
 * a closed stdout shows when it is written. */
void kvctl_catch_signals(void);
/* As it was before kvctl_catch_signals: for a process that is to run something else. */
void kvctl_restore_sigpipe(void);
bool kvctl_interrupted(void);
/* An interrupt makes a full stdout or stderr fail after a second, unless this is called then. */
void kvctl_spare_stdout(void);
/* Every client of a command has this function as its kv_client_options.is_interrupted. */
bool kvctl_ends_waits(void *unused);
/* That function turns true so long after an interrupt, which lets work in flight end cleanly. The
 * grace is 0 at first. KVCTL_GRACE_MS is enough for a change of leader. */
#define KVCTL_GRACE_MS 2000
void kvctl_set_grace_ms(uint64_t ms);
/* This ends waits as an interrupt does, but leaves the exit code. A signal handler may call it. */
void kvctl_stop_waiting(void);
/* A failure after an interrupt says nothing about the cluster, so its exit code is 130. */
enum kvctl_exit kvctl_exit_after_interrupt(enum kvctl_exit code);

/* A line on stderr, or {"warning": ...}, that --quiet does not hide: rights have grown, or input is lost. */
void kvctl_warn(const struct kvctl_options *options, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

#endif
