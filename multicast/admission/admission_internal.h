/* SPDX-License-Identifier: Apache-2.0 */
/* admission_internal: the state of the admission core. Only its own files include this header. */
#ifndef KV_ADMISSION_ADMISSION_INTERNAL_H
#define KV_ADMISSION_ADMISSION_INTERNAL_H

#include "multicast/admission/large.h"
#include "multicast/admission/lines.h"
#include "multicast/admission/queue.h"
#include "multicast/admission/uplink.h"
#include "multicast/admission/window.h"
#include "multicast/base/assert.h"

#define ADMIT_SECOND_US 1000000

/* Requests that wait for pages are polled this often. One of them may request this many pages,
 * while all together wait for fewer than the last number. */
#define ADMIT_DISK_POLL_US      250
#define ADMIT_REQUEST_PAGES_MAX 128
#define ADMIT_DISK_PAGES_MAX    512

/* A connection that has had none of this many last turns of a line is favoured. */
#define ADMIT_LINE_RECENT 8

/* Connections share the memory of their latest write by their hash. */
#define ADMIT_LINES_CONNECTIONS 1024

struct admit_large {
    uint32_t count;
    uint64_t took_us;        /* The last command that has ended took this time. */
    uint64_t alone_us;       /* The last one that ran alone took about this time. */
    uint32_t late_count;     /* This many in a row have ended after their target time. */
    uint32_t prompt_count;   /* This many in a row have ended promptly above `count_max`. */
    uint32_t count_max;      /* This limit follows from those; 0 if there is none. */
    kv_instant limited;      /* `count` was last at that limit then. */
    kv_instant grown;        /* The limit began or last grew then. */
    kv_instant newest_until; /* The newest request goes first until then. */
    struct admit_running {
        struct admit_command command;
        bool is_alone; /* No other command has run beside this one. */
        uint64_t bytes, target_us;
        kv_instant began;
    } running[ADMIT_LARGE_MAX];
};

struct admit_lines {
    uint32_t count;
    uint32_t first;              /* A round begins with this line. */
    uint32_t next, idle;         /* The round goes on here, and has passed this many full lines. */
    struct admit_line *offered;  /* This line's write is being offered, unless it is NULL. */
    uint64_t offered_connection; /* This is a hash of that write's connection. */
    struct admit_line {
        kv_group_id group;
        struct admit_wait wait;
        bool is_full; /* The application has taken no more in this round. */
        kv_instant overloaded_until;

        kv_instant began; /* The next four fields describe the period that began then. */
        uint32_t arrivals, served;
        bool has_lost; /* A caller has closed its connection while it waited. */
        bool grew;     /* The period before had more arrivals than were served. */

        uint64_t recent[ADMIT_LINE_RECENT]; /* These connections were served last. */
        uint64_t turns;
        kv_message_id favoured; /* This write goes next, unless its sequence is 0. */
        kv_instant search_at;   /* The next search for such a write is not before then. */
    } lines[ADMIT_LINES_MAX];
    kv_message_id latest[ADMIT_LINES_CONNECTIONS];
};

struct admit {
    struct admit_settings settings;
    struct admit_queue *queue;
    const struct admit_counts *counts;
    uint64_t bytes_max; /* This limits counts->bytes at the end of an iteration. */
    /* The reads of this iteration have done, and may do, this. */
    uint64_t read_work, read_work_max;
    bool reads_left;                  /* The last iteration has done its share of reads. */
    bool reads_paused, writes_paused; /* Some connections are paused in those classes. */
    uint32_t disk_pages;              /* Held requests wait for this many pages. */
    kv_instant disk_at;               /* Those requests are polled then. */
    uint64_t *proposed; /* These are hashes of commands that other groups have begun, or NULL. */

    uint64_t refusals;
    uint64_t longest_wait_us[2]; /* The first is for this second, and the other for the last. */
    kv_instant slow_since;

    struct admit_class {
        enum admit_reason stopped_by; /* The class has been waiting for this since tally.until. */
        enum admit_reason paused_by;  /* A connection of the class was last paused for this. */
        struct admit_tally tally;
    } classes[ADMIT_CLASS_READS + 1];
    struct admit_window *windows[KV_GROUPS_MAX];
    struct admit_uplink uplink;
    struct admit_large large;
    struct admit_lines lines;
};

static inline struct admit_window *admit_window_of(const struct admit *admit, kv_group_id group)
{
    KV_ASSERT(group.value < KV_GROUPS_MAX && admit->windows[group.value] != NULL);
    return admit->windows[group.value];
}

static inline uint32_t admit_bit_of(enum admit_reason reason)
{
    return UINT32_C(1) << reason;
}

/* [A1] Return why a group takes no write now, or NO_REASON. */
static inline enum admit_reason admit_obstacle_of(const struct admit *admit,
                                                  struct admit_group_facts group)
{
    if (group.lacks_time) {
        return ADMIT_CLOCK;
    }
    if (group.is_paced) {
        return ADMIT_CHECKPOINT;
    }
    if (group.is_behind) {
        return ADMIT_EXECUTION;
    }
    return admit_window_is_full(admit_window_of(admit, group.id)) ? ADMIT_WINDOW : ADMIT_NO_REASON;
}

/* cause.c: note that a request has been added, that its present wait ends, and what a class waits
 * for from now on. */
void admit_cause_enter(struct admit *admit, struct admit_request *queued, kv_instant now);
void admit_cause_settle(const struct admit *admit, struct admit_request *queued, kv_instant now);
void admit_cause_stop(struct admit *admit, uint32_t class_id, enum admit_reason reason,
                      kv_instant now);

/* decide.c: return when a request that arrives is to be refused. */
kv_instant admit_expiry_of(const struct admit *admit, const struct admit_arrival *arrival,
                           const struct admit_facts *facts);

/* large.c: return whether a large command that is new work has to wait. */
bool admit_large_holds(const struct admit *admit, const struct admit_facts *facts);

/* lines.c: hold a write in the line that its application has named. */
void admit_lines_hold(struct admit *admit, struct admit_request *queued, struct admit_wait wait,
                      kv_instant now);

#endif
