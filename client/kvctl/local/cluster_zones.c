/* SPDX-License-Identifier: Apache-2.0 */
/* cluster_zones: the zones of a local cluster, and the simulated delays between them.
 *
 * The cluster's file `delays` keeps the text of --delay. From it each node gets a file `links`, in
 * the form of $KV_LINK_FAULTS (docs/internals/transports.md). A node delays its frames to a peer by
 * half of the round trip, and its answers to clients by all of it, because clients delay
 * nothing. */
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "client/kvctl/local/cluster.h"
#include "multicast/file/file.h"

/* These limit the text of --delay, and each of its items: two zones and a time. */
#define DELAYS_BYTES_MAX 4096
#define ITEM_BYTES       (2 * (WIRE_MACHINE_BYTES_MAX + 1) + 32)

/* With longer round trips, elections would not finish in the default timeout. */
#define DELAY_MS_MAX 500

/* Take the text up to the next comma. False: there is no more. */
static bool take_item(const char **list, char ret[ITEM_BYTES])
{
    if (*list == NULL) {
        return false;
    }
    const char *first = *list + strspn(*list, " ");
    const char *comma = strchr(first, ',');
    size_t size = comma == NULL ? strlen(first) : (size_t)(comma - first);
    while (size > 0 && first[size - 1] == ' ') {
        size--;
    }
    (void)snprintf(ret, ITEM_BYTES, "%.*s", size < ITEM_BYTES ? (int)size : ITEM_BYTES - 1, first);
    *list = comma == NULL ? NULL : comma + 1;
    return true;
}

static bool has_zone(const struct node_config *file, const char *zone)
{
    bool has = false;
    for (uint32_t i = 0; i < file->node_count; i++) {
        has = has || strcmp(file->nodes[i].zone, zone) == 0;
    }
    return has;
}

/* "TIME", for which both zones are NULL, or "A:B=TIME". The zones point into the item. */
struct delay {
    const char *zones[2];
    uint64_t ms;
};

static bool read_delay(char *item, struct delay *ret)
{
    char *colon = strchr(item, ':');
    char *equals = strchr(item, '=');
    const char *time = item;
    *ret = (struct delay){0};
    if (colon != NULL && equals != NULL && colon < equals) {
        *colon = '\0';
        *equals = '\0';
        *ret = (struct delay){.zones = {item, colon + 1}};
        time = equals + 1;
    }
    return format_time_parse(time, &ret->ms) && ret->ms <= DELAY_MS_MAX;
}

static uint64_t round_trip_ms(const char *delays, const char *a, const char *b)
{
    char item[ITEM_BYTES];
    struct delay delay;
    uint64_t otherwise_ms = 0;
    if (strcmp(a, b) == 0) {
        return 0;
    }
    while (take_item(&delays, item) && read_delay(item, &delay)) {
        if (delay.zones[0] == NULL) {
            otherwise_ms = delay.ms;
        } else if ((strcmp(delay.zones[0], a) == 0 && strcmp(delay.zones[1], b) == 0) ||
                   (strcmp(delay.zones[0], b) == 0 && strcmp(delay.zones[1], a) == 0)) {
            return delay.ms;
        }
    }
    return otherwise_ms;
}

static enum kvctl_exit check_delays(const struct kvctl_cluster *cluster)
{
    const struct kvctl_options *options = cluster->options;
    char item[ITEM_BYTES];
    struct delay delay;
    if (options->delay == NULL) {
        return KVCTL_EXIT_OK;
    }
    for (const char *rest = options->delay; take_item(&rest, item);) {
        if (!read_delay(item, &delay) || strlen(options->delay) > DELAYS_BYTES_MAX) {
            return kvctl_fail(options, KVCTL_EXIT_USAGE,
                              "--delay takes round trips of 1ms to %dms, such as 30ms or "
                              "eu:us=70ms,30ms, not '%.200s'",
                              DELAY_MS_MAX, options->delay);
        }
        for (size_t i = 0; i < 2 && delay.zones[0] != NULL; i++) {
            if (!has_zone(&cluster->file, delay.zones[i])) {
                return kvctl_fail(options, KVCTL_EXIT_USAGE,
                                  "--delay names '%s', which is not in --zones", delay.zones[i]);
            }
        }
    }
    return KVCTL_EXIT_OK;
}

enum kvctl_exit kvctl_cluster_choose_zones(struct kvctl_cluster *cluster)
{
    const struct kvctl_options *options = cluster->options;
    struct node_config *file = &cluster->file;
    char zone[ITEM_BYTES];
    uint32_t count = 0;
    if (options->zones == NULL && options->delay != NULL) {
        return kvctl_fail(
            options, KVCTL_EXIT_USAGE,
            "--delay is the round trip between zones; name them, as in --zones a,b,c");
    }
    for (const char *rest = options->zones; take_item(&rest, zone); count++) {
        if (!wire_is_zone(zone)) {
            return kvctl_fail(options, KVCTL_EXIT_USAGE,
                              "--zones: '%s' is not a zone name; use " WIRE_ZONE_FORM, zone);
        }
        if (count == (options->nodes == 0 ? KV_NODES_MAX : options->nodes)) {
            return kvctl_fail(options, KVCTL_EXIT_USAGE,
                              "--zones names more zones than there are nodes; raise --nodes");
        }
        memcpy(file->nodes[count].zone, zone, strlen(zone) + 1);
    }
    file->node_count = count > file->node_count ? count : file->node_count;
    for (uint32_t i = count; i < file->node_count && count > 0; i++) {
        memcpy(file->nodes[i].zone, file->nodes[i % count].zone, sizeof file->nodes[i].zone);
    }
    return check_delays(cluster);
}

bool kvctl_cluster_has_given_zones(const struct kvctl_cluster *cluster)
{
    const struct kvctl_options *options = cluster->options;
    char zone[ITEM_BYTES];
    uint32_t count = 0;
    for (const char *rest = options->zones; take_item(&rest, zone); count++) {
        if (count == cluster->file.node_count ||
            strcmp(cluster->file.nodes[count].zone, zone) != 0) {
            return false;
        }
    }
    struct file_path path;
    struct kv_buffer stored = {0};
    const bool has =
        options->delay == NULL ||
        (file_path_join(&path, cluster->local.directory, KVCTL_DELAYS_NAME, NULL) == STATUS_OK &&
         file_load(NULL, path.text, DELAYS_BYTES_MAX, &stored, NULL) == STATUS_OK &&
         kv_slice_equal(kv_buffer_slice(&stored), kv_slice_of_text(options->delay)));
    kv_buffer_close(&stored);
    return has;
}

static void add_line(struct kv_buffer *text, const char *peer, uint64_t delay_us)
{
    char line[sizeof "clients delay_us=18446744073709551615\n"];
    if (delay_us > 0) {
        const int size =
            snprintf(line, sizeof line, "%s delay_us=%llu\n", peer, (unsigned long long)delay_us);
        kv_buffer_append(text, line, (size_t)size);
    }
}

static enum status write_links(const struct kvctl_cluster *cluster, const char *delays,
                               const struct node_config_node *node, struct file_error *error)
{
    const struct node_config *file = &cluster->file;
    struct kv_buffer text = {0};
    add_line(&text, "clients", 1000 * round_trip_ms(delays, node->zone, file->nodes[0].zone));
    for (uint32_t i = 0; i < file->node_count; i++) {
        char peer[sizeof "65535"];
        (void)snprintf(peer, sizeof peer, "%u", (unsigned)file->nodes[i].node.value);
        add_line(&text, peer, 500 * round_trip_ms(delays, node->zone, file->nodes[i].zone));
    }
    enum status status =
        file_create_directory(kvctl_node_path(&cluster->local, node->node.value, ""), 0755, error);
    if (status == STATUS_OK) {
        status = file_publish(kvctl_node_path(&cluster->local, node->node.value, KVCTL_LINKS_NAME),
                              kv_buffer_slice(&text), error);
    }
    kv_buffer_close(&text);
    return status;
}

enum kvctl_exit kvctl_cluster_write_delays(const struct kvctl_cluster *cluster, const char *delays)
{
    struct file_path path;
    struct file_error error = {""};
    struct kv_buffer stored = {0};
    enum status status = file_path_join(&path, cluster->local.directory, KVCTL_DELAYS_NAME, &error);
    if (status == STATUS_OK && delays != NULL) {
        status = file_publish(path.text, kv_slice_of_text(delays), &error);
    } else if (status == STATUS_OK &&
               file_load(NULL, path.text, DELAYS_BYTES_MAX, &stored, NULL) == STATUS_OK) {
        kv_buffer_append(&stored, "", 1);
        delays = (const char *)stored.data;
    }
    for (uint32_t i = 0; delays != NULL && i < cluster->file.node_count && status == STATUS_OK;
         i++) {
        status = write_links(cluster, delays, &cluster->file.nodes[i], &error);
    }
    kv_buffer_close(&stored);
    return status == STATUS_OK ? KVCTL_EXIT_OK
                               : kvctl_fail(cluster->options, KVCTL_EXIT_FAILURE, "%s: %s",
                                            cluster->command->name, error.text);
}
