/* SPDX-License-Identifier: Apache-2.0 */
/* demo: a tour. It runs the commands that it shows, on a cluster in a temporary directory, which it
 * removes in the end. */
#include <stdlib.h>
#include <unistd.h>

#include "client/kvctl/cli/fence.h"
#include "client/kvctl/local/cluster_gate.h"
#include "client/kvctl/local/local_commands.h"

#define WORDS_MAX 8

static const struct stop {
    const char *story; /* NULL: that of the one before goes on */
    const char *words[WORDS_MAX];
} tour[] = {
    {"Three nodes hold two partitions; each partition is replicated on all three.",
     {"cluster", "start"}},
    {"A write is acknowledged once a majority has it on disk.", {"put", "greeting", "hello"}},
    {NULL, {"get", "greeting"}},
    {"Keys in different partitions change atomically.", {"create", "ann", "100", "--on", "1"}},
    {NULL, {"create", "bob", "0", "--on", "2"}},
    {NULL, {"mput", "ann", "70", "bob", "30"}},
    {NULL, {"mget", "ann", "bob"}},
    {"Keys move while they are in use.", {"move", "bob", "--to", "1"}},
    {NULL, {"where", "ann", "bob"}},
    {"One node crashes, and the others keep serving.", {"cluster", "kill", "1"}},
    {NULL, {"incr", "bob", "5", "--timeout", "30s"}},
    {"The node restarts and catches up.", {"cluster", "restart", "1"}},
    {NULL, {"scan", "--timeout", "30s"}},
};

static void maybe_wait(bool waits, const char *what)
{
    if (waits) {
        printf("\n[Enter: %s] ", what);
        fflush(stdout);
        for (int typed = 0; typed != '\n' && typed != EOF;) {
            typed = getchar();
        }
    }
}

static int visit(const struct stop *stop)
{
    if (stop->story != NULL) {
        printf("\n# %s\n", stop->story);
    }
    fputs("$ kvctl", stdout);
    for (const char *const *word = stop->words; *word != NULL; word++) {
        printf(" %s", *word);
    }
    putchar('\n');
    return kvctl_process_run_self(stop->words);
}

static void invite(const struct kvctl_local *local)
{
    json_t *gate = kvctl_gate_json(local);
    const char *redis, *http;
    printf("\n# Try it from another terminal:\n  kvctl --cluster %s\n", local->directory);
    if (json_unpack(gate, "{ss ss}", "redis", &redis, "http", &http) == 0) {
        printf("  redis-cli -u redis://%s incr bob\n  curl %s/v1/keys/bob\n", redis, http);
    }
    json_decref(gate);
}

enum kvctl_exit kvctl_run_demo(const struct kvctl_command *command,
                               const struct kvctl_options *options)
{
    (void)command;
    const bool waits = isatty(STDIN_FILENO) == 1 && !kvctl_given(options, KVCTL_OPTION_YES);
    const char *temporary = getenv("TMPDIR");
    struct kvctl_local local;
    int code = KVCTL_EXIT_OK;
    snprintf(local.directory, sizeof local.directory, "%s/kv-demo-XXXXXX",
             temporary == NULL || temporary[0] == '\0' ? "/tmp" : temporary);
    if (mkdtemp(local.directory) == NULL) {
        return kvctl_fail(options, KVCTL_EXIT_FAILURE, "demo: cannot create %s", local.directory);
    }
    unsetenv("KV_ENDPOINTS"); /* nothing of the tour may reach a cluster of the user's */
    unsetenv(KVCTL_TOKEN_VARIABLE);
    unsetenv("KV_IDENTITY");
    unsetenv("KVGATE_OPTIONS");
    setenv("KV_CLUSTER", local.directory, 1);
    for (size_t i = 0; i < sizeof tour / sizeof tour[0] && code == KVCTL_EXIT_OK; i++) {
        maybe_wait(waits && i > 0 && tour[i].story != NULL, "continue");
        code = kvctl_interrupted() ? KVCTL_EXIT_INTERRUPTED : visit(&tour[i]);
    }
    if (code == KVCTL_EXIT_OK && waits) {
        invite(&local);
        maybe_wait(waits, "remove the cluster");
    }
    (void)visit(&(struct stop){"'kvctl cluster start' creates a cluster that keeps its data.",
                               {"cluster", "destroy", "--yes", "--dir", local.directory}});
    (void)rmdir(local.directory); /* if no cluster was made */
    return kvctl_flush(options, (enum kvctl_exit)code);
}
