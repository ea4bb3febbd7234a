/* SPDX-License-Identifier: Apache-2.0 */
/* rows: reads the rows of a file for 'kvctl import', in constant memory: JSON lines, a JSON array,
 * the JSON of etcdctl, CSV and TSV. docs/import.md describes the formats.
 *
 * A fault of one row leaves the others readable. A fault of the file ends the reading. */
#ifndef CLIENT_KVCTL_DATA_ROWS_H
#define CLIENT_KVCTL_DATA_ROWS_H

#include "client/format/input.h"
#include "multicast/base/bytes.h"

/* Text of one row: the largest value with every byte as \u00NN, and other columns. */
#define ROWS_ROW_BYTES_MAX ((size_t)8 * 1024 * 1024)

/* The format and the header must show within so many bytes. */
#define ROWS_HEAD_BYTES ((size_t)256 * 1024)

/* Fields and columns that 'kvctl export' writes beside key and value. */
#define ROWS_TTL     "ttl_ms"
#define ROWS_EXPIRES "expires_at_ms"
#define ROWS_LEASE   "lease"
#define ROWS_ESCAPE  "kv_escape"

enum rows_found {
    ROWS_ROW,
    ROWS_BAD_ROW, /* `why` says what is wrong with it */
    ROWS_END,
    ROWS_BAD_FILE, /* the same; call no more */
    ROWS_SKIPPED,  /* these two stay among the files of this reader */
    ROWS_INCOMPLETE
};

struct rows_row {
    uint64_t line; /* on which it begins, from 1 */
    uint64_t item; /* its number in a JSON array, from 1; else 0 */
    struct kv_buffer key, value;
    uint32_t ttl_ms;       /* 0: none */
    int64_t expires_at_ms; /* Unix time; 0: none */
};

enum rows_column {
    ROWS_COLUMN_KEY,
    ROWS_COLUMN_VALUE,
    ROWS_COLUMN_TTL,
    ROWS_COLUMN_EXPIRES,
    ROWS_COLUMN_LEASE,
    ROWS_COLUMN_ESCAPE,
    ROWS_COLUMNS
};

/* Zero-initialise, and set the first five fields. */
struct rows {
    int descriptor;
    const char *format;                    /* NULL: detect it */
    const char *key_column, *value_column; /* NULL: "key" and "value" */
    void (*before_waiting)(void *context); /* called if the descriptor has nothing to read yet */
    void *context;

    struct rows_row row; /* the last one found */
    char why[400];
    uint64_t bytes_read;

    struct kvctl_input input;
    struct kv_buffer text; /* UTF-8 */
    size_t at;             /* in it */
    uint64_t line;         /* of that place; 0: it has not begun */
    bool ended, broken;
    enum rows_found (*next)(struct rows *rows);
    const char *names[ROWS_COLUMNS];

    struct {
        char separator;
        bool skips_spaces;            /* after a separator, because the header has them */
        uint32_t width;               /* cells of the header; 0: it has none */
        uint32_t place[ROWS_COLUMNS]; /* from 1; 0: there is no such column */
        struct kv_buffer header;      /* its text */
        struct kv_buffer bytes, ends; /* of the last record's cells; ends are size_t */
    } csv;
    struct {
        bool lines; /* each line is a row */
        bool etcd;
        uint32_t depth; /* 1 within an array of rows; for etcd 1 in its object, 2 in "kvs" */
        uint64_t items;
    } json;
};

enum rows_found rows_next(struct rows *rows);
void rows_close(struct rows *rows);

/* ---- For the files of this reader ---- */

/* Set `why`, and return `found`. */
enum rows_found rows_say(struct rows *rows, enum rows_found found, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

static inline kv_slice rows_rest(const struct rows *rows)
{
    return kv_slice_of(rows->text.data + rows->at, rows->text.size - rows->at);
}

/* Move on by so many bytes, and count their lines. */
void rows_pass(struct rows *rows, size_t size);

/* The column that this name stands for, in any case; ROWS_COLUMNS: none. */
enum rows_column rows_column_of(const struct rows *rows, kv_slice name);

/* Take the text of ttl, expiry date or lease into the row. Returns ROWS_ROW or ROWS_BAD_ROW. */
enum rows_found rows_take_life(struct rows *rows, enum rows_column column, kv_slice text);

bool rows_is_utf8(kv_slice text);

/* Prepare for that format, from the head of the text. Return ROWS_SKIPPED or ROWS_BAD_FILE. */
enum rows_found rows_begin_csv(struct rows *rows, const char *separators);
enum rows_found rows_begin_json(struct rows *rows);

/* Whether the head of the text looks like JSON. */
bool rows_is_json(const struct rows *rows);

#endif
