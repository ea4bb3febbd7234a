/* SPDX-License-Identifier: Apache-2.0 */
/* data_commands: the rows of this folder in the table of commands. */
#include "client/kvctl/data/data_commands.h"

#include "client/kvctl/transfer/transfer.h"
#include "client/format/txn.h"

#define WITH_LOCK   KVCTL_WITH(TOKEN), KVCTL_WITH(NO_WAIT)
#define WITH_LIFE   KVCTL_WITH(TTL), KVCTL_WITH(SESSION)
#define WITH_POLICY KVCTL_WITH(POLICY), KVCTL_WITH(ON)

#define POLICY_TEXT                                                                                \
    "--policy selects how a multi-partition command runs: exchange (each partition does its "      \
    "part), move (the keys first move to one partition and stay there; best for keys that are "    \
    "used together again) or borrow (their values are lent to one partition). It affects cost, "   \
    "never the result. --on names that partition; by default it is the one with most of the "      \
    "keys.\n"

#define X(code, word, operands, synopsis, text) "  " word " KEY" synopsis "\n      " text "\n"
/* The help on guards and steps, from their tables. */
#define TXN_TEXT "Guards:\n" KVCTL_GUARD_MAP(X) "\nSteps:\n" KVCTL_STEP_MAP(X) LIFETIME_TEXT

#define LIFETIME_TEXT                                                                              \
    "\nA step that sets its key may end with ttl=TTL or lease=ID, as in 'put seat ann ttl=5m'. "   \
    "--ttl and --lease apply to all keys that are set, so they are refused if an incr or append "  \
    "stands beside a write of another key.\n"

#define DELETE_ALL_TEXT                                                                            \
    "An empty bound of delete-range is no bound, and one of the two must be given. The step "      \
    "delete-all, which takes no key, deletes all keys of the cluster.\n"

#define JOB_TTL_TEXT                                                                               \
    {KVCTL_OPTION_TTL, NULL,                                                                       \
     "expire after this time without a renewal; default: 30s, or 10s without COMMAND"}

/* name, arguments, least and most of them, options, detail, function, summary, text */
static const struct kvctl_command commands[] = {
    {"get", "KEY", 1, 1,
     KVCTL_SET(KVCTL_WITH_CLIENT, WITH_LOCK, KVCTL_WITH(ENCODING), KVCTL_WITH(STALE),
               KVCTL_WITH(RAW), KVCTL_WITH(RECEIPT), KVCTL_WITH(AT)),
     KV_OP_GET, kvctl_run_data, "print the value of a key",
     "Exit code 3 if the key does not exist.\n"
     "\n"
     "  kvctl get user:1\n"
     "  kvctl get --raw picture > picture.png      only the bytes, without a newline\n"
     "  kvctl get app/limit --at 2h                two hours ago; see 'kvctl help keep-history'\n"
     "  kvctl get -o json --encoding base64 user:1\n",
     .keys = KVCTL_KEYS_READ, .has_table = true},
    {"put", "KEY VALUE", 2, 2, KVCTL_SET(KVCTL_WITH_WRITE, KVCTL_WITH(KEEP_TTL)), KV_OP_PUT,
     kvctl_run_data, "set a key to a value",
     "VALUE is stored as given. With --read-files, '-' reads it from stdin and '@FILE' from a "
     "file, byte for byte, including any final newline. The value '-' needs --read-files or "
     "--literal.\n"
     "\n"
     "  kvctl put user:1 Ada\n"
     "  kvctl put --read-files picture @picture.png\n"
     "  date | kvctl put --read-files now -\n"
     "  kvctl put --literal sign -                 the value is '-'\n"
     "  kvctl put -- -key -value                   both begin with '-'\n"
     "  kvctl put --encoding hex 00ff 0a           key and value in hex\n"
     "  kvctl put code:7 3141 --ttl 5m             expires in five minutes\n"
     "  kvctl put node:7 here --lease $KV_SESSION      expires with its lease\n",
     .keys = KVCTL_KEYS_WRITTEN},
    {"put-if-absent", "KEY VALUE", 2, 2, KVCTL_SET(KVCTL_WITH_WRITE), KV_OP_PUT_IF_ABSENT,
     kvctl_run_data, "set a key only if it does not exist",
     "Exit code 4 if the key exists; its current value is shown if it is small.\n"
     "\n"
     "  kvctl put-if-absent lock:7 me\n",
     .keys = KVCTL_KEYS_WRITTEN},
    {"create", "KEY [VALUE]", 1, 2,
     KVCTL_SET(KVCTL_WITH_CLIENT, WITH_LIFE, KVCTL_WITH(ENCODING), KVCTL_WITH(LITERAL),
               KVCTL_WITH(READ_FILES), KVCTL_WITH(ON), KVCTL_WITH(LEAST_LOADED),
               KVCTL_WITH(NO_WAIT)),
     KV_OP_CREATE, kvctl_run_create, "create a key in a partition of your choice",
     "VALUE works as in 'kvctl put', and defaults to empty. Without --on or --least-loaded, "
     "the key goes to its home, the partition that its hash selects. Exit code 4 if the key "
     "exists.\n"
     "\n"
     "  kvctl create user:1 Ada --on 2\n"
     "  kvctl create user:2 Bob --least-loaded\n",
     .keys = KVCTL_KEYS_WRITTEN,
     KVCTL_TEXTS({KVCTL_OPTION_ON, NULL, "the partition to create the key in"})},
    {"delete", "KEY...", 0, KVCTL_ARGUMENTS_MAX,
     KVCTL_SET(KVCTL_WITH_CLIENT, WITH_LOCK, KVCTL_WITH(ENCODING), KVCTL_WITH(PREFIX),
               KVCTL_WITH(DRY_RUN), KVCTL_WITH(ATOMIC), KVCTL_WITH(WITH_DATABASES),
               KVCTL_WITH(SKIP_DATABASES)),
     KV_OP_DELETE, kvctl_run_delete, "delete keys",
     "Each key is deleted separately. Exit code 3 if a key does not exist; stderr names the "
     "missing keys, and the others are still deleted.\n"
     "With --prefix, deletes and counts all keys with that prefix, in batches of 1000 and not "
     "atomically. It succeeds even if no key matches. With --atomic, all of them go at one moment; "
     "it changes nothing and exits with 8 if one partition has more than 10,000, and with 4 if one "
     "is locked. If Redis databases 1 to 15 have keys with the prefix, it needs --with-databases "
     "or --skip-databases.\n"
     "\n"
     "  kvctl delete user:1\n"
     "  kvctl delete user:1 user:2\n"
     "  kvctl delete --prefix user: --dry-run\n"
     "  kvctl delete --prefix cart:7: --atomic\n",
     .keys = KVCTL_KEYS_WRITTEN},
    {"cas", "KEY EXPECT VALUE", 3, 3, KVCTL_SET(KVCTL_WITH_WRITE, KVCTL_WITH(KEEP_TTL)), KV_OP_CAS,
     kvctl_run_data, "set a key to VALUE if its value is EXPECT",
     "Compare and set. Exit code 4 if the current value differs (it is shown if it is small), "
     "3 if the key does not exist.\n"
     "\n"
     "  kvctl cas state idle busy\n",
     .keys = KVCTL_KEYS_WRITTEN},
    {"incr", "KEY [BY]", 1, 2,
     KVCTL_SET(KVCTL_WITH_CLIENT, WITH_LOCK, WITH_LIFE, KVCTL_WITH(ENCODING)), KV_OP_INCR,
     kvctl_run_data, "add to a decimal 64-bit integer and print the sum",
     "BY defaults to 1 and may be negative. A missing key counts as 0. Exit code 4 if the "
     "value is not a number, 8 if the sum overflows.\n"
     "\n"
     "  kvctl incr visits\n"
     "  kvctl incr stock -3\n",
     .keys = KVCTL_KEYS_WRITTEN},
    {"append", "KEY VALUE", 2, 2, KVCTL_SET(KVCTL_WITH_WRITE), KV_OP_APPEND, kvctl_run_data,
     "append to the value of a key",
     "A missing key counts as empty.\n"
     "\n"
     "  kvctl append log 'one more line'\n",
     .keys = KVCTL_KEYS_WRITTEN},
    {"mget", "KEY...", 1, KVCTL_ARGUMENTS_MAX,
     KVCTL_SET(KVCTL_WITH_CLIENT, WITH_LOCK, WITH_POLICY, KVCTL_WITH(ENCODING), KVCTL_WITH(STALE),
               KVCTL_WITH(AT)),
     KV_OP_MGET, kvctl_run_data, "read several keys atomically",
     "Prints one line per existing key: key, tab, value. Exit code 3 if a key does not exist; "
     "the others are still printed.\n" POLICY_TEXT "\n  kvctl mget user:1 user:1:mail\n",
     .keys = KVCTL_KEYS_READ, .has_table = true},
    {"mput", "KEY VALUE...", 2, KVCTL_ARGUMENTS_MAX,
     KVCTL_SET(KVCTL_WITH_WRITE, KVCTL_WITH(KEEP_TTL), WITH_POLICY), KV_OP_MPUT, kvctl_run_data,
     "set several keys atomically",
     "Either all keys are set, or none.\n" POLICY_TEXT "\n  kvctl mput a 1 b 2\n"
     "  kvctl mput a 1 b 2 --policy move --on 3\n",
     .keys = KVCTL_KEYS_WRITTEN},
    {"txn", "[FILE|-]", 0, 1,
     KVCTL_SET(KVCTL_WITH_CLIENT, WITH_LOCK, WITH_LIFE, KVCTL_WITH(KEEP_TTL), WITH_POLICY,
               KVCTL_WITH(ENCODING)),
     KV_OP_TXN, kvctl_run_txn, "run a transaction: guards, steps if they hold, and steps if not",
     "Reads the whole transaction from FILE or stdin, then executes it atomically. Write one "
     "guard or step per line. Without 'if', all lines are steps.\n"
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
     "Words are separated by spaces. '...' is literal; \"...\" allows the "
     "escapes \\n"
     " \\r \\t \\\\ \\\" and \\xNN. The output is a line 'then' or 'else', "
     "followed by one line per step: the key and, after a tab, the result of get "
     "or incr.\n"
     "\n" DELETE_ALL_TEXT "\n"
     "Exit code 0 if a branch was executed; 4 if the guards do not hold and "
     "there is no 'else', or if put-if-absent, cas or incr failed; 3 if cas "
     "found no key; 2, with the line number, if the text is invalid. With 2, 3 "
     "and 4 nothing was changed.\n" POLICY_TEXT,
     .keys = KVCTL_KEYS_WRITTEN, .has_table = true},
    {"scan", "[FROM [TO]]", 0, 2,
     KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(ENCODING), KVCTL_WITH(STALE), KVCTL_WITH(LIMIT),
               KVCTL_WITH(PREFIX), KVCTL_WITH(AFTER), KVCTL_WITH(SNAPSHOT), KVCTL_WITH(NO_SNAPSHOT),
               KVCTL_WITH(AT), KVCTL_WITH(REVERSE), KVCTL_WITH(COUNT_ONLY), KVCTL_WITH(KEYS_ONLY),
               KVCTL_WITH(ALL)),
     KV_OP_SCAN, kvctl_run_scan, "list keys and values in key order",
     "Scans the keys from FROM (inclusive) to TO (exclusive), and prints all rows as they are at "
     "one moment: key, tab, value; with --keys-only, just the key. If there are more rows than "
     "--limit, stderr shows how to continue.\n"
     "A long or busy range is read from a snapshot, which may pause its writers briefly. "
     "--no-snapshot and --stale never do, but may show part of a transaction.\n"
     "With -o json, --snapshot, --at and --count-only also print the digest and the versions, for "
     "the guards of 'kvctl txn'.\n"
     "Without FROM or --all, the gateway's reserved keys are left out: the pages of Redis "
     "collections, and databases 1 to 15.\n"
     "\n"
     "  kvctl scan\n"
     "  kvctl scan user:1 user:2 --limit 10\n"
     "  kvctl scan --prefix user: -o table\n"
     "  kvctl scan --prefix user: --keys-only\n"
     "  kvctl scan --prefix log: --reverse --limit 10\n",
     .keys = KVCTL_KEYS_LISTED, .reads_prefix = true, .has_table = true,
     KVCTL_TEXTS({KVCTL_OPTION_LIMIT, NULL, "maximum number of rows; default: all"})},
    {"ls", "[PREFIX]", 0, 1,
     KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(ENCODING), KVCTL_WITH(STALE), KVCTL_WITH(LIMIT),
               KVCTL_WITH(PREFIX), KVCTL_WITH(SEPARATORS), KVCTL_WITH(NO_SNAPSHOT)),
     0, kvctl_run_names, "list one level of names, as a directory does",
     "Prints one name per line, in key order. A name ends at the first separator after PREFIX, or "
     "is a whole key. The keys below a name are not read. The list is of one moment.\n"
     "\n"
     "  kvctl ls\n"
     "  kvctl ls app/ --separators /\n",
     .keys = KVCTL_KEYS_LISTED, .reads_prefix = true,
     KVCTL_TEXTS({KVCTL_OPTION_LIMIT, NULL, "maximum number of names; default: all"})},
    {"du", "[PREFIX]", 0, 1,
     KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(ENCODING), KVCTL_WITH(STALE), KVCTL_WITH(LIMIT),
               KVCTL_WITH(PREFIX), KVCTL_WITH(SEPARATORS), KVCTL_WITH(NO_SNAPSHOT)),
     0, kvctl_run_usage, "show which prefixes take the space",
     "Prints one line for each next level of names, largest first: bytes, tab, keys, tab, name. A "
     "name ends at the first separator after PREFIX, or is a whole key. Bytes are those of keys "
     "and "
     "values, and of the pages of Redis collections. A name in Redis databases 1 to 15 is followed "
     "by its database, and the gateway's own keys by what they are. The total goes to stderr. It "
     "reads every value, as a scan does, at one moment.\n"
     "\n"
     "  kvctl du\n"
     "  kvctl du user: --limit 10 -o table\n"
     "  kvctl du --separators .\n",
     .keys = KVCTL_KEYS_LISTED, .reads_prefix = true, .has_table = true},
    {"snapshot open", "[FROM [TO]]", 0, 2,
     KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(ENCODING), KVCTL_WITH(PREFIX)), KV_OP_SCAN,
     kvctl_run_snapshot_open, "keep a range of keys as it is now, for several reads",
     "Prints the snapshot's name, which get, mget and scan take as --at. The snapshot lasts while "
     "it is read at least once a minute, and is lost when a node that has a part of it restarts; "
     "reads then exit with 8.\n"
     "\n"
     "  at=$(kvctl snapshot open --prefix acct:)\n"
     "  kvctl get acct:1 --at $at\n",
     .reads_prefix = true},
    {"snapshot close", "SNAPSHOT", 1, 1, KVCTL_SET(KVCTL_WITH_CLIENT), 0, kvctl_run_snapshot_close,
     "free a snapshot",
     "The nodes stop keeping old values for it.\n"
     "\n"
     "  kvctl snapshot close $at\n"},
    {"begin", "", 0, 0, KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(ENCODING)), 0, kvctl_run_begin,
     "read, decide and write in one transaction, line by line",
     "Runs each line of stdin at once: get KEY, put KEY VALUE, incr KEY [N], delete KEY, scan "
     "[FROM "
     "[TO]], count [FROM [TO]], delete-range FROM TO or delete-all. Reads see the earlier lines' "
     "writes, but "
     "nobody else does until the line 'commit'; 'abort' discards them. An incr prints nothing, and "
     "does not read its key. A get of a missing key prints an empty "
     "line. Exit code 4, with nothing written, if another client has changed what was "
     "read.\n" DELETE_ALL_TEXT "\n"
     "  printf 'get a\\nput b 1\\ncommit\\n' | kvctl begin\n",
     .keys = KVCTL_KEYS_WRITTEN},
    {"watch", "[PREFIX]", 0, 1,
     KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(ENCODING), KVCTL_WITH(FROM), KVCTL_WITH(COUNT),
               KVCTL_WITH(LIST), KVCTL_WITH(ALL), KVCTL_WITH(ORDERED), KVCTL_WITH(SINCE),
               KVCTL_WITH(PREVIOUS)),
     0, kvctl_run_watch, "print changes to keys as they happen",
     "Prints one tab-separated line per change: GROUP:INDEX, 'put' or 'deleted', key, "
     "timestamp and, for put, the value, or for an expiry 'expired'. Each change appears once, in "
     "its partition's order. "
     "stderr shows the starting position and, on exit, the position to resume with --from. A "
     "partition missing from --from starts at the present. Changes that are no longer retained "
     "are a gap, which ends the watch with exit code 8. Runs until "
     "interrupted, until --count changes were seen, or until nothing has changed for --timeout "
     "(exit code 5).\n"
     "With --list it first prints the keys of a snapshot, with 'row' for GROUP:INDEX, then the "
     "line 'listed', and then exactly the changes after that snapshot. After a gap it prints the "
     "line 'gap', and lists the keys again; forget the earlier ones then.\n"
     "With --ordered it prints whole transactions: 'put', key and value; 'deleted', key and "
     "perhaps "
     "'expired'; or 'deleted_range' and two bounds. A line with 'commit', the timestamp and the "
     "token "
     "for --from ends each one. --count counts transactions.\n"
     "With --previous, a line with 'previous', key, timestamp and value comes before each change "
     "of a "
     "key that existed. 'kvctl watch keep-previous PREFIX' has the nodes keep those values; with "
     "--off it ends that, and --show alone lists the prefixes.\n"
     "\n"
     "  kvctl watch user:\n"
     "  kvctl watch account: --ordered --list\n"
     "  kvctl watch app/ --ordered --since 1d      see 'kvctl help keep-history'\n"
     "  kvctl watch keep-previous account:\n"
     "  kvctl watch user: --list\n"
     "  kvctl watch user: --from 1:2048,2:4096\n"
     "  kvctl watch -o json --count 10 --timeout 5s\n",
     .keys = KVCTL_KEYS_LISTED, .reads_prefix = true,
     KVCTL_TEXTS(
         {KVCTL_OPTION_TIMEOUT, NULL, "exit after this time without a change; default: no limit"})},
    {"export", "[FILE]", 0, 1,
     KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(ENCODING), KVCTL_WITH(PREFIX), KVCTL_WITH(FORMAT),
               KVCTL_WITH(SKIP_DATABASES), KVCTL_WITH(AT)),
     0, kvctl_run_export, "write keys and values of one moment as JSON lines or CSV",
     "Writes a snapshot to FILE, or to stdout, with each key's expiry. Any bytes survive the way "
     "back through 'kvctl import'. The format is CSV if FILE ends in .csv, else JSON lines. FILE "
     "appears only when it is complete, and only its owner can read it.\n"
     "\n"
     "  kvctl export all.jsonl\n"
     "  kvctl export --prefix user: --format csv\n",
     .keys = KVCTL_KEYS_LISTED, .reads_prefix = true},
    {"import", "FILE|-|redis://HOST", 1, 1,
     KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(FORMAT), KVCTL_WITH(DRY_RUN), KVCTL_WITH(IF_ABSENT),
               KVCTL_WITH(KEY_COLUMN), KVCTL_WITH(VALUE_COLUMN), KVCTL_WITH(CHARSET),
               KVCTL_WITH(LEASE_TTL), KVCTL_WITH(GATEWAY), KVCTL_WITH(SOURCE_PASSWORD_FILE),
               KVCTL_WITH(GATEWAY_PASSWORD_FILE), KVCTL_WITH(CA_FILE), KVCTL_WITH(ANYWAY)),
     0, kvctl_run_import, "store the rows of a file: JSON, CSV, .env, etcd, Consul and more",
     "Detects the format, and unpacks gzip. If a file could mean two things, --format decides: "
     "json, object, etcd, consul, csv, comma, semicolon, tsv, plain-tsv, quoted-tsv, escaped-tsv, "
     "env or properties. A table "
     "needs a header with the columns key and value; for other names "
     "use --key-column and --value-column, which take numbers if there is no header. Values stay "
     "text, and the last row of a key wins. The import is not atomic, and can be repeated after an "
     "interruption. Each row that is not stored is named by its line, and makes the exit code 1. "
     "--dry-run only reads the file.\n"
     "\n"
     "redis://[USER:PASSWORD@]HOST[:PORT][/DATABASE] copies a running Redis through a gateway, "
     "with its types, databases and expiry times. Stop its writers first. With a password from a "
     "file or the environment, write redis://USER@HOST. For TLS, write rediss://.\n"
     "\n"
     "  kvctl import all.jsonl\n"
     "  kvctl import app.properties\n"
     "  kvctl import people.csv --key-column id --value-column name --dry-run\n"
     "  etcdctl get --prefix '' -w json | kvctl import - --lease-ttl 10m\n"
     "  kvctl import redis://old.example.org --gateway redis://127.0.0.1:6379\n",
     .keys = KVCTL_KEYS_WRITTEN,
     KVCTL_TEXTS({KVCTL_OPTION_FORMAT, NULL, "format of the file; default: detected"},
                 {KVCTL_OPTION_ANYWAY, NULL,
                  "also store rows that would lose a field such as ttl or db, or may be misread"},
                 KVCTL_TIMEOUT_TEXT("5s, or 60s for a Redis"))},
    {"pipe", "", 0, 0,
     KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(STRICT), KVCTL_WITH(NO_STRICT), KVCTL_WITH(ORDERED),
               KVCTL_WITH(NO_ORDERED)),
     0, kvctl_run_pipe, "run JSON operations from stdin concurrently, one per line",
     "Each line of stdin is one operation, each line of stdout one answer, in the order in which "
     "they complete. Up to 1024 operations are in flight. Without --no-ordered, the operations of "
     "each "
     "key take effect in the order of their lines. A write that ends in doubt may still land "
     "later.\n\n"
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
     "and text. Exit code 0 if every line has been executed, 6 if one of the answers is in_doubt. "
     "With -v the client's counters are told on stderr at the end.\n"
     "What sets keys may have \"ttl\" (\"5m\", or seconds), \"ttl_ms\" or \"session\". A line with "
     "an unknown field is refused.\n"
     "Lines that were invalid or not executed are counted on stderr, with their first line "
     "numbers; the exit code is then 1. EXISTS, MISMATCH and NOT_FOUND are answers, "
     "not failures.\n",
     .keys = KVCTL_KEYS_WRITTEN, .writes_by_line = true,
     KVCTL_TEXTS(
         {KVCTL_OPTION_STRICT, NULL,
          "refuse unknown fields, and exit with 1 if a line fails (default)"},
         {KVCTL_OPTION_NO_STRICT, NULL,
          "list unknown fields as \"ignored\", and exit with 0 if a line fails"},
         {KVCTL_OPTION_ORDERED, NULL, "keep the order of the operations of each key (default)"})},
    {"ttl", "KEY", 1, 1, KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(ENCODING)), KV_OP_TTL,
     kvctl_run_ttl, "show the time until a key expires",
     "Prints a duration in the format of --ttl, 'none' if the key does not expire, or "
     "'session' if it is bound to a lease. Exit code 3 if the key does not exist.\n"
     "\n"
     "  kvctl ttl code:7\n",
     .keys = KVCTL_KEYS_READ},
    {"lock", "KEY... [-- COMMAND...]", 1, KVCTL_ARGUMENTS_MAX,
     KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(ENCODING), KVCTL_WITH(TTL), KVCTL_WITH(SHARED),
               KVCTL_WITH(NO_WAIT), KVCTL_WITH(LITERAL), KVCTL_WITH(STRICT), KVCTL_WITH(NO_STRICT)),
     KV_OP_LOCK, kvctl_run_lock, "lock keys while a command runs",
     "Waits for the keys in first-come order (up to --timeout; by default without limit), runs "
     "COMMAND while renewing the lock, then unlocks. Other commands on these keys wait, "
     "whether or not they use locks.\n"
     "COMMAND gets the fencing token in $KV_LOCK_TOKEN. Once the lock has ended, a kvctl command "
     "that writes keys exits with 4. Commands that have --token can use only the locked keys. "
     "import, pipe and commands with --no-wait can use others too, and begin, create and call "
     "only others. Writes of other keys are not fenced: the lock is only checked at the start.\n"
     "COMMAND gets each signal once, and kvctl exits with its "
     "exit code. If the lock is lost, or has not been renewed when a quarter of its TTL is left, "
     "COMMAND and the processes that it started are terminated, "
     "and the exit code is 4. With --no-strict, COMMAND goes on while the cluster does not answer, "
     "perhaps beside the next holder. Without "
     "COMMAND, prints the token; the lock then lasts until --ttl passes or you run 'kvctl "
     "unlock'.\n"
     "\n"
     "  kvctl lock account:1 account:2 --ttl 10s -- ./transfer\n"
     "  kvctl lock report --shared -- kvctl get report\n"
     "  kvctl lock job --no-wait -- ./job     exit code 4 if it is locked\n",
     KVCTL_TEXTS(JOB_TTL_TEXT, {KVCTL_OPTION_LITERAL, NULL, "lock a key that looks like a command"},
                 KVCTL_TIMEOUT_TEXT("no limit"))},
    {"unlock", "TOKEN", 1, 1, KVCTL_SET(KVCTL_WITH_CLIENT), KV_OP_UNLOCK, kvctl_run_unlock,
     "release a lock",
     "Exit code 4 if the lock was already released or has expired.\n"
     "\n"
     "  kvctl unlock 1732700000000.1\n"},
    {"locks", "", 0, 0, KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(ENCODING), KVCTL_WITH(LIMIT)),
     KV_OP_LOCKS, kvctl_run_locks, "list lock holders and waiters",
     "Prints one line per key of each lock: state (held or waits), mode (read or write), "
     "token, client, age and remaining lease time. A waiting lock may already hold some of its "
     "keys. Times come from the oracle's clock, which ticks ten times a second while locks "
     "exist.\n"
     "\n"
     "  kvctl locks\n"
     "  kvctl locks -o json\n",
     .keys = KVCTL_KEYS_LISTED, .has_table = true},
    {"session open", "[-- COMMAND...]", 0, KVCTL_ARGUMENTS_MAX,
     KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(TTL), KVCTL_WITH(STRICT), KVCTL_WITH(NO_STRICT)), 0,
     kvctl_run_session_open, "hold a lease while a command runs",
     "Keys written with --lease expire with the lease: when COMMAND exits, or after --ttl if "
     "kvctl dies. COMMAND gets the lease in $KV_SESSION. Signals and exit codes work as in "
     "'kvctl lock'. Without COMMAND, prints the lease; it then lasts until --ttl passes or you "
     "run 'kvctl session end'.\n"
     "\n"
     "  kvctl session open -- sh -c 'kvctl put node:7 up --lease $KV_SESSION; "
     "./serve'\n",
     KVCTL_TEXTS(JOB_TTL_TEXT)},
    {"session list", "", 0, 0, KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(LIMIT)), KV_OP_SESSIONS,
     kvctl_run_session_list, "list leases and client sessions",
     "Lists the leases first, with owner, age and remaining time, then the client sessions, "
     "which provide exactly-once execution. A client that was killed stays listed until 65536 "
     "newer clients have registered.\n"
     "\n"
     "  kvctl session list\n"
     "  kvctl session list -o json\n",
     .has_table = true},
    {"session end", "ID", 1, 1, KVCTL_SET(KVCTL_WITH_CLIENT), 0, kvctl_run_session_end,
     "end a lease or a client session",
     "Ending a lease deletes its keys immediately. After a client session ends, no partition "
     "executes further commands from it. Exit code 4 if the id names neither.\n"
     "\n"
     "  kvctl session end 1732700000000.0\n"},
    {"call", "TAG PROCEDURE [ARGUMENT]", 2, 3,
     KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(ENCODING), KVCTL_WITH(LITERAL), KVCTL_WITH(READ_FILES),
               KVCTL_WITH(RAW), KVCTL_WITH(KEYS), KVCTL_WITH(LOOKS), KVCTL_WITH(WAIT),
               KVCTL_WITH(BORROW), KVCTL_WITH(BORROW_READ), KVCTL_WITH(READ_ONLY), KVCTL_WITH(TRY)),
     KV_OP_CALL, kvctl_run_data, "run a procedure on the keys of a tag",
     "Prints the procedure's answer. Exit code 4 if it rejects the call, or its wait times out.\n"
     "\n"
     "  kvctl call '{bank}' transfer 'ann bob 5'\n"
     "  kvctl call '{bank}' pay 'ann {shop}till 5' --borrow '{shop}till'\n"
     "  kvctl call '{bank}' bank.transfer '{\"from\":\"ann\",\"to\":\"bob\",\"amount\":5}' --try\n"
     "  kvctl call '{jobs}' take --wait 30s\n",
     .keys = KVCTL_KEYS_WRITTEN},
};
#undef X

const struct kvctl_command_group kvctl_data_commands = {
    "Keys, transactions, locks and leases", commands, sizeof commands / sizeof commands[0]};
