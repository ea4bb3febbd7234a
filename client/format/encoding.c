/* SPDX-License-Identifier: Apache-2.0 */
/* encoding: the four text forms of bytes. */
#include "client/format/encoding.h"

#include <ctype.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>

#define HEX_BLOCK_BYTES ((size_t)16)

static const char base64_digits[] =
    "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

const char *format_encoding_name(enum kvctl_encoding encoding)
{
    switch (encoding) {
#define X(name, text)                                                                              \
    case KVCTL_ENCODING_##name:                                                                    \
        return text;
        KVCTL_ENCODING_MAP(X)
#undef X
    }
    return "";
}

bool format_encoding_parse(const char *name, enum kvctl_encoding *ret)
{
#define X(symbol, text)                                                                            \
    if (strcmp(name, text) == 0) {                                                                 \
        *ret = KVCTL_ENCODING_##symbol;                                                            \
        return true;                                                                               \
    }
    KVCTL_ENCODING_MAP(X)
#undef X
    return false;
}

/* The blocks are loops of a fixed length without a branch, which the compiler turns into vector
 * instructions. As in libsodium, no branch or address depends on the bytes, which may be a password. */
static char digit_of(uint8_t nibble)
{
    return (char)(nibble + '0' + (-(nibble > 9) & ('a' - '0' - 10)));
}

static void encode_hex_block(const uint8_t *restrict bytes, char *restrict ret_digits)
{
    for (size_t i = 0; i < HEX_BLOCK_BYTES; i++) {
        ret_digits[2 * i] = digit_of(bytes[i] >> 4);
        ret_digits[2 * i + 1] = digit_of(bytes[i] & 15);
    }
}

/* False: the block has something other than digits, and ret_bytes has no meaning. */
static bool decode_hex_block(const uint8_t *restrict digits, uint8_t *restrict ret_bytes)
{
    uint8_t nibbles[2 * HEX_BLOCK_BYTES], wrong = 0;
    for (size_t i = 0; i < sizeof nibbles; i++) {
        const uint8_t is_number = (uint8_t)(digits[i] - '0') < 10;
        const uint8_t is_letter = (uint8_t)((digits[i] | 0x20) - 'a') < 6;
        nibbles[i] = (uint8_t)((digits[i] & 15) + (-is_letter & 9));
        wrong |= (uint8_t)((is_number | is_letter) ^ 1);
    }
    for (size_t i = 0; i < HEX_BLOCK_BYTES; i++) {
        ret_bytes[i] = (uint8_t)(nibbles[2 * i] << 4 | nibbles[2 * i + 1]);
    }
    return wrong == 0;
}

/* libsodium ends each text with a NUL, which is not counted. */
static void encode_hex(kv_bytes bytes, struct kv_buffer *text)
{
    const size_t size = 2 * bytes.size + 1;
    kv_buffer_reserve(text, size);
    char *digits = (char *)text->data + text->size;
    const uint8_t *data = bytes.data;
    size_t left = bytes.size;
    for (; left >= HEX_BLOCK_BYTES; left -= HEX_BLOCK_BYTES) {
        encode_hex_block(data, digits);
        data += HEX_BLOCK_BYTES;
        digits += 2 * HEX_BLOCK_BYTES;
    }
    sodium_bin2hex(digits, 2 * left + 1, data, left);
    text->size += size - 1;
}

static void encode_base64(kv_bytes bytes, struct kv_buffer *text)
{
    const size_t size = sodium_base64_encoded_len(bytes.size, sodium_base64_VARIANT_ORIGINAL);
    kv_buffer_reserve(text, size);
    sodium_bin2base64((char *)text->data + text->size, size, bytes.data, bytes.size,
                      sodium_base64_VARIANT_ORIGINAL);
    text->size += size - 1;
}

static void encode_escape(kv_bytes bytes, struct kv_buffer *text)
{
    const uint8_t *data = bytes.data;
    for (size_t i = 0; i < bytes.size; i++) {
        const uint8_t byte = data[i];
        char code[5];
        switch (byte) {
        case '\n':
            kv_buffer_append(text, "\\n", 2);
            break;
        case '\r':
            kv_buffer_append(text, "\\r", 2);
            break;
        case '\t':
            kv_buffer_append(text, "\\t", 2);
            break;
        case '\\':
            kv_buffer_append(text, "\\\\", 2);
            break;
        default:
            if (byte >= 0x20 && byte < 0x7f) {
                kv_buffer_append(text, &byte, 1);
            } else {
                snprintf(code, sizeof(code), "\\x%02x", byte);
                kv_buffer_append(text, code, 4);
            }
        }
    }
}

void format_encode(enum kvctl_encoding encoding, kv_bytes bytes, struct kv_buffer *text)
{
    switch (encoding) {
    case KVCTL_ENCODING_UTF8:
        kv_buffer_append(text, bytes.data, bytes.size);
        return;
    case KVCTL_ENCODING_HEX:
        encode_hex(bytes, text);
        return;
    case KVCTL_ENCODING_BASE64:
        encode_base64(bytes, text);
        return;
    case KVCTL_ENCODING_ESCAPE:
        encode_escape(bytes, text);
        return;
    }
}

static bool is_space(char c)
{
    return c == ' ' || c == '\n' || c == '\r' || c == '\t';
}

bool format_hex_byte(const char *digits, uint8_t *ret)
{
    return sodium_hex2bin(ret, 1, digits, 2, NULL, NULL, NULL) == 0;
}

/* The rest after the last block goes byte by byte, because libsodium skips no white space between the two digits of a byte. */
static bool decode_hex(kv_bytes text, struct kv_buffer *bytes, const char **ret_error)
{
    const char *c = text.data;
    char pair[2];
    unsigned digits = 0;
    size_t i = 0;
    kv_buffer_reserve(bytes, text.size / 2);
    while (i + 2 * HEX_BLOCK_BYTES <= text.size &&
           decode_hex_block((const uint8_t *)c + i, bytes->data + bytes->size)) {
        i += 2 * HEX_BLOCK_BYTES;
        bytes->size += HEX_BLOCK_BYTES;
    }
    for (; i < text.size; i++) {
        if (is_space(c[i])) {
            continue;
        }
        if (!isxdigit((uint8_t)c[i])) {
            *ret_error = "hex allows only the digits 0-9 and a-f";
            return false;
        }
        pair[digits++] = c[i];
        if (digits == 2) {
            bytes->size += format_hex_byte(pair, bytes->data + bytes->size);
            digits = 0;
        }
    }
    if (digits != 0) {
        *ret_error = "hex needs two digits for each byte";
        return false;
    }
    return true;
}

/* Not libsodium's, which refuses spare bits that are not zero, as in "QR==". */
static bool decode_base64(kv_bytes text, struct kv_buffer *bytes, const char **ret_error)
{
    const char *c = text.data;
    uint32_t word = 0;
    unsigned digits = 0; /* of the present quad, padding included */
    unsigned padding = 0;
    for (size_t i = 0; i < text.size; i++) {
        if (is_space(c[i])) {
            continue;
        }
        const char *at = c[i] == '\0' ? NULL : strchr(base64_digits, c[i]);
        if (c[i] == '=' && digits >= 2) {
            padding++;
        } else if (at == NULL || padding > 0) {
            *ret_error = "not base64 (RFC 4648: A-Z a-z 0-9 + / and = at the end)";
            return false;
        }
        word = word << 6 | (at == NULL ? 0 : (uint32_t)(at - base64_digits));
        if (++digits == 4) {
            const uint8_t triple[3] = {(uint8_t)(word >> 16), (uint8_t)(word >> 8), (uint8_t)word};
            kv_buffer_append(bytes, triple, 3 - padding);
            word = 0;
            digits = 0;
        }
    }
    if (digits != 0) {
        *ret_error = "base64 needs a multiple of four characters, padded with =";
        return false;
    }
    return true;
}

static bool decode_escape(kv_bytes text, struct kv_buffer *bytes, const char **ret_error)
{
    const char *c = text.data;
    for (size_t i = 0; i < text.size; i++) {
        uint8_t byte = (uint8_t)c[i];
        if (byte == '\\') {
            const char code = i + 1 < text.size ? c[i + 1] : '\0';
            if (code == 'x' && i + 3 < text.size && format_hex_byte(c + i + 2, &byte)) {
                i += 3;
            } else if (code == 'n' || code == 'r' || code == 't' || code == '\\') {
                byte = code == 'n' ? '\n' : code == 'r' ? '\r' : code == 't' ? '\t' : '\\';
                i += 1;
            } else {
                *ret_error = "a backslash must be followed by n, r, t, \\ or x and two hex digits";
                return false;
            }
        }
        kv_buffer_append(bytes, &byte, 1);
    }
    return true;
}

bool format_decode(enum kvctl_encoding encoding, kv_bytes text, struct kv_buffer *bytes,
                   const char **ret_error)
{
    switch (encoding) {
    case KVCTL_ENCODING_UTF8:
        kv_buffer_append(bytes, text.data, text.size);
        return true;
    case KVCTL_ENCODING_HEX:
        return decode_hex(text, bytes, ret_error);
    case KVCTL_ENCODING_BASE64:
        return decode_base64(text, bytes, ret_error);
    case KVCTL_ENCODING_ESCAPE:
        return decode_escape(text, bytes, ret_error);
    }
    return false;
}
