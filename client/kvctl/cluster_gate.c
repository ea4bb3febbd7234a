/* SPDX-License-Identifier: Apache-2.0 */
/* cluster_gate: the gate says that it listens, and where, by writing D/gate/addresses. */
#include "client/kvctl/cluster_gate.h"

#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "client/kvctl/target.h"
#include "multicast/file/file.h"

/* A port may be taken between looking for it and listening. */
#define START_ATTEMPTS_MAX 4
#define START_WAIT_US      10000000
#define START_LOOK_MS      5

#define ERROR_BYTES        512

struct addresses {
    char redis[64], http[64];
};

static bool read_addresses(const struct kvctl_local *local, struct addresses *ret)
{
    struct kv_buffer text = {0};
    (void)file_load(NULL, kvctl_node_path(local, KVCTL_GATE, "addresses"), 2 * sizeof *ret, &text,
                    NULL);
    kv_buffer_append(&text, "", 1);
    const bool known =
        sscanf((const char *)text.data, "redis %63[!-~] http %63[!-~]", ret->redis, ret->http) == 2;
    kv_buffer_close(&text);
    return known;
}

static void choose_addresses(struct addresses *ret)
{
    const uint16_t redis = kvctl_free_port(NULL, 0), http = kvctl_free_port(&redis, 1);
    snprintf(ret->redis, sizeof ret->redis, "127.0.0.1:%u", redis);
    snprintf(ret->http, sizeof ret->http, "127.0.0.1:%u", http);
}

/* Next to this program. */
static bool find_program(struct file_path *ret)
{
    struct file_path self = {""}, directory;
    return readlink("/proc/self/exe", self.text, sizeof self.text - 1) > 0 &&
           file_path_parent(&directory, self.text, NULL) == STATUS_OK &&
           file_path_join(ret, directory.text, "kvgate", NULL) == STATUS_OK &&
           access(ret->text, X_OK) == 0;
}

static bool start_at(struct kvctl_local *local, struct file_path *program, struct addresses *at,
                     char error[ERROR_BYTES])
{
    struct file_path file;
    off_t log = 0;
    char *words[] = {program->text, "--cluster", local->directory, "--redis", at->redis,
                     "--http",      at->http,    "--addresses",    file.text, NULL};
    snprintf(file.text, sizeof file.text, "%s/gate/addresses", local->directory);
    (void)file_unlink(NULL, file.text, NULL);
    const pid_t pid = kvctl_process_start_with(local, KVCTL_GATE, words, &log, error, ERROR_BYTES);
    const uint64_t end_us = kv_now_us() + START_WAIT_US;
    while (pid != 0 && !read_addresses(local, at)) {
        if (kvctl_process_ended(pid) || kv_now_us() > end_us || kvctl_interrupted()) {
            kvctl_log_last_line(local, KVCTL_GATE, log, error, ERROR_BYTES);
            return false;
        }
        kvctl_pause(START_LOOK_MS);
    }
    return pid != 0;
}

static bool start(struct kvctl_cluster *cluster, struct file_path *program, char error[ERROR_BYTES])
{
    struct addresses at;
    for (int attempt = 0; attempt < START_ATTEMPTS_MAX; attempt++) {
        kvctl_gate_stop(cluster);
        if (attempt > 0 || !read_addresses(&cluster->local, &at)) {
            choose_addresses(&at);
        }
        if (start_at(&cluster->local, program, &at, error)) {
            return true;
        }
    }
    return false;
}

void kvctl_gate_ensure(struct kvctl_cluster *cluster)
{
    struct file_path program;
    char error[ERROR_BYTES];
    if (find_program(&program) &&
        (cluster->local.lock >= 0 || kvctl_cluster_lock(cluster) == KVCTL_EXIT_OK) &&
        kvctl_process_of(&cluster->local, KVCTL_GATE) == 0 && !start(cluster, &program, error)) {
        kvctl_note(cluster->options, "note: the gate has not started: %s", error);
    }
}

void kvctl_gate_stop(const struct kvctl_cluster *cluster)
{
    bool killed;
    (void)kvctl_process_stop(&cluster->local, KVCTL_GATE, /* grace_ms */ 0, &killed);
}

enum kvctl_exit kvctl_gate_act(struct kvctl_cluster *cluster)
{
    const struct kvctl_options *options = cluster->options;
    const int signal = cluster->command->detail;
    const pid_t pid = kvctl_process_of(&cluster->local, KVCTL_GATE);
    struct file_path program;
    char error[ERROR_BYTES] = "there is no kvgate next to kvctl";
    if (signal == 0 && !(find_program(&program) && start(cluster, &program, error))) {
        return kvctl_fail(options, KVCTL_EXIT_FAILURE, "%s: %s", cluster->command->name, error);
    }
    if (signal != 0 && (pid == 0 || kill(pid, signal) != 0)) {
        return kvctl_fail(options, KVCTL_EXIT_FAILURE,
                          "%s: the gate is not running; 'kvctl cluster restart gate' starts it",
                          cluster->command->name);
    }
    if (signal == SIGKILL) {
        kvctl_gate_stop(cluster); /* waits for it */
    }
    const char *state = signal == SIGKILL ? "killed" : signal == SIGSTOP ? "paused" : "running";
    if (options->output == KVCTL_OUTPUT_JSON) {
        json_t *json = kvctl_gate_json(&cluster->local);
        json_object_set_new(json, "state", json_string(state));
        kvctl_print_json(stdout, json);
    } else if (!kvctl_given(options, KVCTL_BIT(QUIET)) && signal == 0) {
        kvctl_gate_print(&cluster->local);
    } else if (!kvctl_given(options, KVCTL_BIT(QUIET))) {
        printf("gate: %s (pid %d)\n", state, (int)pid);
    }
    return KVCTL_EXIT_OK;
}

void kvctl_gate_print(const struct kvctl_local *local)
{
    const pid_t pid = kvctl_process_of(local, KVCTL_GATE);
    const bool paused = kvctl_process_state(local, KVCTL_GATE) == KVCTL_PROCESS_PAUSED;
    struct addresses at;
    if (pid != 0 && read_addresses(local, &at)) {
        printf("gate pid %d%s\nredis %s\nhttp %s\n", (int)pid, paused ? ", paused" : "", at.redis,
               at.http);
    }
}

json_t *kvctl_gate_json(const struct kvctl_local *local)
{
    const pid_t pid = kvctl_process_of(local, KVCTL_GATE);
    const char *state = kvctl_process_state_name(kvctl_process_state(local, KVCTL_GATE));
    struct addresses at;
    const bool known = read_addresses(local, &at);
    return json_pack("{so ss so ss? ss?}", "pid", pid == 0 ? json_null() : json_integer(pid),
                     "state", state, "log",
                     kvctl_text_json("%s", kvctl_node_path(local, KVCTL_GATE, "log")), "redis",
                     known ? at.redis : NULL, "http", known ? at.http : NULL);
}
