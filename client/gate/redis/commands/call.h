/* SPDX-License-Identifier: Apache-2.0 */
/* call: a command of Redis with its words, and what commands share.
 *
 * A command on keys is a function of its words and a view that has those keys. It gives one reply,
 * and changes nothing if that is an error. [gate.md, GT7] Pure; one thread at a time. */
#ifndef CLIENT_GATE_REDIS_CALL_H
#define CLIENT_GATE_REDIS_CALL_H

#include "client/gate/redis/commands/reply.h"
#include "client/gate/redis/commands/request.h"
#include "client/gate/redis/commands/view.h"
#include "client/collections/names.h"

#define REDIS_WRONG_TYPE  "WRONGTYPE Operation against a key holding the wrong kind of value"
#define REDIS_NO_DATABASE "ERR DB index is out of range"

/* Commands are classified by what they need to run. */
enum redis_way {
    REDIS_WAY_READ,    /* the values of its keys */
    REDIS_WAY_BROWSE,  /* the items of collections, which may need pages */
    REDIS_WAY_INSPECT, /* only their expiry times or versions */
    REDIS_WAY_AWAIT,   /* as BROWSE, and it may block */
    REDIS_WAY_CHANGE,  /* all that, and may change them */
    REDIS_WAY_POP,     /* as CHANGE, and it may block */
    REDIS_WAY_SCRIPT,  /* a process that runs Lua; it may use keys that it has not named */
    REDIS_WAY_PUT,     /* as CHANGE, but its usual forms are steps of the store (direct.h) */
    REDIS_WAY_DELETE,
    REDIS_WAY_ADD,
    REDIS_WAY_SESSION, /* the connection, and no keys */
    REDIS_WAY_CONTROL, /* like REDIS_WAY_SESSION, but never queued by MULTI */
    REDIS_WAY_JOB      /* a client of its own, on which it blocks */
};

/* Which of a command's words are keys. */
enum redis_keys {
    REDIS_KEYS_NONE,
    REDIS_KEYS_ONE,
    REDIS_KEYS_TWO,
    REDIS_KEYS_ALL,
    REDIS_KEYS_PAIRS,
    REDIS_KEYS_SECOND,    /* after a subcommand */
    REDIS_KEYS_BUT_FIRST, /* an operator leads */
    REDIS_KEYS_BUT_LAST,  /* a timeout follows */
    REDIS_KEYS_COUNTED,   /* word 1 says how many follow */
    REDIS_KEYS_COUNTED_2, /* word 2 does */
    REDIS_KEYS_STORED,    /* word 1 is a key, and word 2 says how many more follow */
    REDIS_KEYS_STREAMS,   /* the first half of the words after STREAMS */
    REDIS_KEYS_MOVED,     /* word 1, here and in the database of word 2 */
    REDIS_KEYS_COPIED,    /* words 1 and 2, the latter in the database that follows DB */
    REDIS_KEYS_MESSAGES   /* none; it has the key through which messages are published */
};

/* These flags describe the form of a time argument. */
enum { REDIS_SECONDS = 1, REDIS_MILLISECONDS = 2, REDIS_UNIX = 4 };

struct redis_call;

/* A table of commands ends with a command without a name. */
struct redis_command {
    const char *name; /* lower case */
    int arity;        /* words, the name included; negative: at least so many */
    enum redis_keys keys;
    enum redis_way way;
    void (*run)(struct redis_call *call);
    int variant; /* tells commands with the same function apart */
};

extern const struct redis_command redis_string_commands[], redis_key_commands[],
    redis_hash_commands[], redis_set_commands[], redis_sorted_commands[], redis_list_commands[],
    redis_lcs_commands[], redis_message_commands[], redis_range_commands[], redis_pop_commands[],
    redis_algebra_commands[], redis_stream_commands[], redis_group_commands[], redis_bit_commands[];

/* All of these tables, and NULL. */
extern const struct redis_command *const redis_tables[];

struct redis_call {
    struct redis_call *next;             /* in a transaction */
    const struct redis_command *command; /* NULL: it has its reply already */
    struct redis_view *view;             /* while it runs */
    void *context;                       /* used by commands that run without a view */
    struct redis_reply reply;
    size_t bytes; /* the call's memory, without the reply */

    /* Set by redis_call_bind, which also replaces the words that are keys, except those of a
     * script. */
    const kv_slice *keys; /* as stored */
    uint32_t key_count, database;
    void *stored_keys;

    /* For a command that may block. It never does so itself: it replies with null, and whoever runs
     * it may run it again. [gate.md, GT28] */
    bool unserved;         /* the call found nothing, and wants to wait */
    int64_t wait_ms;       /* 0: for ever */
    bool waited;           /* set by the caller: it has been unserved before */
    struct kv_buffer ends; /* XREAD: what $ meant at first, for each key */

    uint32_t count;
    kv_slice words[]; /* a NUL follows each */
};

/* A new call with a copy of the request that a reader holds. */
struct redis_call *redis_call_new(const struct redis_reader *reader);

/* Free a call, and all that follow it. */
void redis_call_destroy(struct redis_call **call);

/* Run a bound command on a view that has its keys. False: it was left, and the view's pager says
 * why. */
bool redis_call_run(struct redis_call *call, struct redis_view *view);

static inline uint32_t redis_key_count(const struct redis_call *call)
{
    return call->key_count;
}

static inline kv_slice redis_key(const struct redis_call *call, uint32_t i)
{
    return call->keys[i];
}

bool redis_command_writes(const struct redis_command *command);

/* Return whether it changes only the items that it names, in one collection, and replies with a
 * number or a status. */
bool redis_command_is_brief(const struct redis_command *command);

/* Return whether a call may add data, so that a full disk refuses it. [gate.md, GT59] A script does
 * not count: its own calls decide. */
bool redis_call_adds(const struct redis_call *call);

/* False: it needs only the existence, versions and expiry times of its keys, so their sizes must
 * not count against the limit of an answer. The last two answer for the commands of their files. */
bool redis_call_needs_values(const struct redis_call *call);
bool redis_keys_ignore_values(const struct redis_call *call);
bool redis_strings_ignore_values(const struct redis_call *call);

static inline const char *redis_word(const struct redis_call *call, uint32_t i)
{
    return (const char *)call->words[i].data;
}

/* Return true if word i exists and equals `word`, ignoring case. */
bool redis_word_is(const struct redis_call *call, uint32_t i, const char *word);

/* The entry of the key in word i. */
struct redis_entry *redis_entry(struct redis_call *call, uint32_t i);

/* Give the call one of these two errors. */
void redis_wrong_arity(struct redis_call *call);
void redis_unknown_subcommand(struct redis_call *call);

/* ---- False or NULL: the call has its error. ---- */

/* Check the number of its words, and find its keys in a database. */
bool redis_call_bind(struct redis_call *call, uint32_t database);
bool redis_call_has_arity(const struct redis_call *call);
bool redis_database_at(struct redis_call *call, uint32_t i, uint32_t *ret);

/* The entry of word i, absent or of this kind, and opened. */
struct redis_entry *redis_typed(struct redis_call *call, uint32_t i, enum redis_kind kind);

/* The items of that entry. */
struct redis_collection *redis_items(struct redis_call *call, uint32_t i, enum redis_kind kind);

/* The number in word i of the keys that follow it. A command that has one reads it first, and is
 * run without a view if it is wrong. */
bool redis_key_count_at(struct redis_call *call, uint32_t i, uint32_t *ret);

/* Word i as the seconds that it may block. */
bool redis_timeout_at(struct redis_call *call, uint32_t i);

bool redis_integer_at(struct redis_call *call, uint32_t i, int64_t *ret);
bool redis_float_at(struct redis_call *call, uint32_t i, long double *ret);

/* Parse the number of items to pop from word 2. The default is 1. */
bool redis_pop_count(struct redis_call *call, size_t *ret);

/* Word i as Unix time in ms; `form`: how it is given. */
bool redis_end_at(struct redis_call *call, uint32_t i, int form, bool positive, int64_t *ret_ms);

/* Reply with a sum, whose text the view keeps; `text` NULL counts as 0. `wrong`: the error if it is
 * no number. */
bool redis_add_integer(struct redis_call *call, const kv_slice *text, int64_t by, const char *wrong,
                       kv_slice *ret);
bool redis_add_float(struct redis_call *call, const kv_slice *text, long double by,
                     const char *wrong, kv_slice *ret);

/* The words of SCAN and its kin, from the cursor in word i on. */
struct redis_scan {
    uint64_t cursor;
    int64_t count;
    kv_slice pattern;
    const char *type; /* NULL: any */
    bool without_values;
};
bool redis_scan_at(struct redis_call *call, uint32_t i, struct redis_scan *ret);

/* ---- For all collections; the variant is their kind. ---- */

void redis_run_count(struct redis_call *call);
void redis_run_has(struct redis_call *call);
void redis_run_remove(struct redis_call *call);
void redis_run_scan(struct redis_call *call);
void redis_run_random(struct redis_call *call);

/* Ascending ranks of so many different items out of `size`; each set is as likely as any other. */
const size_t *redis_draw(struct redis_view *view, size_t wanted, size_t size);

/* The head of so many items; and one item, with its value or score if `paired`. In RESP3 a pair is
 * an array. */
void redis_reply_items(struct redis_reply *reply, size_t count, bool paired);
void redis_reply_item(struct redis_reply *reply, enum redis_kind kind, struct redis_item item,
                      bool paired);

/* Parse a score. A NUL must follow `word`, as it does for a word of a call or its tail. */
bool redis_score_parse(kv_slice word, double *ret);

/* The part of `size` items from `first` to `last`, which count from the end if negative. */
struct redis_span {
    size_t at, count;
};
struct redis_span redis_span_of(int64_t first, int64_t last, size_t size);

#endif
