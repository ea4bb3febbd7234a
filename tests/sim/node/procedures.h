/* SPDX-License-Identifier: Apache-2.0 */
/* procedures: a file of procedures for the simulated nodes. Its code is part of the simulator. */
#ifndef KV_SIM_NODE_PROCEDURES_H
#define KV_SIM_NODE_PROCEDURES_H

#include "tests/sim/node/disk.h"

#define PROCEDURES_PROGRAM   "lua" /* The program of programs.h has this name. */

#define PROCEDURES_DIRECTORY "procedures"
#define PROCEDURES_FILE      "counters"

#define PROCEDURES_TAG       "{calls}"
/* With two partitions, this key is in the other one. */
#define PROCEDURES_LENT "{lender}key"

/* Reads and writes 20 rows, lists 10, and adds 1 to the key that its argument names, if any. */
#define PROCEDURES_ORDER "order"

/* Adds 1 to the row that its argument names, and answers with the sum. */
#define PROCEDURES_COUNT "count"
/* This one does the same in under a millisecond, so no leader logs its outcome. */
#define PROCEDURES_BRIEF "brief"

/* This one takes a `struct script`, and answers with a `struct script_answer`. */
#define PROCEDURES_SCRIPT "script"
#define SCRIPT_STEPS_MAX  4
#define SCRIPT_ROWS_MAX   8
#define SCRIPT_KEY_BYTES  12

struct script {
    struct script_step {
        enum {
            SCRIPT_END,
            SCRIPT_GET,
            SCRIPT_PUT,   /* A PUT also gives the signal that has the key's name. */
            SCRIPT_KEEP,  /* As PUT, but keep the TTL. Refuse unless the value is `known`. */
            SCRIPT_AWAIT, /* As GET, but wait for that signal while the value is `known`. */
            SCRIPT_LIST,
            SCRIPT_REFUSE,
            SCRIPT_ERR, /* Read a key that is not borrowed. */
            /* Only script.lua has these. */
            SCRIPT_ADD,
            SCRIPT_TTL,
            SCRIPT_FOLLOW, /* The key's value chooses another key: GET that, or PUT the `number`. */
            SCRIPT_REPLACE /* As PUT, but keep the TTL. */
        } kind;
        char key[SCRIPT_KEY_BYTES]; /* a whole key; LIST: the first name. An empty bound is none. */
        char to[SCRIPT_KEY_BYTES];
        uint32_t number; /* PUT: the value, or 0 to remove the key; LIST: the limit */
        uint32_t known;
        uint32_t is_descending;
        uint32_t name_at; /* Use the functions for names, with the key from here on; 0: do not. */
    } steps[SCRIPT_STEPS_MAX];
    uint32_t sleep_us;    /* after each step, and longer on a slow machine */
    uint32_t pause_us;    /* at the end */
    uint32_t depth;       /* The procedure runs itself this many times, one within the other. */
    uint32_t is_timeless; /* The answer has the time 0, so the call may never look at its time. */
    uint32_t version_min; /* see programs.h */
    uint64_t end_ms;      /* The values expire then; 0: never. The call is declined from then on. */
};

struct script_reads {
    uint32_t count;
    struct {
        char name[SCRIPT_KEY_BYTES];
        uint32_t value; /* 0: the row is absent */
    } rows[SCRIPT_ROWS_MAX];
};

struct script_answer {
    uint64_t time_us;
    struct script_reads reads[SCRIPT_STEPS_MAX];
};

/* This one takes a `struct loan`. It adds 1 to the row LOAN_ROW and to each of the keys, and writes
 * the row whose name is the number of its receipt. */
#define PROCEDURES_LOAN "loan"
#define LOAN_ROW        "count"
#define LOAN_KEYS_MAX   2

struct loan {
    uint32_t receipt, sleep_us, key_count;
    char keys[LOAN_KEYS_MAX][24];
};

void procedures_install(struct disk *disk);

/* Wait until a script pauses after a write, at any replica. Return its key, or NULL at `until`. */
const char *procedures_await_write(uint64_t until);

/* Decide whether calls are slow in this run, and whether they are slower still on this machine. */
void procedures_draw_speed(const struct os_machine *machine);

#endif
