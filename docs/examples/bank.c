/* SPDX-License-Identifier: Apache-2.0 */
/* bank: a replicated service with ordinary mutexes and conditions, whose messages run on several
 * threads. It has checkpoints, so it restarts quickly however long it has run.
 *
 *     bank serve CLUSTER_FILE NODE DIRECTORY
 *     bank ask ENDPOINTS        reads lines, and prints an answer for each:
 *         pay FROM TO MONEY       "paid", "poor", or "busy" if it would have waited in a circle
 *         owe FROM TO MONEY       the same, but it waits until FROM has enough
 *         show                    the sum, how many have paid, how many wait, and a digest of all
 *                                 statements */
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/signalfd.h>

#include "multicast/multicast.h"

enum { ACCOUNTS = 8, FIRST_MONEY = 100, GROUP = 1, TIMEOUT_MS = 120000 };

struct order {
    uint64_t from, to, money, waits;
};

struct bank {
    struct account {
        multicast_mutex mutex;
        multicast_condition paid;
        uint64_t money, payments, waiting;
        uint64_t statement; /* a hash of its payments, in their order */
    } accounts[ACCOUNTS];
    char shown[96];
};

static const char *transfer(struct bank *bank, multicast_call *call, const struct order *order)
{
    struct account *from = &bank->accounts[order->from % ACCOUNTS];
    struct account *to = &bank->accounts[order->to % ACCOUNTS];
    bool held = multicast_lock(call, &from->mutex);
    while (held && order->waits && from->money < order->money) {
        from->waiting++;
        held = multicast_await(call, &from->paid, &from->mutex);
    }
    if (!held || !multicast_lock(call, &to->mutex)) {
        return "busy";
    }
    if (from->money < order->money) {
        return "poor";
    }
    from->money -= order->money;
    from->payments++;
    to->money += order->money;
    to->statement = to->statement * 31 + multicast_random(call);
    if (to->waiting > 0) {
        to->waiting = 0;
        multicast_broadcast(call, &to->paid);
    }
    return "paid";
}

static void run(void *state, multicast_call *call, const multicast_message *message)
{
    struct order order;
    if (message->body.size == sizeof order) {
        memcpy(&order, message->body.data, sizeof order);
        const char *answer = transfer(state, call, &order);
        multicast_call_answer(call, (multicast_bytes){answer, strlen(answer)});
    }
}

static struct account sum_of(const struct bank *bank)
{
    struct account sum = {0};
    for (const struct account *account = bank->accounts; account < bank->accounts + ACCOUNTS;
         account++) {
        sum.money += account->money;
        sum.payments += account->payments;
        sum.waiting += account->waiting;
        sum.statement = sum.statement * 31 + account->statement;
    }
    return sum;
}

static uint64_t digest(const void *state)
{
    return sum_of(state).statement;
}

static bool show(void *state, multicast_bytes question, multicast_bytes *ret_answer)
{
    struct bank *bank = state;
    const struct account sum = sum_of(bank);
    snprintf(bank->shown, sizeof bank->shown, "%" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIx64,
             sum.money, sum.payments, sum.waiting, sum.statement);
    *ret_answer = (multicast_bytes){bank->shown, strlen(bank->shown)};
    return question.size == 0;
}

/* No mutex or condition is in use now, so the accounts can be copied as they are. All nodes then
 * need the same byte order, as they do for the messages. */
static bool save(const void *state, multicast_checkpoint *checkpoint)
{
    const struct bank *bank = state;
    multicast_checkpoint_write(checkpoint,
                               (multicast_bytes){bank->accounts, sizeof bank->accounts});
    return true;
}

static bool load(void *state, multicast_bytes saved)
{
    struct bank *bank = state;
    if (saved.size != sizeof bank->accounts) {
        return false;
    }
    memcpy(bank->accounts, saved.data, saved.size);
    return true;
}

static multicast_service open_bank(uint32_t group, void *context)
{
    static const multicast_service_ops ops = {.read = show, .digest = digest};
    struct bank *bank = (struct bank *)context + group;
    *bank = (struct bank){0}; /* This may replace an earlier instance. */
    for (int i = 0; i < ACCOUNTS; i++) {
        bank->accounts[i].money = FIRST_MONEY;
    }
    return (multicast_service){&ops, bank};
}

static void report(const char *line, void *context)
{
    fprintf(context, "bank: %s\n", line);
}

static multicast_status serve(char **arguments)
{
    static struct bank banks[MULTICAST_GROUPS_MAX];
    char error[MULTICAST_ERROR_BYTES] = "stopped";
    multicast_server *server;
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGTERM);
    sigprocmask(SIG_BLOCK, &signals, NULL);
    const multicast_server_settings settings = {
        .cluster_file = arguments[0],
        .node = (uint32_t)strtoul(arguments[1], NULL, 10),
        .directory = arguments[2],
        .stop_fd = signalfd(-1, &signals, SFD_CLOEXEC),
        .service = open_bank,
        .context = banks,
        .report = report,
        .report_context = stderr,
    };
    const multicast_checkpoint_ops checkpoints = {.save = save, .load = load};
    multicast_status status =
        multicast_server_open_checkpointed(&settings, run, &checkpoints, &server, error);
    status = status == MULTICAST_OK ? multicast_server_run(server, error) : status;
    multicast_server_close(server);
    report(error, stderr);
    return status;
}

static multicast_status ask(const char *endpoints)
{
    multicast_client *client = NULL;
    char line[128];
    multicast_status status = multicast_client_open(endpoints, &client);
    while (status == MULTICAST_OK && fgets(line, sizeof line, stdin) != NULL) {
        char *rest = line + strcspn(line, " ");
        struct order order = {.waits = line[0] == 'o'};
        multicast_result *result = NULL;
        order.from = strtoull(rest, &rest, 10);
        order.to = strtoull(rest, &rest, 10);
        order.money = strtoull(rest, &rest, 10);
        status = line[0] == 's'
                     ? multicast_read(client, GROUP, (multicast_bytes){0}, TIMEOUT_MS, &result)
                     : multicast_submit(client, &(uint32_t){GROUP}, 1,
                                        (multicast_bytes){&order, sizeof order}, MULTICAST_WAIT_ALL,
                                        TIMEOUT_MS, &result);
        if (status == MULTICAST_OK) {
            const multicast_bytes answer = multicast_result_get(result, 0).body;
            printf("%.*s\n", (int)answer.size, (const char *)answer.data);
            multicast_result_free(result);
        } else {
            report(multicast_client_error(client), stderr);
        }
    }
    multicast_client_close(client);
    return status;
}

int main(int count, char **arguments)
{
    setvbuf(stdout, NULL, _IOLBF, 0);
    if (count == 5 && strcmp(arguments[1], "serve") == 0) {
        return serve(arguments + 2) != MULTICAST_OK;
    }
    if (count == 3 && strcmp(arguments[1], "ask") == 0) {
        return ask(arguments[2]) != MULTICAST_OK;
    }
    report("usage: serve CLUSTER_FILE NODE DIRECTORY | ask ENDPOINTS", stderr);
    return 2;
}
