/* SPDX-License-Identifier: Apache-2.0 */
/* replica_journal: see the header. */
#include "multicast/bft/replica/replica_journal.h"

#include <stdarg.h>
#include <stdio.h>

#include "multicast/file/file.h"

static void write_line(const struct replica_journal *journal, const char *prefix,
                       const char *format, va_list arguments)
{
    char line[2 * FILE_ERROR_BYTES];
    const size_t used = (size_t)snprintf(line, sizeof line, "%s", prefix);
    vsnprintf(line + used, sizeof line - used, format, arguments);
    if (journal->report != NULL) {
        journal->report(line, NULL);
    }
}

void replica_journal_say(const struct replica_journal *journal, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    write_line(journal, "", format, arguments);
    va_end(arguments);
}

void replica_journal_problem(struct replica_journal *journal, enum problem kind, const char *format,
                             ...)
{
    const bool is_alarm = problem_table[kind].flag == PROBLEM_ALARM;
    if (is_alarm) {
        journal->alarms++;
    }
    va_list arguments;
    va_start(arguments, format);
    write_line(journal, is_alarm ? "ALARM: " : "", format, arguments);
    va_end(arguments);
}
