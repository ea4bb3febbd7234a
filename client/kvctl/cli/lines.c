/* SPDX-License-Identifier: Apache-2.0 */
/* lines: reads stdin through stdio, which the questions for a confirmation share. */
#include "client/kvctl/cli/lines.h"

#include <ctype.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "multicast/base/limits.h"

/* So many blanks in a row either separate words or make a value too large: more change nothing. */
#define BLANKS_MAX ((size_t)KV_VALUE_BYTES_MAX + 1)

/* Of blank lines and comments that are searched for another command; a pipe may never end. */
#define LOOK_AHEAD_BYTES_MAX ((size_t)1024 * 1024)

bool kvctl_line_read(size_t bytes_max, struct kv_buffer *ret)
{
    int byte = 0;
    int first = EOF; /* that is not blank */
    size_t blanks = 0;
    kv_buffer_clear(ret);
    while (ret->size <= bytes_max && (byte = getchar()) != EOF && byte != '\n') {
        blanks = isblank(byte) ? blanks + 1 : 0;
        first = first == EOF && blanks == 0 ? byte : first;
        if (blanks <= BLANKS_MAX && (first != '#' || ret->size < bytes_max)) {
            kv_buffer_append(ret, &(uint8_t){(uint8_t)byte}, 1);
        }
    }
    kv_buffer_reserve(ret, 1);
    ret->data[ret->size] = '\0';
    return byte != EOF || ret->size > 0;
}

static bool finds_command(void)
{
    bool in_comment = false;
    for (size_t i = 0; i < LOOK_AHEAD_BYTES_MAX; i++) {
        const int byte = getchar();
        if (byte == EOF) {
            break;
        }
        in_comment = byte == '#' || (in_comment && byte != '\n');
        if (!in_comment && !isspace(byte)) {
            return true;
        }
    }
    return false;
}

bool kvctl_lines_remain(void)
{
    /* poll would miss the lines that stdio has buffered. */
    const int flags = fcntl(STDIN_FILENO, F_GETFL);
    if (flags < 0 || fcntl(STDIN_FILENO, F_SETFL, flags | O_NONBLOCK) != 0) {
        return false;
    }
    const off_t position = ftello(stdin);
    const bool found = finds_command();
    (void)fcntl(STDIN_FILENO, F_SETFL, flags);
    if (position >= 0) {
        (void)fseeko(stdin, position, SEEK_SET);
    }
    return found;
}

const char *kvctl_line_doubt(const char *line)
{
    char quote = '\0';
    for (const char *at = line; *at != '\0'; at++) {
        if (*at == '\\' && quote != '\'' && at[1] != '\0') {
            at++;
            if (quote == '\0' && !ispunct((unsigned char)*at) && !isspace((unsigned char)*at)) {
                return "a backslash outside quotes is dropped; to keep it, put the word in '...'";
            }
        } else if (*at == quote) {
            quote = '\0';
        } else if (quote == '\0' && *at == '"' && at > line && (at[-1] == '{' || at[-1] == '[')) {
            return "the quotes within JSON are dropped; to keep them, put the word in '...'";
        } else if (quote == '\0' && (*at == '"' || *at == '\'')) {
            quote = *at;
        }
    }
    return NULL;
}
