/* SPDX-License-Identifier: Apache-2.0 */
/* position: see the header. */
#include "client/mirror/position.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "client/collections/names.h"
#include "multicast/base/assert.h"
#include "multicast/base/decimal.h"

/* The state and six numbers, with their spaces, fit into this size. */
#define HEAD_BYTES    160

#define COVERS_LINE   "\ncovers "
#define SETTINGS_LINE "\nsettings "
#define RESTORES_LINE "\nrestores "

static const char *const state_names[] = {
    [MIRROR_COPYING] = "copying",   [MIRROR_PARTIAL] = "partial", [MIRROR_WHOLE] = "whole",
    [MIRROR_PROMOTED] = "promoted", [MIRROR_THAWED] = "thawed",
};

const char *mirror_state_name(enum mirror_state state)
{
    KV_ASSERT(state <= MIRROR_THAWED);
    return state_names[state];
}

static void append_line(struct kv_buffer *ret, const char *name, uint64_t number)
{
    char line[HEAD_BYTES];
    kv_buffer_append(ret, line, (size_t)snprintf(line, sizeof line, "%s%" PRIu64, name, number));
}

void mirror_position_write(const struct mirror_position *position, struct kv_buffer *ret)
{
    const struct mirror_facts *facts = &position->facts;
    char head[HEAD_BYTES];
    KV_ASSERT(!mirror_has_ended(facts->state) && strchr(facts->source, '\n') == NULL);
    const int size = snprintf(
        head, sizeof head, "%s %" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64 " %d ",
        state_names[facts->state], facts->source_id, facts->complete_us, position->clock_us,
        position->run, position->serial, position->is_running);
    KV_ASSERT(size > 0 && (size_t)size < sizeof head);
    kv_buffer_append(ret, head, (size_t)size);
    token_append_positions(&position->token, (kv_slice){0}, ret);
    token_append_exceptions(&position->token, ret);
    kv_buffer_append(ret, " ", 1);
    kv_buffer_append(ret, facts->source, strlen(facts->source));
    if (facts->covers_ms != 0) {
        append_line(ret, COVERS_LINE, facts->covers_ms);
    }
    if (facts->compared_us != 0) {
        append_line(ret, SETTINGS_LINE, facts->compared_us);
    }
    if (facts->restores) {
        KV_ASSERT(facts->earlier_freeze < KV_MIRRORED);
        append_line(ret, RESTORES_LINE, facts->earlier_freeze);
    }
}

static bool take_number(char **rest, uint64_t *ret)
{
    const char *word = strsep(rest, " ");
    return word != NULL && kv_decimal_parse(kv_slice_of_text(word), UINT64_MAX, ret);
}

static bool take_state(char **rest, enum mirror_state *ret)
{
    const char *word = strsep(rest, " ");
    for (*ret = MIRROR_COPYING; !mirror_has_ended(*ret); (*ret)++) {
        if (strcmp(word, state_names[*ret]) == 0) {
            return true;
        }
    }
    return false;
}

static uint64_t number_of_line(const char *text, const char *name)
{
    const char *line = strstr(text, name);
    return line == NULL ? 0 : strtoull(line + strlen(name), NULL, 10);
}

static void read_further_lines(const char *text, struct mirror_facts *ret)
{
    const uint64_t kind = number_of_line(text, RESTORES_LINE);
    ret->covers_ms = number_of_line(text, COVERS_LINE);
    ret->compared_us = number_of_line(text, SETTINGS_LINE);
    ret->restores = strstr(text, RESTORES_LINE) != NULL;
    ret->earlier_freeze = kind < KV_MIRRORED ? (kv_freeze_kind)kind : KV_FROZEN;
}

static bool read_text(char *rest, struct mirror_position *ret)
{
    uint64_t is_running = 0;
    const bool is_promoted = strstr(rest, MIRROR_PROMOTED_LINE) != NULL;
    const bool is_thawed = strstr(rest, MIRROR_THAWED_LINE) != NULL;
    read_further_lines(rest, &ret->facts);
    rest[strcspn(rest, "\n")] = '\0';
    if (!take_state(&rest, &ret->facts.state) || !take_number(&rest, &ret->facts.source_id) ||
        !take_number(&rest, &ret->facts.complete_us) || !take_number(&rest, &ret->clock_us) ||
        !take_number(&rest, &ret->run) || !take_number(&rest, &ret->serial) ||
        !take_number(&rest, &is_running)) {
        return false;
    }
    const char *token = strsep(&rest, " ");
    if (rest == NULL || token_parse(token, (kv_slice){0}, &ret->token) != NULL) {
        return false;
    }
    (void)snprintf(ret->facts.source, sizeof ret->facts.source, "%s", rest);
    kv_text_tame(ret->facts.source);
    if (is_promoted || is_thawed) {
        ret->facts.state = is_promoted ? MIRROR_PROMOTED : MIRROR_THAWED;
    }
    ret->is_running = is_running != 0 && !mirror_has_ended(ret->facts.state);
    return true;
}

bool mirror_position_read(kv_slice value, struct mirror_position *ret)
{
    struct kv_buffer text = {0};
    kv_buffer_append(&text, value.data, value.size);
    kv_buffer_append(&text, "", 1);
    *ret = (struct mirror_position){0};
    const bool is_valid = read_text((char *)text.data, ret);
    kv_buffer_close(&text);
    return is_valid;
}

bool mirror_prefixes_meet(kv_slice a, kv_slice b)
{
    const size_t common = MIN(a.size, b.size);
    return kv_slice_equal(kv_slice_of(a.data, common), kv_slice_of(b.data, common));
}

static bool has_prefix_at(kv_slice key, size_t front, kv_slice prefix)
{
    return key.size >= front + prefix.size &&
           kv_slice_equal(kv_slice_of(key.data + front, prefix.size), prefix);
}

bool mirror_covers(kv_slice prefix, kv_slice key)
{
    const size_t letter_at = sizeof REDIS_OWN_PREFIX - 1;
    if (!redis_is_own_key(key)) {
        return has_prefix_at(key, 0, prefix);
    }
    switch (key.size > letter_at ? key.data[letter_at] : 0) {
    case 'D':
        return has_prefix_at(key, REDIS_DATABASE_FRONT, prefix);
    case 'G':
        return has_prefix_at(key, REDIS_RECORD_FRONT, prefix);
    case 'P':
        return has_prefix_at(key, REDIS_PAGE_FRONT, prefix);
    case 'I': /* Receipts and scripts belong to no prefix; but see MI18. */
    case 'S':
        return prefix.size == 0;
    default: /* Messages, cursors and positions belong to their cluster. */
        return false;
    }
}
