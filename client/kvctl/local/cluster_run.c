/* SPDX-License-Identifier: Apache-2.0 */
/* cluster_run: one node and its gateway as children of this process, which may be process 1 of a
 * container. They share its output, and the directory is laid out as in process.h. Nothing is
 * restarted here: that is for whoever runs the container. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "client/kvctl/cli/lines.h"
#include "client/kvctl/cli/target.h"
#include "client/kvctl/local/cluster_gate.h"
#include "client/kvctl/local/local_commands.h"
#include "client/kvctl/local/security.h"
#include "multicast/base/address.h"
#include "multicast/file/file_stamp.h"
#include "multicast/file/resources.h"
#include "multicast/net/keys.h"
#include "multicast/net/names.h"

#define NODE       1
#define FIRST_LINE "# Written by kvctl cluster run at each start.\n"

/* The cluster file and the password file that are written here fit into this size. */
#define TEXT_BYTES_MAX 1024

/* Replaying the longest log takes less. */
#define SERVE_TIMEOUT_MS 3600000

/* Between two looks at the children. */
#define LOOK_MS 100

/* The least memory with which overload kills neither process, and the most that a gateway uses. */
#define MEMORY_MIB_MIN      256
#define GATE_MEMORY_MIB_MAX 2112

#define PASSWORD_VARIABLE   "KV_GATEWAY_PASSWORD_FILE"

enum { ADDRESS_NODE, ADDRESS_REDIS, ADDRESS_HTTP, ADDRESSES };

struct run {
    struct kvctl_cluster *cluster;
    const char *const *addresses;
    pid_t children[NODE + 1];      /* by KVCTL_GATE and NODE; 0: none */
    int lock;                      /* -1: none */
    char password[TEXT_BYTES_MAX]; /* that was chosen for the user gate; "": none */
};

static enum kvctl_exit fail(const struct run *run, const char *what, const char *why)
{
    return kvctl_fail(run->cluster->options, KVCTL_EXIT_FAILURE, "cluster run: %s: %s", what, why);
}

static enum kvctl_exit fail_without_gateway(const struct kvctl_options *options)
{
    return kvctl_fail(options, KVCTL_EXIT_FAILURE, "cluster run: " KVCTL_GATE_MISSING);
}

static struct file_path path_of(const struct run *run, const char *name)
{
    struct file_path path;
    snprintf(path.text, sizeof path.text, "%s/%s", run->cluster->local.directory, name);
    return path;
}

/* A pid file cannot show that another container uses the volume, but a lock does. */
static enum kvctl_exit claim_directory(struct run *run)
{
    const char *directory = run->cluster->local.directory;
    const struct file_path gate = path_of(run, "gate");
    struct kv_buffer text = {0};
    struct file_error error;
    const bool is_ours =
        file_load(NULL, path_of(run, KVCTL_FILE_NAME).text, TEXT_BYTES_MAX, &text, NULL) ==
            STATUS_NOT_FOUND ||
        (text.size >= strlen(FIRST_LINE) && memcmp(text.data, FIRST_LINE, strlen(FIRST_LINE)) == 0);
    kv_buffer_close(&text);
    if (!is_ours) {
        return fail(run, directory, "this command did not create its cluster; give another --dir");
    }
    if (file_create_directory(gate.text, 0750, &error) != STATUS_OK ||
        file_create_directory(path_of(run, "node-1").text, 0750, &error) != STATUS_OK) {
        return fail(run, "it needs a --dir or volume that it can write", error.text);
    }
    run->lock = open(gate.text, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (run->lock < 0 || flock(run->lock, LOCK_EX | LOCK_NB) != 0) {
        return fail(run, directory,
                    errno == EWOULDBLOCK ? "it is in use; stop the other 'kvctl cluster run'"
                                         : file_explain(gate.text, errno).text);
    }
    return KVCTL_EXIT_OK;
}

/* Only the first start finds no cluster file. A later one must not begin again without data. */
static enum kvctl_exit maybe_init_node(const struct run *run)
{
    if (access(path_of(run, KVCTL_FILE_NAME).text, F_OK) == 0) {
        return KVCTL_EXIT_OK;
    }
    (void)setenv("KVD_NEW_CLUSTER", "1", 1); /* there is no other node to wait for */
    return kvctl_cluster_init_node(run->cluster, NODE);
}

/* A container's own address changes and is of no use outside, so the node advertises loopback. */
static enum kvctl_exit write_cluster_file(const struct run *run)
{
    char listen[WIRE_ENDPOINT_BYTES_MAX], loopback[sizeof "tcp://127.0.0.1:65535"];
    char text[TEXT_BYTES_MAX];
    struct names_endpoint parsed;
    struct file_error error;
    const char *given = run->addresses[ADDRESS_NODE];
    if (!kv_address_with_scheme(kv_slice_of_text(given), listen, sizeof listen) ||
        strpbrk(given, "'/ \n") != NULL || !names_parse(listen, &parsed) || parsed.port == 0) {
        return kvctl_fail(
            run->cluster->options, KVCTL_EXIT_USAGE,
            "cluster run: the node cannot listen on '%s'; give an address such as 0.0.0.0:7400",
            given);
    }
    snprintf(loopback, sizeof loopback, "tcp://127.0.0.1:%hu", parsed.port);
    snprintf(text, sizeof text,
             FIRST_LINE "cluster: kv\npartitions: 2\nsecurity: keys\n"
                        "nodes:\n  - id: 1\n    endpoint: '%s'\n    listen: '%s'\n",
             names_is_wildcard(&parsed) ? loopback : listen, listen);
    return file_publish(path_of(run, KVCTL_FILE_NAME).text, kv_slice_of_text(text), &error) ==
                   STATUS_OK
               ? kvctl_cluster_open(run->cluster, /* required */ true)
               : fail(run, "cannot write the cluster file", error.text);
}

/* Nobody would renew these certificates, so they last as long as the CA beside them. */
static enum kvctl_exit make_certificates(const struct run *run)
{
    struct kvctl_options *options = kv_alloc(sizeof *options);
    *options = *run->cluster->options;
    options->days = KVCTL_DAYS_MAX;
    kvctl_cluster_protect_keys(run->cluster);
    const enum kvctl_exit code =
        kvctl_keygen_missing(options, run->cluster->local.directory, &run->cluster->file, NULL);
    kv_free(options);
    (void)setenv("KV_IDENTITY", path_of(run, KEYS_ADMIN_FILE).text, 1);
    return code;
}

/* Both children would size themselves by the whole limit, so each is told its half. The node gets
 * what the gateway has no use for. */
static void set_memory_share(uint32_t child)
{
    const unsigned long long all = resources_memory_bytes() >> 20;
    const unsigned long long gate = MIN(all / 2, GATE_MEMORY_MIB_MAX);
    char text[sizeof "18446744073709551615"];
    if (all != 0) {
        snprintf(text, sizeof text, "%llu", child == KVCTL_GATE ? gate : all - gate);
        (void)setenv(RESOURCES_MEMORY_VARIABLE, text, 1);
    }
}

static void maybe_warn_of_memory(const struct kvctl_options *options)
{
    const unsigned long long mib = resources_memory_bytes() >> 20;
    if (mib != 0 && mib < MEMORY_MIB_MIN) {
        kvctl_warn(options,
                   "cluster run: with a memory limit of %llu MiB, load can get the node or the "
                   "gateway killed; allow at least %d MiB",
                   mib, MEMORY_MIB_MIN);
    }
}

static enum kvctl_exit spawn(struct run *run, uint32_t child, const char *const *words)
{
    char text[sizeof "-2147483648\n"];
    const pid_t pid = fork();
    if (pid < 0) {
        return fail(run, words[0], strerror(errno));
    }
    if (pid == 0) {
        (void)signal(SIGTERM, SIG_DFL);
        (void)setsid(); /* Ctrl-C must not stop the node before the gateway */
        (void)prctl(PR_SET_PDEATHSIG, SIGTERM);
        set_memory_share(child);
        kvctl_process_share_cores(/* node_count */ 1);
        if (!kvctl_interrupted()) {
            execv(words[0], (char *const *)words);
            perror(words[0]);
        }
        _exit(EXIT_FAILURE);
    }
    run->children[child] = pid;
    snprintf(text, sizeof text, "%d\n", (int)pid);
    /* Only a hint for 'kvctl cluster status'. */
    (void)file_publish(kvctl_node_path(&run->cluster->local, child, "pid"), kv_slice_of_text(text),
                       NULL);
    return KVCTL_EXIT_OK;
}

static enum kvctl_exit start_node(struct run *run)
{
    struct kvctl_cluster *cluster = run->cluster;
    const struct file_path file = path_of(run, KVCTL_FILE_NAME), data = path_of(run, "node-1/data");
    const char *const words[] = {cluster->local.kvd, "--config", file.text, "--node", "1", "--dir",
                                 data.text,          NULL};
    const enum kvctl_exit code = spawn(run, NODE, words);
    if (code != KVCTL_EXIT_OK) {
        return code;
    }
    cluster->pids[0] = run->children[NODE];
    const enum kvctl_wait wait = kvctl_cluster_wait(cluster, 0, SERVE_TIMEOUT_MS, &(uint32_t){0});
    if (wait == KVCTL_WAIT_ENDED) {
        run->children[NODE] = 0;
    }
    return wait == KVCTL_WAIT_READY ? KVCTL_EXIT_OK
           : wait == KVCTL_WAIT_INTERRUPTED
               ? KVCTL_EXIT_INTERRUPTED
               : fail(run, "kvd did not start", "see its messages above");
}

static enum kvctl_exit read_password(struct run *run)
{
    const char *path = getenv(PASSWORD_VARIABLE);
    return path == NULL || path[0] == '\0'
               ? KVCTL_EXIT_OK
               : kvctl_line_read_password(run->cluster->options, "cluster run", path,
                                          /* is_new */ true, run->password, sizeof run->password);
}

static enum kvctl_exit ensure_user(const struct run *run)
{
    const char *chosen = run->password[0] == '\0' ? NULL : run->password;
    const struct file_path file = path_of(run, "gate/password");
    struct kv_buffer password = {0};
    uint64_t stamp = 0;
    (void)file_has_changed(file.text, &stamp);
    const enum kvctl_exit code = kvctl_gate_secure(run->cluster, chosen);
    const bool is_stored = file_load(NULL, file.text, TEXT_BYTES_MAX, &password, NULL) == STATUS_OK;
    if (code == KVCTL_EXIT_OK && is_stored && chosen == NULL &&
        file_has_changed(file.text, &stamp)) {
        printf("user gate, password %.*s\n", (int)password.size, (const char *)password.data);
    }
    if (code == KVCTL_EXIT_OK && chosen != NULL &&
        !(is_stored && kv_slice_equal(kv_buffer_slice(&password), kv_slice_of_text(chosen)))) {
        kvctl_warn(run->cluster->options,
                   "cluster run: " PASSWORD_VARIABLE
                   " is not used, because it counts only at the first start; to change the "
                   "password, run 'kvctl user password gate'");
    }
    if (code == KVCTL_EXIT_OK && access(file.text, F_OK) == 0) {
        printf("password file: %s\n", file.text);
    } else if (code == KVCTL_EXIT_OK) {
        printf("the password of the user gate is no longer stored here; for a new one, run "
               "'kvctl user password gate', or after its removal 'kvctl user add'\n");
    }
    if (code == KVCTL_EXIT_OK) {
        printf("identity for kvctl: %s\n", path_of(run, KEYS_ADMIN_FILE).text);
    }
    kv_buffer_close(&password);
    return kvctl_flush(run->cluster->options, code);
}

static void add_word(struct kv_buffer *words, const char *word)
{
    kv_buffer_append(words, (const void *)&word, sizeof word);
}

/* The gateway would ignore these, or serve another cluster. getopt takes abbreviations. */
static enum kvctl_exit check_gate_options(const struct run *run)
{
    static const char *const own[] = {"--r", "--ht", "--cl", "--e", "--ad"};
    struct kv_buffer words = {0}, text = {0};
    enum kvctl_exit code = kvctl_gate_split_options(run->cluster, &text, &words);
    for (size_t i = 0; code == KVCTL_EXIT_OK && i < sizeof own / sizeof own[0]; i++) {
        if (kvctl_gate_has_option(&words, own[i])) {
            code = kvctl_fail(run->cluster->options, KVCTL_EXIT_USAGE,
                              "cluster run: " KVCTL_GATE_OPTIONS " cannot choose the gateway's "
                              "addresses or cluster; give the addresses as arguments");
        }
    }
    kv_buffer_close(&words);
    kv_buffer_close(&text);
    return code;
}

/* kvgate itself does not read the variable, which its systemd unit expands. */
static enum kvctl_exit start_gateway(struct run *run)
{
    const struct file_path addresses = path_of(run, "gate/addresses");
    const char *const own[] = {
        "--cluster", run->cluster->local.directory, "--redis",     run->addresses[ADDRESS_REDIS],
        "--http",    run->addresses[ADDRESS_HTTP],  "--addresses", addresses.text};
    struct file_path program, identity;
    struct kv_buffer words = {0}, text = {0};
    if (!kvctl_gate_find(&program)) {
        return fail_without_gateway(run->cluster->options);
    }
    add_word(&words, program.text);
    (void)kvctl_gate_split_options(run->cluster, &text, &words); /* checked before */
    if (!kvctl_gate_has_option(&words, "--tls")) {
        add_word(&words, "--plaintext");
    }
    if (kvctl_gate_prepare_identity(run->cluster, &words, &identity)) {
        add_word(&words, "--identity");
        add_word(&words, identity.text);
    }
    kv_buffer_append(&words, (const void *)own, sizeof own);
    add_word(&words, NULL);
    const enum kvctl_exit code = spawn(run, KVCTL_GATE, (const char *const *)words.data);
    kv_buffer_close(&words);
    kv_buffer_close(&text);
    return code;
}

/* The kernel ends a process with SIGKILL when its cgroup is out of memory. */
static enum kvctl_exit fail_for_child(const struct run *run, const char *what, int status)
{
    const unsigned long long mib = resources_memory_bytes() >> 20;
    char why[TEXT_BYTES_MAX];
    if (!WIFSIGNALED(status)) {
        return fail(run, what, "see its messages above");
    }
    if (WTERMSIG(status) != SIGKILL || mib == 0) {
        return fail(run, what, strsignal(WTERMSIG(status)));
    }
    snprintf(why, sizeof why,
             "%s, probably for exceeding the memory limit of %llu MiB; raise that limit",
             strsignal(SIGKILL), mib);
    return fail(run, what, why);
}

/* Wait for any child, because process 1 inherits orphans. */
static enum kvctl_exit supervise(struct run *run)
{
    enum kvctl_exit code = KVCTL_EXIT_OK;
    while (code == KVCTL_EXIT_OK && !kvctl_interrupted()) {
        int status = 0;
        const pid_t pid = waitpid(-1, &status, WNOHANG);
        if (pid <= 0) {
            kvctl_pause(LOOK_MS);
        } else if (pid == run->children[NODE] || pid == run->children[KVCTL_GATE]) {
            const bool is_node = pid == run->children[NODE];
            run->children[is_node ? NODE : KVCTL_GATE] = 0;
            code = fail_for_child(run, is_node ? "kvd has exited" : "kvgate has exited", status);
        }
    }
    return code;
}

static void stop(pid_t child)
{
    if (child != 0 && kill(child, SIGTERM) == 0) {
        (void)kill(child, SIGCONT);
        (void)TEMP_FAILURE_RETRY(waitpid(child, NULL, 0));
    }
}

enum kvctl_exit kvctl_run_cluster_run(const struct kvctl_command *command,
                                      const struct kvctl_options *options)
{
    static const char *const defaults[ADDRESSES] = {"127.0.0.1:7400", "127.0.0.1:6379",
                                                    "127.0.0.1:7380"};
    const struct kvctl_arguments arguments = kvctl_arguments_of(command, options);
    if (arguments.count != 0 && arguments.count != ADDRESSES) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "cluster run: give three addresses (node, Redis and HTTP), or none");
    }
    if (!kvctl_gate_find(&(struct file_path){""})) {
        return fail_without_gateway(options);
    }
    struct run run = {.cluster = kvctl_cluster_new(command, options),
                      .addresses = arguments.count == 0 ? defaults : arguments.words,
                      .lock = -1};
    maybe_warn_of_memory(options);
    enum kvctl_exit code = kvctl_cluster_open(run.cluster, /* required */ false);
    code = code == KVCTL_EXIT_OK ? kvctl_cluster_find_kvd(run.cluster) : code;
    code = code == KVCTL_EXIT_OK ? check_gate_options(&run) : code;
    code = code == KVCTL_EXIT_OK ? read_password(&run) : code;
    code = code == KVCTL_EXIT_OK ? claim_directory(&run) : code;
    code = code == KVCTL_EXIT_OK ? maybe_init_node(&run) : code;
    code = code == KVCTL_EXIT_OK ? write_cluster_file(&run) : code;
    code = code == KVCTL_EXIT_OK ? make_certificates(&run) : code;
    code = code == KVCTL_EXIT_OK ? start_node(&run) : code;
    code = code == KVCTL_EXIT_OK ? ensure_user(&run) : code;
    code = code == KVCTL_EXIT_OK ? start_gateway(&run) : code;
    code = code == KVCTL_EXIT_OK ? supervise(&run) : code;
    stop(run.children[KVCTL_GATE]); /* first: its last commands need the node */
    stop(run.children[NODE]);
    file_close(NULL, &run.lock);
    kvctl_cluster_close(run.cluster);
    return code == KVCTL_EXIT_INTERRUPTED ? KVCTL_EXIT_OK : code;
}
