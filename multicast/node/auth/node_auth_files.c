/* SPDX-License-Identifier: Apache-2.0 */
/* node_auth_files: the small files in which a node keeps its users, its Lua programs, its audit log
 * and whether it requires TLS. Each ends with a checksum. */
#include <string.h>
#include <xxhash.h>

#include "multicast/node/auth/auth_internal.h"

bool node_auth_load(const struct node *node, const char *name, struct kv_buffer *ret)
{
    struct file_path path;
    XXH64_canonical_t sum;
    if (file_path_join(&path, node->settings.directory, name, NULL) != STATUS_OK ||
        file_load(NULL, path.text, KV_VALUE_BYTES_MAX + sizeof sum, ret, NULL) != STATUS_OK ||
        ret->size < sizeof sum) {
        return false;
    }
    ret->size -= sizeof sum;
    memcpy(&sum, ret->data + ret->size, sizeof sum);
    return XXH64_hashFromCanonical(&sum) == XXH3_64bits(ret->data, ret->size);
}

bool node_auth_save(const struct node *node, const char *name, kv_slice bytes)
{
    struct file_path path;
    struct kv_buffer whole = {0};
    XXH64_canonical_t sum;
    XXH64_canonicalFromHash(&sum, XXH3_64bits(bytes.data, bytes.size));
    kv_buffer_append(&whole, bytes.data, bytes.size);
    kv_buffer_append(&whole, &sum, sizeof sum);
    const bool saved = file_path_join(&path, node->settings.directory, name, NULL) == STATUS_OK &&
                       file_replace(NULL, path.text, kv_buffer_slice(&whole), NULL) == STATUS_OK;
    kv_buffer_close(&whole);
    return saved;
}
