/* SPDX-License-Identifier: Apache-2.0 */
/* Moves money in an interactive transaction, and adds up all accounts in a snapshot.
 * usage: transfer HOST:PORT acct:FROM acct:TO AMOUNT */
#include <kv.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define AMOUNT_MAX 1000000000

struct transfer {
    kv_bytes accounts[2];
    long amount;
};

/* Values do not end with a zero byte. An absent account has 0. */
static long balance_of(kv_bytes value)
{
    char text[24] = "";
    if (value.size > 0 && value.size < sizeof text) {
        memcpy(text, value.data, value.size);
    }
    return strtol(text, NULL, 10);
}

static kv_status put_balance(kv_tx *tx, kv_bytes account, long balance)
{
    char text[24];
    const int size = snprintf(text, sizeof text, "%ld", balance);
    const kv_op put = {.code = KV_OP_PUT, .key = account, .value = {text, (size_t)size}};
    return kv_tx_execute(tx, &put, NULL);
}

/* This may run several times, so it changes nothing outside of the transaction. */
static kv_status pay(kv_tx *tx, void *context)
{
    const struct transfer *transfer = context;
    const kv_op get = {.code = KV_OP_MGET, .keys = transfer->accounts, .count = 2};
    kv_result *read = NULL;
    kv_status status = kv_tx_execute(tx, &get, &read);
    const long from = balance_of(kv_result_value(read, 0)) - transfer->amount;
    const long to = balance_of(kv_result_value(read, 1)) + transfer->amount;
    kv_result_free(read);
    if (status != KV_OK || from < 0) {
        return status != KV_OK ? status : KV_MISMATCH;
    }
    status = put_balance(tx, transfer->accounts[0], from);
    return status == KV_OK ? put_balance(tx, transfer->accounts[1], to) : status;
}

static kv_status add_up(kv_client *client, long *total)
{
    kv_snapshot *snapshot = NULL;
    kv_cursor *cursor = NULL;
    const kv_result *page = NULL;
    kv_status status =
        kv_snapshot_open(client, kv_bytes_of("acct:", 5), kv_bytes_of("acct;", 5), 0, &snapshot);
    if (status == KV_OK) {
        status = kv_snapshot_cursor(snapshot, &(kv_op){.code = KV_OP_SCAN}, &cursor);
    }
    while (status == KV_OK && kv_cursor_next(cursor, &page)) {
        for (uint32_t row = 0; row < kv_result_count(page); row++) {
            *total += balance_of(kv_result_value(page, row));
        }
    }
    status = status == KV_OK ? kv_cursor_status(cursor) : status;
    kv_cursor_close(&cursor);
    kv_snapshot_close(&snapshot);
    return status;
}

/* An account is a key that begins with "acct:", because add_up reads only those. */
static bool is_account(const char *key)
{
    return strncmp(key, "acct:", 5) == 0;
}

static bool read_transfer(const char *from, const char *to, const char *amount,
                          struct transfer *ret)
{
    char *end = NULL;
    ret->accounts[0] = kv_bytes_of(from, strlen(from));
    ret->accounts[1] = kv_bytes_of(to, strlen(to));
    ret->amount = strtol(amount, &end, 10);
    const bool is_amount = *end == '\0' && ret->amount > 0 && ret->amount <= AMOUNT_MAX;
    return is_amount && is_account(from) && is_account(to) && strcmp(from, to) != 0;
}

int main(int argc, char **argv)
{
    kv_client *client = NULL;
    struct transfer transfer;
    if (argc != 5 || !read_transfer(argv[2], argv[3], argv[4], &transfer) ||
        kv_client_open(argv[1], NULL, &client) != KV_OK) {
        fprintf(stderr,
                "usage: transfer HOST:PORT acct:FROM acct:TO AMOUNT\n"
                "The accounts must differ, and the amount must be 1 to %d.\n",
                AMOUNT_MAX);
        return 2;
    }
    long total = 0;
    kv_status status = kv_transact(client, pay, &transfer, 0);
    if (status == KV_OK) {
        status = add_up(client, &total);
    }
    if (status == KV_OK) {
        printf("paid; all accounts have %ld\n", total);
    } else {
        puts(status == KV_MISMATCH ? "not enough money" : kv_status_text(status));
    }
    kv_client_close(&client);
    return status != KV_OK;
}
