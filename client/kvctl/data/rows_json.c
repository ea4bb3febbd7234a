/* SPDX-License-Identifier: Apache-2.0 */
/* rows_json: JSON lines, arrays of rows, and the output of etcdctl.
 *
 * jansson reads only whole documents, and rewrites numbers (1.50 as 1.5). So this file finds where
 * each value begins and ends, and leaves strings and nested values to jansson. */
#include "client/format/encoding.h"
#include "client/kvctl/data/rows.h"

#include <jansson.h>
#include <string.h>

#define NOT_JSON "it is not valid JSON"

static bool is_space(uint8_t c)
{
    return c == ' ' || c == '\t' || c == '\r' || c == '\n';
}

static kv_slice after(kv_slice text, size_t size)
{
    return kv_slice_of(text.data + size, text.size - size);
}

/* Without the white space and byte order marks in front, and without `also` among them. */
static kv_slice skip(kv_slice text, uint8_t also)
{
    for (size_t size = 1; size > 0 && text.size > 0; text = after(text, size)) {
        size = is_space(text.data[0]) || text.data[0] == also
                   ? 1
                   : kvctl_input_mark((const char *)text.data, text.size);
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
    const kv_slice colon = skip(after(*text, size), ' ');
    if (size == 0 || !starts(colon, ":")) {
        return false;
    }
    *ret = kv_slice_of(text->data + 1, size - 2);
    *text = skip(after(colon, 1), ' ');
    return true;
}

static bool is_named(kv_slice name, const char *text)
{
    return kv_slice_equal(name, kv_slice_of_text(text));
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
    json_t *json = json_loadb((const char *)value.data, value.size,
                              JSON_DECODE_ANY | JSON_ALLOW_NUL | JSON_DECODE_INT_AS_REAL, NULL);
    const json_t *hex = json_object_size(json) == 1 ? json_object_get(json, "hex") : NULL;
    const char *why = "";
    bool taken = json != NULL;
    if (json_is_string(hex)) {
        taken =
            kvctl_decode(KVCTL_ENCODING_HEX,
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
        kvctl_decode(KVCTL_ENCODING_BASE64, kv_bytes_of(text.data, text.size), bytes, &why);
    kv_buffer_close(&text);
    return decoded;
}

/* The values of an object's fields or of a pair, by column. NULL, or what is wrong. */
static const char *split(const struct rows *rows, kv_slice text, kv_slice ret[ROWS_COLUMNS + 1])
{
    const bool pair = starts(text, "[");
    if (!pair && !starts(text, "{")) {
        return "a row must be an object, or an array of a key and a value";
    }
    text = skip(after(text, 1), ' ');
    for (uint32_t i = 0; !starts(text, pair ? "]" : "}"); i++) {
        kv_slice name = {0};
        const size_t size = pair || take_name(&text, &name) ? value_size(text) : 0;
        const enum rows_column column = pair ? (enum rows_column)i : rows_column_of(rows, name);
        if (size == 0 || starts(text, ",]}")) {
            return NOT_JSON;
        }
        if (pair ? i > ROWS_COLUMN_VALUE : column < ROWS_COLUMNS && ret[column].size > 0) {
            return pair ? "an array must have only a key and a value" : "it has a field twice";
        }
        ret[column] = kv_slice_of(text.data, size);
        text = skip(after(text, size), ' ');
        if (!starts(text, pair ? ",]" : ",}")) {
            return NOT_JSON;
        }
        text = starts(text, ",") ? skip(after(text, 1), ' ') : text;
    }
    return skip(after(text, 1), ',').size == 0 ? NULL : "more text follows the row on its line";
}

static enum rows_found take_row(struct rows *rows, kv_slice text)
{
    kv_slice values[ROWS_COLUMNS + 1] = {0};
    struct kv_buffer *const bytes[] = {&rows->row.key, &rows->row.value};
    const char *wrong = split(rows, text, values);
    if (wrong != NULL) {
        return rows_say(rows, ROWS_BAD_ROW, "%s", wrong);
    }
    for (enum rows_column column = ROWS_COLUMN_KEY; column <= ROWS_COLUMN_VALUE; column++) {
        if (values[column].size == 0 && rows->json.etcd) {
            continue; /* etcd leaves out what is empty */
        }
        if (values[column].size == 0 || is_named(values[column], "null")) {
            return rows_say(rows, ROWS_BAD_ROW,
                            "its \"%.40s\" is missing or null; --%s-column names another field",
                            rows->names[column], column == ROWS_COLUMN_KEY ? "key" : "value");
        }
        if (!take_bytes(values[column], bytes[column]) ||
            (rows->json.etcd && !decode_base64(bytes[column]))) {
            return rows_say(rows, ROWS_BAD_ROW, "its \"%.40s\" is not valid %s",
                            rows->names[column], rows->json.etcd ? "base64" : "JSON in UTF-8");
        }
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
    pass_to(rows, after(text, size));
    return is_named(name, "more") && starts(text, "t")
               ? rows_say(rows, ROWS_BAD_FILE,
                          "etcd has more keys than this; run etcdctl without --limit")
               : ROWS_SKIPPED;
}

/* Arrays of rows, objects over several lines, or etcd's objects, one after the other. */
static enum rows_found next_value(struct rows *rows)
{
    const kv_slice text = pass_space(rows);
    uint32_t *depth = &rows->json.depth;
    const bool in_etcd_object = rows->json.etcd && *depth == 1;
    if (text.size == 0) {
        return rows->ended && *depth == 0 ? ROWS_END : cut_short(rows);
    }
    const bool opens = *depth == 0 && starts(text, rows->json.etcd ? "{" : "[");
    if (opens || (*depth > 0 && starts(text, in_etcd_object ? "}" : "]"))) {
        *depth = opens ? 1 : *depth - 1;
        rows->at++;
        return ROWS_SKIPPED;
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

bool rows_is_json(const struct rows *rows)
{
    const kv_slice text = skip(rows_rest(rows), ' ');
    const kv_slice second = text.size == 0 ? text : skip(after(text, 1), ' ');
    return (starts(text, "{") && starts(second, "\"}")) ||
           (starts(text, "[") && starts(second, "{[]\""));
}

/* Whether the object has "kvs", or the header of an answer without any. */
static bool is_etcd(kv_slice text)
{
    kv_slice name = {0};
    for (text = skip(after(text, 1), ','); take_name(&text, &name) && !is_named(name, "key");) {
        const size_t size = value_size(text);
        if ((is_named(name, "kvs") && starts(text, "[")) ||
            (is_named(name, "header") && memmem(text.data, size, "\"cluster_id\"", 12) != NULL)) {
            return true;
        }
        text = skip(after(text, size), ',');
    }
    return false;
}

enum rows_found rows_begin_json(struct rows *rows)
{
    const kv_slice text = skip(rows_rest(rows), ' ');
    kv_slice second = text.size == 0 ? text : after(text, 1);
    while (starts(second, " \t")) {
        second = after(second, 1);
    }
    rows->json.etcd = rows->json.etcd || (starts(text, "{") && is_etcd(text));
    rows->json.lines = !rows->json.etcd && starts(second, "\"}");
    rows->next = rows->json.lines ? next_line : next_value;
    return ROWS_SKIPPED;
}
