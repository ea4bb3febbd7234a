/* SPDX-License-Identifier: Apache-2.0 */
/* options: the command line of kvbench as a checked struct.
 *
 * The table below is the only list of options: the parser and the help are made from it. */
#ifndef KV_BENCH_OPTIONS_H
#define KV_BENCH_OPTIONS_H

#include <limits.h>
#include <stdbool.h>
#include <stdio.h>

#include "bench/load/faults.h"
#include "bench/load/option_table.h"
#include "bench/load/workload.h"
#include "multicast/base/bytes.h"

struct bench_driver;

/* X(NAME, "name", short or 0, "ARGUMENT" or NULL, "text") */
#define BENCH_OPTION_MAP(X)                                                                        \
    X(WORKLOAD, "workload", 'w', "NAME", "a b c d e f (YCSB), put, get or transfer; default: a")   \
    X(DRIVER, "driver", 'd', "NAME",                                                               \
      "the system at --endpoints: kv (default), http, redis, zookeeper or etcd")                   \
    X(RECORDS, "records", 'n', "N", "number of keys to load; default: 10000")                      \
    X(SECONDS, "seconds", 's', "S", "duration of the run; default: 10, or until --operations")     \
    X(OPERATIONS, "operations", 0, "N", "stop after this many operations")                         \
    X(WARMUP, "warmup", 0, "S", "unmeasured seconds before the run; default: 0")                   \
    X(CLIENTS, "clients", 'c', "N",                                                                \
      "virtual clients, each with one operation in flight; without --rate, a closed loop")         \
    X(THREADS, "threads", 't', "N", "threads that run the clients; default: 1")                    \
    X(CONNECTIONS, "connections", 0, "N",                                                          \
      "connections that the clients share; default: one per thread, for http and redis per "       \
      "client")                                                                                    \
    X(RATE, "rate", 'r', "N",                                                                      \
      "open loop: operations started per second; default: 75 % of the throughput of 64 clients")   \
    X(CLOSED, "closed", 0, NULL,                                                                   \
      "closed loop: each client sends its next operation after an answer")                         \
    X(FIND_MAX, "find-max", 0, "QUANTILE=TIME",                                                    \
      "find the highest rate within a latency bound, such as p99=5ms; then run at 75 % of it")     \
    X(STEP_SECONDS, "step-seconds", 0, "S", "length of each trial of --find-max; default: 3")      \
    X(ARRIVALS, "arrivals", 0, "NAME", "open-loop arrivals: poisson (default) or constant")        \
    X(FIELDS, "fields", 0, "N", "fields per value; default: 10, or 1 for put and get")             \
    X(FIELD_BYTES, "field-bytes", 0, "N", "bytes per field; default: 100")                         \
    X(VALUE_BYTES, "value-bytes", 0, "N", "use one field of this many bytes")                      \
    X(DISTRIBUTION, "distribution", 0, "NAME",                                                     \
      "key distribution: zipfian latest uniform hotspot exponential sequential; "                  \
      "default: the workload's")                                                                   \
    X(KEYS, "keys-per-command", 'k', "N",                                                          \
      "keys per read, update and read-modify-write, up to 64; default: 1, or 2 with --multi")      \
    X(MULTI, "multi", 'm', "PERCENT",                                                              \
      "percentage of these that span partitions; default: as the keys fall")                       \
    X(PINNED, "pinned", 0, NULL, "keep the first key of each client's commands in one partition")  \
    X(AT, "at", 0, "TIME WHAT NODE",                                                               \
      "kill, restart, pause or resume a local node at this time, such as --at 10s kill 1; may "    \
      "be repeated")                                                                               \
    X(SEED, "seed", 0, "N", "repeat the draws of the run with this seed; default: a new one")      \
    X(TIMEOUT, "timeout", 0, "TIME", "timeout of one operation, such as 500ms or 5s; default: 5s") \
    X(OVERWRITE, "overwrite", 0, NULL, "also run if keys of other programs may be overwritten")    \
    X(NO_LOAD, "no-load", 0, NULL, "skip loading; the records already exist")                      \
    X(LOAD_ONLY, "load-only", 0, NULL, "load the records, then exit")                              \
    X(ENDPOINTS, "endpoints", 0, "HOST:PORT,...", "nodes of the cluster; default: $KV_ENDPOINTS")  \
    X(CLUSTER, "cluster", 0, "PATH", "cluster file or its directory; default: $KV_CLUSTER")        \
    X(OUTPUT, "output", 'o', "FORMAT", "plain (default; YCSB format), json or html")               \
    X(TIMELINE, "timeline", 0, NULL,                                                               \
      "add a line per second to the plain report; JSON always has this")                           \
    X(PROGRESS, "progress", 0, NULL,                                                               \
      "print progress on stderr every second, even if it is not a terminal")                       \
    X(YCSB_ERRORS, "ycsb-errors", 0, NULL,                                                         \
      "print all failures as Return=ERROR, for YCSB's parsers")                                    \
    X(PROPERTY_FILE, "-P", 'P', "FILE", "a YCSB property file; with -P or -p, run does not load")  \
    X(PROPERTY, "-p", 'p', "NAME=VALUE", "a YCSB property; overrides the files")                   \
    X(THREAD_COUNT, "-threads", 0, "N", "YCSB's name for --clients; default with -P or -p: 1")     \
    X(TARGET, "-target", 0, "N", "YCSB's name for --rate; 0: no limit")                            \
    X(DB, "-db", 0, "NAME", "YCSB's name for --driver")                                            \
    X(STATUS, "-s", 0, NULL, "without a number: --progress, and YCSB's status line")               \
    X(HELP, "help", 'h', NULL, "print this help")                                                  \
    X(VERSION, "version", 'V', NULL, "print the version")

enum bench_option {
#define X(NAME, name, letter, argument, text) BENCH_OPTION_##NAME,
    BENCH_OPTION_MAP(X)
#undef X
        BENCH_OPTIONS
};

/* Most records: their numbers and the sum over all of them for --distribution latest stay affordable. */
#define BENCH_RECORDS_MAX 1000000000

/* Most virtual clients of one thread: what one kv_client takes in flight. */
#define BENCH_CLIENTS_PER_THREAD_MAX 1024
#define BENCH_CONNECTIONS_MAX        4096
#define BENCH_THREADS_MAX            64
#define BENCH_CLIENTS_MAX            ((uint64_t)BENCH_THREADS_MAX * BENCH_CLIENTS_PER_THREAD_MAX)

/* More than any cluster does; beyond it someone has mistaken the unit. */
#define BENCH_RATE_MAX   100000000

#define BENCH_FIELDS_MAX 1000

/* Most keys of one command. */
#define BENCH_KEYS_MAX 64

/* Of several: what makes a field one that can be checked (value.h). */
#define BENCH_FIELD_BYTES_MIN 14

/* A day; beyond it someone has mistaken the unit. */
#define BENCH_SECONDS_MAX 86400

/* How operations come to begin (worker.h), and where the rate of an open loop comes from. */
enum bench_loop {
    BENCH_LOOP_AUTO,   /* open, at 75 % of what a short closed loop gets */
    BENCH_LOOP_RATE,   /* open, at the rate that was given */
    BENCH_LOOP_SEARCH, /* open, at 75 % of the highest rate that keeps the bound */
    BENCH_LOOP_CLOSED,
};

/* "open", or "closed". */
const char *bench_loop_name(enum bench_loop loop);

/* Where an open loop runs unless it is told, as a share of the maximum: as the papers of the field do. */
#define BENCH_RATE_SHARE 0.75

/* Clients of the closed loop that the maximum is looked for with, first. */
#define BENCH_CALIBRATION_CLIENTS 64

struct kv_client;

struct bench_settings {
    const struct bench_workload *workload;
    struct bench_workload custom; /* what bench_options_parse points `workload` to */
    struct kv_buffer notes;       /* owned: lines for stderr that name the ignored properties */
    enum bench_distribution distribution;
    uint64_t records;
    uint64_t seconds;    /* 0: until `operations` */
    uint64_t operations; /* 0: until `seconds` */
    uint64_t warmup_seconds;
    uint32_t clients;
    uint32_t threads;
    uint32_t connections; /* 0: as is usual for the driver */
    enum bench_loop loop;
    uint64_t rate;             /* per second, of BENCH_LOOP_RATE */
    uint32_t bound_per_myriad; /* of BENCH_LOOP_SEARCH: of operations ... */
    uint64_t bound_us;         /* ... that may take no longer than that */
    uint64_t step_seconds;
    bool poisson; /* arrivals of the open loop */
    uint32_t fields;
    size_t field_bytes;
    uint32_t keys_per_command;
    bool has_multi;       /* else the keys of a command are wherever they are drawn */
    bool pinned;          /* clients to partitions */
    double multi_percent; /* of commands with keys on several partitions */
    uint64_t seed;
    uint64_t timeout_ms;
    struct bench_fault faults[BENCH_FAULTS_MAX]; /* by time */
    uint32_t fault_count;
    const char *kvctl;     /* that carries them out; set by main */
    const char *directory; /* of the local cluster, for it; set by main; NULL: it finds it */
    bool no_load;
    bool overwrites;
    bool load_only;
    uint64_t load_rate, load_seconds; /* limits of `kvbench load`; 0: none */
    bool json, html;                  /* neither: plain */
    char export_file[PATH_MAX];       /* takes the report instead of stdout, unless it is empty */
    bool progress;
    bool ycsb_status, ycsb_errors;
    bool timeline;
    const char *driver_name;
    const struct bench_driver *driver; /* what is measured; set by main */
    /* This is called before the first write to a cluster, unless it is NULL. If it returns false,
     * `error` says why nothing may be written. */
    bool (*inspect)(const struct bench_settings *settings, struct kv_client *client, char *error,
                    size_t error_size);
    const char *endpoints; /* borrowed from argv; NULL: not given */
    const char *cluster;
};

enum bench_command {
    BENCH_COMMAND_RUN,
    BENCH_COMMAND_HELP,
    BENCH_COMMAND_VERSION,
    BENCH_COMMAND_INVALID /* error says why */
};

/* Parse a command line. *ret is set for BENCH_COMMAND_RUN only; then close ret->notes. */
enum bench_command bench_options_parse(int argc, char *const *argv, struct bench_settings *ret,
                                       char error[BENCH_ERROR_BYTES]);

void bench_options_help(FILE *out);

#endif
