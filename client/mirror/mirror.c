/* SPDX-License-Identifier: Apache-2.0 */
/* mirror: a mirror's life, its failures and waits, and the reading of positions. */
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "client/lib/kv_cursor.h"
#include "client/mirror/mirror_internal.h"
#include "multicast/base/assert.h"

#define PAUSE_MS 50

/* A wait is reported once it has lasted this long, and then again at the longer interval. */
#define TELL_FIRST_US   UINT64_C(1000000)
#define TELL_AGAIN_US   UINT64_C(60000000)

#define KEY_FRONT_BYTES (sizeof KV_MIRROR_KEY_PREFIX - 1)

struct mirror *mirror_new(const struct mirror_options *options)
{
    KV_ASSERT(!options->restores || (options->once && options->again));
    struct mirror *mirror = kv_alloc_zero(1, sizeof *mirror);
    mirror->options = *options;
    kv_buffer_append(&mirror->key, KV_MIRROR_KEY_PREFIX, KEY_FRONT_BYTES);
    kv_buffer_append(&mirror->key, options->prefix.data, options->prefix.size);
    return mirror;
}

void mirror_destroy(struct mirror **mirror)
{
    if (*mirror == NULL) {
        return;
    }
    kv_buffer_close(&(*mirror)->key);
    kv_buffer_close(&(*mirror)->stored);
    kv_buffer_close(&(*mirror)->spared);
    kv_buffer_close(&(*mirror)->receipts_to);
    kv_buffer_close(&(*mirror)->stripped_room);
    wire_users_close(&(*mirror)->source_users.table);
    wire_users_close(&(*mirror)->target_users.table);
    kv_free((*mirror)->batch.steps);
    kv_free((*mirror)->batch.bytes);
    kv_free(*mirror);
    *mirror = NULL;
}

const char *mirror_error(const struct mirror *mirror)
{
    return mirror->error;
}

/* ---- Failures and waits ---- */

bool mirror_fail(struct mirror *mirror, kv_status status, const char *format, ...)
{
    KV_ASSERT(status != KV_OK);
    if (mirror->status != KV_OK) {
        return false;
    }
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(mirror->error, sizeof mirror->error, format, arguments);
    va_end(arguments);
    mirror->status = status;
    return false;
}

void mirror_say(const struct mirror *mirror, enum mirror_tone tone, const char *format, ...)
{
    char text[MIRROR_TEXT_BYTES];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    if (mirror->options.say != NULL) {
        mirror->options.say(mirror->options.context, tone, text);
    }
}

static bool check_interrupt(struct mirror *mirror)
{
    const struct mirror_options *options = &mirror->options;
    if (options->is_interrupted != NULL && options->is_interrupted(options->context)) {
        return mirror_fail(mirror, KV_INTERRUPTED, "interrupted; run the command again to go on");
    }
    return mirror->status == KV_OK;
}

bool mirror_wait(struct mirror *mirror, const char *reason)
{
    const uint64_t now_us = kv_now_us();
    const uint64_t timeout_us = mirror->options.timeout_ms * 1000;
    mirror->waiting_us = mirror->waiting_us != 0 ? mirror->waiting_us : now_us;
    if (!check_interrupt(mirror)) {
        return false;
    }
    if (timeout_us != 0 && now_us - mirror->waiting_us >= timeout_us) {
        return mirror_fail(mirror, KV_UNAVAILABLE,
                           "gave up waiting for %s; run the command again to go on", reason);
    }
    if (now_us >= (mirror->told_us == 0 ? mirror->waiting_us + TELL_FIRST_US
                                        : mirror->told_us + TELL_AGAIN_US)) {
        mirror_say(mirror, MIRROR_WARNING, "waiting for %s", reason);
        mirror->told_us = now_us;
    }
    return true;
}

void mirror_end_wait(struct mirror *mirror)
{
    if (mirror->told_us != 0) {
        mirror_say(mirror, MIRROR_NOTE, "going on after %.1f s",
                   (double)(kv_now_us() - mirror->waiting_us) / 1e6);
    }
    mirror->waiting_us = 0;
    mirror->told_us = 0;
}

bool mirror_pause(struct mirror *mirror, kv_client *client)
{
    (void)kv_client_run(client, PAUSE_MS);
    return check_interrupt(mirror);
}

static void explain(const struct mirror *mirror, const kv_client *client, kv_status status,
                    char ret[MIRROR_TEXT_BYTES])
{
    /* KV_LOCKED is an answer, and leaves the client's error of an earlier try in place. */
    const char *error = status == KV_LOCKED ? "" : kv_client_error(client);
    (void)snprintf(ret, MIRROR_TEXT_BYTES, "the %s: %s: %s",
                   client == mirror->options.source ? "source" : "target", kv_status_name(status),
                   error[0] != '\0' ? error : kv_status_text(status));
}

bool mirror_accepts(struct mirror *mirror, const kv_client *client, kv_status status)
{
    char reason[MIRROR_TEXT_BYTES];
    if (!check_interrupt(mirror) || status == KV_OK) {
        return mirror->status == KV_OK;
    }
    explain(mirror, client, status, reason);
    return mirror_fail(mirror, status, "%s", reason);
}

bool mirror_retries(struct mirror *mirror, kv_client *client, kv_status status)
{
    char reason[MIRROR_TEXT_BYTES];
    const bool may_pass = status == KV_UNAVAILABLE || status == KV_BUSY || status == KV_LOCKED ||
                          status == KV_NO_SPACE || kv_status_in_doubt(status);
    if (status == KV_OK) {
        mirror_end_wait(mirror);
    }
    if (!may_pass || !mirror->is_patient) {
        (void)mirror_accepts(mirror, client, status);
        return false;
    }
    explain(mirror, client, status, reason);
    return mirror_wait(mirror, reason) && mirror_pause(mirror, client);
}

bool mirror_next_page(struct mirror *mirror, kv_cursor *cursor, const kv_result **ret)
{
    bool has_page = false;
    do {
        has_page = kv_cursor_next(cursor, ret);
    } while (mirror_retries(mirror, cursor->source, cursor->status));
    return has_page && mirror->status == KV_OK;
}

/* ---- Positions ---- */

struct freeze_search {
    kv_slice prefix;
    struct mirror_freeze *found;
};

static void note_freeze(void *context, kv_bytes prefix, kv_freeze_kind kind)
{
    const struct freeze_search *search = context;
    struct mirror_freeze *found = search->found;
    const size_t size = search->prefix.size;
    if (mirror_prefixes_meet(mirror_slice(prefix), search->prefix)) {
        found->own = prefix.size == size ? kind : found->own;
        found->is_mirrored |= kind == KV_MIRRORED && prefix.size == size;
        found->is_covered |= prefix.size <= size;
        found->has_shorter |= prefix.size < size;
        found->has_longer |= prefix.size > size;
        found->has_other_mirror |= kind == KV_MIRRORED && prefix.size != size;
    }
}

kv_status mirror_read_freeze(kv_client *client, kv_slice prefix, struct mirror_freeze *ret)
{
    struct freeze_search search = {prefix, ret};
    *ret = (struct mirror_freeze){0};
    return kv_freeze_list(client, note_freeze, &search);
}

bool mirror_find_freeze(struct mirror *mirror, kv_client *client, kv_slice prefix,
                        struct mirror_freeze *ret)
{
    kv_status status = KV_OK;
    do {
        status = mirror_read_freeze(client, prefix, ret);
    } while (mirror_retries(mirror, client, status));
    return mirror->status == KV_OK;
}

bool mirror_fetch(struct mirror *mirror)
{
    kv_client *target = mirror->options.target;
    kv_result *result = NULL;
    kv_status status = KV_OK;
    do {
        kv_result_free(result);
        status = kv_get(target, mirror_bytes(kv_buffer_slice(&mirror->key)), &result);
    } while (mirror_retries(mirror, target, status == KV_NOT_FOUND ? KV_OK : status));
    const kv_bytes value = kv_result_value(result, 0);
    kv_buffer_clear(&mirror->stored);
    kv_buffer_append(&mirror->stored, value.data, value.size);
    kv_result_free(result);
    return mirror->status == KV_OK;
}

/* MR3: a copy that is no longer frozen may have been written to. */
static bool interpret(struct mirror *mirror, kv_client *client, kv_slice prefix, kv_slice value,
                      struct mirror_position *ret)
{
    struct mirror_freeze freeze = {0};
    if (!mirror_position_read(value, ret)) {
        return mirror_fail(mirror, KV_MISMATCH,
                           "the position of the mirror of '%.*s' cannot be read; use the version "
                           "of kvctl that wrote it",
                           (int)prefix.size, (const char *)prefix.data);
    }
    if (mirror_has_ended(ret->facts.state)) {
        return true;
    }
    if (mirror_find_freeze(mirror, client, prefix, &freeze) && !freeze.is_mirrored) {
        ret->facts.state = MIRROR_THAWED;
    }
    return mirror->status == KV_OK;
}

bool mirror_load(struct mirror *mirror)
{
    mirror->position = (struct mirror_position){0};
    if (!mirror_fetch(mirror) || mirror->stored.size == 0) {
        return mirror->status == KV_OK;
    }
    return interpret(mirror, mirror->options.target, mirror->options.prefix,
                     kv_buffer_slice(&mirror->stored), &mirror->position);
}

bool mirror_visit(struct mirror *mirror, kv_client *client, mirror_visitor *each, void *context)
{
    kv_cursor cursor;
    const kv_result *page = NULL;
    struct mirror_position position;
    kv_cursor_init_prefix(&cursor, kv_read_client, client, KV_OP_SCAN,
                          kv_bytes_of(KV_MIRROR_KEY_PREFIX, KEY_FRONT_BYTES));
    while (mirror_next_page(mirror, &cursor, &page)) {
        for (uint32_t row = 0; row < kv_result_count(page) && mirror->status == KV_OK; row++) {
            const kv_slice key = mirror_slice(kv_result_key(page, row));
            const kv_slice value = mirror_slice(kv_result_value(page, row));
            const kv_slice prefix =
                kv_slice_of(key.data + KEY_FRONT_BYTES, key.size - KEY_FRONT_BYTES);
            if (interpret(mirror, client, prefix, value, &position)) {
                each(context, prefix, &position.facts);
            }
        }
    }
    (void)kv_cursor_finish(&cursor);
    return mirror->status == KV_OK;
}

kv_status mirror_list(struct mirror *mirror, mirror_visitor *each, void *context)
{
    (void)mirror_visit(mirror, mirror->options.target, each, context);
    return mirror->status;
}
