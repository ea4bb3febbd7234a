/* SPDX-License-Identifier: Apache-2.0 */
/* properties: names and values in the syntax of Java's property files.
 *
 * Beyond java.util.Properties.load, a file may have a byte order mark, and blanks
 * after a value are dropped. Latin-1 and UTF-8 are both kept as bytes, because every name and value
 * that means something to kvbench is ASCII.
 *
 * Ownership. The set owns its names and values, and borrows the names of their sources. */
#ifndef KV_BENCH_PROPERTIES_H
#define KV_BENCH_PROPERTIES_H

#include "bench/load/option_table.h"
#include "multicast/base/bytes.h"

/* A hundred times YCSB's longest file; anything larger was named by mistake. */
#define BENCH_PROPERTY_FILE_BYTES_MAX (1u << 20)
#define BENCH_PROPERTIES_MAX          4096

struct bench_property {
    char *name;
    char *value;
    const char *source;     /* a file, or NULL for the command line */
    uint32_t line;          /* the line of the file on which the property begins */
    uint32_t replaced_line; /* an earlier line of the file with another value; 0: none */
};

/* Zero-initialise. Each name occurs once. The command line overrides every file; otherwise the
 * later definition overrides the earlier one. */
struct bench_properties {
    struct bench_property *items;
    uint32_t count;
};

/* Each of these returns false, with a sentence in `error`, if its input cannot be used. */
bool bench_properties_read(struct bench_properties *properties, const char *path,
                           char error[BENCH_ERROR_BYTES]);
bool bench_properties_parse(struct bench_properties *properties, const char *source,
                            kv_slice content, char error[BENCH_ERROR_BYTES]);

/* Define a property from the command line, where nothing is an escape. False: the set is full. */
bool bench_properties_set(struct bench_properties *properties, kv_slice name, kv_slice value);

/* `FILE:LINE: NAME=VALUE` for a message, shortened, with unprintable bytes as \xNN. */
#define BENCH_PROPERTY_SHOWN_BYTES 256
void bench_property_show(const struct bench_property *property,
                         char ret[BENCH_PROPERTY_SHOWN_BYTES]);

void bench_properties_close(struct bench_properties *properties);

#endif
