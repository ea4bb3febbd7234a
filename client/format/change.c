/* SPDX-License-Identifier: Apache-2.0 */
/* change: see the header. */
#include "client/format/change.h"

#include <stdio.h>

#include "client/format/parse.h"

bool format_positions_parse(const char *text, kv_watch_position *ret, uint32_t *ret_count)
{
    *ret_count = 0;
    while (*text != '\0') {
        char group[24], index[24];
        int size = 0;
        uint64_t numbers[2];
        if (*ret_count == KV_GROUPS_MAX ||
            sscanf(text, "%23[0-9]:%23[0-9]%n", group, index, &size) != 2 ||
            !format_number_parse(group, KV_GROUPS_MAX - 1, &numbers[0]) || numbers[0] == 0 ||
            !format_number_parse(index, UINT64_MAX, &numbers[1])) {
            return false;
        }
        ret[(*ret_count)++] = (kv_watch_position){(uint32_t)numbers[0], numbers[1]};
        text += size;
        if (*text == ',' && text[1] != '\0') {
            text++;
        } else if (*text != '\0') {
            return false;
        }
    }
    return *ret_count > 0;
}

json_t *format_event_json(const char *event)
{
    json_t *json = json_object();
    json_object_set_new(json, "schema", json_integer(KVCTL_JSON_SCHEMA));
    json_object_set_new(json, "event", json_string(event));
    return json;
}

json_t *format_position_list_json(const kv_watch_position *positions, uint32_t count)
{
    struct kv_buffer text = {0};
    for (uint32_t i = 0; i < count; i++) {
        char position[64];
        const int size = snprintf(position, sizeof position, "%s%u:%llu", i == 0 ? "" : ",",
                                  positions[i].group, (unsigned long long)positions[i].index);
        kv_buffer_append(&text, position, (size_t)size);
    }
    kv_buffer_append(&text, "", 1);
    json_t *json = json_string((const char *)text.data);
    kv_buffer_close(&text);
    return json;
}

/* The form that If-Match and the guard `version` take. */
static json_t *etag_json(uint64_t version, uint32_t group)
{
    return format_text_json("%016llx%04x", (unsigned long long)version, group);
}

json_t *format_change_json(enum kvctl_encoding encoding, const kv_change *change)
{
    const bool gap = change->kind == KV_CHANGE_GAP;
    const char *name = change->kind == KV_CHANGE_PUT ? "put" : "deleted";
    json_t *json = format_event_json(gap ? "gap" : name);
    json_object_set_new(json, "group", json_integer(change->group));
    json_object_set_new(json, "index", json_integer((json_int_t)change->index));
    if (gap) {
        json_object_set_new(json, "first", json_integer((json_int_t)change->first));
    } else {
        json_object_set_new(json, "key", format_bytes_json(encoding, change->key));
        json_object_set_new(json, "version", json_integer((json_int_t)change->version));
        json_object_set_new(json, "version_group", json_integer(change->version_group));
    }
    if (change->kind == KV_CHANGE_PUT) {
        json_object_set_new(json, "value", format_bytes_json(encoding, change->value));
        json_object_set_new(json, "etag", etag_json(change->version, change->version_group));
    }
    return json;
}

void format_add_details(json_t *json, enum kvctl_encoding encoding, bool is_deletion,
                        const kv_change_details *details, bool previous)
{
    if (is_deletion) {
        json_object_set_new(json, "expired", json_boolean(details->expired));
    }
    if (previous) {
        json_object_set_new(json, "previous",
                            !details->existed
                                ? json_null()
                                : json_pack("{so sI si}", "value",
                                            format_bytes_json(encoding, details->previous),
                                            "version", (json_int_t)details->previous_version,
                                            "version_group", (int)details->previous_version_group));
    }
}

json_t *format_commit_json(const kv_commit *commit)
{
    json_t *json = format_event_json("transaction");
    json_object_set_new(json, "version", json_integer((json_int_t)commit->version));
    json_object_set_new(json, "version_group", json_integer(commit->version_group));
    json_object_set_new(json, "etag", etag_json(commit->version, commit->version_group));
    json_object_set_new(json, "changes", json_array());
    return json;
}

static json_t *bound_json(enum kvctl_encoding encoding, kv_bytes bound)
{
    return bound.size == 0 ? json_null() : format_bytes_json(encoding, bound);
}

json_t *format_commit_change_json(enum kvctl_encoding encoding, const kv_commit_change *change,
                                  bool previous)
{
    if (change->kind == KV_COMMIT_DELETED_RANGE) {
        return json_pack("{ss so so}", "event", "deleted_range", "from",
                         format_bytes_json(encoding, change->key), "to",
                         bound_json(encoding, change->to));
    }
    const bool puts = change->kind == KV_COMMIT_PUT;
    json_t *json = json_pack("{ss so}", "event", puts ? "put" : "deleted", "key",
                             format_bytes_json(encoding, change->key));
    if (puts) {
        json_object_set_new(json, "value", format_bytes_json(encoding, change->value));
    }
    format_add_details(json, encoding, !puts, &change->details, previous);
    return json;
}
