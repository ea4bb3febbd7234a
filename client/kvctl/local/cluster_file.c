/* SPDX-License-Identifier: Apache-2.0 */
/* cluster_file: placing groups and writing YAML. */
#include "client/kvctl/local/cluster_file.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "multicast/file/file_reader.h"

static const char made_line[] = "# Made by kvctl cluster start.";

static void write_group(const struct wire_config *group, uint32_t id, FILE *stream)
{
    fprintf(stream, "  - id: %u\n    members: [", id);
    for (uint32_t i = 0; i < group->count; i++) {
        fprintf(stream, "%s%u", i == 0 ? "" : ", ", (unsigned)group->members[i].node.value);
    }
    fprintf(stream, "]\n");
}

void kvctl_cluster_file_print(const struct node_config *config, bool write_groups, FILE *stream)
{
    fprintf(stream, "cluster: %s\npartitions: %u\nnodes:\n", config->name, config->partitions);
    for (uint32_t i = 0; i < config->node_count; i++) {
        fprintf(stream, "  - id: %u\n    endpoint: %s\n", (unsigned)config->nodes[i].node.value,
                config->nodes[i].endpoint);
        if (config->nodes[i].listen[0] != '\0') {
            fprintf(stream, "    listen: \"%s\"\n", config->nodes[i].listen);
        }
        if (config->nodes[i].zone[0] != '\0') {
            fprintf(stream, "    zone: \"%s\"\n", config->nodes[i].zone);
        }
        if (config->nodes[i].machine[0] != '\0') {
            fprintf(stream, "    machine: \"%s\"\n", config->nodes[i].machine);
        }
    }
    if (config->security != NODE_SECURITY_UNSAID) {
        fprintf(stream, "security: %s\n", node_security_name(config->security));
    }
    if (write_groups) {
        fprintf(stream, "groups:\n");
        for (uint32_t g = 0; g < config->group_count; g++) {
            write_group(&config->groups[g], g, stream);
        }
    }
}

bool kvctl_cluster_file_write(const struct node_config *config, bool write_groups, const char *path,
                              char *error, size_t error_size)
{
    char *text = NULL;
    size_t size = 0;
    struct file_error failure = {"no memory for the cluster file"};
    FILE *stream = open_memstream(&text, &size);
    bool written = stream != NULL;
    if (written) {
        fprintf(stream, "%s kvd and kvctl read it.\n", made_line);
        kvctl_cluster_file_print(config, write_groups, stream);
        written = fclose(stream) == 0 &&
                  file_publish(path, kv_slice_of(text, size), &failure) == STATUS_OK;
    }
    free(text);
    if (!written) {
        snprintf(error, error_size, "%s", failure.text);
    }
    return written;
}

bool kvctl_cluster_file_is_made(const char *path)
{
    struct file_reader *reader = NULL;
    char first[sizeof(made_line) - 1];
    const bool made = file_reader_new(path, 0, UINT64_MAX, &reader, NULL) == STATUS_OK &&
                      file_reader_get(reader, first, sizeof(first)) &&
                      memcmp(first, made_line, sizeof(first)) == 0;
    file_reader_destroy(&reader);
    return made;
}

void kvctl_cluster_file_place(struct node_config *config, uint32_t replicas)
{
    config->group_count = config->partitions + 1;
    memset(config->groups, 0, sizeof config->groups);
    node_config_spread(config, replicas > KV_MEMBERS_MAX ? KV_MEMBERS_MAX : replicas);
}
