/* SPDX-License-Identifier: Apache-2.0 */
/* token: where an ordered watch resumes, and that as text [watches.md, OW4]. Pure.
 *
 * The text is "t", four hex digits that stand for the prefix, "-", and GROUP:POSITION for each
 * partition, with commas. An *exception* "~GROUP:END:CLOCK.GROUP" follows for each partition in
 * which a command has been given before one that was delivered earlier, or in which only
 * some members of a bundle have been given. ".MEMBER" ends it if that command is a bundle. Users
 * store tokens, so later versions must read this form. */
#ifndef CLIENT_LIB_WATCH_TOKEN_H
#define CLIENT_LIB_WATCH_TOKEN_H

#include "multicast/base/bytes.h"
#include "multicast/base/ids.h"
#include "multicast/base/limits.h"

/* A token covers a partition's commands before `first`. If `given_end` is not 0, it also covers
 * those before that position whose timestamps are at most `given`. Of the command with that very
 * timestamp, it covers the members up to `given_member`, or all if that is 0. */
struct token_place {
    uint64_t first, given_end;
    kv_timestamp given;
    uint8_t given_member;
};

struct token {
    uint32_t count;
    struct token_place of[KV_GROUPS_MAX]; /* for partition i + 1 */
};

/* Append the text without its exceptions, and then those. Neither appends a NUL. */
void token_append_positions(const struct token *token, kv_slice prefix, struct kv_buffer *ret);
void token_append_exceptions(const struct token *token, struct kv_buffer *ret);

/* Return NULL, or a static text that says why this is no token for the prefix. */
const char *token_parse(const char *text, kv_slice prefix, struct token *ret);

#endif
