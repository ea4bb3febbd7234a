/* SPDX-License-Identifier: Apache-2.0 */
/* input: the first bytes name the encoding, and iconv does the rest. */
#include "client/format/input.h"

#include <errno.h>
#include <string.h>

/* The first character has at most so many bytes in any of the encodings. */
#define FIRST_BYTES 4

/* One character of any encoding, with its combining marks, takes at most this much in UTF-8. */
#define CHARACTER_BYTES_MAX 16

/* The first character is the mark, or ASCII. */
static const char *encoding_of(const uint8_t *at, size_t size)
{
    if (size < 2) {
        return NULL;
    }
    const bool little = (at[0] == 0xff && at[1] == 0xfe) || (at[0] != 0 && at[1] == 0);
    const bool big = (at[0] == 0xfe && at[1] == 0xff) || (at[0] == 0 && at[1] != 0);
    if (size >= FIRST_BYTES && little && at[2] == 0 && at[3] == 0) {
        return "UTF-32LE";
    }
    if (size >= FIRST_BYTES && memcmp(at, "\0\0\xfe\xff", FIRST_BYTES) == 0) {
        return "UTF-32BE";
    }
    return little ? "UTF-16LE" : big ? "UTF-16BE" : NULL;
}

bool format_input_assume(struct kvctl_input *input, const char *encoding)
{
    input->decided = true;
    input->encoding = encoding;
    input->converter = iconv_open("UTF-8", encoding);
    input->converts = (intptr_t)input->converter != -1;
    return input->converts;
}

/* Decide on the encoding as early as possible: the sender of a short line may wait for its
 * answer. */
static void maybe_decide(struct kvctl_input *input, bool last)
{
    const struct kv_buffer *first = &input->pending;
    const char *encoding = encoding_of(first->data, first->size);
    input->decided = last || first->size >= FIRST_BYTES ||
                     (first->size >= 2 && encoding == NULL && first->data[0] != 0);
    if (input->decided && encoding != NULL) {
        (void)format_input_assume(input, encoding);
    }
}

static bool convert(struct kvctl_input *input, bool last, struct kv_buffer *text)
{
    struct kv_buffer *pending = &input->pending;
    char *from = (char *)pending->data;
    int error = E2BIG;
    while (error == E2BIG) { /* UTF-16 fits at once, but a code page may need more room. */
        size_t room = 2 * pending->size + CHARACTER_BYTES_MAX;
        kv_buffer_reserve(text, room);
        char *to = (char *)text->data + text->size;
        const bool whole = iconv(input->converter, &from, &pending->size, &to, &room) != (size_t)-1;
        error = whole ? 0 : errno;
        text->size = (size_t)(to - (char *)text->data);
    }
    const bool good = error == 0 || (error == EINVAL && !last);
    memmove(pending->data, from, pending->size);
    return good;
}

/* Some converters hold a letter back, because a combining mark may follow it. */
static void flush(struct kvctl_input *input, struct kv_buffer *text)
{
    size_t room = CHARACTER_BYTES_MAX;
    kv_buffer_reserve(text, room);
    char *to = (char *)text->data + text->size;
    (void)iconv(input->converter, NULL, NULL, &to, &room);
    text->size = (size_t)(to - (char *)text->data);
}

bool format_input_take(struct kvctl_input *input, kv_slice bytes, bool last, struct kv_buffer *text)
{
    kv_buffer_append(&input->pending, bytes.data, bytes.size);
    if (!input->decided) {
        maybe_decide(input, last);
    }
    if (input->converts) {
        const bool good = input->pending.size == 0 || convert(input, last, text);
        if (last) {
            flush(input, text);
        }
        return good;
    }
    if (!input->decided || input->pending.size == 0) {
        return true;
    }
    if (input->encoding != NULL) {
        return false;
    }
    kv_buffer_append(text, input->pending.data, input->pending.size);
    kv_buffer_clear(&input->pending);
    return true;
}

void format_input_close(struct kvctl_input *input)
{
    if (input->converts) {
        iconv_close(input->converter);
    }
    kv_buffer_close(&input->pending);
    *input = (struct kvctl_input){.decided = false};
}

const char *format_input_whole(struct kv_buffer *text)
{
    struct kvctl_input input = {.pending = *text};
    *text = (struct kv_buffer){0};
    kv_buffer_reserve(text, 1); /* so that an empty text has an address */
    const bool good = format_input_take(&input, kv_slice_of(NULL, 0), /* last */ true, text);
    const char *encoding = input.encoding;
    format_input_close(&input);
    return good ? NULL : encoding;
}

size_t format_input_mark(const char *line, size_t size)
{
    static const char mark[] = "\xef\xbb\xbf";
    return size >= sizeof mark - 1 && memcmp(line, mark, sizeof mark - 1) == 0 ? sizeof mark - 1
                                                                               : 0;
}
