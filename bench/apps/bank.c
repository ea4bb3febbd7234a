/* SPDX-License-Identifier: Apache-2.0 */
/* kvbench bank: money that moves between accounts on all partitions, while accounts move between
 * partitions.
 *
 * 1. Accounts begin with BANK_BALANCE each. A transfer takes from one account, if it has enough,
 *    and gives to another, in one transaction. An audit reads all accounts in one command. In the
 *    background accounts are moved to random partitions.
 * 2. An account is one decimal number, balance * BANK_UNIT + version: each transfer adds 1 to the
 *    version of both accounts. So one addition changes both, and every answer tells where it stands
 *    among all that was done to the account.
 * 3. Every answer is written into a ledger (bank_ledger.h), which is checked at the end: the total
 *    of every audit, the chain of versions of each account, and whether one order of everything
 *    agrees with all of it and with real time.
 *
 * Each interactive client blocks, so it has a thread and a kv_client of its own. */
#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>

#include "bench/apps/bank_ledger.h"
#include "bench/apps/service.h"
#include "bench/load/usage.h"
#include "multicast/base/decimal.h"
#include "multicast/file/file.h"

/* Accounts that one operation moves, at most. */
#define MOVE_KEYS_MAX     4

#define STATUS_TIMEOUT_MS 2000

/* The last two are the first two of the interactive clients. */
enum { TRANSFER, AUDIT, TRANSACTION, SNAPSHOT };

static const char *const op_names[] = {"transfers", "audits", "transactions", "snapshots", NULL};

/* What a virtual client transfers. */
struct asked {
    uint32_t from, to;
    int64_t amount;
};

/* An interactive client. */
struct teller {
    struct bank *bank;
    pthread_t thread;
    kv_client *client;
    struct kv_prng prng;
    struct bank_entry entries[SERVICE_COUNTERS_MAX];
    uint32_t count; /* of the entries */
};

struct bank {
    const struct service_settings *settings;
    struct bank_ledger *ledger;
    char names[SERVICE_COUNTERS_MAX][SERVICE_PREFIX_BYTES_MAX + 8];
    kv_bytes keys[SERVICE_COUNTERS_MAX];
    struct bank_entry entries[SERVICE_COUNTERS_MAX]; /* scratch of an audit */
    struct asked asked[SERVICE_CLIENTS_MAX];         /* by player */
    struct teller tellers[SERVICE_INTERACTIVE_MAX];
    uint32_t teller_count;                       /* those whose thread runs */
    struct bench_series transactions, snapshots; /* of the tellers */
    pthread_mutex_t lock; /* of the ledger and the tellers' series, while there are tellers */
    atomic_bool closing;
    bool moving;
    uint64_t next_move_us, moved, move_failures;
    uint64_t refused;          /* transfers of accounts that had not enough */
    uint64_t oracle_transfers; /* in which the oracle took part */
    struct bench_usage before, after;
};

/* ---- Answers ---- */

static bool note_transfer(struct bank *bank, const struct service_player *player,
                          const kv_result *result)
{
    const struct asked *asked = &bank->asked[player->number];
    struct bank_entry entries[2] = {
        {.account = asked->from, .changed = true, .added = -asked->amount},
        {.account = asked->to, .changed = true, .added = asked->amount}};
    const bool done = kv_result_number(result) == 1;
    const uint32_t count = done ? 2 : 1;
    bool good = kv_result_count(result) == count;
    for (uint32_t i = 0; i < count && good; i++) {
        good = service_number(result, i, &entries[i].number);
    }
    bank->oracle_transfers += kv_result_via_oracle(result) ? 1 : 0;
    bank->refused += done ? 0 : 1;
    entries[0].changed = done;
    if (good) {
        bank_ledger_add(bank->ledger, done ? BANK_TRANSFER : BANK_REFUSED, player->begun_us,
                        kv_now_us(), entries, count);
    }
    return good;
}

static bool note_audit(struct bank *bank, const kv_result *result, uint64_t begun)
{
    const uint32_t accounts = bank->settings->accounts;
    bool good = kv_result_count(result) == accounts;
    for (uint32_t i = 0; i < accounts && good; i++) {
        bank->entries[i] = (struct bank_entry){.account = i};
        good = kv_result_present(result, i) && service_number(result, i, &bank->entries[i].number);
    }
    if (good) {
        bank_ledger_add(bank->ledger, BANK_AUDIT, begun, kv_now_us(), bank->entries, accounts);
    }
    return good;
}

static enum bench_outcome judge(struct service_player *player, kv_status status, kv_result *result)
{
    struct bank *bank = player->service->data;
    bool good = true;
    pthread_mutex_lock(&bank->lock);
    if (status == KV_OK) {
        good = player->op == AUDIT ? note_audit(bank, result, player->begun_us)
                                   : note_transfer(bank, player, result);
    } else if (player->op == TRANSFER && kv_status_in_doubt(status)) {
        bank_ledger_add_unknown(bank->ledger);
    }
    pthread_mutex_unlock(&bank->lock);
    return good ? bench_outcome_of(status) : BENCH_OUTCOME_CORRUPT;
}

static void on_moved(void *context, kv_status status, kv_result *result)
{
    struct bank *bank = context;
    bank->moving = false;
    bank->move_failures += status == KV_OK ? 0 : 1;
    for (uint32_t i = 0; i < kv_result_places(result); i++) {
        bank->moved += kv_result_place(result, i).status == KV_OK ? 1 : 0;
    }
}

/* ---- Questions ---- */

static kv_status submit_transfer(struct service_player *player, const struct asked *asked)
{
    const struct bank *bank = player->service->data;
    const kv_bytes from = bank->keys[asked->from], to = bank->keys[asked->to];
    const kv_step guards[] = {kv_step_number(KV_GUARD_AT_LEAST, from, asked->amount * BANK_UNIT)};
    const kv_step steps[] = {kv_step_number(KV_STEP_INCR, from, 1 - asked->amount * BANK_UNIT),
                             kv_step_number(KV_STEP_INCR, to, 1 + asked->amount * BANK_UNIT)};
    const kv_step otherwise[] = {kv_step_of(KV_STEP_GET, from, kv_bytes_of(NULL, 0))};
    const kv_op op = {.code = KV_OP_TXN,
                      .guards = guards,
                      .guard_count = 1,
                      .steps = steps,
                      .step_count = 2,
                      .otherwise = otherwise,
                      .otherwise_count = 1};
    return kv_submit(player->service->client, &op, service_on_done, player);
}

static void choose_accounts(struct service *service, uint32_t number, struct asked *asked)
{
    const uint32_t accounts = service->settings->accounts;
    if (service->settings->pairs) {
        asked->from = 2 * number % accounts;
        asked->to = (asked->from + 1) % accounts;
        if (kv_prng_chance(&service->prng, 1, 2)) {
            const uint32_t other = asked->from;
            asked->from = asked->to;
            asked->to = other;
        }
        return;
    }
    asked->from = (uint32_t)kv_prng_below(&service->prng, accounts);
    asked->to = (uint32_t)kv_prng_below(&service->prng, accounts - 1);
    asked->to += asked->to >= asked->from ? 1 : 0;
}

/* --policy is for the transfers alone. */
static kv_op op_on_all(const struct bank *bank, kv_op_code code)
{
    return (kv_op){.code = code,
                   .keys = bank->keys,
                   .count = bank->settings->accounts,
                   .policy = KV_POLICY_EXCHANGE};
}

static kv_status begin(struct service_player *player)
{
    struct service *service = player->service;
    struct bank *bank = service->data;
    struct asked *asked = &bank->asked[player->number];
    player->op =
        kv_prng_chance(&service->prng, service->settings->audits_percent, 100) ? AUDIT : TRANSFER;
    if (player->op == AUDIT) {
        const kv_op op = op_on_all(bank, KV_OP_MGET);
        return kv_submit(service->client, &op, service_on_done, player);
    }
    choose_accounts(service, player->number, asked);
    asked->amount = (int64_t)kv_prng_between(&service->prng, 1, 100);
    return submit_transfer(player, asked);
}

static void maybe_move(struct service *service, uint64_t now)
{
    struct bank *bank = service->data;
    kv_bytes keys[MOVE_KEYS_MAX];
    const uint32_t accounts = bank->settings->accounts;
    if (bank->moving || bank->settings->moves_per_second == 0 || now < bank->next_move_us) {
        return;
    }
    const uint32_t most = accounts < MOVE_KEYS_MAX ? accounts : MOVE_KEYS_MAX;
    const uint32_t count = (uint32_t)kv_prng_between(&service->prng, 1, most);
    const uint32_t first = (uint32_t)kv_prng_below(&service->prng, accounts);
    for (uint32_t i = 0; i < count; i++) {
        keys[i] = bank->keys[(first + i) % accounts];
    }
    const kv_op op = {.code = KV_OP_MOVE,
                      .keys = keys,
                      .count = count,
                      .partition =
                          (uint32_t)kv_prng_between(&service->prng, 1, service->partitions)};
    bank->next_move_us = now + count * UINT64_C(1000000) / bank->settings->moves_per_second;
    bank->moving = kv_submit(service->client, &op, on_moved, bank) == KV_OK;
}

/* ---- Interactive clients ---- */

/* The body of a transaction. entries[0] is the account that pays, and entries[1] the other one. */
static kv_status transfer(kv_tx *tx, void *context)
{
    struct teller *teller = context;
    struct bank_entry *entries = teller->entries;
    const kv_bytes keys[] = {teller->bank->keys[entries[0].account],
                             teller->bank->keys[entries[1].account]};
    kv_result *result = NULL;
    kv_status status =
        kv_tx_execute(tx, &(kv_op){.code = KV_OP_MGET, .keys = keys, .count = 2}, &result);
    for (uint32_t i = 0; i < 2 && status == KV_OK; i++) {
        status = service_number(result, i, &entries[i].number) ? KV_OK : KV_PROTOCOL;
    }
    kv_result_free(result);
    entries[0].changed = entries[1].changed = bank_balance(entries[0].number) >= entries[1].added;
    teller->count = entries[0].changed ? 2 : 1;
    for (uint32_t i = 0; i < 2 && status == KV_OK && entries[i].changed; i++) {
        char text[24];
        entries[i].number += 1 + entries[i].added * BANK_UNIT;
        const int size = snprintf(text, sizeof text, "%" PRId64, entries[i].number);
        const kv_op op = {
            .code = KV_OP_PUT, .key = keys[i], .value = kv_bytes_of(text, (size_t)size)};
        status = kv_tx_execute(tx, &op, NULL);
    }
    return status;
}

static kv_status transfer_some(struct teller *teller)
{
    const uint32_t accounts = teller->bank->settings->accounts;
    const uint32_t from = (uint32_t)kv_prng_below(&teller->prng, accounts);
    const uint32_t to =
        (from + (uint32_t)kv_prng_between(&teller->prng, 1, accounts - 1)) % accounts;
    const int64_t amount = (int64_t)kv_prng_between(&teller->prng, 1, 100);
    teller->entries[0] = (struct bank_entry){.account = from, .added = -amount};
    teller->entries[1] = (struct bank_entry){.account = to, .added = amount};
    return kv_transact(teller->client, transfer, teller, 0);
}

/* In four pages, between which transfers go on. */
static kv_status audit_by_snapshot(struct teller *teller)
{
    const struct bank *bank = teller->bank;
    const uint32_t accounts = bank->settings->accounts;
    const kv_bytes last = bank->keys[accounts - 1];
    kv_snapshot *snapshot = NULL;
    /* The name ends with a zero byte, so this is the first key after it. */
    kv_status status = kv_snapshot_open(teller->client, bank->keys[0],
                                        kv_bytes_of(last.data, last.size + 1), 0, &snapshot);
    for (teller->count = 0; teller->count < accounts && status == KV_OK;) {
        const kv_op op = {
            .code = KV_OP_SCAN, .from = bank->keys[teller->count], .limit = accounts / 4 + 1};
        kv_result *page = NULL;
        status = kv_snapshot_execute(snapshot, &op, &page);
        const uint32_t rows = kv_result_count(page);
        if (status == KV_OK && (rows == 0 || rows > accounts - teller->count)) {
            status = KV_PROTOCOL;
        }
        for (uint32_t i = 0; i < rows && status == KV_OK; i++, teller->count++) {
            struct bank_entry *entry = &teller->entries[teller->count];
            *entry = (struct bank_entry){.account = teller->count};
            status = service_number(page, i, &entry->number) ? KV_OK : KV_PROTOCOL;
        }
        kv_result_free(page);
    }
    kv_snapshot_close(&snapshot);
    return status;
}

static void *serve(void *context)
{
    struct teller *teller = context;
    struct bank *bank = teller->bank;
    for (bool audits = true; !atomic_load(&bank->closing);
         audits = kv_prng_chance(&teller->prng, bank->settings->audits_percent, 100)) {
        const uint64_t begun = kv_now_us();
        const kv_status status = audits ? audit_by_snapshot(teller) : transfer_some(teller);
        const uint64_t now = kv_now_us();
        const enum bank_kind kind = audits               ? BANK_AUDIT
                                    : teller->count == 2 ? BANK_TRANSFER
                                                         : BANK_REFUSED;
        pthread_mutex_lock(&bank->lock);
        if (status == KV_OK) {
            bank_ledger_add(bank->ledger, kind, begun, now, teller->entries, teller->count);
        } else if (!audits && kv_status_in_doubt(status)) {
            bank_ledger_add_unknown(bank->ledger);
        }
        bench_series_add(audits ? &bank->snapshots : &bank->transactions,
                         status == KV_PROTOCOL ? BENCH_OUTCOME_CORRUPT : bench_outcome_of(status),
                         now - begun);
        pthread_mutex_unlock(&bank->lock);
    }
    return NULL;
}

/* ---- Beginning and end ---- */

static kv_status open_tellers(const struct service *service, struct bank *bank)
{
    kv_client_options options = service->options;
    kv_status status = KV_OK;
    options.policy = KV_POLICY_DEFAULT;
    for (uint32_t i = 0; i < bank->settings->interactive && status == KV_OK; i++) {
        struct teller *teller = &bank->tellers[i];
        teller->bank = bank;
        kv_prng_init(&teller->prng, bank->settings->seed + 1 + i);
        status = kv_client_open(service->endpoints, &options, &teller->client);
        if (status == KV_OK && pthread_create(&teller->thread, NULL, serve, teller) != 0) {
            status = KV_UNAVAILABLE;
        }
        bank->teller_count += status == KV_OK;
    }
    return status;
}

static kv_status open_bank(struct service *service)
{
    struct bank *bank = kv_alloc_zero(1, sizeof *bank);
    kv_bytes values[SERVICE_COUNTERS_MAX];
    char value[24];
    const int size = snprintf(value, sizeof value, "%" PRId64, BANK_BALANCE * BANK_UNIT);
    service->data = bank;
    bank->settings = service->settings;
    bank->ledger = bank_ledger_new(bank->settings->accounts);
    pthread_mutex_init(&bank->lock, NULL);
    for (uint32_t i = 0; i < bank->settings->accounts; i++) {
        const int named =
            snprintf(bank->names[i], sizeof bank->names[i], "%s%06u", bank->settings->prefix, i);
        bank->keys[i] = kv_bytes_of(bank->names[i], (size_t)named);
        values[i] = kv_bytes_of(value, (size_t)size);
    }
    kv_op op = op_on_all(bank, KV_OP_MPUT);
    op.values = values;
    kv_status status = kv_execute(service->client, &op, NULL);
    if (status == KV_OK) {
        status = bench_usage_read(service->client, STATUS_TIMEOUT_MS, &bank->before);
    }
    return status == KV_OK ? open_tellers(service, bank) : status;
}

static void stop_tellers(struct bank *bank)
{
    atomic_store(&bank->closing, true);
    while (bank->teller_count > 0) {
        pthread_join(bank->tellers[--bank->teller_count].thread, NULL);
    }
}

static void close_bank(struct service *service)
{
    struct bank *bank = service->data;
    if (bank == NULL) {
        return;
    }
    stop_tellers(bank);
    for (uint32_t i = 0; i < bank->settings->interactive; i++) {
        kv_client_close(&bank->tellers[i].client);
    }
    bank_ledger_close(&bank->ledger);
    pthread_mutex_destroy(&bank->lock);
    kv_free(bank);
    service->data = NULL;
}

static bool write_history(const struct bank *bank, char error[BENCH_RUN_ERROR_BYTES])
{
    if (bank->settings->history == NULL) {
        return true;
    }
    FILE *out = fopen(bank->settings->history, "w");
    bool written = out != NULL;
    if (written) {
        bank_ledger_write(bank->ledger, out);
        written = fflush(out) == 0 &&
                  file_persist(fileno(out), bank->settings->history, NULL) == STATUS_OK;
        written = fclose(out) == 0 && written;
    }
    if (!written) {
        snprintf(error, BENCH_RUN_ERROR_BYTES, "%s cannot be written", bank->settings->history);
        return false;
    }
    return true;
}

/* The nodes' messages and syncs are 0 if a node did not answer or has restarted. */
static json_t *fields_of(struct service *service, const struct bank_verdict *verdict)
{
    static const char *const policies[] = {[KV_POLICY_DEFAULT] = "exchange",
                                           [KV_POLICY_EXCHANGE] = "exchange",
                                           [KV_POLICY_MOVE] = "move",
                                           [KV_POLICY_BORROW] = "borrow"};
    struct bank *bank = service->data;
    const struct service_result *result = service->result;
    const uint64_t transfers = result->series[TRANSFER].ok.count;
    const uint64_t answers = transfers + result->series[AUDIT].ok.count;
    uint64_t messages = 0, syncs = 0, bytes = 0;
    if (bench_usage_read(service->client, STATUS_TIMEOUT_MS, &bank->after) == KV_OK &&
        bench_usage_between(&bank->before, &bank->after, &syncs, &bytes)) {
        messages = bench_usage_messages(&bank->before, &bank->after);
    }
    return json_pack(
        "{ss sI sI sI sI sf sf sf sf sI sI sI}", "policy", policies[bank->settings->policy],
        "accounts", (json_int_t)bank->settings->accounts, "refused", (json_int_t)bank->refused,
        "moved", (json_int_t)bank->moved, "move_failures", (json_int_t)bank->move_failures,
        "partitions_per_transfer", service_per(result->partitions[TRANSFER], transfers),
        "oracles_per_transfer", service_per(bank->oracle_transfers, transfers),
        "messages_per_answer", service_per(messages, answers), "syncs_per_answer",
        service_per(syncs, answers), "ledger_operations", (json_int_t)verdict->operations,
        "unknown", (json_int_t)verdict->unknown, "unknown_versions",
        (json_int_t)verdict->unknown_versions);
}

/* The last audit comes after everything else, so that it sees the state that stays. */
static kv_status finish(struct service *service)
{
    struct bank *bank = service->data;
    struct service_result *all = service->result;
    const kv_op op = op_on_all(bank, KV_OP_MGET);
    struct bank_verdict verdict;
    kv_result *result = NULL;
    stop_tellers(bank);
    all->series[TRANSACTION] = bank->transactions;
    all->series[SNAPSHOT] = bank->snapshots;
    while (bank->moving) {
        kv_client_run(service->client, STATUS_TIMEOUT_MS);
    }
    const uint64_t begun = kv_now_us();
    const kv_status status = service_insist(service, &op, &result);
    if (status == KV_OK && !note_audit(bank, result, begun)) {
        service_complain(service, "in the end, an account is missing or is not a number");
    }
    kv_result_free(result);
    bank_ledger_check(bank->ledger, &verdict);
    if (verdict.wrong) {
        service_complain(service, "%s", verdict.text);
    } else if (!all->wrong) {
        snprintf(all->verdict, sizeof all->verdict, "strictly serializable, the total is right");
    }
    all->fields = fields_of(service, &verdict);
    return write_history(bank, service->error) ? status : KV_INVALID;
}

const struct service_application service_bank = {.op_names = op_names,
                                                 .open = open_bank,
                                                 .close = close_bank,
                                                 .begin = begin,
                                                 .beside = maybe_move,
                                                 .judge = judge,
                                                 .finish = finish};
