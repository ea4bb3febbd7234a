/* SPDX-License-Identifier: Apache-2.0 */
/* input: see the header. */
#include "client/format/input.h"

#include <string.h>

size_t format_input_mark(const char *line, size_t size)
{
    static const char mark[] = "\xef\xbb\xbf";
    return size >= sizeof mark - 1 && memcmp(line, mark, sizeof mark - 1) == 0 ? sizeof mark - 1
                                                                               : 0;
}
