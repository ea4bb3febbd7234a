/* SPDX-License-Identifier: Apache-2.0 */
/* note: the names of all notes in a node's status, for their writers and readers. Pure.
 *
 * A note is a line NAME=VALUE, and each comment below gives the value. Names and values are part of
 * the wire, and kv_cluster_status_node_note shows them, so a released one never changes. A name
 * with a conversion is a format for printf. The notes of problems are in problem.h. */
#ifndef MULTICAST_BASE_NOTE_H
#define MULTICAST_BASE_NOTE_H

#include <inttypes.h>

/* Every name but a module's fits into this size. */
#define NOTE_NAME_BYTES 32

/* ---- The node itself ---- */

#define NOTE_VERSION    "version"    /* the release of kvd */
#define NOTE_MONITOR    "monitor"    /* the URL of the monitor */
#define NOTE_MACHINE    "machine"    /* the name of the machine */
#define NOTE_ZONE       "zone"       /* the name of the zone */
#define NOTE_WHY        "why"        /* from libkv: why it does not reach the node */
#define NOTE_OPERATIONS "operations" /* ALL SPANNING of its clients, since the node started */

/* ---- Security ---- */

#define NOTE_SECURITY      "security" /* none, both or keys */
#define NOTE_REFUSED       "refused"  /* the number of refused connections */
#define NOTE_TROUBLE       "trouble"  /* the reason why a new certificate or mode is not used */
#define NOTE_USERS         "users"    /* the version of the table of users */
#define NOTE_KEY_ENDS      "key_ends" /* the Unix time at which the certificate expires */
#define NOTE_KEY_ENDS_WITH "key_ends_with" /* "authority" if that expires first */

/* ---- Other nodes, by their id ---- */

#define NOTE_LINK    "link.%u"    /* ENDPOINT: the reason why it is not reached */
#define NOTE_PEER    "peer.%u"    /* ROUND_TRIP_US RETRANSMISSIONS STATE */
#define NOTE_UNHEARD "unheard.%u" /* a group whose replica there does not answer */
#define NOTE_BEHIND  "behind.%u"  /* HEX_GROUPS DONE_BYTES LEFT_BYTES BYTES_PER_SECOND */

/* ---- The cluster ---- */

#define NOTE_DIRECTORY     "directory"  /* the version of the cluster map */
#define NOTE_VOTERS        "voters"     /* one digit for each group */
#define NOTE_RECOVERING    "recovering" /* the groups that recover here, in hex */
#define NOTE_BACKLOG       "backlog"    /* those of them that have calls left to run */
#define NOTE_BACKUP_US     "backup_us"  /* the Unix time of the last backup */
#define NOTE_FROZEN        "frozen"     /* the number of frozen prefixes, if there are any */
#define NOTE_REBALANCE     "rebalance"  /* the eight numbers of oracle_rebalance */
#define NOTE_PLANNER       "planner"    /* VERDICT and the four numbers of wire_plan_effect */
#define NOTE_PLAN          "plan"       /* a text about the planner's last plan of buckets */
#define NOTE_SPLITS        "splits"     /* COUNT MAP_VERSION MOVES */
#define NOTE_SPLIT_TARGETS "splits.%u"  /* one character for each bucket from this one on */

/* ---- Replicas, by their group ---- */

#define NOTE_FORMAT   "format.%u"   /* the format of the checkpoint's file */
#define NOTE_OUTVOTED "outvoted.%u" /* the number of batches in which it was outvoted */
#define NOTE_PAUSE    "pause.%u"    /* MEDIAN_US LONGEST_US of the moves of buckets */
#define NOTE_SIZE     "size.%u"     /* USED_BYTES LIMIT_BYTES of the last checkpoint */
#define NOTE_WALK     "walk.%u"     /* VISITED GIVEN SPLITS of those moves */

/* ---- Procedures ---- */

#define NOTE_PROGRAMS     "programs"   /* the version of the Lua programs, unless it is 0 */
#define NOTE_UNSAVED      "unsaved"    /* "programs", "users" or both, while the disk lacks them */
#define NOTE_PROGRAM      "program.%u" /* NAME HEX_HASH BYTES of each of them, numbered from 0 */

#define NOTE_CALLS        "calls"        /* CALLS REDONE, and BATCHES for each mode */
#define NOTE_CALL_THREADS "call_threads" /* THREADS BUSY, and the BATCHES that ran ahead */
#define NOTE_CALLS_ALARM  "calls_alarm"  /* the reason why a batch is held */
#define NOTE_FROZEN_CALLS                                                                          \
    "frozen_calls.%u"                    /* the number of a group's frozen tags that have calls */
#define NOTE_MODULE_LOOKS "module_looks" /* the number of searches for modules */
#define NOTE_MODULE_LIMIT "module_limit" /* a text, if there are too many files */

/* A module's name follows this. The value is HASH PROCEDURE..., or 0 and why it cannot be used. */
#define NOTE_MODULE "module."
/* This is that reason until the module's test has ended. */
#define NOTE_MODULE_UNTESTED "the node is still testing whether it loads"

/* The value is the name of a module that cannot be used. They are numbered from 0. */
#define NOTE_MODULE_UNUSABLE "module_unusable.%u"

/* A module's name follows these. The values are its imports that kv_procedure.h forbids; and the
 * hash of the version in use, if the node lacks that. */
#define NOTE_MODULE_IMPORTS "module_imports."
#define NOTE_MODULE_MISSING "module_missing."

/* The value is the timestamp of a batch that is set aside: CLOCK GROUP. The name has the XXH3-64 of
 * the batch's tag. */
#define NOTE_ASIDE "aside.%016" PRIx64

/* A partition still has rows of a history that was discarded. The value is its number. */
#define NOTE_DISCARDING "history_discarding"

/* A batch that needs a module which the node lacks has this note instead: CLOCK GROUP HASH. */
#define NOTE_LACKING "lacking.%016" PRIx64

#endif
