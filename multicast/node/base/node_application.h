/* SPDX-License-Identifier: Apache-2.0 */
/* node_application: what a node asks of the application of each replica, in three tables:
 * execution, which every application has; checkpoints; and what only the oracle knows.
 *
 * Threads.    The node's thread calls the slots, unless a slot says otherwise. They never block.
 * Ownership.  Slots keep no pointer to their inputs, but may keep entries by reference. */
#ifndef KV_NODE_NODE_APPLICATION_H
#define KV_NODE_NODE_APPLICATION_H

#include "multicast/base/fetch.h"
#include "multicast/node/base/node_permit.h"
#include "multicast/node/base/node_port.h"
#include "multicast/order/order.h"
#include "multicast/wire/directory.h"

#define NODE_ERROR_BYTES 640

struct node_error {
    char text[NODE_ERROR_BYTES];
};

/* What an application says of a request before it is ordered. */
enum node_admission {
    NODE_ADMIT,           /* order it */
    NODE_RECORDED,        /* it has been executed: *ret is its answer */
    NODE_RUNNING,         /* it is delivered, and answered when it has executed */
    NODE_ELSEWHERE,       /* it has been executed, and another group answers */
    NODE_REFUSED,         /* sequence at or below the session's floor */
    NODE_SESSION_UNKNOWN, /* the session has ended */
    NODE_SESSION_FULL,    /* too many above the session's floor */
    NODE_BUSY,            /* too many messages wait for others */
    NODE_STUCK,           /* BUSY for long, as when a group has failed: ret->body says why */
    NODE_PAUSED,          /* order it when the pause is over */
    NODE_HELD,            /* ask again after node_port_resume for ret->timestamp; one group only */
    NODE_MALFORMED        /* the body is not a valid command, or may not go to these destinations */
};

/* What a member's application says of its state. */
struct node_application_status {
    uint64_t digest;
    uint64_t keys;
    uint64_t sessions;
    uint64_t waiting;        /* delivered messages that have not executed */
    uint64_t held;           /* requests that wait in its state, although it is at rest */
    struct wire_level level; /* behind the last LEVEL that it was given; zero: it knows of none */
    /* Its parts of clients' snapshots; the drops are counted since the node was opened. */
    uint64_t views, view_bytes, view_idle_drops, view_limit_drops;
    uint64_t backup_us; /* Unix time of the last backup that finished; 0: it knows of none */
};

/* A mark cuts what is delivered before it from what is delivered behind, in all groups at one
 * timestamp. */
enum node_order_mark_state {
    NODE_MARK_NONE,    /* nothing to do */
    NODE_MARK_WAITING, /* something before it has not executed */
    NODE_MARK_REACHED, /* here and now is the state of the cut */
    NODE_MARK_MISSED   /* it was not reached in time, or not taken */
};

struct node_order_mark {
    enum node_order_mark_state state;
    kv_timestamp timestamp; /* final, of the mark */
    kv_term term;           /* of its entry */
};

/* Who watches the changes of keys (wire/message_watch.h), and what there is for him. */
struct node_watching {
    kv_slice prefix;
    uint64_t from;              /* index; 0: what would be next */
    uint32_t bytes;             /* of changes, beyond which there is at most one in the answer */
    kv_timestamp passed;        /* barriers up to it are not wanted */
    struct kv_buffer *barriers; /* the others are appended here */
    bool due;                   /* it is answered now, even without news */
};

struct node_changes {
    bool gap; /* what is before `first` is not known here any more */
    uint64_t first, next;
    bool more; /* what is behind `next` has not been looked at */
};

/* One more line of a status, if there is room. */
void node_note(struct kv_buffer *notes, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Execution. */
struct node_application_ops {
    /* Look a request up; changes nothing that is replicated. *ret is set for NODE_RECORDED and
     * NODE_STUCK only, and valid until the next call. */
    enum node_admission (*admit)(void *state, const struct wire_request *request,
                                 struct node_answer *ret);
    /* Whether a request that was admitted makes room, or is needed by those who do: it is taken on
     * an almost full disk, too. NULL: none is. */
    bool (*frees)(void *state, const struct wire_request *request);
    /* What the last request that was admitted or read costs beyond its bytes and those of its
     * answer, in the units of node_admission.h. NULL: nothing. */
    uint64_t (*work)(void *state);
    /* As in order_settings. May be NULL. */
    bool (*vetoes)(void *state, const struct wire_entry *entry);
    /* Whether `admit` may say PAUSED now. NULL: it never does. */
    bool (*pauses)(const void *state);

    /* What this group logs of an admitted request: its body, or a shorter one that is valid until
     * the next call (multicast rule 47). NULL: always its body. */
    kv_slice (*trim)(void *state, const struct wire_request *request);
    /* Both or neither (node_fetch.h). The first says whether to begin the rounds for a body. The
     * second adds what it will read to a round; progress->done is not KV_FETCH_DONE yet. */
    bool (*wants_fetch)(void *state, kv_slice body);
    void (*fetch)(void *state, kv_slice body, struct kv_fetch_progress *progress,
                  struct kv_fetch *fetch);
    /* Whether a user may ask this. Needed with a key_path. */
    void (*permit)(void *state, struct node_permit *permit);
    /* Likewise, for the audit: why the command of this answer was refused, as a fixed text, or
     * NULL. */
    const char *(*refusal)(kv_slice answer);
    /* The table of users has changed, which may concern commands that wait. `changed` is
     * indexed by a user's number. May be NULL. */
    void (*recall)(void *state, const struct wire_users *before, const struct wire_users *now,
                   const bool *changed);
    /* Take a delivered message; calls come in the order of delivery. It is answered now or
     * later. */
    void (*deliver)(void *state, const struct node_port *port,
                    const struct order_delivery *delivery);
    /* A vetoed delivery has its final timestamp. It may be NULL with NODE_ISOLATION_OFF. */
    void (*resolved)(void *state, const struct node_port *port,
                     const struct order_resolution *resolution);
    /* A REMOTE entry is committed. NULL: the application logs none. */
    void (*remote)(void *state, const struct node_port *port, struct wire_entry *entry);
    /* What is likely to be delivered next (order.h). NULL: it has no use for that. */
    void (*forecast)(void *state, const struct node_port *port,
                     const struct order_forecast *forecast);
    /* The application of another group says something. NULL: they say nothing. */
    void (*message)(void *state, const struct node_port *port, const struct wire_message *message);
    /* A computation has been done; in any order. NULL: there are none. */
    void (*worked)(void *state, const struct node_port *port, uint64_t number, void *job);
    /* Run a read that must see everything delivered so far; it is answered now or later. */
    void (*read)(void *state, const struct node_port *port, uint64_t token, kv_slice body);
    /* A read is not wanted any more. NULL: reads are always answered at once. */
    void (*drop_read)(void *state, uint64_t token);
    /* Run a read on the state as it is; false: the body is not a valid read-only command. *ret is
     * valid until the next call. */
    bool (*stale_read)(void *state, kv_slice body, struct node_read_answer *ret);
    /* Append changes of keys to *ret_bytes; `position` is that of the last delivery, here or in
     * what was opened or adopted. False: it cannot say, now or ever. NULL: nobody can watch. */
    bool (*changes)(const void *state, uint64_t position, const struct node_watching *watching,
                    struct kv_buffer *ret_bytes, struct node_changes *ret);
    /* Time has passed, or the member's role has changed. NULL: neither matters. */
    void (*tick)(void *state, const struct node_port *port);
    /* When the next tick is due. NULL: never. */
    kv_instant (*deadline)(const void *state);
    /* Lines of the status, by node_note. May be NULL. */
    void (*notes)(void *state, const struct order_silence *silence, struct kv_buffer *ret);

    struct node_application_status (*status)(const void *state);
    /* OK, or the damage on disk that a slot has met: what it answered has not left, and the state
     * is of no use. May be NULL. */
    enum status (*health)(const void *state);
    void (*destroy)(void *state);

    /* Backups (node_backup.c): both slots or none. They need checkpoints. */

    /* The last mark. While it is REACHED the rows are those of its cut, whatever else is
     * delivered. */
    struct node_order_mark (*marked)(const void *state);
    /* The state of a mark that is REACHED has been frozen (taken), or cannot be: go on. */
    void (*pass_mark)(void *state, bool taken);
};

/* The application defines it: what its checkpoints are made of. */
struct state;

/* Checkpoints (node_checkpoint.c). No slot is NULL. */
struct node_checkpoint_ops {
    /* Go on from the last checkpoint in `directory`, which is made if it is missing; before all
     * other slots. Append to *ret_mark what `freeze` was given for it, nothing if there is none. A
     * failure is told to a person in error->text. */
    enum status (*open)(struct state *state, const char *directory, struct kv_buffer *ret_mark,
                        struct node_error *error);
    /* Before each job of the other thread: new files may have the formats of this feature level,
     * and the disk has room for a copy of so many bytes. */
    void (*permit)(struct state *state, uint16_t level, uint64_t copy_bytes_max);
    /* The state of now is to be written, with `mark`, while it goes on changing. */
    void (*freeze)(struct state *state, kv_slice mark);
    /* [on another thread, beside all slots but freeze and thaw] Make it durable, and read back what
     * was written. The checkpoint before is the last one after NO_SPACE, FULL, TOO_LARGE (it needs
     * a copy, for which there is no room) and UNAVAILABLE (that copy has failed). CORRUPT: wrong
     * bytes were read. Anything else: only a restart can tell which one is the last. */
    enum status (*write)(struct state *state);
    /* It was written; or it was not, and is part of the next one. STATUS_CORRUPT: it is not what
     * was frozen. */
    enum status (*thaw)(struct state *state, bool written);
    /* [as write] Free what the last thaw left. */
    void (*sweep)(struct state *state);
    /* [as write] Give the disk back what the last checkpoint does not need. NO_SPACE, FULL: not
     * now. */
    enum status (*shrink)(struct state *state);
    /* The size of the last checkpoint's file, and its unused part. Never during a writer's job. */
    void (*sizes)(const struct state *state, uint64_t *ret_bytes, uint64_t *ret_free_bytes);
    /* Rows written or deleted since the last freeze. */
    uint64_t (*changed_rows)(const struct state *state);
    /* [as write] Replace that file, durably, by a packed copy. NO_SPACE, FULL, UNAVAILABLE: nothing
     * has changed. After OK the node calls use_packed, between two turns, and then sweep. */
    enum status (*pack)(struct state *state);
    void (*use_packed)(struct state *state);
    /* [as write] Compare about so many more bytes of the last checkpoint with their checksums. OK:
     * there are more. END: all have been read, and the next call begins again. */
    enum status (*scrub)(struct state *state, uint64_t bytes);

    /* State transfer (node_transfer.c). */

    /* [as write] Write the last checkpoint, its mark included, into a file, and say how many bytes
     * it has and what their XXH3-64 is. */
    enum status (*dump)(struct state *state, const char *path, uint64_t *ret_bytes,
                        uint64_t *ret_digest);
    /* [as write] Make a checkpoint of such a file, of its bytes from `offset` on, beside the own
     * one. STATUS_CORRUPT: they are no whole image of this group. */
    enum status (*prepare)(struct state *state, const char *path, uint64_t offset, uint64_t digest);
    /* The state becomes that of the checkpoint that was prepared, durably; append its mark.
     * Whatever else was there is gone; the node then calls sweep. */
    enum status (*adopt)(struct state *state, struct kv_buffer *ret_mark);
};

/* What the application of group 0 knows of the cluster. No slot is NULL. */
struct node_oracle_ops {
    const struct wire_users *(*users)(const void *state);
    /* The client that holds a lease, or none. */
    kv_session_id (*holder)(const void *state, kv_timestamp token);
    const struct wire_directory *(*directory)(const void *state);
    /* At the leader: have the cluster map changed. */
    void (*redirect)(void *state, const struct node_port *port, const struct wire_directory *next);
};

struct node_application {
    const struct node_application_ops *ops;
    /* NULL in other groups, and where the cluster has no users and never changes. */
    const struct node_oracle_ops *oracle_ops;
    void *state;                                      /* for both of those */
    const struct node_checkpoint_ops *checkpoint_ops; /* NULL: the log is kept for ever */
    struct state *checkpoints;                        /* for those; part of `state` */
    order_classify *classify; /* order.h; NULL: its messages are delivered in timestamp order */
    void *classify_context;   /* part of `state` */
};

#endif
