/* SPDX-License-Identifier: Apache-2.0 */
/* shown: the C library knows which characters are printable, and how wide. */
#include "client/format/shown.h"

#include <locale.h>
#include <wchar.h>

/* These characters change the writing direction of the rest of a line. */
static bool sets_direction(wchar_t character)
{
    return (character >= 0x202a && character <= 0x202e) ||
           (character >= 0x2066 && character <= 0x2069);
}

/* Bytes of the character at the front if it stays as it is, else 0. */
static size_t staying(enum kvctl_shown how, const char *at, size_t left, size_t *columns)
{
    mbstate_t state = {0};
    wchar_t character = 0;
    if (how == KVCTL_SHOWN_LINES && (*at == '\n' || *at == '\t')) {
        return 1;
    }
    const size_t size = mbrtowc(&character, at, left, &state);
    if (size == 0 || size > left || wcwidth(character) < 0 || sets_direction(character) ||
        (how == KVCTL_SHOWN_EXACT && *at == '\\')) {
        return 0;
    }
    *columns += (size_t)wcwidth(character);
    return size;
}

size_t format_show(enum kvctl_shown how, kv_bytes bytes, struct kv_buffer *text)
{
    static locale_t utf8; /* Without this locale, everything but ASCII is escaped. */
    if (utf8 == NULL) {
        utf8 = newlocale(LC_CTYPE_MASK, "C.UTF-8", NULL);
    }
    locale_t before = uselocale(utf8);
    const char *data = bytes.data;
    size_t columns = 0;
    for (size_t i = 0; i < bytes.size;) {
        const size_t size = staying(how, data + i, bytes.size - i, &columns);
        kv_buffer_append(text, data + i, size);
        i += size;
        if (size == 0) {
            const size_t had = text->size;
            format_encode(KVCTL_ENCODING_ESCAPE, kv_bytes_of(data + i++, 1), text);
            columns += text->size - had;
        }
    }
    uselocale(before);
    return columns;
}

void format_show_encoded(enum kvctl_encoding encoding, kv_bytes bytes, struct kv_buffer *text)
{
    if (encoding == KVCTL_ENCODING_UTF8) {
        format_show(KVCTL_SHOWN_EXACT, bytes, text);
    } else {
        format_encode(encoding, bytes, text);
    }
}
