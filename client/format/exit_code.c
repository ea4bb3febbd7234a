/* SPDX-License-Identifier: Apache-2.0 */
/* exit_code: from statuses to exit codes and hints. */
#include "client/format/exit_code.h"

#include "client/lib/kv_simple.h"

#include <string.h>

const char *format_exit_name(enum kvctl_exit code)
{
    switch (code) {
#define X(name, number, text)                                                                      \
    case KVCTL_EXIT_##name:                                                                        \
        return #name;
        KVCTL_EXIT_MAP(X)
#undef X
    }
    return "FAILURE";
}

enum kvctl_exit format_exit_of(kv_status status, bool is_write)
{
    switch (status) {
    case KV_OK:
        return KVCTL_EXIT_OK;
    case KV_NOT_FOUND:
    case KV_UNSUPPORTED:
        return KVCTL_EXIT_NOT_FOUND;
    case KV_EXISTS:
    case KV_MISMATCH:
    case KV_NOT_A_NUMBER:
    case KV_LOCKED:
    case KV_LOCK_LOST:
    case KV_SESSION_ENDED:
    case KV_DECLINED:
    case KV_TIMED_OUT:
    case KV_CONFLICT:
        return KVCTL_EXIT_CONDITION;
    case KV_OVERFLOW:
    case KV_TOO_LARGE:
    case KV_NO_SPACE:
    case KV_SNAPSHOT_TOO_OLD:
        return KVCTL_EXIT_LIMIT;
    case KV_INVALID:
        return KVCTL_EXIT_USAGE;
    case KV_UNAVAILABLE:
    case KV_BUSY:
    case KV_NETWORK:
        return KVCTL_EXIT_UNAVAILABLE;
    case KV_IN_DOUBT:
    case KV_PROTOCOL:
    case KV_UNVERIFIED:
        return is_write ? KVCTL_EXIT_IN_DOUBT : KVCTL_EXIT_UNAVAILABLE;
    case KV_REFUSED:
        return KVCTL_EXIT_AUTH;
    case KV_INTERRUPTED:
        return KVCTL_EXIT_INTERRUPTED;
    case KV_CROSS_PARTITION:
    case KV_FAILED:
    case KV_PROCEDURE_ERROR:
    case KV_CLOSED:
        return KVCTL_EXIT_FAILURE;
    }
    return KVCTL_EXIT_FAILURE;
}

bool format_is_write(kv_op_code code)
{
    switch (code) {
    case KV_OP_GET:
    case KV_OP_TTL:
    case KV_OP_MGET:
    case KV_OP_WHERE:
    case KV_OP_PARTITIONS:
    case KV_OP_HISTORY:
    case KV_OP_SCAN:
    case KV_OP_MARK: /* it is ordered, and changes nothing */
    case KV_OP_LOCKS:
    case KV_OP_SESSIONS:
    case KV_OP_KEYS:
    case KV_OP_SCAN_REVERSE:
    case KV_OP_COUNT:
    case KV_OP_KEEPALIVE:
        return false;
    case KV_OP_TXN:
    case KV_OP_DELETE_RANGE:
    case KV_OP_CALL:
    case KV_OP_CREATE:
    case KV_OP_MOVE:
    case KV_OP_DELETE:
    case KV_OP_INCR:
    case KV_OP_MPUT:
    case KV_OP_LOCK:
    case KV_OP_UNLOCK:
    case KV_OP_SESSION:
    case KV_OP_CLIENT_END:
        KV_SIMPLE_MAP(KV_SIMPLE_CASE)
        return true;
    }
    return true;
}

const char *format_hint(kv_status status)
{
    switch (status) {
    case KV_UNAVAILABLE:
        return "see 'kvctl status', or raise --timeout";
    case KV_IN_DOUBT:
    case KV_PROTOCOL:
    case KV_UNVERIFIED:
        return "reading the old value does not prove that it failed, so repeat only a write that "
               "is safe to run twice; see docs/use/retries.md";
    case KV_BUSY:
        return "try again in a moment";
    case KV_NO_SPACE:
        return "find the node with 'kvctl status' and free disk space there; writes then resume";
    case KV_NOT_A_NUMBER:
        return "incr needs a decimal 64-bit integer";
    case KV_LOCKED:
        return "'kvctl locks' shows the holder";
    case KV_LOCK_LOST:
        return "another client may hold the key by now: take the lock again";
    case KV_SESSION_ENDED:
        return "see 'kvctl session list'";
    case KV_UNSUPPORTED:
        return "see 'kvctl procedures list'; a Lua procedure is named PROGRAM.FUNCTION";
    case KV_TIMED_OUT:
        return "raise --wait to wait longer";
    case KV_CONFLICT:
        return "run the transaction again";
    case KV_SNAPSHOT_TOO_OLD:
        return "start again with a new snapshot";
    case KV_FAILED:
        return "see the nodes' logs";
    case KV_REFUSED:
    case KV_INTERRUPTED:
    case KV_DECLINED:
    case KV_PROCEDURE_ERROR:
    case KV_OK:
    case KV_NOT_FOUND:
    case KV_EXISTS:
    case KV_MISMATCH:
    case KV_OVERFLOW:
    case KV_TOO_LARGE:
    case KV_INVALID:
    case KV_CROSS_PARTITION:
    case KV_CLOSED:
    case KV_NETWORK:
        return "";
    }
    return "";
}

/* Only its text tells the cause of a refusal. Most texts have their own remedy. */
static const char *hint_for_refusal(const char *error)
{
    static const struct {
        const char *cause, *hint;
    } hints[] = {
        {"belongs to another user", "check --identity"},
        {"permission denied", "check the user's role and prefixes, and --identity"},
        {"another cluster", "check --cluster or --endpoints"},
        {"certificate", "check --identity, and --cluster or --endpoints"},
    };
    for (size_t i = 0; i < sizeof hints / sizeof hints[0]; i++) {
        if (strstr(error, hints[i].cause) != NULL) {
            return hints[i].hint;
        }
    }
    return "";
}

const char *format_hint_after(kv_status status, const char *error)
{
    if (status == KV_REFUSED) {
        return hint_for_refusal(error);
    }
    const bool has_advice = ((status == KV_SNAPSHOT_TOO_OLD || status == KV_IN_DOUBT) &&
                             strstr(error, "history") != NULL) ||
                            (status == KV_NO_SPACE && strstr(error, "for a checkpoint") != NULL) ||
                            (status == KV_LOCK_LOST && strstr(error, "still held") != NULL);
    return has_advice ? "" : format_hint(status);
}
