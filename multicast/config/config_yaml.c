/* SPDX-License-Identifier: Apache-2.0 */
/* config_yaml: a first pass over libyaml's events refuses what its loader would take quadratic time
 * for, and warns of what it ignores. Invisible characters are named too, because libyaml notices
 * them late or not at all. */
#include "multicast/config/config_yaml.h"

#include <stdio.h>

/* Our files have four levels and a few thousand values at most. */
#define DEPTH_MAX  16
#define EVENTS_MAX 16384

/* Zero: there is none. Lines count from 1. */
struct suspects {
    size_t space_line; /* the first with an unusual space outside of quotes and comments */
    size_t tab_line;   /* the first that is indented with a tab */
    size_t last_line;
};

static bool is_unusual_space(uint32_t c)
{
    return c == 0xa0 || (c >= 0x2000 && c <= 0x200b) || c == 0x202f || c == 0x3000;
}

/* The character at *at in UTF-8 or, with a byte order mark, UTF-16; others than those above may be
 * wrong. */
static uint32_t take_character(kv_slice text, size_t *at)
{
    const uint8_t *c = text.data + *at;
    const size_t left = text.size - *at;
    if (left >= 2 && text.data[0] >= 0xfe) {
        *at += 2;
        return text.data[0] == 0xff ? c[0] + 256U * c[1] : c[1] + 256U * c[0];
    }
    const size_t size = c[0] < 0xc0 ? 1 : c[0] < 0xe0 ? 2 : c[0] < 0xf0 ? 3 : 4;
    uint32_t character = size == 1 ? c[0] : c[0] & (0x7fU >> size);
    for (size_t i = 1; i < size && i < left; i++) {
        character = character << 6U | (c[i] & 0x3fU);
    }
    *at += size;
    return character;
}

static struct suspects find_suspects(kv_slice text)
{
    struct suspects found = {.last_line = 1};
    uint32_t before = 0;
    uint32_t until = 0; /* the character that ends the current quote or comment */
    bool indent = true;
    for (size_t at = 0; at < text.size;) {
        const uint32_t c = take_character(text, &at);
        if (c == '\r' || c == '\n') {
            found.last_line += c == '\r' || before != '\r';
            until = 0;
        } else if (until != 0) {
            until = c == until ? 0 : until;
        } else if (c == '"' || c == '\'' || c == '#') {
            until = c == '#' ? '\n' : c;
        } else if (c == '\t' && indent && found.tab_line == 0) {
            found.tab_line = found.last_line;
        } else if (is_unusual_space(c) && found.space_line == 0) {
            found.space_line = found.last_line;
        }
        indent = c == '\r' || c == '\n' || (indent && (c == ' ' || c == '-'));
        before = c;
    }
    return found;
}

static void describe(struct config_yaml_error *error, size_t line, const char *text)
{
    error->line = line;
    (void)snprintf(error->text, sizeof error->text, "%s", text);
}

static bool refuse(struct config_yaml_error *error, size_t line, const char *text)
{
    describe(error, line, text);
    return false;
}

static bool explain(const yaml_parser_t *parser, kv_slice text, struct config_yaml_error *error)
{
    const size_t tab_line = find_suspects(text).tab_line;
    if (parser->error == YAML_READER_ERROR) {
        error->line = find_suspects(kv_slice_of(text.data, parser->problem_offset)).last_line;
        (void)snprintf(error->text, sizeof error->text, "%s; save the file as UTF-8 text",
                       parser->problem);
        return false;
    }
    return tab_line != 0 && tab_line <= parser->problem_mark.line + 1
               ? refuse(error, tab_line, "this line is indented with a tab; YAML needs spaces")
               : refuse(error, parser->problem_mark.line + 1,
                        parser->problem == NULL ? "not YAML" : parser->problem);
}

struct pass {
    uint32_t events, depth;
};

static bool check_event(struct pass *pass, const yaml_event_t *event,
                        struct config_yaml_error *error)
{
    const yaml_event_type_t type = event->type;
    const size_t line = event->start_mark.line + 1;
    const bool opens = type == YAML_SEQUENCE_START_EVENT || type == YAML_MAPPING_START_EVENT;
    const bool has_text = type == YAML_SCALAR_EVENT && event->data.scalar.length > 0;
    pass->depth += opens;
    pass->depth -= type == YAML_SEQUENCE_END_EVENT || type == YAML_MAPPING_END_EVENT;
    if (has_text && memchr(event->data.scalar.value, 0, event->data.scalar.length) != NULL) {
        return refuse(error, line, "a value contains a NUL character");
    }
    if (pass->depth > DEPTH_MAX) {
        return refuse(error, line, "lists and mappings are nested more than 16 deep");
    }
    return ++pass->events <= EVENTS_MAX || refuse(error, line, "the file has too many values");
}

/* The line on which the next document that is not empty begins; 0: there is none. The parser stands
 * at the end of a document. Text that is not YAML counts as one. */
static size_t find_next_document(yaml_parser_t *parser)
{
    size_t begins = 0;
    for (;;) {
        yaml_event_t event;
        if (yaml_parser_parse(parser, &event) == 0) {
            return begins != 0 ? begins : parser->problem_mark.line + 1;
        }
        const yaml_event_type_t type = event.type;
        const bool has_text = type == YAML_SCALAR_EVENT && event.data.scalar.length > 0;
        if (type == YAML_DOCUMENT_START_EVENT) {
            begins = event.start_mark.line + 1;
        }
        yaml_event_delete(&event);
        if (type == YAML_STREAM_END_EVENT || type == YAML_NO_EVENT) {
            return 0;
        }
        if (has_text || type == YAML_SEQUENCE_START_EVENT || type == YAML_MAPPING_START_EVENT) {
            return begins;
        }
    }
}

static bool check(yaml_parser_t *parser, kv_slice text, struct config_yaml_error *error)
{
    struct pass pass = {0};
    bool good = true;
    for (bool more = true; more && good;) {
        yaml_event_t event;
        if (yaml_parser_parse(parser, &event) == 0) {
            return explain(parser, text, error);
        }
        good = check_event(&pass, &event, error);
        more = event.type != YAML_STREAM_END_EVENT && event.type != YAML_DOCUMENT_END_EVENT;
        yaml_event_delete(&event);
    }
    const size_t next = good ? find_next_document(parser) : 0;
    return next == 0 ? good
                     : refuse(error, next,
                              "a second YAML document begins here, and only one can count; remove "
                              "the '---', or all that follows it");
}

bool config_yaml_load(kv_slice text, yaml_document_t *ret, struct config_yaml_error *error,
                      struct config_yaml_error *warning)
{
    bool good = true;
    describe(warning, find_suspects(text).space_line,
             "this line has a no-break or other unusual space, as web pages and word processors "
             "write them; replace it with a plain space, or quote the value");
    for (int round = 0; round < 2 && good; round++) {
        yaml_parser_t parser;
        if (yaml_parser_initialize(&parser) == 0) {
            return refuse(error, 1, "no memory for the YAML parser");
        }
        yaml_parser_set_input_string(&parser, text.data, text.size);
        good = round == 0 ? check(&parser, text, error)
                          : yaml_parser_load(&parser, ret) != 0 || explain(&parser, text, error);
        yaml_parser_delete(&parser);
    }
    return good;
}
