/* SPDX-License-Identifier: Apache-2.0 */
/* cluster_gate: the gate says that it listens, and where, by writing D/gate/addresses. Until it
 * has, addresses.old keeps those of its predecessor. */
#include "client/kvctl/local/cluster_gate.h"

#include <signal.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/kvctl/cli/advice.h"
#include "client/kvctl/cli/target.h"
#include "client/kvctl/local/security.h"
#include "client/lib/admin/kv_users.h"
#include "multicast/file/file.h"

/* A port may be taken between looking for it and listening. */
#define START_ATTEMPTS_MAX    4
#define START_WAIT_US         10000000
#define START_LOOK_MS         5

#define ERROR_BYTES           512

#define HTTPS                 "https://"
#define USER                  "gate"
#define PASSWORD_RANDOM_BYTES 16

/* The gateway's own user. The mark exists once the cluster has that user. */
#define OWN_USER "gateway"
#define OWN_MARK "role"

/* This file names the user whom that user may serve because of $KVGATE_OPTIONS. */
#define ANONYMOUS_MARK "anonymous"

static bool read_addresses(const struct kvctl_local *local, const char *name,
                           struct kvctl_gate_addresses *ret)
{
    struct kv_buffer text = {0};
    (void)file_load(NULL, kvctl_node_path(local, KVCTL_GATE, name), 4 * sizeof *ret, &text, NULL);
    kv_buffer_append(&text, "", 1);
    const bool known =
        sscanf((const char *)text.data, "redis %63[!-~] http %63[!-~]", ret->redis, ret->http) == 2;
    ret->has_console = strstr((const char *)text.data, "\nconsole ") != NULL;
    kv_buffer_close(&text);
    return known;
}

bool kvctl_gate_read_addresses(const struct kvctl_local *local, struct kvctl_gate_addresses *ret)
{
    return read_addresses(local, "addresses", ret) || read_addresses(local, "addresses.old", ret);
}

static void choose_addresses(const struct kvctl_cluster *cluster, struct kvctl_gate_addresses *ret)
{
    const uint16_t redis = kvctl_cluster_free_port(cluster, /* previous */ 0);
    const uint16_t http = kvctl_cluster_free_port(cluster, redis);
    snprintf(ret->redis, sizeof ret->redis, "127.0.0.1:%u", redis);
    snprintf(ret->http, sizeof ret->http, "127.0.0.1:%u", http);
}

bool kvctl_gate_find(struct file_path *ret)
{
    struct file_path self = {""}, directory;
    return readlink("/proc/self/exe", self.text, sizeof self.text - 1) > 0 &&
           file_path_parent(&directory, self.text, NULL) == STATUS_OK &&
           file_path_join(ret, directory.text, "kvgate", NULL) == STATUS_OK &&
           access(ret->text, X_OK) == 0;
}

static const char *given_options(void)
{
    const char *text = getenv(KVCTL_GATE_OPTIONS);
    return text == NULL ? "" : text;
}

enum kvctl_exit kvctl_gate_split_options(const struct kvctl_cluster *cluster,
                                         struct kv_buffer *text, struct kv_buffer *words)
{
    if (strpbrk(given_options(), "\"'") != NULL) {
        return kvctl_fail(cluster->options, KVCTL_EXIT_USAGE,
                          "%s: the quotes in " KVCTL_GATE_OPTIONS
                          " would reach kvgate as part of its options; remove them",
                          cluster->command->name);
    }
    kv_buffer_append(text, given_options(), strlen(given_options()) + 1);
    char *rest = (char *)text->data;
    for (const char *word; (word = strsep(&rest, " \t\r\n")) != NULL;) {
        if (word[0] != '\0') {
            kv_buffer_append(words, (const void *)&word, sizeof word);
        }
    }
    return KVCTL_EXIT_OK;
}

bool kvctl_gate_has_option(const struct kv_buffer *words, const char *prefix)
{
    const char *const *all = (const char *const *)words->data;
    for (size_t i = 0; i < words->size / sizeof *all; i++) {
        if (strncmp(all[i], prefix, strlen(prefix)) == 0) {
            return true;
        }
    }
    return false;
}

/* Return the user of --anonymous, which getopt also takes abbreviated, or NULL. */
static const char *anonymous_in(const struct kv_buffer *words)
{
    const char *const *all = (const char *const *)words->data;
    const char *user = NULL;
    for (size_t i = 0, count = words->size / sizeof *all; i < count; i++) {
        if (strncmp(all[i], "--an", strlen("--an")) == 0) {
            const char *equals = strchr(all[i], '=');
            user = equals != NULL ? equals + 1 : i + 1 < count ? all[i + 1] : NULL;
        }
    }
    return user;
}

static enum kvctl_exit connect_admin(const struct kvctl_cluster *cluster, kv_client **ret)
{
    struct kvctl_target target;
    enum kvctl_exit code =
        kvctl_target_of_path(cluster->options, cluster->local.directory, &target);
    if (code == KVCTL_EXIT_OK) {
        code = kvctl_connect(cluster->options, &target, ret);
    }
    kvctl_target_close(&target);
    return code;
}

static bool has_mark(const struct kvctl_cluster *cluster, const char *name)
{
    return access(kvctl_node_path(&cluster->local, KVCTL_GATE, name), F_OK) == 0;
}

/* Remove the mark if `text` is NULL. */
static enum kvctl_exit set_mark(const struct kvctl_cluster *cluster, const char *name,
                                const char *text)
{
    struct file_error error;
    (void)file_create_directory(kvctl_node_path(&cluster->local, KVCTL_GATE, ""), 0750, NULL);
    if (has_mark(cluster, name) == (text != NULL)) {
        return KVCTL_EXIT_OK;
    }
    const char *path = kvctl_node_path(&cluster->local, KVCTL_GATE, name);
    const enum status status = text != NULL
                                   ? file_replace(NULL, path, kv_slice_of_text(text), &error)
                                   : file_unlink(NULL, path, &error);
    return status == STATUS_OK ? KVCTL_EXIT_OK
                               : kvctl_fail(cluster->options, KVCTL_EXIT_FAILURE, "%s: %s",
                                            cluster->command->name, error.text);
}

/* Withdraw the permission that the mark names, but no other. Return whether the mark is gone. */
static bool withdraw_anonymous(const struct kvctl_cluster *cluster, kv_client *client,
                               kv_slice permitted)
{
    struct kv_buffer given = {0};
    (void)file_load(NULL, kvctl_node_path(&cluster->local, KVCTL_GATE, ANONYMOUS_MARK),
                    WIRE_USER_NAME_BYTES_MAX, &given, NULL);
    const bool is_given = permitted.size > 0 && kv_slice_equal(permitted, kv_buffer_slice(&given));
    kv_buffer_close(&given);
    return (!is_given || kv_user_set_gateway(client, OWN_USER, /* anonymous */ NULL) == KV_OK) &&
           set_mark(cluster, ANONYMOUS_MARK, /* text */ NULL) == KVCTL_EXIT_OK;
}

/* Whoever starts a local gateway is the admin, so its option is that admin's decision, and so is
 * leaving it out later. A permission that `user add` has given does not depend on the option. The
 * mark outlasts its permission, so an interruption leaves none behind. If this fails, the gateway
 * says what is missing. */
static void follow_anonymous(const struct kvctl_cluster *cluster, const char *anonymous)
{
    struct wire_users users = {0};
    kv_client *client = NULL;
    if (connect_admin(cluster, &client) == KVCTL_EXIT_OK &&
        kv_users_fetch(client, &users) == KV_OK) {
        const struct wire_user *own =
            wire_users_at(&users, wire_users_find(&users, kv_slice_of_text(OWN_USER)));
        const bool must_change =
            own != NULL && own->is_gateway &&
            (anonymous == NULL || !kv_slice_equal(own->anonymous, kv_slice_of_text(anonymous)));
        if (must_change && withdraw_anonymous(cluster, client, own->anonymous) &&
            anonymous != NULL && set_mark(cluster, ANONYMOUS_MARK, anonymous) == KVCTL_EXIT_OK) {
            const kv_status status = kv_user_set_gateway(client, OWN_USER, anonymous);
            if (status != KV_OK && !kv_status_in_doubt(status)) {
                (void)set_mark(cluster, ANONYMOUS_MARK, /* text */ NULL);
            }
        }
    }
    wire_users_close(&users);
    kv_client_close(&client);
}

bool kvctl_gate_prepare_identity(const struct kvctl_cluster *cluster, const struct kv_buffer *words,
                                 struct file_path *ret)
{
    if (!has_mark(cluster, OWN_MARK) || kvctl_gate_has_option(words, "--id") ||
        file_path_join(ret, cluster->local.directory, "keys/user-" OWN_USER ".pem", NULL) !=
            STATUS_OK) {
        return false;
    }
    if (anonymous_in(words) != NULL || has_mark(cluster, ANONYMOUS_MARK)) {
        follow_anonymous(cluster, anonymous_in(words));
    }
    return true;
}

enum start { START_LISTENS, START_EXITED, START_FAILED };

static enum start start_at(struct kvctl_local *local, struct file_path *program,
                           const struct kv_buffer *options, struct kvctl_gate_addresses *at,
                           char error[ERROR_BYTES])
{
    struct file_path file;
    off_t log = 0;
    /* A gateway without TLS must not take over an https address. */
    const bool keeps_tls =
        kvctl_gate_has_option(options, "--tls-c") && strncmp(at->http, HTTPS, strlen(HTTPS)) == 0;
    char *const http = at->http + (keeps_tls ? strlen(HTTPS) : 0);
    /* The last of two options counts, so the user's choose the ports but not the cluster. */
    char *const first[] = {program->text, "--redis", at->redis, "--http", http, "--console"};
    char *const last[] = {"--cluster", local->directory, "--addresses", file.text, NULL};
    struct kv_buffer words = {0};
    kv_buffer_append(&words, (const void *)first, sizeof first);
    kv_buffer_append(&words, options->data, options->size);
    kv_buffer_append(&words, (const void *)last, sizeof last);
    snprintf(file.text, sizeof file.text, "%s/gate/addresses", local->directory);
    if (file_rename(NULL, file.text, kvctl_node_path(local, KVCTL_GATE, "addresses.old"), NULL) !=
        STATUS_OK) {
        (void)file_unlink(NULL, file.text, NULL);
    }
    const pid_t pid = kvctl_process_start_with(local, KVCTL_GATE, (char *const *)words.data, &log,
                                               error, ERROR_BYTES);
    kv_buffer_close(&words);
    const uint64_t end_us = kv_now_us() + START_WAIT_US;
    while (pid != 0 && !read_addresses(local, "addresses", at)) {
        if (kvctl_process_ended(pid)) {
            kvctl_log_last_line(local, KVCTL_GATE, log, error, ERROR_BYTES);
            if (error[0] == '\0') {
                snprintf(error, ERROR_BYTES, "kvgate exited without a message");
            }
            return START_EXITED;
        }
        if (kv_now_us() > end_us || kvctl_interrupted()) {
            snprintf(error, ERROR_BYTES, "%s while the gateway (pid %d) was starting; see %s",
                     kvctl_interrupted() ? "interrupted" : "timed out", (int)pid,
                     kvctl_node_path(local, KVCTL_GATE, "log"));
            return START_FAILED;
        }
        kvctl_pause(START_LOOK_MS);
    }
    return pid != 0 ? START_LISTENS : START_FAILED;
}

/* Clients know the gateway by its ports, so it gets others only if it cannot start with them. */
static enum start start_with(struct kvctl_cluster *cluster, struct file_path *program,
                             const struct kv_buffer *options, char error[ERROR_BYTES])
{
    struct kvctl_gate_addresses at;
    enum start result = START_EXITED;
    int attempt = 0;
    kvctl_gate_stop(cluster);
    kvctl_process_share_cores(cluster->file.node_count);
    const bool had_ports = kvctl_gate_read_addresses(&cluster->local, &at);
    for (; attempt < START_ATTEMPTS_MAX && result == START_EXITED; attempt++) {
        if (attempt > 0 || !had_ports) {
            choose_addresses(cluster, &at);
        }
        result = start_at(&cluster->local, program, options, &at, error);
    }
    if (result != START_LISTENS) {
        return result;
    }
    (void)file_unlink(NULL, kvctl_node_path(&cluster->local, KVCTL_GATE, "addresses.old"), NULL);
    if (had_ports && attempt > 1) {
        kvctl_note(cluster->options,
                   "note: the gateway has new ports (%s); give its clients the new addresses",
                   error);
    }
    return result;
}

static bool start(struct kvctl_cluster *cluster, struct file_path *program, char error[ERROR_BYTES])
{
    struct kv_buffer text = {0}, options = {0};
    enum start result = START_EXITED;
    if (kvctl_gate_split_options(cluster, &text, &options) != KVCTL_EXIT_OK) {
        snprintf(error, ERROR_BYTES, "its options cannot be used");
    } else if (kvctl_gate_has_option(&options, "--e") || kvctl_gate_has_option(&options, "--cl")) {
        snprintf(error, ERROR_BYTES, "--endpoints and --cluster would lead it to another cluster");
    } else {
        struct file_path identity;
        const char *const own[] = {"--identity", identity.text};
        if (kvctl_gate_prepare_identity(cluster, &options, &identity)) {
            kv_buffer_append(&options, (const void *)own, sizeof own);
        }
        result = start_with(cluster, program, &options, error);
    }
    kv_buffer_close(&options);
    kv_buffer_close(&text);
    return result == START_LISTENS;
}

static enum kvctl_exit fail_with_options(const struct kvctl_cluster *cluster, const char *error)
{
    return kvctl_fail(cluster->options, KVCTL_EXIT_FAILURE,
                      "%s: the gateway did not start: %s; correct " KVCTL_GATE_OPTIONS
                      ", and run 'kvctl cluster restart gate%s'",
                      cluster->command->name, error,
                      kvctl_advise_dir(cluster->options->directory).text);
}

enum kvctl_exit kvctl_gate_ensure(struct kvctl_cluster *cluster)
{
    struct file_path program;
    char error[ERROR_BYTES];
    if (given_options()[0] != '\0' && kvctl_process_is_current(&cluster->local, KVCTL_GATE)) {
        kvctl_note(cluster->options,
                   "note: the gateway is running already; if " KVCTL_GATE_OPTIONS
                   " has changed, run 'kvctl cluster restart gate%s'",
                   kvctl_advise_dir(cluster->options->directory).text);
    }
    const bool has_program = kvctl_gate_find(&program);
    if (!has_program && !kvctl_process_is_current(&cluster->local, KVCTL_GATE)) {
        kvctl_note(cluster->options, "note: the gateway did not start: " KVCTL_GATE_MISSING);
    }
    if (has_program && (cluster->local.lock >= 0 || kvctl_cluster_lock(cluster) == KVCTL_EXIT_OK) &&
        !kvctl_process_is_current(&cluster->local, KVCTL_GATE) &&
        !start(cluster, &program, error)) {
        if (given_options()[0] != '\0' && !kvctl_interrupted()) {
            return fail_with_options(cluster, error);
        }
        kvctl_note(cluster->options, "note: the gateway did not start: %s",
                   kvctl_interrupted() ? "interrupted" : error);
    }
    return KVCTL_EXIT_OK;
}

void kvctl_gate_stop(const struct kvctl_cluster *cluster)
{
    bool killed;
    (void)kvctl_process_stop(&cluster->local, KVCTL_GATE, /* grace_ms */ 0, &killed);
}

/* The file first: cut off in between, the next try makes both anew. */
static enum kvctl_exit add_user(const struct kvctl_cluster *cluster, kv_client *client,
                                const char *chosen)
{
    uint8_t random[PASSWORD_RANDOM_BYTES];
    struct kv_buffer password = {0};
    struct file_error error;
    if (chosen != NULL) {
        kv_buffer_append(&password, chosen, strlen(chosen));
    } else {
        randombytes_buf(random, sizeof random);
        format_encode(KVCTL_ENCODING_HEX, kv_bytes_of(random, sizeof random), &password);
    }
    (void)file_create_directory(kvctl_node_path(&cluster->local, KVCTL_GATE, ""), 0750, NULL);
    const mode_t mask = umask(S_IRWXG | S_IRWXO);
    const bool written =
        file_replace(NULL, kvctl_node_path(&cluster->local, KVCTL_GATE, "password"),
                     kv_buffer_slice(&password), &error) == STATUS_OK;
    umask(mask);
    kv_buffer_append(&password, "", 1);
    const bool added = written && kv_user_set(client, &(kv_user){.name = USER, .role = "writer"},
                                              (const char *)password.data) == KV_OK;
    kv_buffer_close(&password);
    return added
               ? KVCTL_EXIT_OK
               : kvctl_fail(cluster->options, KVCTL_EXIT_FAILURE,
                            "%s: TLS is enabled, but the gateway's user could not be added: %s",
                            cluster->command->name, written ? kv_client_error(client) : error.text);
}

/* Below feature level 52, or if the name has another use, the gateway has the admin's identity. */
static enum kvctl_exit add_own_user(const struct kvctl_cluster *cluster, kv_client *client,
                                    const struct wire_users *users)
{
    const struct wire_user *own =
        wire_users_at(users, wire_users_find(users, kv_slice_of_text(OWN_USER)));
    const bool is_new = own == NULL || own->role == WIRE_USER_NONE;
    if (!kv_knows_gateways(client) || !(is_new || own->is_gateway)) {
        return set_mark(cluster, OWN_MARK, /* text */ NULL);
    }
    /* The removal of a user has revoked its certificates. */
    const enum kvctl_exit code = kvctl_keygen_gateway(cluster->options, cluster->local.directory,
                                                      /* replace */ is_new && own != NULL);
    if (code != KVCTL_EXIT_OK) {
        return code;
    }
    const kv_status status =
        is_new ? kv_user_set_gateway(client, OWN_USER, /* anonymous */ NULL) : KV_OK;
    return status == KV_OK
               ? set_mark(cluster, OWN_MARK, "\n")
               : kvctl_fail_status(cluster->options, client, status, cluster->command->name);
}

enum kvctl_exit kvctl_gate_secure(struct kvctl_cluster *cluster, const char *chosen)
{
    kv_client *client = NULL;
    struct wire_users users = {0};
    const bool was_running = kvctl_process_of(&cluster->local, KVCTL_GATE) != 0;
    if (was_running) {
        kvctl_gate_stop(cluster);
    }
    enum kvctl_exit code = connect_admin(cluster, &client);
    const kv_status status = code == KVCTL_EXIT_OK ? kv_users_fetch(client, &users) : KV_OK;
    if (status != KV_OK) {
        code = kvctl_fail_status(cluster->options, client, status, cluster->command->name);
    }
    /* A removed user keeps its name in the table, and must not come back. */
    if (code == KVCTL_EXIT_OK && wire_users_find(&users, kv_slice_of_text(USER)) == 0) {
        code = add_user(cluster, client, chosen);
    }
    if (code == KVCTL_EXIT_OK) {
        code = add_own_user(cluster, client, &users);
    }
    const struct wire_user *user =
        wire_users_at(&users, wire_users_find(&users, kv_slice_of_text(USER)));
    if (user != NULL && user->hash.size == 0) {
        (void)file_unlink(NULL, kvctl_node_path(&cluster->local, KVCTL_GATE, "password"), NULL);
    }
    wire_users_close(&users);
    kv_client_close(&client);
    const enum kvctl_exit restarted = was_running ? kvctl_gate_ensure(cluster) : KVCTL_EXIT_OK;
    return code == KVCTL_EXIT_OK ? restarted : code;
}

enum kvctl_exit kvctl_gate_act(struct kvctl_cluster *cluster)
{
    const struct kvctl_options *options = cluster->options;
    const int signal = cluster->command->detail;
    const pid_t pid = kvctl_process_of(&cluster->local, KVCTL_GATE);
    struct file_path program;
    char error[ERROR_BYTES] = KVCTL_GATE_MISSING;
    if (signal == 0 && !(kvctl_gate_find(&program) && start(cluster, &program, error))) {
        return given_options()[0] != '\0' ? fail_with_options(cluster, error)
                                          : kvctl_fail(options, KVCTL_EXIT_FAILURE, "%s: %s",
                                                       cluster->command->name, error);
    }
    if (signal != 0 && (pid == 0 || kill(pid, signal) != 0)) {
        return kvctl_fail(options, KVCTL_EXIT_FAILURE,
                          "%s: the gateway is not running; start it with 'kvctl cluster restart "
                          "gate%s'",
                          cluster->command->name,
                          kvctl_advise_dir(cluster->options->directory).text);
    }
    if (signal == SIGKILL) {
        kvctl_gate_stop(cluster); /* waits for it */
    }
    const char *state = signal == SIGKILL ? "killed" : signal == SIGSTOP ? "paused" : "running";
    if (options->output == KVCTL_OUTPUT_JSON) {
        json_t *json = kvctl_gate_json(&cluster->local);
        json_object_set_new(json, "state", json_string(state));
        kvctl_print_json(stdout, json);
    } else if (!kvctl_given(options, KVCTL_OPTION_QUIET) && signal == 0) {
        kvctl_gate_print(&cluster->local);
    } else if (!kvctl_given(options, KVCTL_OPTION_QUIET)) {
        printf("gate: %s (pid %d)\n", state, (int)pid);
    }
    return KVCTL_EXIT_OK;
}

/* NULL: there is none. */
static const char *password_file(const struct kvctl_local *local)
{
    const char *path = kvctl_node_path(local, KVCTL_GATE, "password");
    return access(path, F_OK) == 0 ? path : NULL;
}

void kvctl_gate_print(const struct kvctl_local *local)
{
    const pid_t pid = kvctl_process_of(local, KVCTL_GATE);
    const bool paused = kvctl_process_state(local, KVCTL_GATE) == KVCTL_PROCESS_PAUSED;
    struct kvctl_gate_addresses at;
    if (pid != 0 && read_addresses(local, "addresses", &at)) {
        printf("gate pid %d%s\nredis %s\nhttp %s\n", (int)pid, paused ? ", paused" : "", at.redis,
               at.http);
        if (at.has_console) {
            printf("console %s/console/\n", at.http);
        }
        if (password_file(local) != NULL) {
            printf("log in with redis-cli --user " USER " --askpass, or curl -u " USER
                   "; unless it was changed, the password is in %s\n",
                   password_file(local));
        }
    } else if (pid != 0) {
        printf("gate pid %d, %s\n", (int)pid, paused ? "paused" : "starting");
    } else if (access(kvctl_node_path(local, KVCTL_GATE, "log"), F_OK) == 0) {
        printf("gate down, log %s\n", kvctl_node_path(local, KVCTL_GATE, "log"));
    }
}

json_t *kvctl_gate_json(const struct kvctl_local *local)
{
    const pid_t pid = kvctl_process_of(local, KVCTL_GATE);
    const char *state = kvctl_process_state_name(kvctl_process_state(local, KVCTL_GATE));
    struct kvctl_gate_addresses at;
    const bool known = read_addresses(local, "addresses", &at);
    const char *log = kvctl_node_path(local, KVCTL_GATE, "log");
    json_t *log_json = access(log, F_OK) == 0 ? format_text_json("%s", log) : json_null();
    return json_pack(
        "{so ss so ss? ss? so? so?}", "pid", pid == 0 ? json_null() : json_integer(pid), "state",
        state, "log", log_json, "redis", known ? at.redis : NULL, "http", known ? at.http : NULL,
        "console", known && at.has_console ? format_text_json("%s/console/", at.http) : NULL,
        "password_file",
        password_file(local) == NULL ? NULL : format_text_json("%s", password_file(local)));
}
