/* SPDX-License-Identifier: Apache-2.0 */
/* tables: converts rows to text and back, by one description of each table. */
#include "bench/tpcc/tables.h"

#include <string.h>

#include "multicast/base/assert.h"

/* Any number with this many digits fits in 64 bits. */
#define DIGITS_MAX 18

/* The texts bring the rows near the sizes of the specification's clause 4.2.2. */
static const struct table {
    const char *name;
    int id_digits[TPCC_IDS_MAX];
    int numbers;
    size_t text_size;
} TABLES[TPCC_TABLES] = {
    [TPCC_SETUP] = {"setup", {0}, 4, 0},
    [TPCC_WAREHOUSE] = {"warehouse", {0}, 1, 80},
    [TPCC_WAREHOUSE_PAID] = {"warehouse-paid", {0}, 1, 0},
    [TPCC_DISTRICT] = {"district", {2}, 1, 80},
    [TPCC_DISTRICT_PAID] = {"district-paid", {2}, 1, 0},
    [TPCC_NEXT_ORDER] = {"next-order", {2}, 1, 0},
    [TPCC_CUSTOMER] = {"customer", {2, 4}, 3, 160},
    [TPCC_ACCOUNT] = {"account", {2, 4}, 4, TPCC_TEXT_BYTES_MAX},
    [TPCC_BY_NAME] = {"by-name", {2, 4, 4}, 0, 0},
    [TPCC_HISTORY] = {"history", {2, 4, DIGITS_MAX}, 5, 24},
    [TPCC_ORDER] = {"order", {2, 9}, 6, 0},
    [TPCC_BY_CUSTOMER] = {"by-customer", {2, 4, 9}, 0, 0},
    [TPCC_UNDELIVERED] = {"undelivered", {2, 9}, 0, 0},
    [TPCC_LINE] = {"line", {2, 9, 2}, 5, 24},
    [TPCC_ITEM] = {"item", {6}, 1, 70},
    [TPCC_STOCK] = {"stock", {6}, 4, 280},
};

static const struct table *describe(enum tpcc_table table)
{
    KV_ASSERT(table < TPCC_TABLES);
    return &TABLES[table];
}

size_t tpcc_text_size(enum tpcc_table table)
{
    return describe(table)->text_size;
}

/* Return the end of the number. printf would take CPU time from the store that is measured. */
static char *write_number(char *at, int64_t number, int digits_min)
{
    char digits[20];
    int count = 0;
    uint64_t rest = (uint64_t)number;
    if (number < 0) {
        *at++ = '-';
        rest = -rest;
    }
    for (; rest > 0 || count < digits_min; rest /= 10) {
        digits[count++] = (char)('0' + rest % 10);
    }
    while (count > 0) {
        *at++ = digits[--count];
    }
    return at;
}

size_t tpcc_encode_key(struct tpcc_key key, char ret[TPCC_KEY_BYTES])
{
    const struct table *table = describe(key.table);
    char *at = stpcpy(ret, TPCC_PREFIX);
    at = write_number(at, key.warehouse, 1);
    *at++ = '}';
    at = stpcpy(at, table->name);
    for (int i = 0; i < TPCC_IDS_MAX && table->id_digits[i] > 0; i++) {
        *at++ = '/';
        at = write_number(at, key.ids[i], table->id_digits[i]);
    }
    *at = '\0';
    return (size_t)(at - ret);
}

size_t tpcc_encode_value(const struct tpcc_row *row, char ret[TPCC_VALUE_BYTES])
{
    const struct table *table = describe(row->key.table);
    char *at = ret;
    for (int i = 0; i < table->numbers; i++) {
        at = write_number(at, row->numbers[i], 1);
        if (i + 1 < table->numbers || table->text_size > 0) {
            *at++ = ' ';
        }
    }
    at = mempcpy(at, row->text, table->text_size);
    *at = '\0';
    return (size_t)(at - ret);
}

struct reader {
    const char *at;
    size_t left;
};

static bool skip(struct reader *reader, const char *text)
{
    const size_t size = strlen(text);
    if (reader->left < size || memcmp(reader->at, text, size) != 0) {
        return false;
    }
    reader->at += size;
    reader->left -= size;
    return true;
}

static bool read_number(struct reader *reader, int64_t *ret)
{
    const int64_t sign = skip(reader, "-") ? -1 : 1;
    int64_t number = 0;
    int digits = 0;
    while (digits < DIGITS_MAX && reader->left > 0 && *reader->at >= '0' && *reader->at <= '9') {
        number = 10 * number + (*reader->at - '0');
        reader->at++;
        reader->left--;
        digits++;
    }
    *ret = sign * number;
    return digits > 0;
}

static bool read_ids(struct reader reader, const struct table *table, int64_t ret[TPCC_IDS_MAX])
{
    if (!skip(&reader, table->name)) {
        return false;
    }
    for (int i = 0; i < TPCC_IDS_MAX && table->id_digits[i] > 0; i++) {
        if (!skip(&reader, "/") || !read_number(&reader, &ret[i])) {
            return false;
        }
    }
    return reader.left == 0;
}

bool tpcc_decode_key(const char *bytes, size_t size, struct tpcc_key *ret)
{
    struct reader reader = {bytes, size};
    struct tpcc_key key = {0};
    char padded[TPCC_KEY_BYTES];
    if (!skip(&reader, TPCC_PREFIX) || !read_number(&reader, &key.warehouse) ||
        !skip(&reader, "}")) {
        return false;
    }
    for (; key.table < TPCC_TABLES; key.table++) {
        if (read_ids(reader, &TABLES[key.table], key.ids)) {
            *ret = key;
            return tpcc_encode_key(key, padded) == size && memcmp(padded, bytes, size) == 0;
        }
    }
    return false;
}

void tpcc_decode_value(const char *bytes, size_t size, struct tpcc_row *row)
{
    const struct table *table = describe(row->key.table);
    struct reader reader = {bytes, size};
    row->state = TPCC_MALFORMED;
    for (int i = 0; i < table->numbers; i++) {
        const bool is_last = i + 1 == table->numbers && table->text_size == 0;
        if (!read_number(&reader, &row->numbers[i]) || (!is_last && !skip(&reader, " "))) {
            return;
        }
    }
    if (reader.left != table->text_size) {
        return;
    }
    if (reader.left > 0) {
        memcpy(row->text, reader.at, reader.left);
    }
    row->state = TPCC_PRESENT;
}
