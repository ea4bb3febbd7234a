/* SPDX-License-Identifier: Apache-2.0 */
/* snapshot_reader ENDPOINTS expiry|storm|touch|pages: checks a promise of snapshots on the first
 * two partitions, and exits with 0 if it holds.
 *
 * expiry  Keys expire by date while snapshots are opened, and as soon as one has, its successor is
 *         created in the other partition. Every snapshot must open, and none may show both.
 * storm   The same while other keys of the range expire in every millisecond.
 * touch   Reads of a single key must also reach the other partitions every few seconds.
 * pages   A cursor on a client, snapshot or transaction gives each of the longest keys once. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "client/lib/kv.h"

#define PATIENCE_MS 30000
#define EXPIRY_US   2000000
#define TOUCH_US    3500000
#define LIFE_MS     3
#define KEY_BYTES   16

struct key {
    char text[KEY_BYTES];
    kv_bytes bytes;
};

static void require(bool holds, const kv_client *client, const char *what)
{
    if (!holds) {
        fprintf(stderr, "%s: %s\n", what, kv_client_error(client));
        exit(1);
    }
}

static kv_client *connect_to(const char *endpoints)
{
    const kv_client_options options = {.struct_size = sizeof options, .timeout_ms = PATIENCE_MS};
    kv_client *client = NULL;
    if (kv_client_open(endpoints, &options, &client) != KV_OK) {
        exit(2);
    }
    require(kv_put(client, kv_bytes_of("z", 1), kv_bytes_of("1", 1)) == KV_OK, client, "put");
    return client;
}

/* A key that begins with this letter and has its home in this partition. */
static void find_key(const kv_client *client, char letter, uint32_t partition, struct key *ret)
{
    unsigned number = 0;
    do {
        const int size = snprintf(ret->text, sizeof ret->text, "%c%u", letter, number++);
        ret->bytes = kv_bytes_of(ret->text, (size_t)size);
    } while (kv_client_partition_of(client, ret->bytes) != partition);
}

static void write_pairs(kv_client *client, kv_bytes first, kv_bytes second, uint64_t until_us)
{
    const kv_step begin[] = {{.code = KV_STEP_DELETE, .key = second},
                             kv_step_of(KV_STEP_PUT, first, first),
                             kv_step_number(KV_STEP_LAST, first, LIFE_MS)};
    const kv_step absent = {.code = KV_GUARD_ABSENT, .key = first};
    const kv_step succeed = kv_step_of(KV_STEP_PUT, second, second);
    while (kv_now_us() < until_us) {
        require(kv_txn(client, NULL, 0, begin, 3, NULL, 0, NULL) == KV_OK, client, "begin");
        bool held = false;
        while (!held) {
            kv_result *result = NULL;
            const kv_status status = kv_txn(client, &absent, 1, &succeed, 1, NULL, 0, &result);
            require(status == KV_OK, client, "succeed");
            held = kv_result_number(result) == 1;
            kv_result_free(result);
        }
    }
}

/* Open a snapshot of the keys that begin with this letter. */
static kv_snapshot *open_snapshot(kv_client *client, char letter)
{
    const char next = (char)(letter + 1);
    kv_snapshot *snapshot = NULL;
    const kv_status status =
        kv_snapshot_open(client, kv_bytes_of(&letter, 1), kv_bytes_of(&next, 1), 0, &snapshot);
    require(status == KV_OK, client, "open");
    return snapshot;
}

/* Write many keys that expire in quick succession. They sort after the keys of find_key. */
static void schedule_storm(kv_client *client)
{
    enum { BATCH = 500 };
    static struct key keys[BATCH];
    static kv_step steps[2 * BATCH];
    for (int first_ms = 0; first_ms < EXPIRY_US / 1000; first_ms += BATCH) {
        for (size_t i = 0; i < BATCH; i++) {
            const int life_ms = first_ms + (int)i;
            const int size = snprintf(keys[i].text, KEY_BYTES, "e~%d", life_ms);
            const kv_bytes key = kv_bytes_of(keys[i].text, (size_t)size);
            steps[2 * i] = kv_step_of(KV_STEP_PUT, key, key);
            steps[2 * i + 1] = kv_step_number(KV_STEP_LAST, key, life_ms);
        }
        require(kv_txn(client, NULL, 0, steps, 2 * BATCH, NULL, 0, NULL) == KV_OK, client, "storm");
    }
}

static void check_expiry(const char *endpoints, bool storm)
{
    const uint64_t until_us = kv_now_us() + EXPIRY_US;
    const pid_t writer = fork();
    kv_client *client = connect_to(endpoints);
    struct key first;
    struct key second;
    find_key(client, 'e', 1, &first);
    find_key(client, 'e', 2, &second);
    if (writer == 0) {
        write_pairs(client, first.bytes, second.bytes, until_us);
        kv_client_close(&client);
        return;
    }
    if (storm) {
        schedule_storm(client);
    }
    const kv_op count = {.code = KV_OP_COUNT, .to = kv_bytes_of("e~", 2)};
    while (kv_now_us() < until_us) {
        kv_snapshot *snapshot = open_snapshot(client, 'e');
        kv_result *result = NULL;
        const kv_status status = kv_snapshot_execute(snapshot, &count, &result);
        require(status == KV_OK, client, "count");
        require(kv_result_number(result) < 2, client, "a snapshot has a key and its successor");
        kv_result_free(result);
        kv_snapshot_close(&snapshot);
    }
    int ended = 1;
    require(waitpid(writer, &ended, 0) == writer && ended == 0, client, "the writer");
    kv_client_close(&client);
}

static long sendings_of(kv_client *client)
{
    const char *field = strstr(kv_client_stats_json(client), "\"sendings\":");
    require(field != NULL, client, "the statistics");
    return strtol(strchr(field, ':') + 1, NULL, 10);
}

static void check_touch(const char *endpoints)
{
    kv_client *client = connect_to(endpoints);
    struct key key;
    find_key(client, 't', 1, &key);
    require(kv_put(client, key.bytes, key.bytes) == KV_OK, client, "put");
    kv_snapshot *snapshot = open_snapshot(client, 't');
    const kv_op get = {.code = KV_OP_GET, .key = key.bytes};
    const uint64_t due_us = kv_now_us() + TOUCH_US;
    for (bool touched = false; !touched;) {
        const bool due = kv_now_us() > due_us;
        const long before = sendings_of(client);
        require(kv_snapshot_execute(snapshot, &get, NULL) == KV_OK, client, "get");
        touched = sendings_of(client) >= before + 2;
        require(touched || !due, client, "only one partition was asked");
    }
    kv_snapshot_close(&snapshot);
    kv_client_close(&client);
}

enum { LONGEST_BYTES = 480, FIRST_END = 246, LAST_END = 255 };

/* The keys differ in their last byte. The first one is outside the range. */
static void check_cursor(const kv_client *client, kv_cursor **cursor, bool reverse)
{
    const kv_result *page = NULL;
    int count = 0;
    while (kv_cursor_next(*cursor, &page)) {
        for (uint32_t row = 0; row < kv_result_count(page); row++, count++) {
            const uint8_t *key = kv_result_key(page, row).data;
            require(key[LONGEST_BYTES - 1] == (reverse ? LAST_END - count : FIRST_END + 1 + count),
                    client, "the order of keys");
        }
    }
    require(kv_cursor_status(*cursor) == KV_OK && count == LAST_END - FIRST_END, client, "the end");
    kv_cursor_close(cursor);
}

static void check_pages(const char *endpoints)
{
    kv_client *client = connect_to(endpoints);
    uint8_t key[LONGEST_BYTES + 1] = {'p'};
    for (int end = LAST_END; end >= FIRST_END; end--) {
        key[LONGEST_BYTES - 1] = (uint8_t)end;
        require(kv_put(client, kv_bytes_of(key, LONGEST_BYTES), kv_bytes_of("", 0)) == KV_OK,
                client, "put");
    }
    kv_snapshot *snapshot = open_snapshot(client, 'p');
    for (int reverse = 0; reverse < 2; reverse++) {
        const kv_op op = {.code = reverse ? KV_OP_SCAN_REVERSE : KV_OP_SCAN,
                          .from = {key, sizeof key},
                          .to = {"q", 1},
                          .limit = 2};
        kv_cursor *cursor = NULL;
        kv_tx *tx = NULL;
        require(kv_cursor_open(client, &op, &cursor) == KV_OK, client, "on a client");
        check_cursor(client, &cursor, reverse);
        require(kv_snapshot_cursor(snapshot, &op, &cursor) == KV_OK, client, "on a snapshot");
        check_cursor(client, &cursor, reverse);
        require(kv_tx_begin(client, &tx) == KV_OK && kv_tx_cursor(tx, &op, &cursor) == KV_OK,
                client, "on a transaction");
        check_cursor(client, &cursor, reverse);
        kv_tx_free(&tx);
    }
    kv_snapshot_close(&snapshot);
    kv_client_close(&client);
}

int main(int argc, char **argv)
{
    if (argc != 3) {
        return 2;
    }
    if (strcmp(argv[2], "touch") == 0) {
        check_touch(argv[1]);
    } else if (strcmp(argv[2], "pages") == 0) {
        check_pages(argv[1]);
    } else {
        check_expiry(argv[1], strcmp(argv[2], "storm") == 0);
    }
    return 0;
}
