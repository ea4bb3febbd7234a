/* SPDX-License-Identifier: Apache-2.0 */
/* keygen: key files beside a cluster file, or as a Kubernetes Secret. It talks to no node. */
#include <arpa/inet.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/kvctl/local/local_commands.h"
#include "client/kvctl/local/security.h"
#include "client/kvctl/cli/target.h"
#include "partition/backup/backup_key.h"
#include "multicast/net/keys.h"
#include "multicast/wire/users.h"

/* A certificate is valid for this long, unless --days says otherwise. */
#define DAYS_DEFAULT 730

/* With --cluster-name, unless --nodes says otherwise. */
#define NODES_DEFAULT 3

/* The first is the limit of DNS. The second leaves room in a file's name. */
#define HOST_BYTES_MAX      253
#define FILE_HOST_BYTES_MAX 200

/* keys_load reads at most this much of an identity file. */
#define IDENTITY_BYTES_MAX ((size_t)64 * 1024)

struct maker {
    const struct kvctl_options *options;
    const char *directory;
    json_t *made;
};

/* Return the path of an identity file. KEYS_NOBODY selects the authority's. */
static struct file_path path_of(const struct maker *maker, enum keys_kind kind, const char *name)
{
    static const char *const kinds[] = {
        [KEYS_NOBODY] = "authority", [KEYS_NODE] = "node-", [KEYS_USER] = "user-"};
    struct file_path path;
    if (snprintf(path.text, sizeof path.text, "%s/" KEYS_DIRECTORY "/%s%s.pem", maker->directory,
                 kinds[kind], name) >= FILE_PATH_BYTES) {
        path.text[0] = '\0';
    }
    return path;
}

static enum kvctl_exit tell(const struct maker *maker, enum status status, const char *path,
                            const struct keys_error *error)
{
    if (status != STATUS_OK) {
        return kvctl_fail(
            maker->options, KVCTL_EXIT_FAILURE, "keygen: %s%s", error->text,
            status == STATUS_NOT_FOUND
                ? "; run this where keys/authority.pem (the CA key) is stored; the first "
                  "'kvctl keygen' creates it"
                : "");
    }
    if (maker->made != NULL) {
        json_array_append_new(maker->made, maker->options->output == KVCTL_OUTPUT_JSON
                                               ? format_bytes_json(KVCTL_ENCODING_UTF8,
                                                                   kv_bytes_of(path, strlen(path)))
                                               : json_string_nocheck(path));
    }
    return KVCTL_EXIT_OK;
}

static enum kvctl_exit make(const struct maker *maker, enum keys_kind kind, const char *name,
                            bool replace)
{
    const struct file_path path = path_of(maker, kind, name);
    const struct file_path authority = path_of(maker, KEYS_NOBODY, "");
    const struct keys_who who =
        keys_who_new(kind, name, maker->options->days == 0 ? DAYS_DEFAULT : maker->options->days);
    struct keys_error error;
    if (!replace && access(path.text, F_OK) == 0) {
        return KVCTL_EXIT_OK;
    }
    return tell(maker, keys_make(path.text, authority.text, &who, &error), path.text, &error);
}

static enum kvctl_exit make_node(const struct maker *maker, uint16_t node, bool replace)
{
    char name[sizeof "65535"];
    snprintf(name, sizeof name, "%hu", node);
    return make(maker, KEYS_NODE, name, replace);
}

/* Return true if a new authority may go into this directory. If it holds other keys, their
 * authority is kept elsewhere, and a new one would fit none of them. An interrupted keygen leaves
 * no key. */
static bool make_room(const char *keys)
{
    struct file_path partial;
    if (file_path_join(&partial, keys, "authority.pem.partial", NULL) == STATUS_OK) {
        (void)unlink(partial.text);
    }
    /* An empty directory is made again with the right mode, unless it is a mount point. */
    return access(keys, F_OK) != 0 || rmdir(keys) == 0 || file_is_empty(keys) == 1;
}

static enum kvctl_exit maybe_make_authority(const struct maker *maker, const char *cluster)
{
    const struct file_path authority = path_of(maker, KEYS_NOBODY, "");
    struct file_path keys;
    struct keys_error error;
    struct file_error failure;
    if (file_path_parent(&keys, authority.text, NULL) != STATUS_OK || !make_room(keys.text)) {
        return KVCTL_EXIT_OK;
    }
    if (file_create_directory(keys.text, S_IRWXU, &failure) != STATUS_OK) {
        return kvctl_fail(maker->options, KVCTL_EXIT_FAILURE, "keygen: %s", failure.text);
    }
    const enum status status = keys_make_authority(authority.text, cluster, &error);
    return status == STATUS_EXISTS ? KVCTL_EXIT_OK : tell(maker, status, authority.text, &error);
}

/* A cluster runs without this identity, so a CA key that is kept elsewhere is no error. */
static enum kvctl_exit make_gateway_user(const struct maker *maker, bool replace)
{
    return access(path_of(maker, KEYS_NOBODY, "").text, F_OK) == 0
               ? make(maker, KEYS_USER, "gateway", replace)
               : KVCTL_EXIT_OK;
}

enum kvctl_exit kvctl_keygen_missing(const struct kvctl_options *options, const char *directory,
                                     const struct node_config *config, json_t *made)
{
    const struct maker maker = {options, directory, made};
    enum kvctl_exit code = maybe_make_authority(&maker, config->name);
    for (uint32_t i = 0; i < config->node_count && code == KVCTL_EXIT_OK; i++) {
        code = make_node(&maker, config->nodes[i].node.value, false);
    }
    if (code == KVCTL_EXIT_OK) {
        code = make(&maker, KEYS_USER, "admin", false);
    }
    return code == KVCTL_EXIT_OK ? make_gateway_user(&maker, /* replace */ false) : code;
}

enum kvctl_exit kvctl_keygen_gateway(const struct kvctl_options *options, const char *directory,
                                     bool replace)
{
    return make_gateway_user(&(struct maker){options, directory, /* made */ NULL}, replace);
}

static bool is_host(const char *text)
{
    static const char letters[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_";
    struct in6_addr address;
    const char *name = strncmp(text, "*.", 2) == 0 ? text + 2 : text;
    const size_t size = strspn(name, letters);
    const bool is_numeric = name[strspn(name, "0123456789.")] == '\0';
    return inet_pton(AF_INET, text, &address) == 1 || inet_pton(AF_INET6, text, &address) == 1 ||
           (!is_numeric && strchr(".-", name[0]) == NULL && strstr(name, "..") == NULL &&
            size <= HOST_BYTES_MAX && name[size] == '\0');
}

/* The file has the name of the first host, so that each gateway has its own. `cluster` names a
 * new authority. It is NULL for a cluster with TLS, which has one somewhere. */
static enum kvctl_exit make_gateway(const struct maker *maker, const char *cluster,
                                    struct kvctl_arguments arguments)
{
    const struct kvctl_options *options = maker->options;
    const char *hosts[KVCTL_GATEWAY_HOSTS_MAX + 1] = {0};
    char names[KVCTL_GATEWAY_HOSTS_MAX][sizeof "*." + HOST_BYTES_MAX];
    struct file_path path, trusted;
    struct keys_error error;
    for (uint32_t i = 1; i < arguments.count; i++) {
        const char *word = arguments.words[i];
        if (!is_host(word)) {
            return kvctl_fail(options, KVCTL_EXIT_USAGE,
                              "keygen: '%s' is no DNS name or IP address; give each as a word of "
                              "its own, without a scheme, a port or brackets",
                              word);
        }
        /* A name in a certificate has no final dot (RFC 5280). */
        const int size = (int)strlen(word);
        snprintf(names[i - 1], sizeof *names, "%.*s", size - (word[size - 1] == '.'), word);
        hosts[i - 1] = names[i - 1];
    }
    const enum kvctl_exit code =
        cluster != NULL ? maybe_make_authority(maker, cluster) : KVCTL_EXIT_OK;
    if (code != KVCTL_EXIT_OK) {
        return code;
    }
    const struct file_path authority = path_of(maker, KEYS_NOBODY, "");
    const int front =
        (int)(strrchr(authority.text, '/') != NULL ? strrchr(authority.text, '/') - authority.text
                                                   : 0);
    snprintf(path.text, sizeof path.text, "%.*s/gateway-%.*s.pem", front, authority.text,
             FILE_HOST_BYTES_MAX, hosts[0] + strspn(hosts[0], "*."));
    snprintf(trusted.text, sizeof trusted.text, "%.*s/ca.crt", front, authority.text);
    const struct keys_server server = {path.text, trusted.text, authority.text, hosts,
                                       options->days == 0 ? DAYS_DEFAULT : options->days};
    const enum status status = keys_make_server(&server, &error);
    if (status == STATUS_OK) {
        (void)tell(maker, status, path.text, &error);
        kvctl_note(options,
                   "note: give kvgate '--tls-cert %s --tls-key %s', and let its clients trust %s",
                   path.text, path.text, trusted.text);
    }
    return tell(maker, status, trusted.text, &error);
}

static enum kvctl_exit make_named(const struct maker *maker, const char *cluster,
                                  struct kvctl_arguments arguments)
{
    if (strcmp(arguments.words[0], "gateway") == 0 && arguments.count > 1) {
        return make_gateway(maker, cluster, arguments);
    }
    const char *name = arguments.count == 2 ? arguments.words[1] : "";
    uint64_t node = 0;
    if (strcmp(arguments.words[0], "user") == 0 && wire_user_is_name(kv_slice_of_text(name))) {
        return make(maker, KEYS_USER, name, true);
    }
    if (strcmp(arguments.words[0], "node") == 0 && format_number_parse(name, KV_NODES_MAX, &node) &&
        node > 0) {
        return make_node(maker, (uint16_t)node, true);
    }
    return kvctl_fail(maker->options, KVCTL_EXIT_USAGE,
                      "keygen takes no arguments, 'backup FILE', 'gateway HOST...', 'node ID', or "
                      "'user NAME' with up to 64 letters, digits and ._@-");
}

enum kvctl_exit kvctl_run_keygen_backup(const struct kvctl_command *command,
                                        const struct kvctl_options *options)
{
    const char *path = kvctl_arguments_of(command, options).words[0];
    struct file_error error;
    const enum status status = backup_key_create(path, &error);
    if (status != STATUS_OK) {
        return kvctl_fail(options,
                          status == STATUS_EXISTS ? KVCTL_EXIT_CONDITION : KVCTL_EXIT_FAILURE,
                          "keygen: %s", error.text);
    }
    if (options->output == KVCTL_OUTPUT_JSON) {
        json_t *name = format_bytes_json(KVCTL_ENCODING_UTF8, kv_bytes_of(path, strlen(path)));
        kvctl_print_json(stdout, json_pack("{s[o]}", "files", name));
    } else {
        puts(path);
    }
    kvctl_note(
        options,
        "note: keep a copy of this key elsewhere; its backups cannot be restored without it");
    return kvctl_flush(options, KVCTL_EXIT_OK);
}

/* Add an identity file to the data of a Secret, if it is valid for this cluster. */
static enum kvctl_exit add_identity(const struct maker *maker, const char *path, json_t *data)
{
    const struct kvctl_options *options = maker->options;
    struct keys *keys = NULL;
    struct keys_error invalid;
    struct file_error unreadable;
    struct kv_buffer text = {0};
    enum kvctl_exit code = KVCTL_EXIT_OK;
    if (keys_load(path, &keys, &invalid) != STATUS_OK) {
        code = kvctl_fail(options, KVCTL_EXIT_FAILURE, "keygen: %s", invalid.text);
    } else if (strcmp(keys_who(keys)->cluster, options->name) != 0) {
        code = kvctl_fail(options, KVCTL_EXIT_FAILURE,
                          "keygen: %s belongs to cluster '%s'; run this in another directory", path,
                          keys_who(keys)->cluster);
    } else if (file_load(NULL, path, IDENTITY_BYTES_MAX, &text, &unreadable) != STATUS_OK) {
        code = kvctl_fail(options, KVCTL_EXIT_FAILURE, "keygen: %s", unreadable.text);
    } else {
        json_object_set_new(
            data, strrchr(path, '/') + 1,
            format_bytes_json(KVCTL_ENCODING_BASE64, kv_bytes_of(text.data, text.size)));
    }
    kv_buffer_close(&text);
    keys_drop(&keys);
    return code;
}

/* The secret includes every node that has a file, so that a forgotten --nodes takes no node's
 * identity away. */
static enum kvctl_exit print_secret(const struct maker *maker)
{
    json_t *data = json_object();
    enum kvctl_exit code = add_identity(maker, path_of(maker, KEYS_USER, "admin").text, data);
    const struct file_path gateway = path_of(maker, KEYS_USER, "gateway");
    if (code == KVCTL_EXIT_OK && access(gateway.text, F_OK) == 0) {
        code = add_identity(maker, gateway.text, data);
    }
    for (uint16_t node = 1; node <= KV_NODES_MAX && code == KVCTL_EXIT_OK; node++) {
        char name[sizeof "65535"];
        snprintf(name, sizeof name, "%hu", node);
        const struct file_path path = path_of(maker, KEYS_NODE, name);
        code = access(path.text, F_OK) == 0 ? add_identity(maker, path.text, data) : code;
    }
    if (code == KVCTL_EXIT_OK) {
        kvctl_print_json(stdout, json_pack("{ss ss s{ss+} ss sO}", "apiVersion", "v1", "kind",
                                           "Secret", "metadata", "name", maker->options->name,
                                           "-keys", "type", "Opaque", "data", data));
        kvctl_note(maker->options, "note: keep ./keys; renewals and new nodes need its "
                                   "authority.pem, which is not in the Secret");
    }
    json_decref(data);
    return code;
}

static enum kvctl_exit make_for_name(const struct maker *maker, struct kvctl_arguments arguments)
{
    const struct kvctl_options *options = maker->options;
    const char *name = options->name;
    if (options->cluster != NULL) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "keygen: give either --cluster or --cluster-name");
    }
    if (strlen(name) > NODE_CONFIG_NAME_BYTES_MAX || name[0] == '-' ||
        name[strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789-")] != '\0') {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "--cluster-name takes a Kubernetes name of up to %d lowercase letters, "
                          "digits and -, not '%s'",
                          NODE_CONFIG_NAME_BYTES_MAX, name);
    }
    if (arguments.count > 0) {
        return make_named(maker, name, arguments);
    }
    struct node_config *config = kv_alloc_zero(1, sizeof *config);
    snprintf(config->name, sizeof config->name, "%s", name);
    config->node_count = options->nodes == 0 ? NODES_DEFAULT : options->nodes;
    for (uint32_t i = 0; i < config->node_count; i++) {
        config->nodes[i].node.value = (uint16_t)(i + 1);
    }
    const enum kvctl_exit code =
        kvctl_keygen_missing(options, maker->directory, config, maker->made);
    kv_free(config);
    return code;
}

static enum kvctl_exit make_for_file(const struct kvctl_options *options,
                                     struct kvctl_arguments arguments, json_t *made)
{
    struct kvctl_target target;
    struct file_path directory = {""};
    const struct maker maker = {options, directory.text, made};
    if (options->nodes != 0) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE, "keygen: --nodes requires --cluster-name");
    }
    enum kvctl_exit code = kvctl_target_find(options, &target);
    if (code == KVCTL_EXIT_OK &&
        (target.config == NULL ||
         file_path_parent(&directory, target.endpoints.file, NULL) != STATUS_OK)) {
        code = kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "keygen: certificates are stored beside a cluster file; give --cluster");
    } else if (code == KVCTL_EXIT_OK) {
        code = arguments.count > 0
                   ? make_named(&maker,
                                target.config->security == NODE_SECURITY_NONE ? target.config->name
                                                                              : NULL,
                                arguments)
                   : kvctl_keygen_missing(options, directory.text, target.config, maker.made);
    }
    kvctl_target_close(&target);
    return code;
}

enum kvctl_exit kvctl_run_keygen(const struct kvctl_command *command,
                                 const struct kvctl_options *options)
{
    const struct kvctl_arguments arguments = kvctl_arguments_of(command, options);
    const struct maker maker = {options, ".", json_array()};
    const enum kvctl_exit code = options->name != NULL
                                     ? make_for_name(&maker, arguments)
                                     : make_for_file(options, arguments, maker.made);
    if (options->name != NULL && options->output == KVCTL_OUTPUT_SECRET) {
        json_decref(maker.made);
        return kvctl_flush(options, code == KVCTL_EXIT_OK ? print_secret(&maker) : code);
    }
    for (size_t i = 0; i < json_array_size(maker.made) && options->output != KVCTL_OUTPUT_JSON;
         i++) {
        puts(json_string_value(json_array_get(maker.made, i)));
    }
    if (code == KVCTL_EXIT_OK && options->output == KVCTL_OUTPUT_JSON) {
        kvctl_print_json(stdout, json_pack("{sO}", "files", maker.made));
    } else if (code == KVCTL_EXIT_OK && json_array_size(maker.made) == 0) {
        kvctl_note(options, "note: all certificates exist; renew one with 'kvctl keygen node ID' "
                            "or 'kvctl keygen user NAME'");
    }
    json_decref(maker.made);
    return kvctl_flush(options, code);
}
