/* SPDX-License-Identifier: Apache-2.0 */
/* rows_csv: the records of CSV and TSV, for rows_table.c. All texts are borrowed. */
#ifndef CLIENT_KVCTL_TRANSFER_ROWS_CSV_H
#define CLIENT_KVCTL_TRANSFER_ROWS_CSV_H

#include "client/kvctl/transfer/rows.h"

#define CSV_SEPARATORS ",;\t|"

#define CSV_PLAIN_TSV_ADVICE                                                                       \
    "if the file's quotes are ordinary text, give --format plain-tsv, or escaped-tsv for a "       \
    "database's export"

/* A message shows at most this much of the first line. */
#define CSV_SHOWN_BYTES_MAX 60

/* A record that has been split into rows->csv. */
struct csv_record {
    size_t size;          /* with its line end */
    size_t text_size;     /* without the line end */
    uint32_t count;       /* the number of cells, up to the last one that is not empty */
    uint32_t cells;       /* with the empty ones at its end */
    bool unclosed, stray; /* a quote; text after a closing quote */
    bool may_hold_rows;   /* a quoted cell of TSV has both a line break and a tab */
    bool escapes_quotes;  /* a quoted cell has a doubled quote */
    bool may_be_cut;      /* MySQL would have meant a tab or line break at or in it as text */
    bool may_be_rest;     /* that is so of the line break before it */
    bool value_quoted;
    bool quotes_needless;      /* the key or value is in quotes that TSV does not need */
    uint32_t padded, unpadded; /* cells after a separator, with and without skipped spaces */
    size_t spaces_dropped;     /* the most that an unquoted key or value has lost */
    bool spaced_after_value;   /* the cell after the value is unquoted, and begins with a space */
    uint32_t spaced; /* the first unquoted cell that begins with a space, from 1; 0: none */
};

/* A column that the import ignores, and whose values may change a row's meaning. */
struct csv_ignored {
    uint32_t place;    /* from 1 */
    uint32_t meanings; /* from rows_meanings_of */
    char name[CSV_SHOWN_BYTES_MAX];
};

/* The start of the first line of the text, for a message. */
struct csv_shown_line {
    char text[4 * CSV_SHOWN_BYTES_MAX + 1];
};

/* A cell of the last record, from 1; empty if there is none. It lasts until the next split. */
kv_slice csv_cell_of(const struct rows *rows, uint32_t place);

struct csv_shown_line csv_show_line(kv_slice text);

/* Split the record at the start of the text. False: its end has not been read yet. */
bool csv_split(struct rows *rows, kv_slice text, struct csv_record *ret);

/* Set the separator and the meaning of quotes. Only TSV comes both with and without quoting. */
void csv_use_separator(struct rows *rows, char separator);

/* Return true if the record that was just split has a key, and a cell for the value. */
bool csv_has_both_cells(const struct rows *rows, const struct csv_record *record);

/* Make rows->row of the record that was just split and passed. Returns ROWS_ROW or ROWS_BAD_ROW. */
enum rows_found csv_take_record(struct rows *rows, const struct csv_record *record, kv_slice text);

/* Return true if the record has the form of a plain row of 'kvctl export', and so is no header. */
bool csv_is_exported(const struct rows *rows, const struct csv_record *record);

/* Append the bytes that a cell of escaped TSV stands for. False: it has an unknown escape. */
bool csv_unescape(kv_slice cell, struct kv_buffer *ret);

/* Return true if this text of TSV has a backslash that no database would write as an escape. */
bool csv_has_plain_backslash(kv_slice text);

/* Set may_be_cut of the record at the start of this text. Call it for each record in turn. */
void csv_note_cuts(struct rows *rows, struct csv_record *record, kv_slice text);

/* Doubt the record that was just split from this text if its backslashes may be escapes. */
void csv_check_escapes(struct rows *rows, const struct csv_record *record, kv_slice text);

/* The `skips` of struct rows. */
bool csv_skips_byte(const struct rows *rows, struct rows_skip *skip, uint8_t byte);

#endif
