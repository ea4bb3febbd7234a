/* SPDX-License-Identifier: Apache-2.0 */
/* data_commands: the rows of this folder in the table of commands. */
#include "client/kvctl/data/data_commands.h"

#include "client/format/txn.h"

#define WITH_LOCK   KVCTL_WITH(TOKEN), KVCTL_WITH(NO_WAIT)
#define WITH_LIFE   KVCTL_WITH(TTL), KVCTL_WITH(SESSION)
#define WITH_POLICY KVCTL_WITH(POLICY), KVCTL_WITH(ON)

#define POLICY_TEXT                                                                                \
    "Over several partitions, --policy says how: exchange (each does its part), move (the keys "   \
    "move to one partition first, and stay there: for keys that are used together again) or "      \
    "borrow (their values are lent to one partition). It changes what it costs, not what it "      \
    "does. --on is that one partition; default: where most of the keys are.\n"

#define X(code, word, operands, synopsis, text) "  " word " KEY" synopsis "\n      " text "\n"
#define TXN_TEXT                                "Guards:\n" KVCTL_GUARD_MAP(X) "\nSteps:\n" KVCTL_STEP_MAP(X)

/* name, arguments, least and most of them, options, detail, function, summary, text */
static const struct kvctl_command commands[] = {
    {"get", "KEY", 1, 1,
     KVCTL_SET(KVCTL_WITH_CLIENT, WITH_LOCK, KVCTL_WITH(ENCODING), KVCTL_WITH(STALE),
               KVCTL_WITH(RAW), KVCTL_WITH(RECEIPT)),
     KV_OP_GET, kvctl_run_data, "print the value of a key",
     "Exit code 3 if there is none.\n\n"
     "  kvctl get user:1\n"
     "  kvctl get --raw picture > picture.png      the bytes only, without a line end\n"
     "  kvctl get -o json --encoding base64 user:1\n"},
    {"put", "KEY VALUE", 2, 2, KVCTL_SET(KVCTL_WITH_WRITE), KV_OP_PUT, kvctl_run_data,
     "set a key to a value",
     "VALUE is taken as it is; '-' reads it from stdin, '@FILE' from a file, exactly, with the "
     "line end if there is one.\n\n"
     "  kvctl put user:1 Ada\n"
     "  kvctl put picture @picture.png\n"
     "  date | kvctl put now -\n"
     "  kvctl put --literal handle @ada            the value is '@ada'\n"
     "  kvctl put -- -key -value                   both begin with '-'\n"
     "  kvctl put --encoding hex 00ff 0a           key and value in hex\n"
     "  kvctl put code:7 3141 --ttl 5m             gone in five minutes\n"
     "  kvctl put node:7 here --session $KV_SESSION    gone with its lease\n"},
    {"put-if-absent", "KEY VALUE", 2, 2, KVCTL_SET(KVCTL_WITH_WRITE), KV_OP_PUT_IF_ABSENT,
     kvctl_run_data, "set a key that does not exist",
     "Exit code 4 if the key exists; the present value is told if it is small.\n\n"
     "  kvctl put-if-absent lock:7 me\n"},
    {"create", "KEY [VALUE]", 1, 2,
     KVCTL_SET(KVCTL_WITH_CLIENT, WITH_LIFE, KVCTL_WITH(ENCODING), KVCTL_WITH(LITERAL),
               KVCTL_WITH(ON), KVCTL_WITH(LEAST_LOADED), KVCTL_WITH(NO_WAIT)),
     KV_OP_CREATE, kvctl_run_data, "make a key that does not exist, on a partition of your choice",
     "Without VALUE the value is empty; VALUE is as in 'kvctl put'. Without --on and "
     "--least-loaded the key lives at home, the partition that its hash names. Exit code 4 if the "
     "key exists.\n\n"
     "  kvctl create user:1 Ada --on 2\n"
     "  kvctl create user:2 Bob --least-loaded\n"},
    {"delete", "KEY...", 0, KVCTL_ARGUMENTS_MAX,
     KVCTL_SET(KVCTL_WITH_CLIENT, WITH_LOCK, KVCTL_WITH(ENCODING), KVCTL_WITH(PREFIX),
               KVCTL_WITH(DRY_RUN)),
     KV_OP_DELETE, kvctl_run_delete, "remove keys",
     "Of several keys each is removed on its own. Exit code 3 if there is no such key; of several, "
     "stderr names those that were not there, and the others are gone.\n"
     "With --prefix instead of keys all that begin with it are removed and counted, a thousand at "
     "a time, not at one moment; none is no failure.\n\n"
     "  kvctl delete user:1\n"
     "  kvctl delete user:1 user:2\n"
     "  kvctl delete --prefix user: --dry-run\n"},
    {"cas", "KEY EXPECT VALUE", 3, 3, KVCTL_SET(KVCTL_WITH_WRITE), KV_OP_CAS, kvctl_run_data,
     "set a key to VALUE if its value is EXPECT",
     "Compare and set. Exit code 4 if the present value is another one (it is told if it is "
     "small), 3 if there is no such key.\n\n"
     "  kvctl cas state idle busy\n"},
    {"incr", "KEY [BY]", 1, 2,
     KVCTL_SET(KVCTL_WITH_CLIENT, WITH_LOCK, WITH_LIFE, KVCTL_WITH(ENCODING)), KV_OP_INCR,
     kvctl_run_data, "add to a decimal 64-bit number, print the sum",
     "BY is 1 if it is left out and may be negative; an absent key counts as 0. Exit code 4 if the "
     "value is not a number, 8 if the sum does not fit.\n\n"
     "  kvctl incr visits\n"
     "  kvctl incr stock -3\n"},
    {"append", "KEY VALUE", 2, 2, KVCTL_SET(KVCTL_WITH_WRITE), KV_OP_APPEND, kvctl_run_data,
     "append to the value of a key",
     "An absent key counts as empty.\n\n"
     "  kvctl append log 'one more line'\n"},
    {"mget", "KEY...", 1, KVCTL_ARGUMENTS_MAX,
     KVCTL_SET(KVCTL_WITH_CLIENT, WITH_LOCK, WITH_POLICY, KVCTL_WITH(ENCODING), KVCTL_WITH(STALE)),
     KV_OP_MGET, kvctl_run_data, "print several keys, as of one moment",
     "One line for each key that exists: key, tab, value. Exit code 3 if one does not exist; the "
     "others are printed all the same.\n" POLICY_TEXT "\n  kvctl mget user:1 user:1:mail\n"},
    {"mput", "KEY VALUE...", 2, KVCTL_ARGUMENTS_MAX, KVCTL_SET(KVCTL_WITH_WRITE, WITH_POLICY),
     KV_OP_MPUT, kvctl_run_data, "set several keys at one moment",
     "All of them or none.\n" POLICY_TEXT "\n  kvctl mput a 1 b 2\n"
     "  kvctl mput a 1 b 2 --policy move --on 3\n"},
    {"txn", "[FILE|-]", 0, 1,
     KVCTL_SET(KVCTL_WITH_CLIENT, WITH_LOCK, WITH_LIFE, WITH_POLICY, KVCTL_WITH(ENCODING)),
     KV_OP_TXN, kvctl_run_txn, "run a transaction: if guards hold do these steps, else those",
     "Read from FILE or stdin as a whole first; all of it is done at one moment, or nothing. One "
     "guard or step per line; without 'if' there are only steps.\n\n"
     "  kvctl txn <<'END'\n"
     "  if\n"
     "    eq account:1 \"open\"                       # comment\n"
     "    at-least account:1:balance 5\n"
     "  then\n"
     "    incr account:1:balance -5\n"
     "    incr account:2:balance 5\n"
     "  else\n"
     "    get account:1:balance\n"
     "  END\n\n" TXN_TEXT "\n"
     "Words are separated by blanks; '...' is taken as it is, in \"...\" stand \\n \\r \\t \\\\ "
     "\\\" and \\xNN. Output: a line 'then' or 'else', then a line for each of its steps: the key, "
     "and behind a tab what get has found and incr has made.\n\n"
     "Exit code 0 if a branch was executed; 4 if the guards do not hold and there is no 'else', or "
     "if put-if-absent, cas or incr could not be done; 3 if cas found no key; 2, with the number "
     "of the line, if the text is not valid. With 2, 3 and 4 nothing was done.\n" POLICY_TEXT},
    {"scan", "[FROM [TO]]", 0, 2,
     KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(ENCODING), KVCTL_WITH(STALE), KVCTL_WITH(LIMIT),
               KVCTL_WITH(PREFIX), KVCTL_WITH(AFTER)),
     KV_OP_SCAN, kvctl_run_scan, "print keys and values in the order of the keys",
     "From FROM (inclusive) to TO (exclusive), over all partitions; each partition's part of a "
     "page (up to 1000 rows) is linearizable by itself. One line for each key: key, tab, value. If "
     "there are more rows than --limit, stderr says how to go on.\n\n"
     "  kvctl scan\n"
     "  kvctl scan user:1 user:2 --limit 10\n"
     "  kvctl scan --prefix user: -o table\n"},
    {"watch", "[PREFIX]", 0, 1,
     KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(ENCODING), KVCTL_WITH(FROM), KVCTL_WITH(COUNT)), 0,
     kvctl_run_watch, "print the changes of keys as they are made",
     "A line for each: GROUP:INDEX, 'put' or 'deleted', key, timestamp of the command, and of put "
     "the value, with tabs between; each change once, in the order in which its partition made "
     "them. stderr says where it begins, and at the end where to go on with --from. A partition "
     "that is not in --from begins now. What nobody knows any more is told on stderr as a gap, and "
     "the watch goes on behind it. Runs until interrupted, or --count changes were seen, or "
     "nothing has changed for --timeout (exit code 5).\n\n"
     "  kvctl watch user:\n"
     "  kvctl watch user: --from 1:2048,2:4096\n"
     "  kvctl watch -o json --count 10 --timeout 5s\n"},
    {"pipe", "", 0, 0, KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(STRICT)), 0, kvctl_run_pipe,
     "run one JSON operation per line of stdin, many at once",
     "Each line of stdin is one operation, each line of stdout one answer, in the order in which "
     "they complete. Up to 1024 operations are in flight, so do not send an operation that needs "
     "the result of another before that has been answered.\n\n"
     "  {\"id\":1,\"op\":\"get\",\"key\":\"a\"}             result: value, or null if there is no "
     "such key\n"
     "  {\"id\":2,\"op\":\"put\",\"key\":\"a\",\"value\":\"1\"}\n"
     "  {\"id\":3,\"op\":\"put_if_absent\",\"key\":\"a\",\"value\":\"1\"}\n"
     "  {\"id\":4,\"op\":\"delete\",\"key\":\"a\"}\n"
     "  {\"id\":5,\"op\":\"cas\",\"key\":\"a\",\"expect\":\"1\",\"value\":\"2\"}\n"
     "  {\"id\":6,\"op\":\"incr\",\"key\":\"n\",\"by\":-3}         result: the sum; \"by\" is 1 if "
     "left out\n"
     "  {\"id\":7,\"op\":\"append\",\"key\":\"a\",\"value\":\"x\"}\n"
     "  {\"id\":8,\"op\":\"mget\",\"keys\":[\"a\",\"b\"]}         result: array of value or null\n"
     "  {\"id\":9,\"op\":\"mput\",\"pairs\":{\"a\":\"1\"}}         or [[\"a\",\"1\"]]\n"
     "  {\"id\":10,\"op\":\"scan\",\"from\":\"a\",\"to\":\"b\",\"limit\":10}   result: array of "
     "[key, value]; \"more\"\n"
     "  {\"id\":11,\"op\":\"create\",\"key\":\"k\",\"value\":\"1\",\"on\":2}   or "
     "\"on\":\"least-loaded\"; \"verdicts\"\n"
     "  {\"id\":12,\"op\":\"delete\",\"keys\":[\"k\",\"l\"]}       \"verdicts\": one for each key\n"
     "  {\"id\":13,\"op\":\"move\",\"keys\":[\"a\",\"b\"],\"to\":3}  or \"key\"; \"verdicts\"\n"
     "  {\"id\":14,\"op\":\"where\",\"keys\":[\"a\",\"b\"]}        or \"key\"; result: array of "
     "objects\n"
     "  {\"id\":15,\"op\":\"partitions\"}  {\"id\":16,\"op\":\"history\",\"limit\":10}\n"
     "  "
     "{\"id\":17,\"op\":\"txn\",\"guards\":[[\"eq\",\"a\",\"1\"]],\"ops\":[[\"incr\",\"b\",-5]],"
     "\"else\":[[\"get\",\"a\"]]}\n"
     "      \"guards_held\", \"rows\": array of [key, value]; words as in 'kvctl help txn'\n\n"
     "mget, mput and txn may have \"policy\": \"exchange\", \"move\" or \"borrow\", and with the "
     "last two \"on\". Every operation may have \"timeout_ms\", every read \"stale\": true. Bytes "
     "that are not UTF-8 are {\"hex\":\"...\"}, both ways. An answer has id (as sent), status (ok, "
     "failed, in_doubt), result, group, index, and for writes timestamp; a failed one has error "
     "and text. Exit code 0 if every line has been answered, 6 if one of the answers is in_doubt. "
     "With -v the client's counters are told on stderr at the end.\n"
     "What sets keys may have \"ttl\" (\"5m\", or seconds), \"ttl_ms\" or \"session\". Unknown "
     "fields are named in the answer, as \"ignored\"; with --strict such a line is refused.\n"
     "Lines that were invalid or not executed are counted on stderr, with their first line "
     "numbers; with --strict the exit code is then 1. EXISTS, MISMATCH and NOT_FOUND are answers, "
     "not failures.\n"},
    {"ttl", "KEY", 1, 1, KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(ENCODING)), KV_OP_TTL,
     kvctl_run_ttl, "print the time until a key expires",
     "In the form that --ttl takes; 'none' if it has no ttl, 'session' if it is under a lease. "
     "Exit code 3 if there is no such key.\n\n"
     "  kvctl ttl code:7\n"},
    {"lock", "KEY... [-- COMMAND...]", 1, KVCTL_ARGUMENTS_MAX,
     KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(ENCODING), KVCTL_WITH(TTL), KVCTL_WITH(SHARED),
               KVCTL_WITH(NO_WAIT)),
     KV_OP_LOCK, kvctl_run_lock, "hold keys while a command runs",
     "Waits until the keys are free, in the order of those who wait (--timeout at most; default: "
     "as long as it takes), runs COMMAND, renews the lock meanwhile, and unlocks. Others that want "
     "the keys wait, with or without a lock of their own. $KV_LOCK_TOKEN is the token: what "
     "'kvctl' does with it in COMMAND takes effect only while the lock is held, and touches only "
     "its keys; else exit code 4. Signals reach COMMAND, and its exit code is that of kvctl; when "
     "the lock is lost it is told to end, and the exit code is 4. Without COMMAND the token is "
     "printed, and the lock ends by --ttl unless 'kvctl unlock' comes first.\n\n"
     "  kvctl lock account:1 account:2 --ttl 10s -- ./transfer\n"
     "  kvctl lock report --shared -- kvctl get report\n"
     "  kvctl lock job --no-wait -- ./job              exit code 4 if it is locked\n"},
    {"unlock", "TOKEN", 1, 1, KVCTL_SET(KVCTL_WITH_CLIENT), KV_OP_UNLOCK, kvctl_run_unlock,
     "end a lock",
     "Exit code 4 if it has ended before.\n\n"
     "  kvctl unlock 1732700000000.1\n"},
    {"locks", "", 0, 0, KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(ENCODING), KVCTL_WITH(LIMIT)),
     KV_OP_LOCKS, kvctl_run_locks, "print who holds keys, and who waits for them",
     "A line for each key of each lock: held or waits, for read or write, token, client, age, and "
     "the time that is left of the lease. A lock that waits may hold some of its keys already. "
     "Times are those of the oracle, which counts while there are locks, ten times a second.\n\n"
     "  kvctl locks\n"
     "  kvctl locks -o json\n"},
    {"session open", "[-- COMMAND...]", 0, KVCTL_ARGUMENTS_MAX,
     KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(TTL)), 0, kvctl_run_session_open,
     "hold a lease while a command runs",
     "Keys that are put with --session last until it ends: when COMMAND has ended, or, if kvctl "
     "dies, by --ttl. $KV_SESSION is the lease. Signals and exit codes are as with 'kvctl lock'. "
     "Without COMMAND the lease is printed, and ends by --ttl unless 'kvctl session end' comes "
     "first.\n\n"
     "  kvctl session open --ttl 5s -- sh -c 'kvctl put node:7 up --session $KV_SESSION; "
     "./serve'\n"},
    {"session list", "", 0, 0, KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(LIMIT)), KV_OP_SESSIONS,
     kvctl_run_session_list, "print the leases, and the client registrations",
     "A line for each: first the leases, with who opened it, its age, and the time that is left; "
     "then the clients that are registered, each of which has its commands executed once. A client "
     "that was killed stays in the list until 65536 others have come.\n\n"
     "  kvctl session list\n"
     "  kvctl session list -o json\n"},
    {"session end", "ID", 1, 1, KVCTL_SET(KVCTL_WITH_CLIENT), 0, kvctl_run_session_end,
     "end a lease, or shut a client out",
     "The keys of a lease go at once. Of a client no command is executed any more that comes "
     "behind, at any partition. Exit code 4 if there is no such lease or client.\n\n"
     "  kvctl session end 1732700000000.0\n"},
    {"call", "TAG PROCEDURE [ARGUMENT]", 2, 3,
     KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(ENCODING), KVCTL_WITH(LITERAL), KVCTL_WITH(RAW),
               KVCTL_WITH(KEYS), KVCTL_WITH(LOOKS), KVCTL_WITH(WAIT)),
     KV_OP_CALL, kvctl_run_data, "run a procedure on the keys of a tag",
     "Prints its answer. Exit code 4: it has refused, or has waited in vain.\n\n"
     "  kvctl call '{bank}' transfer 'ann bob 5'\n"
     "  kvctl call '{jobs}' take --wait 30s\n"},
};
#undef X

const struct kvctl_command_group kvctl_data_commands = {
    "Keys, transactions, locks and leases", commands, sizeof commands / sizeof commands[0]};
