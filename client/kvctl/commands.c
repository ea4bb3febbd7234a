/* SPDX-License-Identifier: Apache-2.0 */
/* commands: the table of all commands, and kvctl_main, which finds, checks and runs one. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/kvctl/backup/backup.h"
#include "client/kvctl/cli/command.h"
#include "client/kvctl/admin/elastic.h"
#include "client/kvctl/health/inspect.h"
#include "client/kvctl/cli/report.h"
#include "client/format/txn.h"
#include "client/kvctl/service/service_commands.h"
#include "multicast/base/limits.h"
#include "client/kvctl/local/security.h"

#define CLIENT                                                                                     \
    (KVCTL_BIT(ENDPOINTS) | KVCTL_BIT(CLUSTER) | KVCTL_BIT(IDENTITY) | KVCTL_BIT(TIMEOUT))
#define UNDER  (KVCTL_BIT(TOKEN) | KVCTL_BIT(NO_WAIT))
#define LIFE   (KVCTL_BIT(TTL) | KVCTL_BIT(SESSION))
#define WRITE  (CLIENT | KVCTL_BIT(ENCODING) | KVCTL_BIT(LITERAL) | UNDER | LIFE)
#define READ   (CLIENT | KVCTL_BIT(ENCODING) | KVCTL_BIT(STALE) | UNDER)
#define SPREAD (KVCTL_BIT(POLICY) | KVCTL_BIT(ON))
#define LOCAL  (KVCTL_BIT(DIR) | KVCTL_BIT(IDENTITY) | KVCTL_BIT(TIMEOUT))

/* Words of a command with many keys; the number of keys is checked where it is known what they are. */
#define MANY KVCTL_ARGUMENTS_MAX

#define POLICY_TEXT                                                                                \
    "Over several partitions, --policy says how: exchange (each does its part), move (the keys "   \
    "move to one partition first, and stay there: for keys that are used together again) or "      \
    "borrow (their values are lent to one partition). It changes what it costs, not what it "      \
    "does. --on is that one partition; default: where most of the keys are.\n"

#define X(code, word, operands, synopsis, text) "  " word " KEY" synopsis "\n      " text "\n"
#define TXN_TEXT                                "Guards:\n" KVCTL_GUARD_MAP(X) "\nSteps:\n" KVCTL_STEP_MAP(X)

/* name, arguments, least and most of them, options, detail, function, summary, text */
static const struct kvctl_command commands[] = {
    {"get", "KEY", 1, 1, READ | KVCTL_BIT(RAW) | KVCTL_BIT(RECEIPT), KV_OP_GET, kvctl_run_data,
     "print the value of a key",
     "Exit code 3 if there is none.\n"
     "\n"
     "  kvctl get user:1\n"
     "  kvctl get --raw picture > picture.png      the bytes only, without a line end\n"
     "  kvctl get -o json --encoding base64 user:1\n"},
    {"put", "KEY VALUE", 2, 2, WRITE, KV_OP_PUT, kvctl_run_data, "set a key to a value",
     "VALUE is taken as it is; '-' reads it from stdin, '@FILE' from a file, exactly, with the "
     "line end if there is one.\n"
     "\n"
     "  kvctl put user:1 Ada\n"
     "  kvctl put picture @picture.png\n"
     "  date | kvctl put now -\n"
     "  kvctl put --literal handle @ada            the value is '@ada'\n"
     "  kvctl put -- -key -value                   both begin with '-'\n"
     "  kvctl put --encoding hex 00ff 0a           key and value in hex\n"
     "  kvctl put code:7 3141 --ttl 5m             gone in five minutes\n"
     "  kvctl put node:7 here --session $KV_SESSION    gone with its lease\n"},
    {"put-if-absent", "KEY VALUE", 2, 2, WRITE, KV_OP_PUT_IF_ABSENT, kvctl_run_data,
     "set a key that does not exist",
     "Exit code 4 if the key exists; the present value is told if it is small.\n"
     "\n"
     "  kvctl put-if-absent lock:7 me\n"},
    {"create", "KEY [VALUE]", 1, 2,
     (WRITE & ~KVCTL_BIT(TOKEN)) | KVCTL_BIT(ON) | KVCTL_BIT(LEAST_LOADED), KV_OP_CREATE,
     kvctl_run_data, "make a key that does not exist, on a partition of your choice",
     "Without VALUE the value is empty; VALUE is as in 'kvctl put'. Without --on and "
     "--least-loaded "
     "the key lives at home, the partition that its hash names. Exit code 4 if the key exists.\n"
     "\n"
     "  kvctl create user:1 Ada --on 2\n"
     "  kvctl create user:2 Bob --least-loaded\n"},
    {"delete", "KEY...", 0, MANY,
     CLIENT | KVCTL_BIT(ENCODING) | UNDER | KVCTL_BIT(PREFIX) | KVCTL_BIT(DRY_RUN), KV_OP_DELETE,
     kvctl_run_delete, "remove keys",
     "Of several keys each is removed on its own. Exit code 3 if there is no such key; of several, "
     "stderr names those that were not there, and the others are gone.\n"
     "With --prefix instead of keys all that begin with it are removed and counted, a thousand at "
     "a time, not at one moment; none is no failure.\n"
     "\n"
     "  kvctl delete user:1\n"
     "  kvctl delete user:1 user:2\n"
     "  kvctl delete --prefix user: --dry-run\n"},
    {"cas", "KEY EXPECT VALUE", 3, 3, WRITE, KV_OP_CAS, kvctl_run_data,
     "set a key to VALUE if its value is EXPECT",
     "Compare and set. Exit code 4 if the present value is another one (it is told if it is "
     "small), 3 if there is no such key.\n"
     "\n"
     "  kvctl cas state idle busy\n"},
    {"incr", "KEY [BY]", 1, 2, CLIENT | KVCTL_BIT(ENCODING) | UNDER | LIFE, KV_OP_INCR,
     kvctl_run_data, "add to a decimal 64-bit number, print the sum",
     "BY is 1 if it is left out and may be negative; an absent key counts as 0. Exit code 4 if the "
     "value is not a number, 8 if the "
     "sum does not fit.\n"
     "\n"
     "  kvctl incr visits\n"
     "  kvctl incr stock -3\n"},
    {"append", "KEY VALUE", 2, 2, WRITE, KV_OP_APPEND, kvctl_run_data,
     "append to the value of a key",
     "An absent key counts as empty.\n"
     "\n"
     "  kvctl append log 'one more line'\n"},
    {"mget", "KEY...", 1, MANY, READ | SPREAD, KV_OP_MGET, kvctl_run_data,
     "print several keys, as of one moment",
     "One line for each key that exists: key, tab, value. Exit code 3 if one does not exist; the "
     "others are printed all the same.\n" POLICY_TEXT "\n"
     "  kvctl mget user:1 user:1:mail\n"},
    {"mput", "KEY VALUE...", 2, MANY, WRITE | SPREAD, KV_OP_MPUT, kvctl_run_data,
     "set several keys at one moment",
     "All of them or none.\n" POLICY_TEXT "\n"
     "  kvctl mput a 1 b 2\n"
     "  kvctl mput a 1 b 2 --policy move --on 3\n"},
    {"txn", "[FILE|-]", 0, 1, CLIENT | KVCTL_BIT(ENCODING) | SPREAD | UNDER | LIFE, KV_OP_TXN,
     kvctl_run_txn, "run a transaction: if guards hold do these steps, else those",
     "Read from FILE or stdin as a whole first; all of it is done at one moment, or nothing. One "
     "guard or step per line; without 'if' there are only steps.\n"
     "\n"
     "  kvctl txn <<'END'\n"
     "  if\n"
     "    eq account:1 \"open\"                       # comment\n"
     "    at-least account:1:balance 5\n"
     "  then\n"
     "    incr account:1:balance -5\n"
     "    incr account:2:balance 5\n"
     "  else\n"
     "    get account:1:balance\n"
     "  END\n"
     "\n" TXN_TEXT "\n"
     "Words are separated by blanks; '...' is taken as it is, in \"...\" stand \\n \\r \\t \\\\ "
     "\\\" and \\xNN. Output: a line 'then' or 'else', then a line for each of its steps: the key, "
     "and behind a tab what get has found and incr has made.\n"
     "\n"
     "Exit code 0 if a branch was executed; 4 if the guards do not hold and there is no 'else', or "
     "if "
     "put-if-absent, cas or incr could not be done; 3 if cas found no key; 2, with the number of "
     "the "
     "line, if the text is not valid. With 2, 3 and 4 nothing was done.\n" POLICY_TEXT},
    {"scan", "[FROM [TO]]", 0, 2,
     (READ & ~UNDER) | KVCTL_BIT(LIMIT) | KVCTL_BIT(PREFIX) | KVCTL_BIT(AFTER), KV_OP_SCAN,
     kvctl_run_scan, "print keys and values in the order of the keys",
     "From FROM (inclusive) to TO (exclusive), over all partitions; each partition's part of a "
     "page (up to 1000 rows) is "
     "linearizable by itself. One line for each "
     "key: key, tab, value. If there are more rows than --limit, stderr says how to go on.\n"
     "\n"
     "  kvctl scan\n"
     "  kvctl scan user:1 user:2 --limit 10\n"
     "  kvctl scan --prefix user: -o table\n"},
    {"watch", "[PREFIX]", 0, 1, CLIENT | KVCTL_BIT(ENCODING) | KVCTL_BIT(FROM) | KVCTL_BIT(COUNT),
     0, kvctl_run_watch, "print the changes of keys as they are made",
     "A line for each: GROUP:INDEX, 'put' or 'deleted', key, timestamp of the command, and of put "
     "the value, with tabs between; each change once, in the order in which its partition made "
     "them. stderr says where it begins, and at the end where to go on with --from. A partition "
     "that is not in --from begins now. What nobody knows any more is told on stderr as a gap, "
     "and the watch goes on behind it. Runs until interrupted, or --count changes were seen, or "
     "nothing has changed for --timeout (exit code 5).\n"
     "\n"
     "  kvctl watch user:\n"
     "  kvctl watch user: --from 1:2048,2:4096\n"
     "  kvctl watch -o json --count 10 --timeout 5s\n"},
    {"pipe", "", 0, 0, CLIENT | KVCTL_BIT(STRICT), 0, kvctl_run_pipe,
     "run one JSON operation per line of stdin, many at once",
     "Each line of stdin is one operation, each line of stdout one answer, in the order in which "
     "they complete. Up to 1024 operations "
     "are in flight, so do not send an operation that needs the result of another before that has "
     "been answered.\n"
     "\n"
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
     "\"on\":\"least-loaded\"; "
     "\"verdicts\"\n"
     "  {\"id\":12,\"op\":\"delete\",\"keys\":[\"k\",\"l\"]}       \"verdicts\": one for each key\n"
     "  {\"id\":13,\"op\":\"move\",\"keys\":[\"a\",\"b\"],\"to\":3}  or \"key\"; \"verdicts\"\n"
     "  {\"id\":14,\"op\":\"where\",\"keys\":[\"a\",\"b\"]}        or \"key\"; result: array of "
     "objects\n"
     "  {\"id\":15,\"op\":\"partitions\"}  {\"id\":16,\"op\":\"history\",\"limit\":10}\n"
     "  {\"id\":17,\"op\":\"txn\",\"guards\":[[\"eq\",\"a\",\"1\"]],\"ops\":[[\"incr\",\"b\",-5]],"
     "\"else\":[[\"get\",\"a\"]]}\n"
     "      \"guards_held\", \"rows\": array of [key, value]; words as in 'kvctl help txn'\n"
     "\n"
     "mget, mput and txn may have \"policy\": \"exchange\", \"move\" or \"borrow\", and with the "
     "last two "
     "\"on\". Every operation may have \"timeout_ms\", every read \"stale\": true. Bytes that are "
     "not "
     "UTF-8 are {\"hex\":\"...\"}, both ways. An "
     "answer has id (as sent), status (ok, failed, in_doubt), result, group, index, and for writes "
     "timestamp; a failed one has error "
     "and text. Exit code 0 if every line has been answered, 6 if one of the answers is "
     "in_doubt. With -v the client's counters are told on stderr at the end.\n"
     "What sets keys may have \"ttl\" (\"5m\", or seconds), \"ttl_ms\" or \"session\". Unknown "
     "fields are named in the answer, as \"ignored\"; with --strict such a line is refused, and "
     "the exit code is 1.\n"},
    {"status", "", 0, 0, CLIENT | KVCTL_BIT(WATCH) | KVCTL_BIT(INTERVAL), 0, kvctl_run_status,
     "print the nodes, groups and members",
     "What every member says of itself: role, term, log positions, state digest. Exit code 0 only "
     "if no "
     "data are out of reach or at risk; docs/problems.md lists each problem with its code.\n"
     "\n"
     "  kvctl status\n"
     "  kvctl status -w --interval 500ms\n"
     "  kvctl status -o json\n"},
    {"top", "", 0, 0, CLIENT | KVCTL_BIT(INTERVAL) | KVCTL_BIT(COUNT), KVCTL_INSPECT_TOP,
     kvctl_run_inspect, "show rates, latencies, leaders, lag and locks as they change",
     "What the status page shows. At a terminal until interrupted, else once.\n\n  kvctl top\n"},
    {"slow", "", 0, 0, CLIENT | KVCTL_BIT(LIMIT), KVCTL_INSPECT_SLOW, kvctl_run_inspect,
     "print the last slow commands, and where their time went",
     "Exit code 5 if the part of a node is missing.\n\n  kvctl slow --limit 10\n"},
    {"trace", "KEY | COMMAND...", 1, MANY, WRITE | READ | SPREAD, 0, kvctl_run_trace,
     "show the way of one command through all nodes",
     "One word is a key: it waits for anybody's command on it. More are a command that reads or "
     "writes keys, which is executed. Times are by the nodes' own clocks.\n\n"
     "  kvctl trace user:1\n  kvctl trace mput a 1 b 2\n  kvctl trace txn - <transfer\n"},
    {"log", "[LEVEL] [NODE]", 0, 2, CLIENT | KVCTL_BIT(SLOW), KVCTL_INSPECT_LOG, kvctl_run_inspect,
     "show or set what nodes log",
     "LEVEL is error, warn, info or debug. Of all nodes, or of one; until they restart.\n\n"
     "  kvctl log debug 2\n  kvctl log --slow 20ms\n"},
    {"doctor", "", 0, 0, CLIENT, KVCTL_INSPECT_DOCTOR, kvctl_run_inspect,
     "examine disks, clocks, limits, ports, versions and settings",
     "Each finding says what to do. Exit code 9 for a problem, 10 for warnings.\n\n"
     "  kvctl doctor\n"},
    {"upgrade", "", 0, 0, CLIENT | KVCTL_BIT(DRY_RUN), KVCTL_INSPECT_UPGRADE, kvctl_run_inspect,
     "raise the feature level that $KV_LEVEL_MAX holds back",
     "From then on no node can go back to its old kvd. Exit code 4 unless all run the new one.\n\n"
     "  kvctl upgrade --dry-run\n"},
    {"ttl", "KEY", 1, 1, CLIENT | KVCTL_BIT(ENCODING), KV_OP_TTL, kvctl_run_ttl,
     "print the time until a key expires",
     "In the form that --ttl takes; 'none' if it has no ttl, 'session' if it is under a lease. "
     "Exit code 3 if there is no such key.\n"
     "\n"
     "  kvctl ttl code:7\n"},
    {"where", "KEY...", 1, MANY, CLIENT | KVCTL_BIT(ENCODING), KV_OP_WHERE, kvctl_run_where,
     "ask the oracle which partition keys live in",
     "A line for each key: key, tab, partition; with -q and one key only the partition. -o table "
     "also tells whether a key lives at home (the partition that its hash names) or was placed "
     "elsewhere; one that was placed exists, of one at home the oracle does not know it: 'at home' "
     "is "
     "where it would be created.\n"
     "\n"
     "  kvctl where user:1\n"
     "  kvctl where -o table user:1 user:2\n"},
    {"move", "KEY... --to PARTITION", 1, MANY,
     CLIENT | KVCTL_BIT(ENCODING) | KVCTL_BIT(TO) | KVCTL_BIT(DRY_RUN), KV_OP_MOVE, kvctl_run_move,
     "move keys to a partition",
     "Each key moves on its own, and commands on it go on meanwhile. A line for each: key, verdict "
     "(moved, already there, no such key), and the partitions from and to, with tabs between. Exit "
     "code 3 if there is no such key. --dry-run asks the oracle where the keys are and tells what "
     "would be moved; whether keys at home exist it does not tell.\n"
     "\n"
     "  kvctl move user:1 user:2 --to 3\n"
     "  kvctl move user:1 --to 3 --dry-run\n"},
    {"lock", "KEY... [-- COMMAND...]", 1, MANY,
     CLIENT | KVCTL_BIT(ENCODING) | KVCTL_BIT(TTL) | KVCTL_BIT(SHARED) | KVCTL_BIT(NO_WAIT),
     KV_OP_LOCK, kvctl_run_lock, "hold keys while a command runs",
     "Waits until the keys are free, in the order of those who wait (--timeout at most; default: "
     "as long as it takes), runs COMMAND, renews the lock meanwhile, and unlocks. Others that want "
     "the keys wait, with or without a lock of their own. $KV_LOCK_TOKEN is the token: what "
     "'kvctl' does with it in COMMAND takes effect only while the lock is held, and touches only "
     "its keys; else exit code 4. Signals reach COMMAND, and its exit code is that of kvctl; when "
     "the lock is lost it is told to end, and the exit code is 4. Without COMMAND the token is "
     "printed, and the lock ends by --ttl unless 'kvctl unlock' comes first.\n"
     "\n"
     "  kvctl lock account:1 account:2 --ttl 10s -- ./transfer\n"
     "  kvctl lock report --shared -- kvctl get report\n"
     "  kvctl lock job --no-wait -- ./job              exit code 4 if it is locked\n"},
    {"unlock", "TOKEN", 1, 1, CLIENT, KV_OP_UNLOCK, kvctl_run_unlock, "end a lock",
     "Exit code 4 if it has ended before.\n"
     "\n"
     "  kvctl unlock 1732700000000.1\n"},
    {"locks", "", 0, 0, CLIENT | KVCTL_BIT(ENCODING) | KVCTL_BIT(LIMIT), KV_OP_LOCKS,
     kvctl_run_locks, "print who holds keys, and who waits for them",
     "A line for each key of each lock: held or waits, for read or write, token, client, age, and "
     "the time that is left of the lease. A lock that waits may hold some of its keys already. "
     "Times are those of the oracle, which counts while there are locks, ten times a second.\n"
     "\n"
     "  kvctl locks\n"
     "  kvctl locks -o json\n"},
    {"session open", "[-- COMMAND...]", 0, MANY, CLIENT | KVCTL_BIT(TTL), 0, kvctl_run_session_open,
     "hold a lease while a command runs",
     "Keys that are put with --session last until it ends: when COMMAND has ended, or, if kvctl "
     "dies, "
     "by --ttl. $KV_SESSION is the lease. Signals and exit codes are as with 'kvctl lock'. "
     "Without "
     "COMMAND the lease is printed, and ends by --ttl unless 'kvctl session end' comes first.\n"
     "\n"
     "  kvctl session open --ttl 5s -- sh -c 'kvctl put node:7 up --session $KV_SESSION; "
     "./serve'\n"},
    {"session list", "", 0, 0, CLIENT | KVCTL_BIT(LIMIT), KV_OP_SESSIONS, kvctl_run_session_list,
     "print the leases, and the client registrations",
     "A line for each: first the leases, with who opened it, its age, and the time that is left; "
     "then the clients that are registered, each of which has its commands executed once. A client "
     "that was killed stays in the list until 65536 others have come.\n"
     "\n"
     "  kvctl session list\n"
     "  kvctl session list -o json\n"},
    {"session end", "ID", 1, 1, CLIENT, 0, kvctl_run_session_end,
     "end a lease, or shut a client out",
     "The keys of a lease go at once. Of a client no command is executed any more that comes "
     "behind, at any partition. Exit code 4 if there is no such lease or client.\n"
     "\n"
     "  kvctl session end 1732700000000.0\n"},
    {"partition list", "", 0, 0, CLIENT, KV_OP_PARTITIONS, kvctl_run_partition_list,
     "print the partitions: how many keys, how many of them placed, who leads",
     "KEYS as its leader says (or the member that is ahead); PLACED, as the oracle counts, are "
     "those "
     "among them whose home is another partition.\n"
     "\n"
     "  kvctl partition list\n"},
    {"partition history", "", 0, 0, CLIENT | KVCTL_BIT(ENCODING) | KVCTL_BIT(LIMIT), KV_OP_HISTORY,
     kvctl_run_partition_history, "print the last changes of placement, newest first",
     "A line for each: key, change ('create 2', 'move 1 2', 'delete 2'), timestamp, with tabs "
     "between. The oracle remembers 1000. A key that is created or deleted at home is no change.\n"
     "\n"
     "  kvctl partition history --limit 10\n"},
    {"partition add", "[COUNT]", 0, 1, CLIENT | KVCTL_BIT(YES), KVCTL_ELASTIC_PARTITION_ADD,
     kvctl_run_elastic, "add partitions while commands run",
     "Wakes those that rest before it founds new ones, and watches their buckets come.\n"
     "\n"
     "  kvctl partition add 2\n"},
    {"partition retire", "PARTITION...", 1, KV_GROUPS_MAX, CLIENT, KVCTL_ELASTIC_PARTITION_RETIRE,
     kvctl_run_elastic, "give the keys of partitions to the others",
     "\n"
     "  kvctl partition retire 3\n"},
    {"partition even", "", 0, 0, CLIENT, KVCTL_ELASTIC_PARTITION_RETIRE, kvctl_run_elastic,
     "spread the buckets evenly, and watch until they are",
     "\n"
     "  kvctl partition even\n"},
    {"node add", "HOST:PORT", 1, 1, CLIENT, KVCTL_ELASTIC_NODE_ADD, kvctl_run_elastic,
     "give a new node its id, and say how to start it",
     "\n"
     "  kvctl node add 10.0.0.4:7400\n"},
    {"node remove", "NODE", 1, 1, CLIENT | KVCTL_BIT(REPLICAS), KVCTL_ELASTIC_NODE_REMOVE,
     kvctl_run_elastic, "give the members of a node to the others",
     "The node may be dead. Its id is never given again.\n"
     "\n"
     "  kvctl node remove 3\n"},
    {"node replace", "NODE HOST:PORT", 2, 2, CLIENT, KVCTL_ELASTIC_NODE_REMOVE, kvctl_run_elastic,
     "add a node, give it the members of another, remove that",
     "\n"
     "  kvctl node replace 2 10.0.0.5:7400\n"},
    {"node even", "", 0, 0, CLIENT | KVCTL_BIT(REPLICAS), KVCTL_ELASTIC_NODE_EVEN,
     kvctl_run_elastic, "spread the members evenly over the nodes that are up",
     "\n"
     "  kvctl node even --replicas 3\n"},
    {"node list", "", 0, 0, CLIENT, KVCTL_ELASTIC_NODE_LIST, kvctl_run_elastic,
     "print the nodes, and how many members they have",
     "\n"
     "  kvctl node list\n"},
    {"rebalance plan", "", 0, 0, CLIENT, KVCTL_ELASTIC_REBALANCE, kvctl_run_elastic,
     "say what moving keys that are used together would gain",
     "Looks at the commands of ten seconds, and moves nothing.\n"
     "\n"
     "  kvctl rebalance plan\n"},
    {"rebalance on", "", 0, 0, CLIENT, KVCTL_ELASTIC_REBALANCE, kvctl_run_elastic,
     "let the store move keys that are used together",
     "What a person has placed away from its home stays.\n"
     "\n"
     "  kvctl rebalance on\n"},
    {"rebalance off", "", 0, 0, CLIENT, KVCTL_ELASTIC_REBALANCE, kvctl_run_elastic,
     "stop that; what was moved stays",
     "\n"
     "  kvctl rebalance off\n"},
    {"rebalance status", "", 0, 0, CLIENT, KVCTL_ELASTIC_REBALANCE, kvctl_run_elastic,
     "print what it has moved, and how many commands cross",
     "\n"
     "  kvctl rebalance status\n"},
    {"call", "TAG PROCEDURE [ARGUMENT]", 2, 3,
     CLIENT | KVCTL_BIT(ENCODING) | KVCTL_BIT(LITERAL) | KVCTL_BIT(RAW) | KVCTL_BIT(KEYS) |
         KVCTL_BIT(LOOKS) | KVCTL_BIT(WAIT),
     KV_OP_CALL, kvctl_run_data, "run a procedure on the keys of a tag",
     "Prints its answer. Exit code 4: it has refused, or has waited in vain.\n"
     "\n"
     "  kvctl call '{bank}' transfer 'ann bob 5'\n"
     "  kvctl call '{jobs}' take --wait 30s\n"},
    {"procedures new", "NAME", 1, 1, 0, 0, kvctl_run_procedures_new,
     "write NAME.c with a first procedure",
     "Prints the commands that build and try it.\n"
     "\n"
     "  kvctl procedures new bank\n"},
    {"procedures use", "NAME", 1, 1, CLIENT | KVCTL_BIT(YES), KVCTL_ELASTIC_PROCEDURES_USE,
     kvctl_run_elastic, "run the procedures of NAME.so from now on",
     "Every node has the file in its --procedures. The first use lets tags count.\n"
     "\n"
     "  kvctl procedures use bank\n"},
    {"procedures drop", "NAME", 1, 1, CLIENT, KVCTL_ELASTIC_PROCEDURES_DROP, kvctl_run_elastic,
     "run them no more",
     "Calls that wait for one of them end when they are woken.\n"
     "\n"
     "  kvctl procedures drop bank\n"},
    {"procedures list", "", 0, 0, CLIENT, KVCTL_ELASTIC_PROCEDURES_LIST, kvctl_run_elastic,
     "print files in use, and modes of tags",
     "With the hash of each file, and its procedures.\n"
     "\n"
     "  kvctl procedures list\n"},
    {"procedures tags", "", 0, 0, CLIENT | KVCTL_BIT(YES), KVCTL_ELASTIC_PROCEDURES_TAGS,
     kvctl_run_elastic, "keep keys with the same {tag} together",
     "For good. Names the keys that have to move first; --yes moves them.\n"
     "\n"
     "  kvctl procedures tags --yes\n"},
    {"procedures mode", "TAG MODE", 2, 2, CLIENT, KVCTL_ELASTIC_PROCEDURES_MODE, kvctl_run_elastic,
     "choose how the calls of a tag run",
     "MODE: auto, order, declared, turns, or verify: a majority computes alike.\n"
     "\n"
     "  kvctl procedures mode '{bank}' verify\n"},
    {"procedures skip", "TAG", 1, 1, CLIENT, KVCTL_ELASTIC_PROCEDURES_SKIP, kvctl_run_elastic,
     "fail a batch that has crashed every member",
     "Drop or replace its file first.\n"
     "\n"
     "  kvctl procedures skip '{bank}'\n"},
    {"leader transfer", "GROUP", 1, 1, CLIENT | KVCTL_BIT(TO), 0, kvctl_run_leader_transfer,
     "hand the lead of a group to another node",
     "GROUP is the number of a partition, or 0 or oracle. Waits until another node leads.\n"
     "\n"
     "  kvctl leader transfer 1\n"
     "  kvctl leader transfer oracle --to 2\n"},
    {"checkpoint", "[NODE]", 0, 1, CLIENT, 0, kvctl_run_checkpoint,
     "write checkpoints of the state now",
     "Nodes write checkpoints by themselves; this is for before a planned restart, or to have the "
     "log pruned. Of all "
     "nodes, or of one; waits until every member has one of what it had, --timeout (60s) at most.\n"
     "\n"
     "  kvctl checkpoint\n"
     "  kvctl checkpoint 2\n"},
    {"workers", "[N|auto [NODE]]", 0, 2, CLIENT, 0, kvctl_run_workers,
     "show or set the size of the thread pool",
     "Of all nodes, or of one. With auto a node has as many as it finds useful, from 0 to the "
     "number "
     "of its cores. "
     "Answers and states are the same with any number, so every node may have its own, and change "
     "it "
     "at any time. WAIT and "
     "WORK are means of one job: until it began, and from there to its end.\n"
     "\n"
     "  kvctl workers\n"
     "  kvctl workers 2\n"
     "  kvctl workers auto 3\n"},
    {"backup check", "FILE...", 0, MANY, CLIENT, 0, kvctl_run_backup_check,
     "read backups through, and verify their checksums",
     "Needs no cluster. Exit code 1 if one is damaged, or lacks a file that it needs.\n\n"
     "  kvctl backup check backups/*.kvb\n"},
    {"backup", "FILE|DIR|-", 1, 1, CLIENT | KVCTL_BIT(EVERY) | KVCTL_BIT(KEEP) | KVCTL_BIT(SINCE),
     0, kvctl_run_backup,
     "write the state of all groups at one moment into a file, while commands go on",
     "The moment is a point in the order of all commands: what stands before it is in the file, of "
     "all "
     "groups, and nothing that stands behind it. FILE is written as FILE.partial and gets its name "
     "when it is whole; progress is told on stderr. Commands may wait for a moment, two seconds at "
     "most. Exit code 5 if a group could not be cut in time or its image could not be read "
     "(--timeout is for the answer of one node, default 30s); try again then.\n"
     "\n"
     "  kvctl backup monday.kvb\n"
     "  kvctl backup - | gzip >monday.kvb.gz\n"
     "  kvctl backup --since monday.kvb tuesday.kvb    incremental: keep them side by side\n"
     "  kvctl backup --every 1h --keep 24 backups      full and incremental ones\n"
     "  kvctl backup --keep 24 backups                 one more of those, for a timer\n"
     "  kvctl backup -o json monday.kvb\n"},
    {"salvage", "FILE DIR...", 2, MANY, KVCTL_BIT(KVD), 0, kvctl_run_salvage,
     "make a backup of a cluster that has lost a quorum for good",
     "Stop all nodes, and give it copies of all data directories that are left. It says what is "
     "lost, has that confirmed on standard input (else exit code 4), and writes a file for 'kvctl "
     "restore'.\n\n  kvctl salvage saved.backup n1 n3\n"},
    {"restore", "FILE|DIR|-", 1, 1,
     LOCAL | KVCTL_BIT(SECURE) | KVCTL_BIT(NODES) | KVCTL_BIT(PARTITIONS) | KVCTL_BIT(REPLICAS) |
         KVCTL_BIT(NAME) | KVCTL_BIT(KVD),
     0, kvctl_run_restore, "start a new local cluster from a backup",
     "As 'kvctl cluster start', in a directory that is missing or empty (else exit code 2). Name "
     "and partitions are by default those of the file; with --partitions some are added or retired "
     "afterwards. The file is checked before anything is made: exit code 1 if it is damaged. The "
     "cluster has a new id, so running clients of the old one are refused. Of a DIR it takes the "
     "newest backup. "
     "A pipe is first copied into $TMPDIR, or /var/tmp.\n"
     "\n"
     "  kvctl restore monday.kvb --dir /tmp/kv-monday\n"
     "  kvctl restore backups --dir /tmp/kv-latest\n"
     "  zcat monday.kvb.gz | kvctl restore - --dir /tmp/kv-monday\n"
     "  kvctl restore monday.kvb --dir /tmp/kv-monday --nodes 5 --name monday\n"},
    {"user add", "NAME", 1, 1, CLIENT | KVCTL_BIT(ROLE) | KVCTL_BIT(PREFIX) | KVCTL_BIT(PASSWORD),
     KVCTL_USER_ADD, kvctl_run_user, "let a user in, or change its role and prefixes",
     "--prefix may be repeated; without it the user reaches all keys. A password is for doors that "
     "have no certificates.\n"
     "\n"
     "  kvctl user add ann --role writer --prefix shop/\n"
     "  kvctl keygen user ann\n"},
    {"user list", "", 0, 0, CLIENT, 0, kvctl_run_user_list, "list the users",
     "\n"
     "  kvctl user list\n"},
    {"user remove", "NAME", 1, 1, CLIENT, KVCTL_USER_REMOVE, kvctl_run_user,
     "lock a user out, and end its connections",
     "Its certificates stay dead if it is added again. Exit code 4 for the last admin.\n"
     "\n"
     "  kvctl user remove ann\n"},
    {"user rotate", "NAME", 1, 1, CLIENT | KVCTL_BIT(PASSWORD), KVCTL_USER_ROTATE, kvctl_run_user,
     "end a user's certificates and password",
     "\n"
     "  kvctl user rotate ann && kvctl keygen user ann\n"},
    {"keygen", "[user NAME | node ID]", 0, 2, KVCTL_BIT(CLUSTER) | KVCTL_BIT(DAYS), 0,
     kvctl_run_keygen, "make or renew keys",
     "Into keys/ beside the cluster file; prints their paths. Without arguments: those of the "
     "authority, the nodes and the admin that are missing. Nodes and programs take a renewed file "
     "while they run.\n"
     "\n"
     "  kvctl keygen --cluster cluster.yaml\n"
     "  kvctl keygen node 2\n"},
    {"audit", "", 0, 0, CLIENT, 0, kvctl_run_audit,
     "list what admins have asked of a closed cluster",
     "Each node keeps what was asked of it. Exit code 5 if the part of one is missing.\n"
     "\n"
     "  kvctl audit\n"},
    {"cluster start", "", 0, 0,
     LOCAL | KVCTL_BIT(SECURE) | KVCTL_BIT(NODES) | KVCTL_BIT(PARTITIONS) | KVCTL_BIT(REPLICAS) |
         KVCTL_BIT(NAME) | KVCTL_BIT(KVD),
     0, kvctl_run_cluster_start, "start a local cluster, make it if there is none",
     "Real kvd processes on 127.0.0.1, and a kvgate for Redis clients and HTTP, which kill, pause, "
     "resume and restart know as 'gate'. A new cluster gets free ports and D/cluster.yaml; of one "
     "that exists the nodes that do not run "
     "are started. Waits until every group has a leader, --timeout (15s) at most. With -q only the "
     "export line is printed.\n"
     "\n"
     "  kvctl cluster start\n"
     "  kvctl cluster start --dir /tmp/kv --nodes 5 --partitions 4\n"
     "  eval \"$(kvctl cluster start -q)\"\n"},
    {"cluster secure", "", 0, 0, LOCAL, 0, kvctl_run_cluster_secure,
     "close a running cluster to those without a key",
     "Makes the keys, without a restart. Commands and programs of this person find the admin's by "
     "themselves, also those that run.\n"
     "\n"
     "  kvctl cluster secure\n"},
    {"cluster stop", "", 0, 0, LOCAL, 0, kvctl_run_cluster_stop,
     "stop all nodes of a local cluster",
     "SIGTERM, and SIGKILL for those that are still there after --timeout (10s). The data stays.\n"
     "\n"
     "  kvctl cluster stop\n"},
    {"cluster status", "", 0, 0, LOCAL, 0, kvctl_run_cluster_status,
     "print the processes of a local cluster and its status",
     "Exit code 9 as with 'kvctl status'.\n"
     "\n"
     "  kvctl cluster status -o json\n"},
    {"cluster add-node", "", 0, 0, LOCAL | KVCTL_BIT(KVD), KVCTL_ELASTIC_ADD_NODE,
     kvctl_run_elastic, "add a node to a local cluster, and start it",
     "\n"
     "  kvctl cluster add-node\n"},
    {"cluster export", "", 0, 0, CLIENT, KVCTL_ELASTIC_EXPORT, kvctl_run_elastic,
     "print the cluster file of a cluster as it is today",
     "\n"
     "  kvctl cluster export >today.yaml\n"},
    {"cluster kill", "NODE...", 1, KV_NODES_MAX, KVCTL_BIT(DIR), SIGKILL, kvctl_run_cluster_signal,
     "kill nodes as a power cut would (SIGKILL)",
     "\n"
     "  kvctl cluster kill 2\n"},
    {"cluster restart", "NODE...", 1, KV_NODES_MAX, LOCAL | KVCTL_BIT(KVD), 0,
     kvctl_run_cluster_restart, "stop nodes if they run, and start them",
     "Waits until all members of the nodes answer and know a leader.\n"
     "\n"
     "  kvctl cluster restart 2\n"},
    {"cluster pause", "NODE...", 1, KV_NODES_MAX, KVCTL_BIT(DIR), SIGSTOP, kvctl_run_cluster_signal,
     "freeze nodes (SIGSTOP)",
     "\n"
     "  kvctl cluster pause 1\n"},
    {"cluster resume", "NODE...", 1, KV_NODES_MAX, KVCTL_BIT(DIR), SIGCONT,
     kvctl_run_cluster_signal, "let frozen nodes go on (SIGCONT)",
     "\n"
     "  kvctl cluster resume 1\n"},
    {"cluster destroy", "", 0, 0, KVCTL_BIT(DIR) | KVCTL_BIT(YES), 0, kvctl_run_cluster_destroy,
     "kill all nodes of a local cluster and remove its data",
     "Removes the files that kvctl and kvd have made in D, and D if nothing else is in it. Typed "
     "at a terminal it asks first, unless --yes or -q; in a script it does not.\n"
     "\n"
     "  kvctl cluster destroy --dir /tmp/kv\n"},
    KVCTL_SERVICE_COMMANDS,
    {"demo", "", 0, 0, KVCTL_BIT(YES), 0, kvctl_run_demo, "make a cluster and lead through it",
     "On a cluster of its own, which is removed in the end. At a terminal it waits for Enter "
     "between the steps, unless --yes.\n"
     "\n"
     "  kvctl demo\n"},
    {"version", "", 0, 0, 0, 0, kvctl_run_version, "print the version", ""},
    {"help", "[COMMAND]", 0, 2, 0, 0, kvctl_run_help, "print the commands, or all about one", ""},
    {"completion", "bash|zsh|fish", 1, 1, 0, 0, kvctl_run_completion, "print a completion script",
     "\n"
     "  source <(kvctl completion bash)\n"},
};
#undef X

const struct kvctl_command *kvctl_commands(uint32_t *ret_count)
{
    *ret_count = sizeof(commands) / sizeof(commands[0]);
    return commands;
}

const struct kvctl_command *kvctl_command_find(const char *const *words, uint32_t count)
{
    for (uint32_t i = 0; i < sizeof(commands) / sizeof(commands[0]); i++) {
        const char *name = commands[i].name;
        const size_t first = strcspn(name, " ");
        if (count < kvctl_command_words(&commands[i]) || strlen(words[0]) != first ||
            strncmp(name, words[0], first) != 0) {
            continue;
        }
        if (name[first] == '\0' || strcmp(name + first + 1, words[1]) == 0) {
            return &commands[i];
        }
    }
    return NULL;
}

enum kvctl_exit kvctl_command_run(const struct kvctl_command *command,
                                  const struct kvctl_options *options)
{
    const uint64_t foreign = options->given & ~(command->options | KVCTL_OPTIONS_ALL);
    if (foreign != 0) {
        const enum kvctl_option option = (enum kvctl_option)__builtin_ctzll(foreign);
        return kvctl_fail(options, KVCTL_EXIT_USAGE, "%s has no option --%s; see 'kvctl help %s'",
                          command->name, kvctl_option_text(option)->name, command->name);
    }
    const uint32_t count = kvctl_arguments_of(command, options).count;
    if (count < command->arguments_min || count > command->arguments_max) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE, "usage: kvctl %s%s%s; see 'kvctl help %s'",
                          command->name, command->arguments[0] == '\0' ? "" : " ",
                          command->arguments, command->name);
    }
    /* Only `get` knows --receipt, and only a service signs its answers. */
    return kvctl_given(options, KVCTL_BIT(RECEIPT)) ? kvctl_run_service(command, options)
                                                    : command->run(command, options);
}

static enum kvctl_exit run(const struct kvctl_options *options, const char *error)
{
    const bool help = kvctl_given(options, KVCTL_BIT(HELP));
    const struct kvctl_command *command =
        kvctl_command_find(options->arguments, options->argument_count);
    if (error[0] != '\0') {
        return kvctl_fail(options, KVCTL_EXIT_USAGE, "%s", error);
    }
    if (kvctl_given(options, KVCTL_BIT(VERSION))) {
        return kvctl_run_version(command, options);
    }
    if (options->argument_count == 0 &&
        (options->given & ~(KVCTL_BIT(CLUSTER) | KVCTL_BIT(IDENTITY) | KVCTL_BIT(ENDPOINTS))) ==
            0 &&
        isatty(STDIN_FILENO) == 1 && isatty(STDOUT_FILENO) == 1) {
        return kvctl_prompt(options);
    }
    if (options->argument_count == 0) {
        kvctl_help_all(help ? stdout : stderr);
        return help ? kvctl_flush(options, KVCTL_EXIT_OK) : KVCTL_EXIT_USAGE;
    }
    if (command == NULL) {
        return kvctl_help_unknown(
            options, (struct kvctl_arguments){options->arguments, options->argument_count}, help);
    }
    if (help) {
        kvctl_help_command(command, stdout);
        return kvctl_flush(options, KVCTL_EXIT_OK);
    }
    if (options->identity != NULL) {
        setenv("KV_IDENTITY", options->identity, 1); /* also for the command that lock runs */
    }
    return kvctl_command_run(command, options);
}

enum kvctl_exit kvctl_main(int argc, char *const *argv)
{
    char error[512];
    struct kvctl_options *options = kv_alloc(sizeof(*options));
    json_set_alloc_funcs(kv_alloc, kv_free);
    kvctl_options_parse(options, argc, argv, error, sizeof(error));
    const enum kvctl_exit code = run(options, error);
    kv_free(options);
    return code;
}
