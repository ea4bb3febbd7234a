/* SPDX-License-Identifier: Apache-2.0 */
/* forms: the variants of an operation. On the wire a form takes the place of the command's
 * `number`, so an operation has either forms or a number. Only the codec knows that encoding. */
#ifndef KV_COMMAND_FORMS_H
#define KV_COMMAND_FORMS_H

/* X(NAME, OP, number on the wire, LEVEL that a node demands, "meaning")
 * The forms of GET and MGET are never ordered. The bundles come last (bundle.h). */
#define WIRE_FORM_MAP(X)                                                                           \
    X(GET_TTL, GET, 1, FIRST, "the answer's number says how long the key lives")                   \
    X(GET_STAT, GET, 2, FIRST, "the row has a stat")                                               \
    X(GET_STAT_ONLY, GET, 3, FIRST, "the row has a stat, and no value")                            \
    X(MGET_STAMPED, MGET, 1, FIRST, "the answer's number is a stamp [placement.md, R5]")           \
    X(MGET_STAMP_ONLY, MGET, 2, FIRST, "a stamp, and no rows")                                     \
    X(MGET_VERSIONS, MGET, 3, FIRST, "a stamp, and rows with a stat [snapshots.md, SN19]")         \
    X(MGET_DATED, MGET, 4, SCALE, "a stamp, and two timestamps as places [R8]")                    \
    X(MGET_STATS, MGET, -1, RECORDS, "rows with a stat, and no stamp")                             \
    X(MGET_ENDS, MGET, -2, STAMPED_ENDS, "as DATED; keys with an expiry time have a stat [R11]")   \
    X(MGET_ENDS_STATS, MGET, -3, STAMPED_ENDS, "as ENDS, but every row has a stat")                \
    X(TXN_NAMES_STEP, TXN, 1, RECORDS,                                                             \
      "if a step fails, the answer's number is -(1 + WIRE_BRANCHES * step + branch)")              \
    X(TXN_GUARDS_NAMES, TXN, 2, NAMES, "range guards take each version as zeros [SN14]")           \
    X(MOVE_OWN, MOVE, 1, FIRST, "the oracle wants this move, and not a person")                    \
    X(CLOSE_CONFIRMED, SESSION_CLOSE, 1, CONFIRMED, "the answer waits for all groups' deliveries") \
    X(BUNDLE_PUTS, MPUT, 5, BUNDLES, "each key stands for a PUT")                                  \
    X(BUNDLE_GETS, MGET, 5, BUNDLES, "each key stands for a GET")                                  \
    X(BUNDLE_STATS, MGET, 6, BUNDLES, "each key stands for a GET_STAT")                            \
    X(BUNDLE_MPUTS, MPUT, 7, MEMBERS, "the keys are those of several MPUTs")                       \
    X(BUNDLE_TXNS, TXN, 7, MEMBERS, "the keys, guards and steps are those of several TXNs")

enum wire_form {
    WIRE_FORM_PLAIN,
#define X(NAME, ...) WIRE_##NAME,
    WIRE_FORM_MAP(X)
#undef X
};

/* The answer to a WIRE_GET_TTL has milliseconds, or one of these. */
enum { WIRE_TTL_NONE = -1, WIRE_TTL_SESSION = -2 };

/* The places in the answer to a WIRE_MGET_DATED. */
enum { WIRE_DATE_CHANGED, WIRE_DATE_FINISHED, WIRE_DATES };

/* ---- Options that combine, which are bits or counts in `number` ---- */

/* From level 21, a positive `number` of a LOCKS is how many rows to skip. A negative one asks only
 * for the locks whose token has the clock -number. From level 29, a LOCKS with keys asks only for
 * one holder and the first waiters of each of them. */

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
    WIRE_VIEW_ALONE = 64,
    WIRE_VIEW_UNDATED = 128 /* The view also shows keys that are past their date. */
};
/* After a pause a leader grants no other for this many times its length. */
#define WIRE_VIEW_PAUSE_COST 10

#endif
