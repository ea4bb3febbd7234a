/* SPDX-License-Identifier: Apache-2.0 */
/* forms: the values of a command's `number` that select a form of its operation. */
#ifndef KV_COMMAND_FORMS_H
#define KV_COMMAND_FORMS_H

/* `number` of a GET that asks how long its key lives; such a GET is a read, never ordered.
 * The answer's is ms, or one of the other two. */
enum { WIRE_GET_TTL = 1, WIRE_TTL_NONE = -1, WIRE_TTL_SESSION = -2 };

/* From feature level 21: the same for a GET whose row has a `stat`, and its value or none. */
enum { WIRE_GET_STAT = 2, WIRE_GET_STAT_ONLY };

/* Also from that level, a positive `number` of a LOCKS is how many rows to skip. A negative one
 * asks only for the locks whose token has the clock -number. From level 29, a LOCKS with keys asks
 * only for one holder and the first waiters of each of them. */

/* The `number` of an MGET that is not ordered and asks for a stamp of its keys, which is the
 * `number` of its answer: with their values, or without [placement.md, R5]; or with values and
 * versions [snapshots.md, SN19]; or with values, and with two timestamps as places [R8]. */
enum { WIRE_MGET_STAMPED = 1, WIRE_MGET_STAMP_ONLY, WIRE_MGET_VERSIONS, WIRE_MGET_DATED };
enum { WIRE_DATE_CHANGED, WIRE_DATE_FINISHED, WIRE_DATES };

/* `number` of a SCAN whose rows have no values; the answer's is how many keys the partition has. */
enum { WIRE_SCAN_KEYS = 1 };

/* Further bits of it. With VERSIONS, rows have a `stat` and the answer has no number; the other two
 * and a view need it. COUNT answers with one row, whose value is a digest. */
enum { WIRE_SCAN_VERSIONS = 2, WIRE_SCAN_REVERSE = 4, WIRE_SCAN_COUNT = 8 };

/* Bits of the `number` of a VIEW. CLOSE and RESUME go to one replica, as stale reads. Any other
 * VIEW is answered with the view's id as `number`, the partitions that it needs as `hint`, and one
 * row: the u64 position that it shows. Without a row, `number` says in how many us to ask for the
 * pause again. `more` says that the view is new only because a key has expired by date; with
 * KEEP_DATE that is no reason for a new view. POSITION makes no view (watches.md, OW2). With ALONE,
 * `hint` is as that of a SCAN, and only that partition makes a view. */
enum {
    WIRE_VIEW_PAUSE = 1,
    WIRE_VIEW_FOR_WATCH = 2,
    WIRE_VIEW_CLOSE = 4,
    WIRE_VIEW_RESUME = 8,
    WIRE_VIEW_KEEP_DATE = 16,
    WIRE_VIEW_POSITION = 32,
    WIRE_VIEW_ALONE = 64
};
/* After a pause a leader grants no other for this many times its length. */
#define WIRE_VIEW_PAUSE_COST 10

/* `number` of a MOVE that the oracle wants, not a person. */
enum { WIRE_MOVE_OWN = 1 };

/* `number` of a SESSION_CLOSE with a token that is answered after all groups have delivered it. */
enum { WIRE_CLOSE_CONFIRMED = 1 };

#endif
