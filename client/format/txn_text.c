/* SPDX-License-Identifier: Apache-2.0 */
/* txn_text: reads a transaction from a text.
 *
 * 1. A line is split into words; quotes are taken away. The words are kept in txn->bytes, each with a
 *    NUL behind it, which has been made large enough for all of them, so that they do not move.
 * 2. The first word says what the line is: if, then, else, or a guard or step with its operands.
 * 3. Nothing is done before the whole text has been read. */
#include "client/format/txn.h"

#include <string.h>

#include "client/format/parse.h"
#include "multicast/base/assert.h"
#include "multicast/base/limits.h"
#include "client/format/input.h"

/* Words of the longest line: cas KEY EXPECT VALUE ttl=TTL, and one that is too many. */
#define WORDS_MAX 6

/* Bytes of a word that a message shows. */
#define SHOWN_BYTES_MAX 40

enum section {
    SECTION_START, /* nothing yet */
    SECTION_IF,
    SECTION_THEN,
    SECTION_ELSE,
};

struct reader {
    struct kvctl_txn *txn;
    enum kvctl_encoding encoding;
    const char *at, *end;
    char line_end; /* CR in a text that has no LF */
    uint32_t line;
    enum section section;
    kv_bytes words[WORDS_MAX];
    uint32_t word_count;
    bool commented;    /* the line's comment begins like a word, as in #ff0000 */
    bool hides_number; /* it begins like a number, as in #5 */
};

/* Say what is wrong with this line; evaluates to false. */
#define REFUSE(reader, format, ...)                                                                \
    (snprintf((reader)->txn->error, sizeof((reader)->txn->error), "line %u: " format,              \
              (reader)->line, __VA_ARGS__),                                                        \
     false)

/* ---- Words ---- */

static bool is_blank(char c)
{
    return c == ' ' || c == '\t' || c == '\r';
}

static void keep(struct reader *reader, char c)
{
    kv_buffer_append(&reader->txn->bytes, &c, 1);
}

static int digit_of(char c)
{
    return c >= '0' && c <= '9'   ? c - '0'
           : c >= 'a' && c <= 'f' ? c - 'a' + 10
           : c >= 'A' && c <= 'F' ? c - 'A' + 10
                                  : -1;
}

/* What stands behind a backslash in "...". */
static bool take_escape(struct reader *reader, const char *end)
{
    static const char letters[] = "nrt\\\"", meanings[] = "\n\r\t\\\"";
    const char c = reader->at < end ? *reader->at++ : '\0';
    const char *letter = c == '\0' ? NULL : strchr(letters, c);
    if (letter != NULL) {
        keep(reader, meanings[letter - letters]);
        return true;
    }
    if (c == 'x' && end - reader->at >= 2) {
        const int high = digit_of(reader->at[0]), low = digit_of(reader->at[1]);
        if (high >= 0 && low >= 0) {
            keep(reader, (char)(high * 16 + low));
            reader->at += 2;
            return true;
        }
    }
    return REFUSE(reader, "%s",
                  "in \"...\" a backslash must be followed by n, r, t, \\, \" or xNN");
}

/* Up to the closing quote, which must be on the same line. */
static bool take_quoted(struct reader *reader, const char *end)
{
    const char quote = *reader->at++;
    while (reader->at < end && *reader->at != quote) {
        const char c = *reader->at++;
        if (c == '\\' && quote == '"') {
            if (!take_escape(reader, end)) {
                return false;
            }
        } else if (c == '\0') {
            return REFUSE(reader, "%s", "a NUL byte; write \"\\x00\"");
        } else {
            keep(reader, c);
        }
    }
    if (reader->at == end) {
        return REFUSE(reader,
                      "a %c is not closed; write a newline as \"\\n"
                      "\"",
                      quote);
    }
    reader->at++;
    return true;
}

static bool take_word(struct reader *reader, const char *end)
{
    const size_t before = reader->txn->bytes.size;
    while (reader->at < end && !is_blank(*reader->at)) {
        const char c = *reader->at;
        if (c == '"' || c == '\'') {
            if (!take_quoted(reader, end)) {
                return false;
            }
        } else if (c == '\\' || c == '\0') {
            return REFUSE(reader, "%s",
                          c == '\\' ? "a backslash outside quotes; quote the word"
                                    : "a NUL byte; write \"\\x00\"");
        } else {
            keep(reader, c);
            reader->at++;
        }
    }
    if (reader->word_count < WORDS_MAX) {
        reader->words[reader->word_count++] =
            kv_bytes_of(reader->txn->bytes.data + before, reader->txn->bytes.size - before);
    }
    keep(reader, '\0');
    return true;
}

/* The words of the next line. */
static bool take_words(struct reader *reader)
{
    const char *newline = memchr(reader->at, reader->line_end, (size_t)(reader->end - reader->at));
    const char *end = newline == NULL ? reader->end : newline;
    reader->at += format_input_mark(reader->at, (size_t)(end - reader->at));
    reader->line++;
    reader->word_count = 0;
    reader->commented = false;
    reader->hides_number = false;
    while (reader->at < end) {
        if (is_blank(*reader->at)) {
            reader->at++;
        } else if (*reader->at == '#') {
            const char *cr = memchr(reader->at, '\r', (size_t)(end - reader->at));
            while (cr != NULL && cr < end && is_blank(*cr)) {
                cr++;
            }
            if (cr != NULL && cr < end) {
                return REFUSE(reader, "%s",
                              "line ends are mixed, so a comment would hide the text after a CR; "
                              "save it with LF");
            }
            reader->commented = end - reader->at > 1 && !is_blank(reader->at[1]);
            reader->hides_number =
                reader->commented && reader->at[1] >= '0' && reader->at[1] <= '9';
            reader->at = end;
        } else if (!take_word(reader, end)) {
            return false;
        }
    }
    reader->at = newline == NULL ? end : end + 1;
    return true;
}

/* ---- Lines ---- */

/* A word for a message: printable, and not too long. Lives until the next call. */
static const char *shown(kv_bytes word)
{
    static char text[4 * SHOWN_BYTES_MAX + 1];
    struct kv_buffer escaped = {0};
    const size_t size = word.size < SHOWN_BYTES_MAX ? word.size : SHOWN_BYTES_MAX;
    format_encode(KVCTL_ENCODING_ESCAPE, kv_bytes_of(word.data, size), &escaped);
    if (escaped.size > 0) {
        memcpy(text, escaped.data, escaped.size);
    }
    text[escaped.size] = '\0';
    kv_buffer_close(&escaped);
    return text;
}

static bool is_text(kv_bytes word, const char *text)
{
    return word.size == strlen(text) && strncasecmp(word.data, text, word.size) == 0;
}

/* A key or value, decoded. */
static bool decode(struct reader *reader, kv_bytes word, kv_bytes *ret)
{
    if (reader->encoding == KVCTL_ENCODING_UTF8) {
        *ret = word;
        return true;
    }
    struct kv_buffer *bytes = &reader->txn->bytes;
    const size_t before = bytes->size;
    const char *error = "";
    if (!format_decode(reader->encoding, word, bytes, &error)) {
        return REFUSE(reader, "'%s' is not valid %s: %s", shown(word),
                      format_encoding_name(reader->encoding), error);
    }
    *ret = kv_bytes_of(bytes->data + before, bytes->size - before);
    return true;
}

static bool number_of(struct reader *reader, kv_bytes word, int64_t *ret)
{
    const char *text = word.data; /* with a NUL behind it */
    return (strlen(text) == word.size && format_integer_parse(text, ret)) ||
           REFUSE(reader, "'%s' is not a decimal 64-bit integer", shown(word));
}

static bool hex_of(struct reader *reader, const struct kvctl_step_form *form, kv_bytes word,
                   kv_bytes *ret)
{
    const char *wrong = format_step_hex(form->operands, word, &reader->txn->bytes, ret);
    return wrong == NULL || REFUSE(reader, "%s", wrong);
}

/* The operands of a guard or step: words from the third on. */
static bool take_operands(struct reader *reader, const struct kvctl_step_form *form, kv_step *step)
{
    const bool optional = form->operands == KVCTL_OPERANDS_NUMBER_OR_ONE && reader->word_count == 2;
    const kv_bytes *words = reader->words + 2;
    if (reader->word_count != 2 + format_operand_count(form->operands) && !optional) {
        return REFUSE(reader, "usage: %s KEY%s%s%s", form->word, form->synopsis,
                      format_step_takes_lifetime(form->code) ? " [ttl=TTL | lease=ID]" : "",
                      reader->commented ? "; # starts a comment, so quote such a word" : "");
    }
    if (reader->words[1].size == 0 && form->operands < KVCTL_OPERANDS_TO) {
        return REFUSE(reader, "%s: a key cannot be empty", form->word);
    }
    if (!decode(reader, reader->words[1], &step->key)) {
        return false;
    }
    switch (form->operands) {
    case KVCTL_OPERANDS_NONE:
        return true;
    case KVCTL_OPERANDS_VALUE:
    case KVCTL_OPERANDS_TO:
        return decode(reader, words[0], &step->value);
    case KVCTL_OPERANDS_TTL:
        return format_life_parse(words[0].data, &step->number) ||
               REFUSE(reader, "%s: a TTL is " KVCTL_LIFE_FORM, form->word);
    case KVCTL_OPERANDS_VERSION:
        return hex_of(reader, form, words[0], &step->value);
    case KVCTL_OPERANDS_TO_AND_DIGEST:
        return decode(reader, words[0], &step->value) &&
               hex_of(reader, form, words[1], &step->expect);
    case KVCTL_OPERANDS_TWO_VALUES:
        return decode(reader, words[0], &step->expect) && decode(reader, words[1], &step->value);
    case KVCTL_OPERANDS_NUMBER:
    case KVCTL_OPERANDS_NUMBER_OR_ONE:
        step->number = 1;
        if (optional && reader->hides_number) {
            return REFUSE(reader, "%s",
                          "# starts a comment, so the step would add 1; remove the # to add that "
                          "number, or write the 1");
        }
        return optional || number_of(reader, words[0], &step->number);
    }
    return false;
}

/* Return what follows the name at the start of the word, or NULL. */
static const char *option_of(kv_bytes word, const char *name)
{
    const char *text = word.data;
    return strlen(text) == word.size && strncasecmp(text, name, strlen(name)) == 0
               ? text + strlen(name)
               : NULL;
}

/* Take a last word ttl=TTL or lease=ID away. In the place of an operand, it is that operand. */
static bool take_lifetime(struct reader *reader, const struct kvctl_step_form *form,
                          struct format_lifetime *ret)
{
    const uint32_t operands =
        form->operands == KVCTL_OPERANDS_NUMBER_OR_ONE ? 0 : format_operand_count(form->operands);
    if (!format_step_takes_lifetime(form->code) || reader->word_count <= 2 + operands) {
        return true;
    }
    const kv_bytes last = reader->words[reader->word_count - 1];
    const char *ttl = option_of(last, "ttl="), *lease = option_of(last, "lease=");
    reader->word_count -= ttl != NULL || lease != NULL;
    if (ttl != NULL && !format_life_parse(ttl, &ret->ttl_ms)) {
        return REFUSE(reader, "%s: a TTL is " KVCTL_LIFE_FORM, form->word);
    }
    return lease == NULL || format_token_parse(lease, &ret->lease) ||
           REFUSE(reader, "%s: a lease is an id such as 1732700000000.0", form->word);
}

static bool read_step(struct reader *reader, bool guard, kv_step *ret,
                      struct format_lifetime *ret_lifetime)
{
    const char *word = reader->words[0].data;
    const bool whole = strlen(word) == reader->words[0].size;
    if (whole && !guard && format_is_delete_all(word)) {
        ret->code = KV_STEP_DELETE_RANGE;
        return reader->word_count == 1 ||
               REFUSE(reader, "%s", "delete-all takes no key; for a range, use delete-range");
    }
    const struct kvctl_step_form *form = whole ? format_step_find(guard, word) : NULL;
    if (form == NULL && whole && format_step_find(!guard, word) != NULL) {
        return guard ? REFUSE(reader, "'%s' is a step; steps go after 'then'", word)
                     : REFUSE(reader, "'%s' is a guard; guards go after 'if'", word);
    }
    if (form == NULL) {
        return REFUSE(reader, "there is no %s '%s'; see 'kvctl help txn'", guard ? "guard" : "step",
                      shown(reader->words[0]));
    }
    ret->code = form->code;
    return take_lifetime(reader, form, ret_lifetime) && take_operands(reader, form, ret) &&
           (!format_step_lacks_bounds(ret) || REFUSE(reader, "%s", KVCTL_NO_BOUNDS_TEXT));
}

static bool take_step(struct reader *reader)
{
    const bool guard = reader->section == SECTION_IF;
    kv_step step = {0};
    struct format_lifetime lifetime = {0};
    if (!read_step(reader, guard, &step, &lifetime)) {
        return false;
    }
    if (reader->section == SECTION_START) {
        reader->section = SECTION_THEN;
    }
    const enum kvctl_txn_part part = guard                             ? KVCTL_TXN_GUARDS
                                     : reader->section == SECTION_THEN ? KVCTL_TXN_THEN
                                                                       : KVCTL_TXN_ELSE;
    return (format_txn_add(reader->txn, part, &step) &&
            format_txn_add_lifetime(reader->txn, part, lifetime)) ||
           REFUSE(reader, KVCTL_TOO_MANY_STEPS_FORMAT, KV_TXN_STEPS_MAX);
}

/* if, then, else. */
static bool take_section(struct reader *reader, enum section section)
{
    static const char *const names[] = {"", "if", "then", "else"};
    const bool guarded = reader->txn->counts[KVCTL_TXN_GUARDS] > 0;
    if (reader->word_count > 1) {
        return REFUSE(reader, "'%s' must be alone on its line", names[section]);
    }
    if (section == SECTION_THEN && reader->section == SECTION_IF && !guarded) {
        return REFUSE(reader, "%s", "there is no guard between 'if' and 'then'");
    }
    if (section == SECTION_ELSE && reader->section != SECTION_ELSE && !guarded) {
        return REFUSE(reader, "%s", "'else' without 'if'");
    }
    const bool fits = section == SECTION_IF     ? reader->section == SECTION_START
                      : section == SECTION_THEN ? reader->section <= SECTION_IF
                                                : reader->section == SECTION_THEN;
    if (!fits) {
        return REFUSE(reader, "'%s' does not belong here; the order is if, then, else",
                      names[section]);
    }
    reader->section = section;
    reader->txn->has_else = section == SECTION_ELSE;
    return true;
}

static bool take_line(struct reader *reader)
{
    if (!take_words(reader)) {
        return false;
    }
    if (reader->word_count == 0) {
        return true;
    }
    const kv_bytes first = reader->words[0];
    return is_text(first, "if")     ? take_section(reader, SECTION_IF)
           : is_text(first, "then") ? take_section(reader, SECTION_THEN)
           : is_text(first, "else") ? take_section(reader, SECTION_ELSE)
                                    : take_step(reader);
}

bool format_txn_parse(struct kvctl_txn *txn, enum kvctl_encoding encoding, const char *text,
                      size_t size)
{
    memset(txn, 0, sizeof(*txn));
    struct reader reader = {.txn = txn, .encoding = encoding, .at = text, .end = text + size};
    if (size > KVCTL_TXN_BYTES_MAX) {
        snprintf(txn->error, sizeof(txn->error), "a transaction can have at most %d bytes of text",
                 KVCTL_TXN_BYTES_MAX);
        return false;
    }
    kv_buffer_reserve(&txn->bytes, 3 * size + 16); /* words, their NULs, and what they decode to */
    reader.line_end = size > 0 && memchr(text, '\n', size) == NULL ? '\r' : '\n';
    const uint8_t *place = txn->bytes.data;
    while (reader.at < reader.end) {
        if (!take_line(&reader)) {
            return false;
        }
    }
    KV_ASSERT(txn->bytes.data == place);
    if (reader.section == SECTION_IF) {
        return REFUSE(&reader, "%s", "there is no 'then' after 'if'");
    }
    if (txn->counts[KVCTL_TXN_GUARDS] + txn->counts[KVCTL_TXN_THEN] == 0) {
        snprintf(txn->error, sizeof(txn->error), "the transaction has no steps");
        return false;
    }
    return true;
}
