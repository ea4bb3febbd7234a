/* SPDX-License-Identifier: Apache-2.0 */
/* config_yaml: loads a libyaml document and walks its nodes, for cluster files and service files.
 * All results are borrowed from the document. The callers word their own errors. */
#ifndef KV_CONFIG_YAML_H
#define KV_CONFIG_YAML_H

#include <stdint.h>
#include <string.h>
#include <yaml.h>

#include "multicast/base/bytes.h"

struct config_yaml_error {
    size_t line; /* from 1 */
    char text[192];
};

/* Parse the only YAML document of a text, of modest depth and size; the caller deletes *ret.
 *
 * *warning is always set, with line 0 for none. It names what is probably not read as its author
 * meant it. Callers print it even if they fail, because it may be the cause. */
bool config_yaml_load(kv_slice text, yaml_document_t *ret, struct config_yaml_error *error,
                      struct config_yaml_error *warning);

/* "" if it is a list or a mapping. */
static inline const char *config_yaml_text(const yaml_node_t *node)
{
    return node->type == YAML_SCALAR_NODE ? (const char *)node->data.scalar.value : "";
}

/* The place of a node's text among `words`, or that of the NULL that ends them. */
static inline uint32_t config_yaml_word(const yaml_node_t *node, const char *const *words)
{
    uint32_t i = 0;
    while (words[i] != NULL && strcmp(words[i], config_yaml_text(node)) != 0) {
        i++;
    }
    return i;
}

/* Item i of a list; NULL after its end, or if it is no list. */
static inline const yaml_node_t *config_yaml_item(yaml_document_t *document,
                                                  const yaml_node_t *list, ptrdiff_t i)
{
    return list->type == YAML_SEQUENCE_NODE &&
                   i < list->data.sequence.items.top - list->data.sequence.items.start
               ? yaml_document_get_node(document, list->data.sequence.items.start[i])
               : NULL;
}

/* Puts each value of a mapping into `values`, which are NULL before, at the place of its key.
 * Returns the first key that is unknown or repeated, or NULL. */
static inline const yaml_node_t *config_yaml_map(yaml_document_t *document, const yaml_node_t *map,
                                                 const char *const *keys,
                                                 const yaml_node_t **values)
{
    for (const yaml_node_pair_t *pair = map->data.mapping.pairs.start;
         pair < map->data.mapping.pairs.top; pair++) {
        const yaml_node_t *key = yaml_document_get_node(document, pair->key);
        const uint32_t i = config_yaml_word(key, keys);
        if (keys[i] == NULL || values[i] != NULL) {
            return key;
        }
        values[i] = yaml_document_get_node(document, pair->value);
    }
    return NULL;
}

#endif
