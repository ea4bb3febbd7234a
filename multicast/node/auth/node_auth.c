/* SPDX-License-Identifier: Apache-2.0 */
/* node_auth: decides whether the node requires mutual TLS. An explicit setting wins. Without one, a
 * node keeps its mode, and a new node requires mutual TLS if it has a certificate. A node that is
 * then left without TLS serves only on loopback, unless it joins a cluster that is open already. */
#include "multicast/node/auth/node_auth.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "multicast/base/note.h"
#include "multicast/node/auth/auth_internal.h"

#define MARK_FILE "CLOSED"

/* A rejected identity file is tried again after this time: the clock or the peers may have caught
 * up with it. */
#define RETRY_US 1000000

static const char no_tls[] = "the zeromq transport does not support TLS; use --transport direct";

static const char no_issuer[] =
    "lacks the intermediate CA that issued its certificate, so clients may fail to connect; append "
    "that CA's certificate to the file";

static const char exposed[] =
    "refusing to serve without TLS on an address that other machines can reach, because anyone "
    "could read and change all keys; create certificates with 'kvctl keygen' and set 'security: "
    "keys' in the cluster file, or set 'security: none' on a network that you trust (with --join: "
    "kvd --security keys or none)";

static bool peers_accept(struct node *node, const struct keys *keys)
{
    struct node_auth *auth = node->auth;
    const kv_node_id lost = net_server_would_lose(node->net, keys);
    if (auth->keys != NULL && !keys_may_replace(auth->keys, keys)) {
        snprintf(auth->trouble.text, sizeof auth->trouble.text,
                 "%s is not from the current CA, or its chain is incomplete, so the other "
                 "nodes would reject it; first add the new CA to all identity files, or "
                 "restart all nodes",
                 node->settings.key_path);
        return false;
    }
    /* Peers that have the missing CA would accept the certificate, but clients that have only the
     * root would not. */
    if (auth->keys != NULL && keys_has_issuer(auth->keys) && !keys_has_issuer(keys)) {
        snprintf(auth->trouble.text, sizeof auth->trouble.text, "%s %s", node->settings.key_path,
                 no_issuer);
        return false;
    }
    if (lost.value != 0) {
        snprintf(auth->trouble.text, sizeof auth->trouble.text,
                 "%s would disconnect this node from node %u, because one would not trust the "
                 "other's CA; it will be loaded once that node's identity file matches, or at "
                 "a restart",
                 node->settings.key_path, (unsigned)lost.value);
    }
    return lost.value == 0;
}

static bool load_key(struct node *node, struct keys **ret)
{
    struct keys_error *trouble = &node->auth->trouble;
    const enum status status = keys_load(node->settings.key_path, ret, trouble);
    if (status == STATUS_NOT_FOUND) {
        snprintf(
            trouble->text, sizeof trouble->text,
            "this node's identity file '%s' is missing; create it with 'kvctl keygen', or give "
            "its path with --identity",
            node->settings.key_path);
    }
    if (status != STATUS_OK) {
        return false;
    }
    const struct keys_who *who = keys_who(*ret);
    if (!kv_node_equal(who->node, node->self) || strcmp(who->cluster, node->config->name) != 0) {
        snprintf(trouble->text, sizeof trouble->text,
                 "%s is the certificate of '%s' in cluster %s, not of node %u in %s",
                 node->settings.key_path, who->name, who->cluster, (unsigned)node->self.value,
                 node->config->name);
        keys_drop(ret);
    } else if (!peers_accept(node, *ret)) {
        keys_drop(ret);
    }
    return *ret != NULL;
}

/* Switch to the wanted mode. After false nothing has changed, and `trouble` says why. */
static bool apply(struct node *node, bool new_key)
{
    static const char *const texts[] = {
        [NODE_SECURITY_NONE] =
            "TLS is off, so anyone who can connect has full access; enable it with "
            "'kvctl cluster secure'",
        [NODE_SECURITY_BOTH] =
            "accepts connections with and without TLS; require TLS with 'kvctl cluster secure'",
        [NODE_SECURITY_KEYS] = "mutual TLS is required"};
    struct node_auth *auth = node->auth;
    const bool needs_key = auth->wanted != NODE_SECURITY_NONE;
    struct keys *keys = needs_key && !new_key ? keys_keep(auth->keys) : NULL;
    if (needs_key && keys == NULL && !load_key(node, &keys)) {
        return false;
    }
    /* Refusals name this CA from now on. */
    auth->authority = keys == NULL ? 0 : keys_who(keys)->authority;
    if (!net_server_secure(node->net, keys, auth->wanted == NODE_SECURITY_KEYS)) {
        snprintf(auth->trouble.text, sizeof auth->trouble.text, "%s", no_tls);
        keys_drop(&keys);
        return false;
    }
    keys_drop(&auth->keys);
    auth->keys = keys;
    auth->trouble.text[0] = '\0';
    if (auth->security != auth->wanted) {
        node_report(node, "%s", texts[auth->wanted]);
    }
    auth->security = auth->wanted;
    return true;
}

static void ensure_mark(struct node *node)
{
    struct node_auth *auth = node->auth;
    struct file_path path;
    if (auth->security == NODE_SECURITY_KEYS && !auth->marked) {
        auth->marked = node_auth_save(node, MARK_FILE, kv_slice_of_text(""));
    } else if (auth->security != NODE_SECURITY_KEYS && auth->marked &&
               file_path_join(&path, node->settings.directory, MARK_FILE, NULL) == STATUS_OK) {
        auth->marked = file_unlink(NULL, path.text, NULL) != STATUS_OK;
    }
}

static bool is_new(const struct node *node)
{
    bool blank = node->member_count > 0;
    for (uint32_t i = 0; i < node->member_count; i++) {
        blank =
            blank && raft_is_blank(order_raft(node->members[i].order)) && !node->members[i].lost;
    }
    return blank;
}

static bool is_unsaid(const struct node_settings *settings)
{
    return settings->security == NODE_SECURITY_UNSAID &&
           settings->config->security == NODE_SECURITY_UNSAID;
}

/* Return whether the endpoint stands only for loopback addresses. This may ask a name server. */
static bool is_local(const char *text)
{
    struct names_endpoint endpoint;
    struct names_addresses addresses = {0};
    bool local = names_parse(text, &endpoint) && names_to_bind(&endpoint, &addresses) == NULL;
    for (uint32_t i = 0; i < addresses.count; i++) {
        local = local && names_is_loopback(&addresses.at[i]);
    }
    return local;
}

/* A node with --join has no cluster file that could say 'security: none'. If the oracle's other
 * replicas serve beyond loopback, their operator has made that choice for the cluster. */
static bool joins_open_cluster(const struct node_settings *settings)
{
    const struct wire_directory *map = settings->joins;
    if (map == NULL || settings->config_path != NULL || access(settings->key_path, F_OK) == 0) {
        return false;
    }
    const struct wire_config *oracle = &map->members[KV_GROUP_ORACLE.value].config;
    for (uint32_t i = 0; i < oracle->count; i++) {
        const kv_node_id id = oracle->members[i].node;
        /* A machine may resolve its own name to loopback, so this node counts only alone. */
        const bool counts = oracle->count == 1 || !kv_node_equal(id, settings->self);
        if (counts && is_local(map->wanted.nodes[id.value].endpoint)) {
            return false;
        }
    }
    return oracle->count > 0;
}

static bool would_open_by_accident(const struct node *node)
{
    return is_unsaid(&node->settings) && node->auth->wanted == NODE_SECURITY_NONE &&
           !net_server_is_local(node->net) && !joins_open_cluster(&node->settings);
}

void node_auth_open(struct node *node)
{
    node->auth = kv_alloc_zero(1, sizeof *node->auth);
    node->users = &node->auth->users;
}

void node_auth_close(struct node *node)
{
    struct node_auth *auth = node->auth;
    keys_drop(&auth->keys);
    wire_users_close(&auth->users);
    wire_users_close(&auth->change.before);
    wire_programs_close(&auth->programs.table);
    kv_buffer_close(&auth->audit);
    wire_frame_writer_close(&auth->farewell);
    kv_free(auth);
}

enum status node_auth_decide(struct node *node, struct node_error *error)
{
    const struct node_settings *settings = &node->settings;
    struct node_auth *auth = node->auth;
    struct file_path mark;
    if (settings->key_path == NULL) {
        return STATUS_OK;
    }
    const bool has_key = keys_have_changed(settings->key_path, &auth->key_stamp);
    auth->marked = file_path_join(&mark, settings->directory, MARK_FILE, NULL) == STATUS_OK &&
                   access(mark.text, F_OK) == 0;
    auth->wanted = settings->security != NODE_SECURITY_UNSAID ? settings->security
                                                              : settings->config->security;
    if (is_unsaid(settings)) {
        const bool joins = settings->joins != NULL && node->member_count == 0;
        auth->wanted = auth->marked || (has_key && (is_new(node) || joins)) ? NODE_SECURITY_KEYS
                                                                            : NODE_SECURITY_NONE;
    }
    if (auth->wanted != NODE_SECURITY_NONE && settings->transport == NET_TRANSPORT_ZEROMQ) {
        snprintf(error->text, sizeof error->text, "%s", no_tls);
        return STATUS_UNSAFE;
    }
    return STATUS_OK;
}

enum status node_auth_secure(struct node *node, struct node_error *error)
{
    if (node->settings.key_path == NULL) {
        return STATUS_OK;
    }
    if (would_open_by_accident(node)) {
        snprintf(error->text, sizeof error->text, "%s", exposed);
        return STATUS_UNSAFE;
    }
    if (!apply(node, true /* new_key */)) {
        snprintf(error->text, sizeof error->text, "%s", node->auth->trouble.text);
        return STATUS_UNSAFE;
    }
    return STATUS_OK;
}

enum status node_auth_start(struct node *node, struct node_error *error)
{
    struct node_auth *auth = node->auth;
    node_programs_open(node);
    if (node->settings.key_path == NULL) {
        return STATUS_OK;
    }
    if (node_auth_secure(node, error) != STATUS_OK) {
        return STATUS_UNSAFE;
    }
    if (auth->keys != NULL && !keys_has_issuer(auth->keys)) {
        node_complain(node, NODE_WARN, "%s %s", node->settings.key_path, no_issuer);
    }
    ensure_mark(node);
    node_users_open(node);
    node_audit_open(node);
    return STATUS_OK;
}

bool node_auth_restores_closed(const struct node_settings *settings)
{
    const enum node_security mode = settings->security != NODE_SECURITY_UNSAID
                                        ? settings->security
                                        : settings->config->security;
    return mode == NODE_SECURITY_KEYS ||
           (mode == NODE_SECURITY_UNSAID && access(settings->key_path, F_OK) == 0);
}

enum status node_auth_before_restore(const struct node_settings *settings, struct node_error *error)
{
    const char *listen = node_config_listen(node_config_find(settings->config, settings->self));
    const bool is_safe =
        !is_unsaid(settings) || access(settings->key_path, F_OK) == 0 || is_local(listen);
    snprintf(error->text, sizeof error->text, "%s", is_safe ? "" : exposed);
    return is_safe ? STATUS_OK : STATUS_UNSAFE;
}

enum status node_auth_after_restore(const struct node_settings *settings, struct node_error *error)
{
    struct file_path mark;
    struct file_error failure = {""};
    if (!is_unsaid(settings) || access(settings->key_path, F_OK) != 0) {
        return STATUS_OK;
    }
    enum status status = file_path_join(&mark, settings->directory, MARK_FILE, &failure);
    status = status == STATUS_OK ? file_replace(NULL, mark.text, kv_slice_of_text("\n"), &failure)
                                 : status;
    snprintf(error->text, sizeof error->text, "%s", failure.text);
    return status;
}

/* A new identity file that is rejected does not hold up a change of mode. */
static void follow(struct node *node, enum node_security wanted, bool changed)
{
    struct node_auth *auth = node->auth;
    const struct keys_error before = auth->trouble;
    auth->wanted = wanted;
    auth->retry_at = kv_instant_add(node->now, RETRY_US);
    const bool keeps_mode = auth->security == wanted;
    if (apply(node, changed || before.text[0] != '\0')) {
        if (keeps_mode) {
            node_report(node, "reloaded the identity file");
        }
        return;
    }
    const struct keys_error trouble = auth->trouble;
    if (auth->keys != NULL && auth->security != wanted && apply(node, false /* new_key */)) {
        auth->trouble = trouble;
    }
    if (changed || strcmp(before.text, trouble.text) != 0) {
        node_complain(node, NODE_WARN, "%s; keeping the previous settings", trouble.text);
    }
}

const struct node_users_change *node_auth_tick(struct node *node, enum node_security in_file)
{
    struct node_auth *auth = node->auth;
    node_programs_tick(node);
    if (node->settings.key_path == NULL) {
        return NULL;
    }
    const enum node_security said =
        node->settings.security != NODE_SECURITY_UNSAID ? node->settings.security : in_file;
    const enum node_security wanted = said == NODE_SECURITY_UNSAID ? auth->wanted : said;
    const bool new_key = wanted != NODE_SECURITY_NONE &&
                         keys_have_changed(node->settings.key_path, &auth->key_stamp);
    if (new_key || wanted != auth->wanted ||
        (auth->trouble.text[0] != '\0' && kv_instant_reached(auth->retry_at, node->now))) {
        follow(node, wanted, new_key);
    }
    ensure_mark(node);
    const struct node_users_change *change = node_users_tick(node);
    if (auth->swept_map != node->map->wanted.version && auth->keys != NULL) {
        auth->swept_map = node->map->wanted.version;
        node_guard_sweep(node); /* a node may have been removed */
    }
    return change;
}

void node_auth_facts(const struct node *node, struct node_facts *ret)
{
    const struct node_auth *auth = node->auth;
    ret->security = auth->security;
    ret->key_ends_s = auth->keys == NULL ? 0 : (uint64_t)keys_who(auth->keys)->ends_s;
}

/* A full table takes no further name, not even an admin's. */
#define USERS_LOW_PERCENT  80
#define USERS_FULL_PERCENT 98

bool node_port_requires_keys(const struct node_port *port)
{
    return port->node->auth->security == NODE_SECURITY_KEYS;
}

void node_auth_notes(const struct node *node, struct kv_buffer *ret)
{
    const struct node_auth *auth = node->auth;
    node_note(ret, NOTE_SECURITY "=%s", node_security_name(auth->security));
    node_note(ret, NOTE_REFUSED "=%" PRIu64, net_server_refused(node->net));
    node_note(ret, NOTE_TROUBLE "=%s", auth->trouble.text);
    if (auth->known) {
        node_note(ret, NOTE_USERS "=%" PRIu64, auth->users.version);
    }
    node_programs_notes(node, ret);
    const uint32_t percent = auth->known ? wire_users_percent_full(&auth->users) : 0;
    if (percent >= USERS_LOW_PERCENT) {
        node_problem(ret, PROBLEM_USERS_LOW,
                     "the table of users is %u %% full; it holds %d names, including removed ones, "
                     "so add a spare admin now, and let tenants share users",
                     percent, WIRE_USERS_MAX);
    }
    if (percent >= USERS_FULL_PERCENT) {
        node_problem(ret, PROBLEM_USERS_FULL,
                     "the table of users will soon refuse new names; 'kvctl user add' can still "
                     "reuse the name of a removed user");
    }
    if (auth->keys != NULL) {
        node_note(ret, NOTE_KEY_ENDS "=%" PRId64, keys_who(auth->keys)->ends_s);
    }
    if (auth->keys != NULL && keys_who(auth->keys)->ends_with_authority) {
        node_note(ret, NOTE_KEY_ENDS_WITH "=authority");
    }
}
