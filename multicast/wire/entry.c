/* SPDX-License-Identifier: Apache-2.0 */
/* entry: the life of a log entry, from one reference to none. */
#include "multicast/wire/entry.h"

#include <string.h>

#include "multicast/base/assert.h"

struct wire_entry *wire_entry_new(enum wire_entry_kind kind, kv_slice body)
{
    KV_ASSERT(body.size <= KV_BODY_BYTES_MAX);
    struct wire_entry *entry = kv_alloc(sizeof *entry + body.size);
    memset(entry, 0, sizeof *entry);
    entry->references = 1;
    entry->kind = kind;
    entry->body_size = (uint32_t)body.size;
    if (body.size > 0) {
        memcpy(entry->body, body.data, body.size);
    }
    return entry;
}

struct wire_entry *wire_entry_keep(struct wire_entry *entry)
{
    KV_ASSERT(entry->references > 0 && entry->references < UINT32_MAX);
    entry->references++;
    return entry;
}

void wire_entry_drop(struct wire_entry **entry)
{
    struct wire_entry *dropped = *entry;
    *entry = NULL;
    if (dropped == NULL) {
        return;
    }
    KV_ASSERT(dropped->references > 0);
    dropped->references--;
    if (dropped->references == 0) {
        kv_free(dropped);
    }
}

const char *wire_entry_kind_name(enum wire_entry_kind kind)
{
    switch (kind) {
#define X(name, number, purpose)                                                                   \
    case WIRE_ENTRY_##name:                                                                        \
        return #name;
        WIRE_ENTRY_MAP(X)
#undef X
    }
    return "UNKNOWN";
}

const struct wire_config_member *wire_config_find(const struct wire_config *config, kv_node_id node)
{
    for (uint32_t i = 0; i < config->count; i++) {
        if (kv_node_equal(config->members[i].node, node)) {
            return &config->members[i];
        }
    }
    return NULL;
}

uint32_t wire_config_voters(const struct wire_config *config)
{
    uint32_t voters = 0;
    for (uint32_t i = 0; i < config->count; i++) {
        voters += config->members[i].voter;
    }
    return voters;
}

void wire_config_remove(struct wire_config *config, kv_node_id node)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < config->count; i++) {
        if (!kv_node_equal(config->members[i].node, node)) {
            config->members[kept++] = config->members[i];
        }
    }
    config->count = kept;
}

bool wire_config_alike(const struct wire_config *a, const struct wire_config *b)
{
    bool equal = a->count == b->count;
    for (uint32_t i = 0; equal && i < a->count; i++) {
        const struct wire_config_member *other = wire_config_find(b, a->members[i].node);
        equal = other != NULL && other->voter == a->members[i].voter;
    }
    return equal;
}
