/* SPDX-License-Identifier: Apache-2.0 */
/* tally: the service of service_checkpoints.sh. It counts and hashes its messages, and its client
 * is multicast_log.
 *
 *     tally CLUSTER_FILE NODE DIRECTORY [TRAIT...]
 *
 * A read gives the count, the hash, and how many messages this instance has executed itself.
 *
 * Traits.    threads; plain: no checkpoints; refuses: load fails; stdin: stop_fd is 0; hollow: no
 *            deliver; verbose: reads have too large an answer. Saving fails while
 *            DIRECTORY.unsavable exists.
 * Messages.  "spin" computes for 100 ms; "hold" opens the FIFO DIRECTORY.fifo-POSITION. With
 *            threads, "wait" waits for "wake". */
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include "multicast/base/clock.h"
#include "multicast/base/failpoint.h"
#include "multicast/multicast.h"

enum { SPIN_US = 100000, ELECTION_MS = 200, FIRST_TRAIT = 4 };

struct tally {
    struct {
        uint64_t count, hash;
    } saved;
    uint64_t executed;
    multicast_mutex mutex;
    multicast_condition woken;
    char text[64];
};

static char **arguments;

static bool has_trait(const char *trait)
{
    char **word = arguments + FIRST_TRAIT;
    while (*word != NULL && strcmp(*word, trait) != 0) {
        word++;
    }
    return *word != NULL;
}

static bool says(const multicast_message *message, const char *word)
{
    return message->body.size == strlen(word) &&
           memcmp(message->body.data, word, message->body.size) == 0;
}

static void deliver(void *state, const multicast_message *message, multicast_bytes *ret_answer)
{
    struct tally *tally = state;
    const uint64_t until_us = says(message, "spin") ? kv_monotonic_us() + SPIN_US : 0;
    while (kv_monotonic_us() < until_us) {
    }
    if (says(message, "hold")) {
        char path[4096];
        (void)snprintf(path, sizeof path, "%s.fifo-%" PRIu64, arguments[3], message->position);
        close(open(path, O_RDONLY | O_CLOEXEC));
    }
    tally->executed++;
    tally->saved.hash = (tally->saved.hash * 31 + message->clock) * 31 + message->position;
    (void)snprintf(tally->text, sizeof tally->text, "%" PRIu64, ++tally->saved.count);
    *ret_answer = (multicast_bytes){tally->text, strlen(tally->text)};
}

static void run(void *state, multicast_call *call, const multicast_message *message)
{
    struct tally *tally = state;
    multicast_bytes answer;
    if (!multicast_lock(call, &tally->mutex)) {
        return;
    }
    deliver(state, message, &answer);
    multicast_call_answer(call, answer);
    if (says(message, "wait")) {
        (void)multicast_await(call, &tally->woken, &tally->mutex);
    } else if (says(message, "wake")) {
        multicast_broadcast(call, &tally->woken);
    }
}

/* multicast_log reads from an offset, until it gets nothing. */
static bool show(void *state, multicast_bytes question, multicast_bytes *ret_answer)
{
    struct tally *tally = state;
    const bool is_first = question.size == sizeof(uint64_t) &&
                          memcmp(question.data, &(uint64_t){0}, question.size) == 0;
    (void)snprintf(tally->text, sizeof tally->text, "%" PRIu64 " %" PRIx64 " %" PRIu64 "\n",
                   tally->saved.count, tally->saved.hash, tally->executed);
    *ret_answer = (multicast_bytes){tally->text, is_first ? strlen(tally->text) : 0};
    ret_answer->size += has_trait("verbose") ? MULTICAST_BODY_BYTES_MAX : 0;
    return true;
}

static uint64_t digest(const void *state)
{
    return ((const struct tally *)state)->saved.hash;
}

static bool save(const void *state, multicast_checkpoint *checkpoint)
{
    const struct tally *tally = state;
    char path[4096];
    (void)snprintf(path, sizeof path, "%s.unsavable", arguments[3]);
    multicast_checkpoint_write(checkpoint, (multicast_bytes){&tally->saved, sizeof tally->saved});
    return access(path, F_OK) != 0;
}

static bool load(void *state, multicast_bytes saved)
{
    struct tally *tally = state;
    if (has_trait("refuses") || saved.size != sizeof tally->saved || tally->saved.count != 0) {
        return false;
    }
    memcpy(&tally->saved, saved.data, saved.size);
    return true;
}

static multicast_service open_tally(uint32_t group, void *context)
{
    static const multicast_service_ops ops = {deliver, show, digest, free};
    static const multicast_service_ops hollow = {.close = free};
    (void)group, (void)context;
    return (multicast_service){has_trait("hollow") ? &hollow : &ops,
                               calloc(1, sizeof(struct tally))};
}

static void report(const char *line, void *context)
{
    (void)fprintf(context, "%s\n", line);
}

int main(int count, char **words)
{
    char error[MULTICAST_ERROR_BYTES] = "";
    if (count < FIRST_TRAIT || failpoint_arm(getenv("KV_FAILPOINTS"), error) != STATUS_OK) {
        return 2;
    }
    arguments = words;
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGTERM);
    sigprocmask(SIG_BLOCK, &signals, NULL);
    const multicast_server_settings settings = {
        .cluster_file = words[1],
        .node = (uint32_t)strtoul(words[2], NULL, 10),
        .directory = words[3],
        .stop_fd = has_trait("stdin") ? 0 : signalfd(-1, &signals, SFD_CLOEXEC),
        .election_timeout_ms = ELECTION_MS,
        .service = open_tally,
        .report = report,
        .report_context = stderr,
    };
    const multicast_run threads = has_trait("threads") ? run : NULL;
    multicast_server *server = NULL;
    multicast_status status =
        has_trait("plain")
            ? multicast_server_open_threaded(&settings, threads, &server, error)
            : multicast_server_open_checkpointed(
                  &settings, threads, &(multicast_checkpoint_ops){save, load}, &server, error);
    if (status == MULTICAST_OK) {
        status = multicast_server_run(server, error);
    }
    multicast_server_close(server);
    report(error, stderr);
    return status != MULTICAST_OK;
}
