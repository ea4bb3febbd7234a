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

size_t format_input_line_text_size(kv_slice text)
{
    size_t size = 0;
    while (size < text.size && text.data[size] != '\n' && text.data[size] != '\r') {
        size++;
    }
    return size;
}

size_t format_input_line_size(kv_slice text)
{
    const size_t size = format_input_line_text_size(text);
    const bool crlf = size + 1 < text.size && memcmp(text.data + size, "\r\n", 2) == 0;
    return crlf ? size + 2 : size + (size < text.size);
}

kv_slice format_input_line(kv_slice text)
{
    const size_t size = format_input_line_text_size(text);
    size_t at = format_input_mark((const char *)text.data, size);
    while (at < size && (text.data[at] == ' ' || text.data[at] == '\t' || text.data[at] == '\f')) {
        at++;
    }
    return kv_slice_of(text.data + at, size - at);
}

bool format_input_has_line_end(kv_slice text)
{
    const size_t size = format_input_line_text_size(text);
    return size + 1 < text.size || (size < text.size && text.data[size] == '\n');
}
