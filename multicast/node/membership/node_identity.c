/* SPDX-License-Identifier: Apache-2.0 */
/* node_identity: see the header. */
#include "multicast/node/membership/node_identity.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "multicast/base/decimal.h"
#include "multicast/file/file.h"
#include "multicast/log/log.h"
#include "multicast/wire/codec.h"

#define IDENTITY_FILE "IDENTITY"

/* A reader must know this version to read the file at all. New lines do not change it. */
#define IDENTITY_VERSION 1

/* This is the version of the checkpoint format (store_lmdb_head.c). */
#define IDENTITY_STATE_VERSION 1

#define IDENTITY_BYTES_MAX     (64 * 1024)

static const char checksum_name[] = "checksum: ";

void node_identity_of(const struct node_config *config, kv_node_id self, struct node_identity *ret)
{
    *ret = (struct node_identity){.cluster = wire_cluster_id(kv_slice_of_text(config->name)),
                                  .node = self,
                                  .log_version = LOG_FORMAT_VERSION,
                                  .state_version = IDENTITY_STATE_VERSION,
                                  .level.number = WIRE_LEVEL_BASE,
                                  .partitions = config->partitions};
    memcpy(ret->name, config->name, sizeof ret->name);
    memcpy(ret->groups, config->groups, config->group_count * sizeof ret->groups[0]);
}

/* ---- Writing ---- */

__attribute__((format(printf, 2, 3))) static void line(struct kv_buffer *ret, const char *format,
                                                       ...)
{
    char text[1024];
    va_list arguments;
    va_start(arguments, format);
    const int size = vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    kv_buffer_append(ret, text, (size_t)size);
}

/* List a group's nodes, as in "1 2 3". */
static void members_text(const struct wire_config *group, char *ret, size_t size)
{
    size_t used = 0;
    ret[0] = '\0';
    for (uint32_t i = 0; i < group->count && used < size; i++) {
        used += (size_t)snprintf(ret + used, size - used, "%s%u", i == 0 ? "" : " ",
                                 (unsigned)group->members[i].node.value);
    }
}

static void encode(const struct node_identity *identity, struct kv_buffer *ret)
{
    char members[KV_MEMBERS_MAX * 6 + 1];
    line(ret,
         "# What this data directory was made for. kvd has written it and needs it as it is.\n");
    line(ret, "version: %d\n", IDENTITY_VERSION);
    if (identity->name[0] != '\0') {
        line(ret, "cluster: %s\n", identity->name);
    }
    line(ret, "cluster-number: %016" PRIx64 "\n", identity->cluster.value);
    line(ret, "node: %u\n", (unsigned)identity->node.value);
    line(ret, "log-version: %u\ncheckpoint-version: %u\n", identity->log_version,
         identity->state_version);
    if (identity->level.number > WIRE_LEVEL_FIRST) {
        line(ret, "level: %u\ncluster-id: %016" PRIx64 "\n", (unsigned)identity->level.number,
             identity->level.epoch.value);
    }
    if (identity->restore.backup != 0) {
        line(ret, "backup: %016" PRIx64 "\nbackup-cut: %" PRIu64 "\nrestore-clock: %" PRIu64 "\n",
             identity->restore.backup, identity->restore.cut_us, identity->restore.clock_us);
    }
    if (identity->partitions > 0) {
        line(ret, "partitions: %u\n", identity->partitions);
    }
    for (uint32_t g = 0; g < KV_GROUPS_MAX; g++) {
        if (identity->groups[g].count > 0) {
            members_text(&identity->groups[g], members, sizeof members);
            line(ret, "group %u: %s\n", g, members);
        }
    }
    kv_buffer_append(ret, identity->others, strlen(identity->others));
    line(ret, "%s%016" PRIx64 "\n", checksum_name, (uint64_t)XXH3_64bits(ret->data, ret->size));
}

enum status node_identity_write(const char *directory, const struct node_identity *identity,
                                struct node_error *error)
{
    struct kv_buffer bytes = {0};
    struct file_path path;
    struct file_error failure = {{0}};
    encode(identity, &bytes);
    enum status status = file_path_join(&path, directory, IDENTITY_FILE, &failure);
    if (status == STATUS_OK) {
        status = file_replace(NULL, path.text, kv_buffer_slice(&bytes), &failure);
    }
    kv_buffer_close(&bytes);
    if (status != STATUS_OK) {
        snprintf(error->text, sizeof error->text, "%s", failure.text);
    }
    return status;
}

/* ---- Reading ---- */

static bool read_members(const char *value, struct wire_config *ret)
{
    *ret = (struct wire_config){.count = 0};
    while (*value != '\0') {
        uint64_t node = 0;
        if (!kv_decimal_take(&value, KV_NODES_MAX, &node) || node == 0 ||
            ret->count == KV_MEMBERS_MAX) {
            return false;
        }
        ret->members[ret->count++] =
            (struct wire_config_member){.node = {(uint16_t)node}, .voter = true};
        value += strspn(value, " ");
    }
    return ret->count > 0;
}

/* Parse a number up to `most`, with nothing after it. */
static bool read_number(const char *value, int base, uint64_t most, uint64_t *ret)
{
    char *end;
    *ret = strtoull(value, &end, base);
    return end != value && *end == '\0' && *ret <= most;
}

static bool keep_line(struct node_identity *ret, const char *name, const char *value)
{
    const size_t used = strlen(ret->others);
    const int size =
        snprintf(ret->others + used, sizeof ret->others - used, "%s: %s\n", name, value);
    return size >= 0 && (size_t)size < sizeof ret->others - used;
}

/* Parse one line. Return false if it is invalid. */
static bool read_fact(struct node_identity *ret, const char *name, const char *value)
{
    uint64_t number = 0;
    bool good = true;
    if (strcmp(name, "cluster") == 0) {
        good = strlen(value) < sizeof ret->name;
        snprintf(ret->name, sizeof ret->name, "%s", value);
    } else if (strcmp(name, "cluster-number") == 0) {
        good = read_number(value, 16, UINT64_MAX, &ret->cluster.value);
    } else if (strcmp(name, "cluster-id") == 0) {
        good = read_number(value, 16, UINT64_MAX, &ret->level.epoch.value);
    } else if (strcmp(name, "backup") == 0) {
        good = read_number(value, 16, UINT64_MAX, &ret->restore.backup);
    } else if (strcmp(name, "backup-cut") == 0) {
        good = read_number(value, 10, UINT64_MAX, &ret->restore.cut_us);
    } else if (strcmp(name, "restore-clock") == 0) {
        good = read_number(value, 10, UINT64_MAX, &ret->restore.clock_us);
    } else if (strcmp(name, "level") == 0) {
        good = read_number(value, 10, UINT16_MAX, &number);
        ret->level.number = (uint16_t)number;
    } else if (strcmp(name, "node") == 0) {
        good = read_number(value, 10, KV_NODES_MAX, &number);
        ret->node.value = (uint16_t)number;
    } else if (strcmp(name, "log-version") == 0) {
        good = read_number(value, 10, UINT32_MAX, &number);
        ret->log_version = (uint32_t)number;
    } else if (strcmp(name, "checkpoint-version") == 0) {
        good = read_number(value, 10, UINT32_MAX, &number);
        ret->state_version = (uint32_t)number;
    } else if (strcmp(name, "partitions") == 0) {
        good = read_number(value, 10, KV_GROUPS_MAX - 1, &number);
        ret->partitions = (uint32_t)number;
    } else if (strncmp(name, "group ", 6) == 0 && read_number(name + 6, 10, UINT64_MAX, &number)) {
        good = number < KV_GROUPS_MAX && read_members(value, &ret->groups[number]);
    } else {
        good = keep_line(ret, name, value);
    }
    return good;
}

/* Parse the text, which is modified. Return the version of the file, or 0 if it is invalid. */
static uint64_t read_facts(char *text, struct node_identity *ret)
{
    uint64_t version = 0;
    char *rest = NULL;
    for (char *fact = strtok_r(text, "\n", &rest); fact != NULL;
         fact = strtok_r(NULL, "\n", &rest)) {
        char *value = strstr(fact, ": ");
        if (fact[0] == '#') {
            continue;
        }
        if (value == NULL) {
            return 0;
        }
        *value = '\0';
        value += 2;
        if (strcmp(fact, "version") == 0) {
            if (!read_number(value, 10, UINT32_MAX, &version) || version != IDENTITY_VERSION) {
                return version; /* the lines that follow may mean anything */
            }
        } else if (!read_fact(ret, fact, value)) {
            return 0;
        }
    }
    return version;
}

/* Cut the text off where its checksum begins. Return false if the checksum does not match. */
static bool cut_checksum(struct kv_buffer *bytes)
{
    const size_t size = strlen(checksum_name) + 16 + 1;
    char wanted[64];
    if (bytes->size < size) {
        return false;
    }
    const size_t facts = bytes->size - size;
    snprintf(wanted, sizeof wanted, "%s%016" PRIx64 "\n", checksum_name,
             (uint64_t)XXH3_64bits(bytes->data, facts));
    const bool good =
        memcmp(bytes->data + facts, wanted, size) == 0 && memchr(bytes->data, '\0', facts) == NULL;
    bytes->data[facts] = '\0';
    return good;
}

static enum status check_versions(const char *path, uint64_t version,
                                  const struct node_identity *identity, struct node_error *error)
{
    const struct {
        const char *what;
        uint64_t has, knows;
    } forms[] = {{"this file", version, IDENTITY_VERSION},
                 {"the feature level", identity->level.number, WIRE_VERSION},
                 {"the log", identity->log_version, LOG_FORMAT_VERSION},
                 {"the checkpoint format", identity->state_version, IDENTITY_STATE_VERSION}};
    for (size_t i = 0; i < sizeof forms / sizeof forms[0]; i++) {
        if (forms[i].has > forms[i].knows) {
            snprintf(error->text, sizeof error->text,
                     "%.300s: %s of this directory has version %" PRIu64 ", but this program "
                     "supports up to %" PRIu64 "; nothing was changed; start the node with the "
                     "newer kvd that wrote it",
                     path, forms[i].what, forms[i].has, forms[i].knows);
            return STATUS_VERSION;
        }
    }
    return STATUS_OK;
}

enum status node_identity_read(const char *directory, struct node_identity *ret,
                               struct node_error *error)
{
    struct kv_buffer bytes = {0};
    struct file_path path;
    struct file_error failure = {{0}};
    *ret = (struct node_identity){.partitions = 0};
    enum status status = file_path_join(&path, directory, IDENTITY_FILE, &failure);
    if (status == STATUS_OK) {
        status = file_load(NULL, path.text, IDENTITY_BYTES_MAX, &bytes, &failure);
    }
    if (status != STATUS_OK) {
        snprintf(error->text, sizeof error->text, "%s", failure.text);
        kv_buffer_close(&bytes);
        return status;
    }
    const uint64_t version = cut_checksum(&bytes) ? read_facts((char *)bytes.data, ret) : 0;
    kv_buffer_close(&bytes);
    if (version == 0) {
        snprintf(
            error->text, sizeof error->text,
            "%.300s: damaged; nothing was changed; move the file elsewhere, and the next start "
            "recreates it from the log and the checkpoints",
            path.text);
        return STATUS_CORRUPT;
    }
    return check_versions(path.text, version, ret, error);
}

/* ---- Comparing ---- */

static enum status refuse(const char *directory, const struct node_identity *identity,
                          kv_node_id self, const struct node_config *config,
                          struct node_error *error)
{
    char number[32];
    snprintf(number, sizeof number, "number %016" PRIx64, identity->cluster.value);
    snprintf(error->text, sizeof error->text,
             "%.200s: this is the data directory of node %u of cluster %s, not of node %u of "
             "cluster %s; nothing was changed; check that --config, --node and --dir belong "
             "together, or use an empty directory",
             directory, (unsigned)identity->node.value,
             identity->name[0] == '\0' ? number : identity->name, (unsigned)self.value,
             config->name);
    return STATUS_FOREIGN;
}

static bool same_members(const struct wire_config *a, const struct wire_config *b)
{
    bool same = a->count == b->count;
    for (uint32_t i = 0; same && i < a->count; i++) {
        bool found = false;
        for (uint32_t j = 0; j < b->count; j++) {
            found = found || kv_node_equal(a->members[i].node, b->members[j].node);
        }
        same = found;
    }
    return same;
}

enum status node_identity_settle(const char *directory, const struct node_identity *identity,
                                 kv_node_id self, struct node_config *config,
                                 void (*report)(const char *line, void *context),
                                 void *report_context, struct node_error *error)
{
    char text[NODE_ERROR_BYTES], has[KV_MEMBERS_MAX * 6 + 1], says[KV_MEMBERS_MAX * 6 + 1];
    if (identity->cluster.value != wire_cluster_id(kv_slice_of_text(config->name)).value ||
        !kv_node_equal(identity->node, self)) {
        return refuse(directory, identity, self, config, error);
    }
    if (identity->partitions != 0 && identity->partitions != config->partitions) {
        snprintf(text, sizeof text,
                 "%.300s was created with %u partitions, but the cluster file says %u; using "
                 "%u, because the file cannot change it; correct the cluster file",
                 directory, identity->partitions, config->partitions, identity->partitions);
        report(text, report_context);
        config->partitions = identity->partitions;
        config->group_count = identity->partitions + 1;
        /* This fills in the groups that are missing. */
        node_config_spread(config, NODE_CONFIG_MEMBERS_DEFAULT);
    }
    for (uint32_t g = 0; g < config->group_count; g++) {
        if (identity->groups[g].count == 0 ||
            same_members(&identity->groups[g], &config->groups[g])) {
            continue;
        }
        members_text(&identity->groups[g], has, sizeof has);
        members_text(&config->groups[g], says, sizeof says);
        snprintf(text, sizeof text,
                 "%.300s was created with replicas on nodes %s for group %u, but the cluster "
                 "file says %s; using %s; correct the cluster file",
                 directory, has, g, says, has);
        report(text, report_context);
        config->groups[g] = identity->groups[g];
    }
    return STATUS_OK;
}
