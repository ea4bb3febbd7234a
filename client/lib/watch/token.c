/* SPDX-License-Identifier: Apache-2.0 */
/* token: see the header. */
#include "client/lib/watch/token.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "multicast/base/decimal.h"
#include "multicast/wire/message_watch.h"

#define HEAD_BYTES      (sizeof "t0000-" - 1)
#define PIECE_BYTES_MAX 80

/* A higher position has no index. */
#define POSITION_MAX (UINT64_MAX / WIRE_WATCH_WHOLE_PLACES)

static void write_head(kv_slice prefix, char ret[HEAD_BYTES + 1])
{
    (void)snprintf(ret, HEAD_BYTES + 1, "t%04x-",
                   (unsigned)(uint16_t)XXH3_64bits(prefix.data, prefix.size));
}

void token_append_positions(const struct token *token, kv_slice prefix, struct kv_buffer *ret)
{
    char piece[PIECE_BYTES_MAX];
    write_head(prefix, piece);
    kv_buffer_append(ret, piece, HEAD_BYTES);
    for (uint32_t i = 0; i < token->count; i++) {
        const int size = snprintf(piece, sizeof piece, "%s%u:%" PRIu64, i == 0 ? "" : ",", i + 1,
                                  token->of[i].first);
        kv_buffer_append(ret, piece, (size_t)size);
    }
}

void token_append_exceptions(const struct token *token, struct kv_buffer *ret)
{
    char piece[PIECE_BYTES_MAX];
    for (uint32_t i = 0; i < token->count; i++) {
        const struct token_place *place = &token->of[i];
        if (place->given_end != 0) {
            int size =
                snprintf(piece, sizeof piece, "~%u:%" PRIu64 ":%" PRIu64 ".%u", i + 1,
                         place->given_end, place->given.clock.value, place->given.group.value);
            if (place->given_member != 0) {
                size +=
                    snprintf(piece + size, sizeof piece - (size_t)size, ".%u", place->given_member);
            }
            kv_buffer_append(ret, piece, (size_t)size);
        }
    }
}

/* Read this character and a number after it, and advance *text if both are there. */
static bool take_number(const char **text, char before, uint64_t max, uint64_t *ret)
{
    const char *end = *text + 1;
    if (**text != before || !kv_decimal_take(&end, max, ret)) {
        return false;
    }
    *text = end;
    return true;
}

static bool take_places(const char *text, struct token *ret)
{
    uint64_t group = 0;
    while (take_number(&text, ret->count == 0 ? '-' : ',', KV_GROUPS_MAX - 1, &group)) {
        struct token_place *place = &ret->of[ret->count++];
        if (group != ret->count || !take_number(&text, ':', POSITION_MAX, &place->first) ||
            place->first == 0) {
            return false;
        }
    }
    while (take_number(&text, '~', ret->count, &group)) {
        struct token_place *place = &ret->of[group > 0 ? group - 1 : 0];
        uint64_t proposer = 0;
        if (group == 0 || !take_number(&text, ':', POSITION_MAX, &place->given_end) ||
            !take_number(&text, ':', INT64_MAX, &place->given.clock.value) ||
            !take_number(&text, '.', KV_GROUPS_MAX - 1, &proposer)) {
            return false;
        }
        place->given.group.value = (uint16_t)proposer;
        uint64_t member = 0;
        (void)take_number(&text, '.', WIRE_CHANGE_MEMBERS_MAX, &member);
        place->given_member = (uint8_t)member;
        if (place->given_end <= place->first) { /* A gateway's watcher was ahead of its feed. */
            *place = (struct token_place){.first = place->first};
        }
    }
    return ret->count > 0 && text[0] == '\0';
}

const char *token_parse(const char *text, kv_slice prefix, struct token *ret)
{
    char head[HEAD_BYTES + 1];
    *ret = (struct token){0};
    if (text[0] != 't' || strlen(text) < HEAD_BYTES || !take_places(text + HEAD_BYTES - 1, ret)) {
        return "that is not the token of an ordered watch; copy the whole token, such as "
               "t1f3c-1:52,2:7";
    }
    write_head(prefix, head);
    if (memcmp(text, head, HEAD_BYTES) != 0) {
        return "that token belongs to a watch of another prefix; list the keys to begin a new one";
    }
    return NULL;
}
