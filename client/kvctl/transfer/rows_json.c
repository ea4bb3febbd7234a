/* SPDX-License-Identifier: Apache-2.0 */
/* rows_json: JSON lines, arrays of rows, one object of keys and values, and the output of etcdctl
 * and Consul. The head of the file decides which it is.
 *
 * jansson reads only whole documents, and rewrites numbers (1.50 as 1.5). So this file finds where
 * each value begins and ends, and leaves strings and nested values to jansson. */
#include "client/format/encoding.h"
#include "client/kvctl/transfer/rows.h"
#include "multicast/base/assert.h"
#include "multicast/base/limits.h"

#include <jansson.h>
#include <inttypes.h>
#include <string.h>

/* A message shows at most this much of a field's name. */
#define NAME_SHOWN_BYTES_MAX 40

/* A name with escapes is compared up to this size: 256 characters as \uNNNN. */
#define NAME_BYTES_MAX 1536

#define NOT_JSON       "it is not valid JSON"
#define CHARSET_ADVICE "; for another character set give --charset, such as windows-1252"
#define ETCD_COMMAND   "etcdctl get --prefix '' -w json"

static bool is_space(uint8_t c)
{
    return c == ' ' || c == '\t' || c == '\r' || c == '\n';
}

/* Without the white space and byte order marks in front, and without `also` among them. */
static kv_slice skip(kv_slice text, uint8_t also)
{
    for (size_t size = 1; size > 0 && text.size > 0; text = rows_after(text, size)) {
        size = is_space(text.data[0]) || text.data[0] == also
                   ? 1
                   : format_input_mark((const char *)text.data, text.size);
    }
    return text;
}

static bool starts(kv_slice text, const char *one_of)
{
    return text.size > 0 && text.data[0] != '\0' && strchr(one_of, text.data[0]) != NULL;
}

/* The size of the value at the start of the text; 0: it does not end there. */
static size_t value_size(kv_slice text)
{
    uint32_t open = 0;
    for (size_t i = 0; i < text.size; i++) {
        const uint8_t c = text.data[i];
        if (open == 0 && i > 0 && (c == ',' || c == ']' || c == '}' || is_space(c))) {
            return i;
        }
        if (c == '"') {
            for (i++; i < text.size && text.data[i] != '"'; i++) {
                i += text.data[i] == '\\';
            }
        }
        open += c == '{' || c == '[';
        open -= open > 0 && (c == '}' || c == ']');
        if (open == 0 && i < text.size && (c == '"' || c == '}' || c == ']')) {
            return i + 1;
        }
    }
    return 0;
}

/* Take "name": from the text, and give the name without its quotes. */
static bool take_name(kv_slice *text, kv_slice *ret)
{
    const size_t size = starts(*text, "\"") ? value_size(*text) : 0;
    const kv_slice colon = skip(rows_after(*text, size), ' ');
    if (size == 0 || !starts(colon, ":")) {
        return false;
    }
    *ret = kv_slice_of(text->data + 1, size - 2);
    *text = skip(rows_after(colon, 1), ' ');
    return true;
}

static bool is_literal(kv_slice value, const char *text)
{
    return kv_slice_equal(value, kv_slice_of_text(text));
}

/* A name from take_name, without its escapes. One that is invalid or too long stays as it is. */
static kv_slice decoded(kv_slice name, char room[NAME_BYTES_MAX])
{
    if (name.size > NAME_BYTES_MAX || !rows_has_byte(name, '\\')) {
        return name;
    }
    json_t *json = json_loadb((const char *)name.data - 1, name.size + 2, JSON_DECODE_ANY, NULL);
    if (json != NULL) {
        memcpy(room, json_string_value(json), json_string_length(json));
        name = kv_slice_of(room, json_string_length(json));
    }
    json_decref(json);
    return name;
}

static bool is_named(kv_slice name, const char *text)
{
    char room[NAME_BYTES_MAX];
    return is_literal(decoded(name, room), text);
}

static bool is_named_in_any_case(kv_slice name, const char *text)
{
    char room[NAME_BYTES_MAX];
    return rows_is_named(decoded(name, room), text);
}

/* Take the next field of an object from the text. False: there is none, or it is not complete. */
static bool take_field(kv_slice *text, kv_slice *ret_name, kv_slice *ret_value)
{
    kv_slice rest = skip(*text, ',');
    const size_t size = take_name(&rest, ret_name) ? value_size(rest) : 0;
    *ret_value = kv_slice_of(rest.data, size);
    *text = rows_after(rest, size);
    return size > 0;
}

/* The value of an object's field, whose name may have any case. It is empty if there is none. */
static kv_slice field_of(kv_slice object, const char *wanted)
{
    kv_slice name, value;
    for (kv_slice text = rows_after(object, 1); take_field(&text, &name, &value);) {
        if (is_named_in_any_case(name, wanted)) {
            return value;
        }
    }
    return kv_slice_of("", 0);
}

/* ---- One row ---- */

/* A string gives its text and {"hex": ...} its bytes; any other value stays as it is written. */
static bool take_bytes(kv_slice value, struct kv_buffer *ret)
{
    bool plain = starts(value, "\"");
    for (size_t i = 1; i < value.size && plain; i++) {
        plain = value.data[i] != '\\' && value.data[i] >= ' ';
    }
    if (plain) {
        kv_buffer_append(ret, value.data + 1, value.size - 2);
        return rows_is_utf8(value);
    }
    /* An oversized value is not parsed: the row will be refused, and its tree could fill the
     * memory. */
    if (value.size > KV_VALUE_BYTES_MAX && format_json_scan_all(value).values > 1) {
        kv_buffer_append(ret, value.data, value.size);
        return true;
    }
    json_t *json = json_loadb((const char *)value.data, value.size,
                              JSON_DECODE_ANY | JSON_ALLOW_NUL | JSON_DECODE_INT_AS_REAL, NULL);
    const json_t *hex = json_object_size(json) == 1 ? json_object_get(json, "hex") : NULL;
    const char *why = "";
    bool taken = json != NULL;
    if (json_is_string(hex)) {
        taken =
            format_decode(KVCTL_ENCODING_HEX,
                          kv_bytes_of(json_string_value(hex), json_string_length(hex)), ret, &why);
    } else if (json_is_string(json)) {
        kv_buffer_append(ret, json_string_value(json), json_string_length(json));
    } else {
        kv_buffer_append(ret, value.data, value.size);
    }
    json_decref(json);
    return taken;
}

static bool decode_base64(struct kv_buffer *bytes)
{
    struct kv_buffer text = *bytes;
    const char *why = "";
    *bytes = (struct kv_buffer){0};
    const bool decoded =
        format_decode(KVCTL_ENCODING_BASE64, kv_bytes_of(text.data, text.size), bytes, &why);
    kv_buffer_close(&text);
    return decoded;
}

/* An option may also spell the name with the file's escapes. */
static enum rows_column column_of_field(struct rows *rows, kv_slice written, kv_slice value)
{
    char room[NAME_BYTES_MAX];
    enum rows_column column = rows_column_of(rows, written);
    if (column == ROWS_COLUMNS) {
        const kv_slice name = decoded(written, room);
        /* Converters from CSV leave its byte order mark in the first name. */
        column = rows_column_of(
            rows, rows_after(name, format_input_mark((const char *)name.data, name.size)));
        if (column == ROWS_COLUMNS) {
            rows_check_unused(rows, name, rows_meanings_of(rows, name), value);
        }
    }
    return column;
}

/* The values of an object's fields or of a pair, by column. NULL, or what is wrong. */
static const char *split(struct rows *rows, kv_slice text, kv_slice ret[ROWS_COLUMNS + 1])
{
    const bool pair = starts(text, "[");
    if (!pair && !starts(text, "{")) {
        return "a row must be an object, or an array of a key and a value";
    }
    text = skip(rows_after(text, 1), ' ');
    for (uint32_t i = 0; !starts(text, pair ? "]" : "}"); i++) {
        kv_slice name = {0};
        const size_t size = pair || take_name(&text, &name) ? value_size(text) : 0;
        if (size == 0 || starts(text, ",]}")) {
            return NOT_JSON;
        }
        const kv_slice value = kv_slice_of(text.data, size);
        const enum rows_column column =
            pair ? (enum rows_column)i : column_of_field(rows, name, value);
        if (pair ? i > ROWS_COLUMN_VALUE : column < ROWS_COLUMNS && ret[column].size > 0) {
            return pair ? "an array must have only a key and a value" : "it has a field twice";
        }
        KV_ASSERT(column <= ROWS_COLUMNS);
        ret[column] = value;
        text = skip(rows_after(text, size), ' ');
        if (!starts(text, pair ? ",]" : ",}")) {
            return NOT_JSON;
        }
        text = starts(text, ",") ? skip(rows_after(text, 1), ' ') : text;
    }
    return skip(rows_after(text, 1), ',').size == 0 ? NULL
                                                    : "more text follows the row on its line";
}

/* Take the key or the value of a row. */
static enum rows_found take_part(struct rows *rows, enum rows_column column, kv_slice value)
{
    const enum rows_writer writer = rows->json.writer;
    const bool is_key = column == ROWS_COLUMN_KEY;
    const bool is_base64 = writer == ROWS_WRITER_ETCD || (writer == ROWS_WRITER_CONSUL && !is_key);
    struct kv_buffer *bytes = is_key ? &rows->row.key : &rows->row.value;
    const bool is_null = is_literal(value, "null");
    /* etcd leaves an empty value out, and Consul may write it as null. */
    if (!is_key && (writer == ROWS_WRITER_ETCD ? value.size == 0 : is_base64 && is_null)) {
        return ROWS_ROW;
    }
    if (value.size == 0 || is_null) {
        return rows_say(rows, ROWS_BAD_ROW,
                        "its \"%.40s\" is missing or null; --%s-column names another field%s",
                        rows->names[column], is_key ? "key" : "value",
                        rows->json.depth == 0 && !is_null
                            ? ", and --format object takes each field as a key"
                            : "");
    }
    if (!take_bytes(value, bytes) || (is_base64 && !decode_base64(bytes))) {
        const bool is_text = rows_is_utf8(value);
        return rows_say(rows, ROWS_BAD_ROW, "its \"%.40s\" is not valid %s%s", rows->names[column],
                        is_base64 ? "base64" : "JSON in UTF-8", is_text ? "" : CHARSET_ADVICE);
    }
    return ROWS_ROW;
}

static void check_flags(struct rows *rows, kv_slice row)
{
    const kv_slice flags = field_of(row, "flags");
    if (flags.size > 0 && !is_literal(flags, "0") && !is_literal(flags, "\"0\"")) {
        rows_warn_once(rows, ROWS_GUESS_FLAGS,
                       "Consul's flags are not imported; the first are on line %" PRIu64,
                       rows->row.line);
    }
}

static void doubt_column_options(struct rows *rows, const char *what)
{
    if (rows->key_column != NULL || rows->value_column != NULL) {
        rows_doubt(rows, "--key-column and --value-column do not apply to %s; leave them out",
                   what);
    }
}

/* Doubt the row that was just taken from this text if it may have been meant otherwise. */
static void check_meaning(struct rows *rows, kv_slice text, kv_slice key)
{
    const bool options_agree = (rows->key_column == NULL || strcmp(rows->key_column, "1") == 0) &&
                               (rows->value_column == NULL || strcmp(rows->value_column, "2") == 0);
    if (starts(text, "[") && !options_agree) {
        doubt_column_options(rows, "JSON pairs, which are read as [key, value]");
    }
    if (starts(text, "[") && rows_resembles_header(rows)) {
        rows_doubt_header(rows);
    }
    if (starts(key, "[{") && kv_slice_equal(key, kv_buffer_slice(&rows->row.key))) {
        rows_doubt(rows, "its key is a JSON array or object, and would be taken as text; if it "
                         "holds rows, write each on its own line");
    }
}

/* Name the cause if a field is missing because of the character set or the options. */
static enum rows_found explain_missing(struct rows *rows, kv_slice text, enum rows_column column)
{
    const char *name = rows->names[column];
    const char *advice = rows_charset_advice(rows, text);
    if (starts(text, "[")) {
        return rows_say(rows, ROWS_BAD_ROW, "an array must have a key and a value");
    }
    if (name[strspn(name, "0123456789")] == '\0') {
        advice = "the fields of a JSON object are chosen by name, not by number";
    } else if (rows_column_of(rows, kv_slice_of_text(name)) != column) {
        advice = "--key-column and --value-column must name different fields";
    }
    return advice == NULL
               ? ROWS_BAD_ROW
               : rows_say(rows, ROWS_BAD_ROW, "its \"%.40s\" is missing; %s", name, advice);
}

static enum rows_found take_row(struct rows *rows, kv_slice text)
{
    kv_slice values[ROWS_COLUMNS + 1] = {0};
    const char *wrong = split(rows, text, values);
    if (wrong != NULL) {
        return rows_say(rows, ROWS_BAD_ROW, "%s", wrong);
    }
    rows->json.lacks_values &= values[ROWS_COLUMN_VALUE].size == 0;
    rows->row.value_in_doubt = rows->json.lacks_values;
    for (enum rows_column column = ROWS_COLUMN_KEY; column <= ROWS_COLUMN_VALUE; column++) {
        if (take_part(rows, column, values[column]) != ROWS_ROW) {
            return values[column].size == 0 ? explain_missing(rows, text, column) : ROWS_BAD_ROW;
        }
    }
    check_meaning(rows, text, values[ROWS_COLUMN_KEY]);
    if (rows->json.writer == ROWS_WRITER_CONSUL && !rows->told[ROWS_GUESS_FLAGS]) {
        check_flags(rows, text);
    }
    enum rows_found found = ROWS_ROW;
    for (enum rows_column column = ROWS_COLUMN_TTL;
         column <= ROWS_COLUMN_LEASE && found == ROWS_ROW; column++) {
        const kv_slice value = values[column];
        found = value.size == 0 ? found
                                : rows_take_life(rows, column,
                                                 starts(value, "\"")
                                                     ? kv_slice_of(value.data + 1, value.size - 2)
                                                     : value);
    }
    if (found == ROWS_ROW && starts(text, "{")) { /* Only later rows may have further fields. */
        rows_check_repeat(rows);
    }
    return found;
}

/* ---- Files ---- */

static void pass_to(struct rows *rows, kv_slice rest)
{
    rows_pass(rows, rows_rest(rows).size - rest.size);
    rows->row.line = rows->line;
}

/* Pass what stands between values. A last CR stays, since it counts as a line only without LF. */
static kv_slice pass_space(struct rows *rows)
{
    const kv_slice rest = skip(rows_rest(rows), ',');
    if (rest.size > 0 || rows->ended) {
        pass_to(rows, rest);
    } else if (rows_rest(rows).size > 0) {
        rows_pass(rows, rows_rest(rows).size - 1);
    }
    return rest;
}

static enum rows_found next_line(struct rows *rows)
{
    const kv_slice text = pass_space(rows);
    size_t size = 0;
    while (size < text.size && text.data[size] != '\n' && text.data[size] != '\r') {
        size++;
    }
    if (size == text.size && (!rows->ended || size == 0)) {
        return rows->ended ? ROWS_END : ROWS_INCOMPLETE;
    }
    rows->at += size;
    return take_row(rows, kv_slice_of(text.data, size));
}

static bool skips_byte(const struct rows *rows, struct rows_skip *skip, uint8_t byte)
{
    if (rows->json.shape == ROWS_SHAPE_LINES) {
        return byte != '\n' && byte != '\r';
    }
    if (!skip->is_open && (skip->json.depth_max > 0 || byte == ',' || byte == ']' || byte == '}')) {
        return false;
    }
    format_json_scan_byte(&skip->json, byte);
    skip->is_open = skip->json.depth > 0 || skip->json.place != FORMAT_JSON_OUTSIDE;
    return true;
}

static enum rows_found cut_short(struct rows *rows)
{
    return rows->ended ? rows_say(rows, ROWS_BAD_FILE,
                                  "the JSON is cut short, or a bracket or quote is not closed")
                       : ROWS_INCOMPLETE;
}

/* A field of etcd's outer object. */
static enum rows_found next_etcd_field(struct rows *rows, kv_slice text)
{
    kv_slice name = {0};
    if (!take_name(&text, &name) || text.size == 0) {
        return cut_short(rows);
    }
    const bool opens = is_named(name, "kvs") && starts(text, "[");
    const size_t size = opens ? 1 : value_size(text);
    if (size == 0) {
        return cut_short(rows);
    }
    rows->json.depth += opens;
    rows->json.had_rows |= opens;
    pass_to(rows, rows_after(text, size));
    const bool counts = is_named(name, "count") && starts(skip(text, '"'), "123456789");
    const bool is_known = is_named(name, "header") || is_named(name, "kvs") ||
                          is_named(name, "more") || is_named(name, "count");
    rows->json.lists_other |= counts || (!is_known && starts(text, "[{"));
    rows->json.has_unknown |= !is_known;
    return is_named(name, "more") && starts(text, "t")
               ? rows_say(rows, ROWS_BAD_FILE,
                          "etcd has more keys than this; run etcdctl without --limit")
               : ROWS_SKIPPED;
}

/* The fields of an answer may stand in any order, so it is judged at its end. */
static enum rows_found end_etcd_answer(struct rows *rows)
{
    if (rows->json.lists_other && !rows->json.had_rows) {
        return rows_say(rows, ROWS_BAD_FILE,
                        "this answer of etcd does not list keys; use: " ETCD_COMMAND);
    }
    if (rows->json.has_unknown) {
        rows_doubt(rows, "it is read as etcd's answers, so a field outside \"kvs\" would be "
                         "dropped; import other rows from a file of their own");
    }
    rows->json.lists_other = false;
    rows->json.had_rows = false;
    return ROWS_SKIPPED;
}

/* Arrays of rows, objects over several lines, or etcd's objects, one after the other. */
static enum rows_found next_value(struct rows *rows)
{
    const kv_slice text = pass_space(rows);
    uint32_t *depth = &rows->json.depth;
    const bool is_etcd = rows->json.shape == ROWS_SHAPE_ETCD;
    const bool in_etcd_object = is_etcd && *depth == 1;
    if (text.size == 0) {
        return rows->ended && *depth == 0 ? ROWS_END : cut_short(rows);
    }
    const bool opens = *depth == 0 && starts(text, is_etcd ? "{" : "[");
    if (opens || (*depth > 0 && starts(text, in_etcd_object ? "}" : "]"))) {
        *depth = opens ? 1 : *depth - 1;
        rows->at++;
        return in_etcd_object ? end_etcd_answer(rows) : ROWS_SKIPPED;
    }
    if (in_etcd_object) {
        return next_etcd_field(rows, text);
    }
    const size_t size = value_size(text);
    if (size == 0) {
        return cut_short(rows);
    }
    if (*depth == 0 && !starts(text, "{")) {
        return rows_say(rows, ROWS_BAD_FILE, NOT_JSON);
    }
    rows->row.item = *depth > 0 ? ++rows->json.items : 0;
    rows_pass(rows, size);
    return take_row(rows, kv_slice_of(text.data, size));
}

/* The fields of one object. */
static enum rows_found next_field(struct rows *rows)
{
    kv_slice text = pass_space(rows);
    kv_slice name, value;
    if (text.size == 0) {
        return rows->ended && rows->json.depth == 0 ? ROWS_END : cut_short(rows);
    }
    if (rows->json.depth == 0 && (rows->json.had_rows || !starts(text, "{"))) {
        return rows_say(rows, ROWS_BAD_FILE,
                        "the file is not one JSON object; if its lines are rows, name their fields "
                        "with --key-column and --value-column");
    }
    if (rows->json.depth == 0 || starts(text, "}")) {
        rows->json.depth = 1 - rows->json.depth;
        rows->json.had_rows = true;
        rows->at++;
        return ROWS_SKIPPED;
    }
    if (!starts(text, "\"")) {
        return rows_say(rows, ROWS_BAD_FILE, NOT_JSON);
    }
    if (!take_field(&text, &name, &value)) {
        return cut_short(rows);
    }
    rows->row.item = ++rows->json.items;
    rows_pass(rows, rows_rest(rows).size - text.size);
    if (is_literal(value, "null")) {
        return rows_say(rows, ROWS_BAD_ROW, "its value is null; write \"\" for an empty one");
    }
    if (!rows_has_format(rows, "object")) {
        rows_check_wrapper(rows, name, value);
    }
    const enum rows_found found =
        take_part(rows, ROWS_COLUMN_KEY, kv_slice_of(name.data - 1, name.size + 2));
    return found == ROWS_ROW ? take_part(rows, ROWS_COLUMN_VALUE, value) : found;
}

/* ---- What the head of the file shows ---- */

bool rows_is_json(kv_slice text)
{
    text = skip(text, ' ');
    const kv_slice second = text.size == 0 ? text : skip(rows_after(text, 1), ' ');
    return (starts(text, "{") && starts(second, "\"}")) ||
           (starts(text, "[") && starts(second, "{[]\""));
}

/* Return true if the object has "kvs", or the header of an answer without any. */
static bool is_etcd_answer(kv_slice text)
{
    kv_slice name = {0};
    for (text = skip(rows_after(text, 1), ',');
         take_name(&text, &name) && !is_named(name, "key");) {
        const size_t size = value_size(text);
        if ((is_named(name, "kvs") && starts(text, "[")) ||
            (is_named(name, "header") && memmem(text.data, size, "\"cluster_id\"", 12) != NULL)) {
            return true;
        }
        text = skip(rows_after(text, size), ',');
    }
    return false;
}

/* These counts show what the first rows of the file have in common. */
struct survey {
    uint64_t rows;
    uint64_t of_etcd, of_consul; /* rows with their fields, and with base64 where they write it */
    uint64_t with_value, with_quoted_flags;
};

static bool is_base64(kv_slice value)
{
    struct kv_buffer bytes = {0};
    const bool valid = starts(value, "\"") && take_bytes(value, &bytes) && decode_base64(&bytes);
    kv_buffer_close(&bytes);
    return valid;
}

/* The rows of `consul kv export`, and of Consul's HTTP API. */
static bool has_consul_fields(kv_slice row)
{
    kv_slice name, value;
    bool exported = true;
    for (kv_slice text = rows_after(row, 1); take_field(&text, &name, &value);) {
        exported = exported &&
                   (is_named(name, "key") || is_named(name, "flags") || is_named(name, "value") ||
                    is_named(name, "namespace") || is_named(name, "partition"));
    }
    const kv_slice flags = field_of(row, "flags");
    return starts(starts(flags, "\"") ? rows_after(flags, 1) : flags, "0123456789") &&
           (exported || field_of(row, "ModifyIndex").size > 0);
}

static void survey_row(kv_slice row, struct survey *survey)
{
    const kv_slice value = field_of(row, "value");
    const bool has_revision =
        field_of(row, "mod_revision").size > 0 || field_of(row, "create_revision").size > 0;
    survey->rows++;
    survey->with_value += value.size > 0;
    survey->with_quoted_flags += starts(field_of(row, "flags"), "\"");
    survey->of_etcd +=
        has_revision && is_base64(field_of(row, "key")) && (value.size == 0 || is_base64(value));
    survey->of_consul += has_consul_fields(row) && (is_literal(value, "null") || is_base64(value));
}

/* Look at the objects that follow each other in the text, or in the array that it begins with. */
static struct survey survey_rows(kv_slice text)
{
    struct survey survey = {0};
    text = skip(starts(text, "[") ? rows_after(text, 1) : text, ',');
    while (starts(text, "{") && value_size(text) > 0) {
        const size_t size = value_size(text);
        survey_row(kv_slice_of(text.data, size), &survey);
        text = skip(rows_after(text, size), ',');
    }
    return survey;
}

/* The text from the first "kvs" on, which may go on beyond the head. It is empty without one. */
static kv_slice find_kvs(kv_slice answer)
{
    kv_slice name = {0};
    for (kv_slice text = skip(rows_after(answer, 1), ','); take_name(&text, &name);
         text = skip(rows_after(text, value_size(text)), ',')) {
        if (is_named(name, "kvs")) {
            return text;
        }
    }
    return kv_slice_of("", 0);
}

/* Plain text such as "test" is valid base64 too, so --format json overrules the guess. Consul
 * itself does not quote flags, so such rows are too doubtful to decode. */
static void guess_writer(struct rows *rows, enum rows_writer writer, bool is_doubtful)
{
    const char *name = writer == ROWS_WRITER_ETCD ? "etcd" : "consul";
    if (rows->format == NULL && is_doubtful) {
        rows_doubt(rows,
                   "these look like rows of %s, but would stay in base64; give --format %s to "
                   "decode them, or --format json",
                   name, name);
        return;
    }
    if (rows->format != NULL) {
        rows_warn(rows,
                  "these look like rows of %s, but they stay in base64; --format %s decodes them",
                  name, name);
        return;
    }
    rows->json.writer = writer;
    rows_warn(rows,
              "these look like rows of %s, so they are decoded from base64; --format %s confirms "
              "that, and --format json stores them as they are",
              name, name);
}

/* Decide who has written the rows. */
static void choose_writer(struct rows *rows, kv_slice text)
{
    const bool is_answer = rows->json.shape == ROWS_SHAPE_ETCD;
    const struct survey survey = survey_rows(is_answer ? find_kvs(text) : text);
    const bool has_columns = rows->key_column != NULL || rows->value_column != NULL;
    const bool all_etcd = survey.rows > 0 && survey.of_etcd == survey.rows && !has_columns;
    const bool all_consul = survey.rows > 0 && survey.of_consul == survey.rows && !has_columns;
    if (rows_has_format(rows, "consul")) {
        rows->json.writer = ROWS_WRITER_CONSUL;
    } else if (is_answer || rows_has_format(rows, "etcd")) {
        rows->json.writer = ROWS_WRITER_ETCD;
    } else if (all_etcd || all_consul) {
        guess_writer(rows, all_etcd ? ROWS_WRITER_ETCD : ROWS_WRITER_CONSUL,
                     !all_etcd && survey.with_quoted_flags > 0);
    }
    if (is_answer && !rows_has_format(rows, "etcd") && survey.rows > 0 && survey.of_etcd == 0 &&
        field_of(text, "header").size == 0) {
        rows_warn(rows,
                  "\"kvs\" is taken for rows of etcd, so they are decoded from base64; --format "
                  "etcd confirms that; to store them as they are, import the output of: jq .kvs");
    }
    /* etcd leaves an empty value out, so such rows look like those of --keys-only. */
    if (rows->json.writer == ROWS_WRITER_ETCD && survey.rows > 0 && survey.with_value == 0) {
        rows->json.lacks_values = true;
        rows_warn(rows, "its first rows have no values, so they are stored as empty; if etcdctl "
                        "was run with --keys-only, run it again without that option");
    }
}

/* Return true if the object at the start of the text, which may be incomplete, lacks the fields of
 * a row. */
static bool lacks_row_fields(kv_slice object)
{
    kv_slice name, value;
    kv_slice text = rows_after(object, 1);
    for (bool whole = true; whole;) {
        name = kv_slice_of("", 0);
        whole = take_field(&text, &name, &value);
        if (is_named_in_any_case(name, "key") || is_named_in_any_case(name, "value")) {
            return false;
        }
    }
    return true;
}

/* An object such as {"result": [...]} wraps its rows, and is no table of keys itself. */
static enum rows_found check_not_wrapper(struct rows *rows, kv_slice object)
{
    kv_slice name = {0};
    for (kv_slice text = skip(rows_after(object, 1), ','); take_name(&text, &name);
         text = skip(rows_after(text, value_size(text)), ',')) {
        if (starts(text, "[") && starts(skip(rows_after(text, 1), ' '), "[{")) {
            return rows_say(
                rows, ROWS_BAD_FILE,
                "its field \"%.*s\" may hold the rows; if so, import only that field, "
                "as jq prints it; --format object takes each field as a key",
                (int)(name.size < NAME_SHOWN_BYTES_MAX ? name.size : NAME_SHOWN_BYTES_MAX),
                (const char *)name.data);
        }
    }
    return ROWS_SKIPPED;
}

/* An object that is alone in the file, and has neither "key" nor "value", is a table of keys. One
 * that others follow is a row with other names, so the longest row must be read to tell. */
static enum rows_found detect_object(struct rows *rows)
{
    kv_slice text = skip(rows_rest(rows), ' ');
    if (!starts(text, "{") || !lacks_row_fields(text) || rows->key_column != NULL ||
        rows->value_column != NULL) {
        return ROWS_SKIPPED;
    }
    if (rows_fill(rows, ROWS_ROW_BYTES_MAX + ROWS_READ_BYTES) == ROWS_BAD_FILE) {
        return ROWS_BAD_FILE;
    }
    text = skip(rows_rest(rows), ' ');
    const size_t size = value_size(text);
    const bool is_alone = size == 0 ? !rows->ended : skip(rows_after(text, size), ' ').size == 0;
    const bool is_one_row = size > 0 && !lacks_row_fields(text);
    if (!is_alone || is_one_row) {
        return ROWS_SKIPPED;
    }
    rows->json.shape = ROWS_SHAPE_OBJECT;
    return check_not_wrapper(rows, text);
}

static enum rows_shape shape_of(const struct rows *rows, kv_slice text)
{
    kv_slice second = text.size == 0 ? text : rows_after(text, 1);
    while (starts(second, " \t")) {
        second = rows_after(second, 1);
    }
    if (rows_has_format(rows, "object")) {
        return ROWS_SHAPE_OBJECT;
    }
    if (starts(text, "{") && is_etcd_answer(text)) {
        return ROWS_SHAPE_ETCD;
    }
    return starts(second, "\"}") ? ROWS_SHAPE_LINES : ROWS_SHAPE_VALUES;
}

enum rows_found rows_begin_json(struct rows *rows)
{
    const kv_slice text = skip(rows_rest(rows), ' ');
    enum rows_found found = ROWS_SKIPPED;
    if (text.size == 0 && rows->ended && rows_has_format(rows, "etcd")) {
        return rows_say(
            rows, ROWS_BAD_FILE,
            "it is empty, although etcd always answers; check that this works: " ETCD_COMMAND);
    }
    rows->json.shape = shape_of(rows, text);
    if (rows->json.shape != ROWS_SHAPE_OBJECT) {
        choose_writer(rows, text);
    } else {
        doubt_column_options(rows, "--format object, which takes each field as a key");
    }
    if (rows->json.writer == ROWS_WRITER_ANY && rows->json.shape != ROWS_SHAPE_OBJECT &&
        !rows_has_format(rows, "jsonl")) {
        found = detect_object(rows);
    }
    rows->skips = skips_byte;
    rows->next = rows->json.shape == ROWS_SHAPE_LINES    ? next_line
                 : rows->json.shape == ROWS_SHAPE_OBJECT ? next_field
                                                         : next_value;
    return found;
}
