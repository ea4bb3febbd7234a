/* SPDX-License-Identifier: Apache-2.0 */
/* lines: reads stdin through stdio, which the questions for a confirmation share. */
#include "client/kvctl/cli/lines.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "client/format/input.h"
#include "client/kvctl/cli/report.h"
#include "multicast/base/limits.h"

/* So many blanks in a row either separate words or make a value too large: more change nothing. */
#define BLANKS_MAX ((size_t)KV_VALUE_BYTES_MAX + 1)

/* The search for another command skips at most this many bytes of blank lines and comments, because
 * a pipe may never end. */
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
    const bool found = finds_command();
    (void)fcntl(STDIN_FILENO, F_SETFL, flags);
    return found;
}

const char *kvctl_line_doubt(const char *line)
{
    char quote = '\0';
    for (const char *at = line; *at != '\0'; at++) {
        if (*at == '\\' && quote != '\'' && at[1] != '\0') {
            at++;
            if (quote == '\0' && !ispunct((unsigned char)*at) && !isspace((unsigned char)*at)) {
                return "a backslash outside quotes would be dropped; to keep it, put the word in "
                       "'...'";
            }
        } else if (*at == quote) {
            quote = '\0';
        } else if (quote == '\0' && *at == '"' && at > line && (at[-1] == '{' || at[-1] == '[')) {
            return "the quotes within JSON would be dropped; to keep them, put the word in '...'";
        } else if (quote == '\0' && (*at == '"' || *at == '\'')) {
            quote = *at;
        }
    }
    return NULL;
}

enum kvctl_exit kvctl_line_read_password(const struct kvctl_options *options, const char *command,
                                         const char *path, bool is_new, char *room,
                                         size_t room_size)
{
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE, "%s: cannot read the password file %s: %s",
                          command, path, strerror(errno));
    }
    memset(room, '\n', room_size); /* so the last NUL is the one that fgets adds */
    const bool read = fgets(room, (int)room_size, file) != NULL;
    (void)fclose(file);
    const size_t size = read ? strcspn(room, "\r\n") : 0;
    const size_t mark = format_input_mark(room, size);
    /* UTF-16 or random bytes would end at their first NUL, and so give a far shorter password. */
    const bool is_cut = memchr(room, '\0', room_size) != memrchr(room, '\0', room_size);
    const bool is_wide =
        size >= 2 && (memcmp(room, "\xff\xfe", 2) == 0 || memcmp(room, "\xfe\xff", 2) == 0);
    if (size == mark || size == room_size - 1 || is_wide || (is_new && is_cut)) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "%s: the first line of %s must be a password of 1 to %zu bytes, in UTF-8",
                          command, path, room_size - 2);
    }
    memmove(room, room + mark, size - mark);
    room[size - mark] = '\0';
    return KVCTL_EXIT_OK;
}
