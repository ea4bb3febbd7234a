/* SPDX-License-Identifier: Apache-2.0 */
/* lua_json_read: a strict parser of RFC 8259 that builds Lua values. See lua_json.h. */
#include <float.h>
#include <math.h>
#include <stdckdint.h>
#include <stdlib.h>
#include <string.h>

#include "partition/calls/lua/lua_json.h"

/* A number has at most this many bytes. Any double can be written out exactly within that. */
#define NUMBER_BYTES_MAX 1100
/* One level of nesting has a table, a key and a string's buffer on the stack. */
#define LEVEL_SLOTS 8

/* Between these, a number of 16 or 17 digits may be an exact amount, with cents or without. */
#define AMOUNT_MIN     1e13
#define AMOUNT_END     1e17

#define SURROGATE_HIGH 0xd800U
#define SURROGATE_LOW  0xdc00U
#define SURROGATE_END  0xe000U

/* The registry has the metatable of objects under this address. */
static const char object_mark;

static const char large_integer[] = "an integer has more than 64 bits";
static const char large_float[] = "a number is too large";
static const char long_float[] = "a number has more digits than a float keeps";

struct parser {
    lua_State *lua;
    const uint8_t *at, *end;
    const char *why; /* NULL: the byte at `at` is unexpected */
};

void lua_json_open(lua_State *lua)
{
    lua_newtable(lua);
    lua_rawsetp(lua, LUA_REGISTRYINDEX, &object_mark);
}

void lua_json_push_null(lua_State *lua)
{
    lua_pushlightuserdata(lua, NULL);
}

void lua_json_push_object(lua_State *lua)
{
    lua_newtable(lua);
    lua_rawgetp(lua, LUA_REGISTRYINDEX, &object_mark);
    lua_setmetatable(lua, -2);
}

bool lua_json_is_object(lua_State *lua, int index)
{
    if (!lua_getmetatable(lua, index)) {
        return false;
    }
    lua_rawgetp(lua, LUA_REGISTRYINDEX, &object_mark);
    const bool is_object = lua_rawequal(lua, -1, -2);
    lua_pop(lua, 2);
    return is_object;
}

size_t lua_json_character_size(const uint8_t *at, const uint8_t *end)
{
    static const uint32_t least[] = {0, 0, 0x80, 0x800, 0x10000};
    if (*at < 0x80) {
        return 1;
    }
    const size_t size = *at >= 0xf0 ? 4 : *at >= 0xe0 ? 3 : 2;
    if (*at < 0xc0 || *at > 0xf4 || size > (size_t)(end - at)) {
        return 0;
    }
    uint32_t code = *at & (0x7fU >> size);
    for (size_t i = 1; i < size; i++) {
        if ((at[i] & 0xc0) != 0x80) {
            return 0;
        }
        code = code << 6 | (at[i] & 0x3fU);
    }
    const bool is_surrogate = code >= SURROGATE_HIGH && code < SURROGATE_END;
    return code < least[size] || code > 0x10ffff || is_surrogate ? 0 : size;
}

static bool refuse(struct parser *parser, const char *why)
{
    parser->why = why;
    return false;
}

/* Skip this byte if it is the next. */
static bool take(struct parser *parser, char byte)
{
    const bool is_next = parser->at < parser->end && *parser->at == (uint8_t)byte;
    parser->at += is_next;
    return is_next;
}

static void skip_blanks(struct parser *parser)
{
    while (take(parser, ' ') || take(parser, '\n') || take(parser, '\r') || take(parser, '\t')) {
    }
}

static bool take_token(struct parser *parser, char byte)
{
    skip_blanks(parser);
    return take(parser, byte);
}

static bool take_word(struct parser *parser, const char *word)
{
    const size_t size = strlen(word);
    const bool is_next =
        size <= (size_t)(parser->end - parser->at) && memcmp(parser->at, word, size) == 0;
    parser->at += is_next ? size : 0;
    return is_next;
}

/* ---- Numbers ---- */

static bool take_digits(struct parser *parser)
{
    const uint8_t *first = parser->at;
    while (parser->at < parser->end && *parser->at >= '0' && *parser->at <= '9') {
        parser->at++;
    }
    return parser->at > first;
}

static bool push_integer(struct parser *parser, const uint8_t *first)
{
    const bool is_negative = *first == '-';
    lua_Integer number = 0;
    for (const uint8_t *at = first + is_negative; at < parser->at; at++) {
        const int digit = *at - '0';
        if (ckd_mul(&number, number, 10) ||
            ckd_add(&number, number, is_negative ? -digit : digit)) {
            parser->at = first;
            return refuse(parser, large_integer);
        }
    }
    lua_pushinteger(parser->lua, number);
    return true;
}

/* Reduce a number's text to its significant digits, and return their count. */
static int keep_digits(char *text)
{
    int count = 0;
    int significant = 0;
    for (const char *at = text; *at != '\0' && *at != 'e' && *at != 'E'; at++) {
        if (*at > '0' || (*at == '0' && count > 0)) {
            significant = *at == '0' ? significant : count + 1;
            text[count++] = *at;
        }
    }
    text[significant] = '\0';
    return significant;
}

/* [LP20] Return whether a float has all digits of the text that it was read from, which this
 * overwrites. Many programs print 0.1 as 0.10000000000000001, so that counts as the same number. */
static bool has_all_digits(double number, char *text)
{
    char printed[NUMBER_BYTES_MAX + sizeof "-.e-308"];
    const int digits = keep_digits(text);
    if (digits == 0 || (digits <= DBL_DIG && isnormal(number))) {
        return true;
    }
    /* Printers such as RapidJSON's identify a float, but not always by the nearest digits. */
    const bool may_be_amount = fabs(number) >= AMOUNT_MIN && fabs(number) < AMOUNT_END;
    if (digits <= DBL_DECIMAL_DIG && isnormal(number) && !may_be_amount) {
        return true;
    }
    snprintf(printed, sizeof printed, "%.*e", digits - 1, number);
    /* The shortest text of a power of two, such as 2^-44, need not be the nearest. */
    if (islessgreater(strtod(printed, NULL), number)) {
        return true;
    }
    (void)keep_digits(printed);
    return strcmp(printed, text) == 0;
}

static bool push_float(struct parser *parser, const uint8_t *first)
{
    char text[NUMBER_BYTES_MAX + 1] = "";
    const size_t size = (size_t)(parser->at - first);
    double number = INFINITY;
    if (size <= NUMBER_BYTES_MAX) {
        *(char *)mempcpy(text, first, size) = '\0';
        number = strtod(text, NULL);
    }
    if (!isfinite(number) || !has_all_digits(number, text)) {
        parser->at = first;
        return refuse(parser, isfinite(number) ? long_float : large_float);
    }
    lua_pushnumber(parser->lua, number);
    return true;
}

static bool push_number(struct parser *parser)
{
    const uint8_t *first = parser->at;
    (void)take(parser, '-');
    if (!take(parser, '0') && !take_digits(parser)) {
        return false;
    }
    const uint8_t *whole_end = parser->at;
    if (take(parser, '.') && !take_digits(parser)) {
        return false;
    }
    if (take(parser, 'e') || take(parser, 'E')) {
        (void)(take(parser, '+') || take(parser, '-'));
        if (!take_digits(parser)) {
            return false;
        }
    }
    return parser->at == whole_end ? push_integer(parser, first) : push_float(parser, first);
}

/* ---- Strings ---- */

static bool take_hex(struct parser *parser, uint32_t *ret)
{
    uint32_t code = 0;
    for (int i = 0; i < 4; i++, parser->at++) {
        const uint32_t byte = parser->at < parser->end ? *parser->at : 0;
        const uint32_t letter = (byte | 0x20) - 'a';
        if (byte - '0' > 9 && letter > 5) {
            return false;
        }
        code = code << 4 | (byte - '0' <= 9 ? byte - '0' : letter + 10);
    }
    *ret = code;
    return true;
}

/* The parser is after a "\u". */
static bool add_code(struct parser *parser, luaL_Buffer *buffer)
{
    uint32_t code = 0;
    uint32_t low = 0;
    if (!take_hex(parser, &code)) {
        return false;
    }
    if (code >= SURROGATE_HIGH && code < SURROGATE_END) {
        if (code >= SURROGATE_LOW || !take_word(parser, "\\u") || !take_hex(parser, &low) ||
            low < SURROGATE_LOW || low >= SURROGATE_END) {
            return refuse(parser, "a string has half of a surrogate pair");
        }
        code = 0x10000 + ((code - SURROGATE_HIGH) << 10) + (low - SURROGATE_LOW);
    }
    lua_pushfstring(parser->lua, "%U", (long)code);
    luaL_addvalue(buffer);
    return true;
}

/* The parser is after a backslash. */
static bool add_escape(struct parser *parser, luaL_Buffer *buffer)
{
    static const char letters[] = "\"\\/bfnrt";
    static const char meanings[] = "\"\\/\b\f\n\r\t";
    for (size_t i = 0; letters[i] != '\0'; i++) {
        if (take(parser, letters[i])) {
            luaL_addlstring(buffer, &meanings[i], 1);
            return true;
        }
    }
    return take(parser, 'u') && add_code(parser, buffer);
}

/* Skip the characters that stand for themselves, and return them. */
static kv_slice take_plain(struct parser *parser)
{
    const uint8_t *first = parser->at;
    size_t size = 1;
    while (size > 0 && parser->at < parser->end && *parser->at >= ' ' && *parser->at != '"' &&
           *parser->at != '\\') {
        size = lua_json_character_size(parser->at, parser->end);
        parser->at += size;
    }
    parser->why = size == 0 ? "a string is not UTF-8" : NULL;
    return kv_slice_of(first, (size_t)(parser->at - first));
}

/* The parser is after the opening quote. */
static bool push_string(struct parser *parser)
{
    luaL_Buffer buffer;
    kv_slice plain = take_plain(parser);
    if (take(parser, '"')) {
        lua_pushlstring(parser->lua, (const char *)plain.data, plain.size);
        return true;
    }
    luaL_buffinit(parser->lua, &buffer);
    luaL_addlstring(&buffer, (const char *)plain.data, plain.size);
    while (take(parser, '\\')) {
        if (!add_escape(parser, &buffer)) {
            luaL_pushresult(&buffer);
            return false;
        }
        plain = take_plain(parser);
        luaL_addlstring(&buffer, (const char *)plain.data, plain.size);
    }
    luaL_pushresult(&buffer);
    return take(parser, '"');
}

/* ---- Values ---- */

/* NOLINTBEGIN(misc-no-recursion): LUA_JSON_DEPTH_MAX bounds it */
static bool push_value(struct parser *parser, int depth);

static bool push_array(struct parser *parser, int depth)
{
    lua_Integer count = 0;
    lua_newtable(parser->lua);
    if (take_token(parser, ']')) {
        return true;
    }
    do {
        if (!push_value(parser, depth)) {
            return false;
        }
        if (lua_isnil(parser->lua, -1)) {
            lua_pop(parser->lua, 1);
            lua_json_push_null(parser->lua);
        }
        lua_rawseti(parser->lua, -2, ++count);
    } while (take_token(parser, ','));
    return take(parser, ']');
}

static bool push_object(struct parser *parser, int depth)
{
    lua_json_push_object(parser->lua);
    if (take_token(parser, '}')) {
        return true;
    }
    do {
        if (!take_token(parser, '"') || !push_string(parser) || !take_token(parser, ':') ||
            !push_value(parser, depth)) {
            return false;
        }
        lua_rawset(parser->lua, -3);
    } while (take_token(parser, ','));
    return take(parser, '}');
}

static bool push_value(struct parser *parser, int depth)
{
    if (take_token(parser, '"')) {
        return push_string(parser);
    }
    if (take(parser, '[') || take(parser, '{')) {
        if (depth == LUA_JSON_DEPTH_MAX) {
            return refuse(parser, "it is nested more than 100 deep");
        }
        luaL_checkstack(parser->lua, LEVEL_SLOTS, NULL);
        return parser->at[-1] == '[' ? push_array(parser, depth + 1)
                                     : push_object(parser, depth + 1);
    }
    if (take_word(parser, "null")) {
        lua_pushnil(parser->lua);
    } else if (take_word(parser, "true")) {
        lua_pushboolean(parser->lua, true);
    } else if (take_word(parser, "false")) {
        lua_pushboolean(parser->lua, false);
    } else {
        return push_number(parser);
    }
    return true;
}
/* NOLINTEND(misc-no-recursion) */

bool lua_json_push(lua_State *lua, kv_slice text, struct lua_json_error *error)
{
    const uint8_t *first = text.size == 0 ? (const uint8_t *)"" : text.data;
    struct parser parser = {lua, first, first + text.size, NULL};
    const int top = lua_gettop(lua);
    luaL_checkstack(lua, LEVEL_SLOTS, NULL);
    (void)take_word(&parser, "\xef\xbb\xbf");
    if (take_word(&parser, "\xff\xfe") || take_word(&parser, "\xfe\xff")) {
        parser.at = first;
        parser.why = "it has the mark of UTF-16, and not UTF-8,";
    } else if (push_value(&parser, 0)) {
        skip_blanks(&parser);
        if (parser.at == parser.end) {
            return true;
        }
    }
    lua_settop(lua, top);
    *error = (struct lua_json_error){"it ends too early", parser.why == large_integer ||
                                                              parser.why == large_float ||
                                                              parser.why == long_float};
    /* The text may be a row that the caller is not meant to see, so it is not quoted. */
    if (parser.why != NULL || parser.at < parser.end) {
        snprintf(error->text, sizeof error->text, "%s at byte %td",
                 parser.why != NULL ? parser.why : "unexpected character", parser.at - first + 1);
    }
    return false;
}
