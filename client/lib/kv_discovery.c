/* SPDX-License-Identifier: Apache-2.0 */
/* kv_discovery: see the header. */
#include "client/lib/kv_discovery.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/lib/admin/kv_inspect.h"
#include "client/lib/kv_internal.h"
#include "client/lib/kv_partitions.h"

/* Age at which the map is asked for again: less than it takes to replace two nodes. */
#define MAP_AGE_US ((uint64_t)500 * 1000)

/* Silence before a search, and between two searches. The core tries three nodes in this time. */
#define MAP_SEARCH_US ((uint64_t)1000 * 1000)

/* Longest wait for a fresh map when an older one is at hand: time for one search. */
#define MAP_REFRESH_US (MAP_SEARCH_US + MAP_AGE_US)

/* After a blank map, other nodes have this long to send a better one, if they are near. */
#define BLANK_WAIT_US ((uint64_t)200 * 1000)

/* A line of the cluster file is read in one piece up to this size. One line may list all nodes. */
#define LINE_BYTES_MAX 8192

/* True: one of them was new to the client. */
static bool add_addresses(kv_client *client, const struct kv_addresses *addresses)
{
    bool news = false;
    for (uint32_t i = 0; i < addresses->count; i++) {
        news = client_add_endpoint(client->core, kv_slice_of_text(addresses->texts[i])) || news;
    }
    return news;
}

/* ---- The cluster file ---- */

static FILE *open_cluster_file(const kv_client *client)
{
    char inside[PATH_MAX + sizeof "/cluster.yaml"];
    const char *path = client->keys.cluster_path;
    /* A default may be another cluster of the same name; only the id tells them apart. */
    if (path[0] == '\0' && client_level(client->core).epoch.value != 0) {
        path = client->keys.default_paths[0];
        path = path[0] == '\0' ? client->keys.default_paths[1] : path;
    }
    if (path[0] == '\0') {
        return NULL;
    }
    (void)snprintf(inside, sizeof inside, "%s/cluster.yaml", path);
    const char *name = access(inside, F_OK) == 0 ? inside : path;
    struct stat about; /* opening a pipe would block */
    return stat(name, &about) == 0 && S_ISREG(about.st_mode) ? fopen(name, "re") : NULL;
}

/* The library has no YAML parser. It takes each address after the word "endpoint", outside of
 * comments, which covers the block, flow and quoted styles. Of many nodes the last ones count. */
static void read_cluster_file(const kv_client *client, struct kv_addresses *ret)
{
    static const char separators[] = " \t\r\n\"',{}";
    char line[LINE_BYTES_MAX];
    char endpoint[WIRE_ENDPOINT_BYTES_MAX];
    uint32_t found = 0;
    bool expected = false;
    FILE *file = open_cluster_file(client);
    while (file != NULL && fgets(line, sizeof line, file) != NULL) {
        char *rest = NULL;
        for (const char *word = strtok_r(line, separators, &rest); word != NULL && word[0] != '#';
             word = strtok_r(NULL, separators, &rest)) {
            if (expected && kv_read_endpoint(word, strlen(word), endpoint)) {
                memcpy(ret->texts[found++ % CLIENT_ENDPOINTS_SPARE], endpoint, sizeof endpoint);
            }
            expected = strcmp(word, "endpoint:") == 0 || strcmp(word, "endpoint") == 0 ||
                       (expected && strcmp(word, ":") == 0);
        }
    }
    ret->count = found < CLIENT_ENDPOINTS_SPARE ? found : CLIENT_ENDPOINTS_SPARE;
    if (file != NULL) {
        (void)fclose(file);
    }
}

/* ---- Asking ---- */

static void ask(kv_client *client)
{
    client_ask_map(client->core, 0);
    client->discovery.asking = true;
    client->discovery.due = kv_instant_add(kv_now(), MAP_SEARCH_US);
}

static bool is_blank(const kv_client *client)
{
    const struct wire_welcome *welcome = &client->message_in.as.welcome;
    bool blank = client->reader.epoch.value == 0;
    for (uint32_t i = 0; i < welcome->group_count && blank; i++) {
        blank = welcome->groups[i].leader.value == 0;
    }
    return blank;
}

static void greet_peers_of_blank(kv_client *client)
{
    const struct wire_welcome *welcome = &client->message_in.as.welcome;
    struct kv_discovery *discovery = &client->discovery;
    for (uint32_t i = 0; i < welcome->node_count && i < CLIENT_ENDPOINTS_SPARE; i++) {
        const kv_slice endpoint = welcome->nodes[i].endpoint;
        if (endpoint.size > 0 && endpoint.size <= WIRE_ENDPOINT_BYTES_MAX) {
            (void)client_add_endpoint(client->core, endpoint);
        }
    }
    client_search(client->core);
    discovery->blank_cluster = client->reader.cluster;
    discovery->blank_node = client->message_in.from;
    discovery->blank_at = kv_instant_add(kv_now(), kv_patience_us(client, BLANK_WAIT_US));
    discovery->due = discovery->blank_at;
    discovery->asking = true;
}

bool kv_discovery_drops_welcome(kv_client *client)
{
    struct kv_discovery *discovery = &client->discovery;
    if (kv_node_equal(client->message_in.from, discovery->blank_node) && !is_blank(client)) {
        discovery->blank_node = KV_NODE_NONE;
    }
    if (client_partitions(client->core) > 0) {
        return is_blank(client) && client_level(client->core).epoch.value != 0;
    }
    if (discovery->blank_at.us == 0) {
        const bool has_peers = client->message_in.as.welcome.node_count > 1;
        if (has_peers && is_blank(client)) {
            greet_peers_of_blank(client);
        }
        return discovery->blank_at.us != 0;
    }
    /* An address in an outdated cluster file may belong to another cluster by now. */
    return client->reader.cluster.value != discovery->blank_cluster.value ||
           (is_blank(client) && !kv_instant_reached(discovery->blank_at, kv_now()));
}

void kv_discovery_on_welcome(kv_client *client)
{
    if (client->sealed == NULL && client->discovery.welcomes != client_welcomes(client->core)) {
        client->discovery.is_blank =
            is_blank(client) && client_level(client->core).epoch.value == 0;
        client->discovery.welcomes = client_welcomes(client->core);
        client->discovery.asking = false;
        client->discovery.due = kv_instant_add(kv_now(), MAP_AGE_US);
        client->discovery.old_at = kv_instant_add(client->discovery.due, MAP_AGE_US);
    }
}

void kv_discovery_on_due(kv_client *client)
{
    if (client->sealed != NULL) {
        client->discovery.due = KV_INSTANT_NEVER; /* A BFT client tracks the replicas by itself. */
        client->discovery.old_at = KV_INSTANT_NEVER;
        return;
    }
    if (client->discovery.asking) {
        struct kv_addresses listed;
        read_cluster_file(client, &listed);
        (void)add_addresses(client, &listed);
        client_search(client->core);
    }
    ask(client);
}

bool kv_discovery_is_outdated(const kv_client *client)
{
    return client_partitions(client->core) > 0 &&
           kv_instant_reached(kv_instant_add(client->discovery.due, MAP_AGE_US), kv_now());
}

static bool has_new_map(kv_client *client, struct kv_wait *wait)
{
    return client_welcomes(client->core) != *(const uint64_t *)wait->context;
}

void kv_discovery_ask(kv_client *client)
{
    if (!client->discovery.asking) {
        ask(client);
    }
}

bool kv_discovery_await(kv_client *client, uint64_t until_us)
{
    kv_turn(client); /* an answer may have waited in the socket since the client last ran */
    uint64_t before = client_welcomes(client->core);
    kv_discovery_ask(client);
    return kv_wait(client, until_us, has_new_map, &before);
}

uint64_t kv_discovery_patience(uint64_t until_us)
{
    const uint64_t now_us = kv_now_us();
    const uint64_t half_us = until_us > now_us ? (until_us - now_us) / 2 : 0;
    return now_us + (half_us < MAP_REFRESH_US ? half_us : MAP_REFRESH_US);
}

void kv_discovery_refresh(kv_client *client, uint64_t until_us)
{
    (void)kv_discovery_await(client, kv_discovery_patience(until_us));
}

/* ---- Sharing ---- */

void kv_discovery_addresses(const kv_client *client, struct kv_addresses *ret)
{
    ret->count = 0;
    for (uint16_t id = 1; id <= KV_NODES_MAX && ret->count < CLIENT_ENDPOINTS_SPARE &&
                          client->sealed == NULL && !client->spent;
         id++) {
        const kv_slice endpoint = client_node_endpoint(client->core, (kv_node_id){id});
        if (endpoint.size > 0) {
            (void)snprintf(ret->texts[ret->count++], sizeof ret->texts[0], "%.*s",
                           (int)endpoint.size, (const char *)endpoint.data);
        }
    }
}

static void offer_work(kv_client *client, void *context)
{
    if (add_addresses(client, *(const struct kv_addresses *const *)context)) {
        client_search(client->core);
    }
}

void kv_discovery_offer(kv_client *client, const struct kv_addresses *addresses)
{
    if (client->sealed == NULL) {
        (void)kv_try(client, offer_work, (void *)&addresses);
    }
}

uint32_t kv_partitions_known(const kv_client *client)
{
    return client_partitions(client->core);
}
