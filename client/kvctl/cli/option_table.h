/* SPDX-License-Identifier: Apache-2.0 */
/* option_table: the only list of kvctl's options. The parser, the help text and the completions
 * are made from it.
 *
 * The safe behaviour needs no option. If a switch NAME stands for a default, a row "no-NAME" turns
 * that off, and the parser refuses both together. */
#ifndef KVCTL_OPTION_TABLE_H
#define KVCTL_OPTION_TABLE_H

/* A test puts options in front of the real ones, to show that their number has no limit. */
#ifndef KVCTL_TEST_OPTIONS
#define KVCTL_TEST_OPTIONS(X)
#endif

/* X(NAME, "name", short or 0, "ARGUMENT" or NULL, value, "text")
 *
 * The value is a SWITCH, or goes to a field of struct kvctl_options: TEXT(field), TIME(field),
 * NUMBER(field, max) from 1, PARSED(parser, field, "form"), or OWN(name) for set_name in options.c.
 * What --to may be at most is known to the command: a partition or a node. */
#define KVCTL_OPTION_MAP(X)                                                                        \
    KVCTL_TEST_OPTIONS(X)                                                                          \
    X(OUTPUT, "output", 'o', "FORMAT", OWN(output), "plain (default), json or table")              \
    X(QUIET, "quiet", 'q', NULL, SWITCH, "print only results, warnings and usage errors")          \
    X(VERBOSE, "verbose", 'v', NULL, SWITCH,                                                       \
      "report on stderr where and when a command was executed")                                    \
    X(HELP, "help", 'h', NULL, SWITCH, "print the command's help")                                 \
    X(VERSION, "version", 'V', NULL, SWITCH, "print the version")                                  \
    X(ENDPOINTS, "endpoints", 0, "HOST:PORT,...", TEXT(endpoints),                                 \
      "nodes to connect to; default: $KV_ENDPOINTS")                                               \
    X(CLUSTER, "cluster", 0, "FILE|DIR", TEXT(cluster),                                            \
      "cluster file, or the directory of cluster.yaml; default: $KV_CLUSTER")                      \
    X(IDENTITY, "identity", 0, "FILE", TEXT(identity),                                             \
      "identity file for mutual TLS; default: $KV_IDENTITY, or found automatically")               \
    X(TIMEOUT, "timeout", 0, "TIME", TIME(timeout_ms),                                             \
      "maximum wait, such as 500ms, 5s or 2m; default: 5s")                                        \
    X(ENCODING, "encoding", 0, "NAME",                                                             \
      PARSED(format_encoding_parse, encoding, "utf8, hex, base64 or escape"),                      \
      "encoding of keys and values: utf8 (default), hex, base64 or escape")                        \
    X(LITERAL, "literal", 0, NULL, SWITCH, "take the words as typed, also '-', '@' and '*'")       \
    X(READ_FILES, "read-files", 0, NULL, SWITCH,                                                   \
      "read '@FILE' from that file, and '-' from stdin")                                           \
    X(STALE, "stale", 0, NULL, SWITCH, "read from any replica: faster, but may be out of date")    \
    X(RAW, "raw", 0, NULL, SWITCH, "print only the value's bytes, without a newline")              \
    X(LIMIT, "limit", 0, "ROWS", NUMBER(limit, UINT32_MAX),                                        \
      "maximum number of rows; default: 1000")                                                     \
    X(PREFIX, "prefix", 0, "TEXT", OWN(prefix), "only keys that begin with TEXT")                  \
    X(AFTER, "after", 0, "KEY", TEXT(after), "only keys after KEY, to continue a scan")            \
    X(SNAPSHOT, "snapshot", 0, NULL, SWITCH,                                                       \
      "use a snapshot even for one page, and keep it if rows are left")                            \
    X(NO_SNAPSHOT, "no-snapshot", 0, NULL, SWITCH,                                                 \
      "never pause writers; rows may be of different moments")                                     \
    X(AT, "at", 0, "SNAPSHOT|TIME", TEXT(at), "read from this snapshot, or as of this time")       \
    X(REVERSE, "reverse", 0, NULL, SWITCH, "list the last key first")                              \
    X(COUNT_ONLY, "count-only", 0, NULL, SWITCH, "print only the number of keys")                  \
    X(KEYS_ONLY, "keys-only", 0, NULL, SWITCH, "leave out the values")                             \
    X(SEPARATORS, "separators", 0, "CHARACTERS", TEXT(separators),                                 \
      "each of these ends a level of names; default: ':/'")                                        \
    X(ALL, "all", 0, NULL, SWITCH, "also show the gateway's reserved keys")                        \
    X(LIST, "list", 0, NULL, SWITCH, "print the existing keys first, then every later change")     \
    X(ORDERED, "ordered", 0, NULL, SWITCH, "print whole transactions, in a serial order")          \
    X(NO_ORDERED, "no-ordered", 0, NULL, SWITCH, "let the operations of a key run in any order")   \
    X(PREVIOUS, "previous", 0, NULL, SWITCH, "also print what each key was before its change")     \
    X(OFF, "off", 0, NULL, SWITCH, "stop keeping the prefix's history or previous values")         \
    X(ALLOW_DELETES, "allow-deletes", 0, NULL, SWITCH, "still take the writes that remove data")   \
    X(FOR, "for", 0, "TIME", TEXT(age), "keep each change for this long, such as 12h or 7d")       \
    X(MAX_MIB, "max-mib", 0, "N", NUMBER(max_mib, UINT32_MAX),                                     \
      "most MiB of this history in each partition; default: 1024")                                 \
    X(FORGET, "forget", 0, NULL, SWITCH, "discard the prefix's history, and begin it again")       \
    X(WHOLE, "whole", 0, NULL, SWITCH, "write nothing if that would cut a transaction (default)")  \
    X(NO_WHOLE, "no-whole", 0, NULL, SWITCH, "also take back a part of a transaction")             \
    X(UNTIL, "until", 0, "TIME", TEXT(until), "only changes up to this time")                      \
    X(SHOW, "show", 0, NULL, SWITCH, "keep-previous: only list the prefixes")                      \
    X(ATOMIC, "atomic", 0, NULL, SWITCH, "delete all keys of the prefix at one moment, or none")   \
    X(FORMAT, "format", 0, "NAME", TEXT(format), "format of the file: json or csv")                \
    X(SKIP_DATABASES, "skip-databases", 0, NULL, SWITCH, "leave out Redis databases 1 to 15")      \
    X(WITH_DATABASES, "with-databases", 0, NULL, SWITCH, "include Redis databases 1 to 15")        \
    X(IF_ABSENT, "if-absent", 0, NULL, SWITCH, "leave keys that exist as they are")                \
    X(KEY_COLUMN, "key-column", 0, "NAME|N", TEXT(key_column),                                     \
      "the column or field that has the keys; default: key")                                       \
    X(VALUE_COLUMN, "value-column", 0, "NAME|N", TEXT(value_column),                               \
      "the column or field that has the values; default: value")                                   \
    X(GATEWAY, "gateway", 0, "URL", TEXT(gateway),                                                 \
      "where a Redis is imported to; default: the local cluster's gateway")                        \
    X(CHARSET, "charset", 0, "NAME", TEXT(charset),                                                \
      "character set of the file, such as windows-1252; default: UTF-8")                           \
    X(LEASE_TTL, "lease-ttl", 0, "TIME",                                                           \
      PARSED(format_ttl_parse, lease_ttl_ms, TIME_FORM "49 days"),                                 \
      "import keys that had a lease with this time to live")                                       \
    X(SOURCE_PASSWORD_FILE, "source-password-file", 0, "FILE", TEXT(source_password_file),         \
      "file with the password of the Redis; default: $KV_SOURCE_PASSWORD")                         \
    X(GATEWAY_PASSWORD_FILE, "gateway-password-file", 0, "FILE", TEXT(gateway_password_file),      \
      "file with the password for the gateway; default: $KV_GATEWAY_PASSWORD")                     \
    X(CA_FILE, "ca-file", 0, "FILE", TEXT(ca_file),                                                \
      "CA certificates that rediss:// trusts, beside those of the system")                         \
    X(STRICT, "strict", 0, NULL, SWITCH, "end the command before its token can expire (default)")  \
    X(NO_STRICT, "no-strict", 0, NULL, SWITCH,                                                     \
      "let the command run until its token is known to have expired")                              \
    X(YES, "yes", 'y', NULL, SWITCH, "do not ask for confirmation")                                \
    X(WATCH, "watch", 'w', NULL, SWITCH, "repeat until interrupted")                               \
    X(INTERVAL, "interval", 0, "TIME", TIME(interval_ms), "time between repetitions; default: 1s") \
    X(SLOW, "slow", 0, "TIME", TIME(slow_ms), "record commands slower than this in the slow log")  \
    X(EVERY, "every", 0, "TIME", TIME(every_ms),                                                   \
      "keep running, and take a backup at this interval")                                          \
    X(KEEP, "keep", 0, "N", NUMBER(keep, UINT32_MAX),                                              \
      "keep only the last N backups and those that they depend on")                                \
    X(SINCE, "since", 0, "TIME", TEXT(since), "only changes from this time on")                    \
    X(FULL_EVERY, "full-every", 0, "N", NUMBER(full_every, BACKUP_CHAIN_FILES_MAX),                \
      "make every Nth backup of a series a full one, up to 64; default: 24")                       \
    X(BACKUP_KEY, "backup-key", 0, "FILE", TEXT(backup_key),                                       \
      "encrypt and decrypt backups with this key; see 'kvctl keygen backup'")                      \
    X(UPLOAD, "upload", 0, "COMMAND", TEXT(upload),                                                \
      "shell command that copies a series off this machine; default: $KV_UPLOAD")                  \
    X(ONCE, "once", 0, NULL, SWITCH, "exit when the copy has caught up")                           \
    X(AGAIN, "again", 0, NULL, SWITCH, "replace an earlier copy, even one that was promoted")      \
    X(RESTORE, "restore", 0, NULL, SWITCH, "as --once --again, but keep leased keys and a freeze") \
    X(REVOKE, "revoke", 0, NULL, SWITCH, "the same as --no-copy-users")                            \
    X(COPY_USERS, "copy-users", 0, NULL, SWITCH, "also remove the users that only the target has") \
    X(NO_COPY_USERS, "no-copy-users", 0, NULL, SWITCH,                                             \
      "repeat only the source's removals and revocations of users")                                \
    X(DISMISS, "dismiss", 0, NULL, SWITCH, "accept the users that still differ after a promotion") \
    X(SOURCE_IDENTITY, "source-identity", 0, "FILE", TEXT(source_identity),                        \
      "identity file for the source; default: found as for the target")                            \
    X(LAG, "lag", 0, "TIME", TIME(lag_ms), "exit with 9 if a mirror lags by more; default: 1m")    \
    X(FILL_FROM, "fill-from", 0, "BACKUP", TEXT(fill_from),                                        \
      "take the data of groups that have no replica left from this backup")                        \
    X(FROM, "from", 0, "GROUP:INDEX,...", TEXT(from), "resume from these positions; default: now") \
    X(COUNT, "count", 0, "N", NUMBER(count, UINT32_MAX), "exit after N changes")                   \
    X(POLICY, "policy", 0, "NAME",                                                                 \
      PARSED(format_policy_parse, policy, "exchange, move or borrow"),                             \
      "how to run a multi-partition command: exchange (default), move or borrow")                  \
    X(ON, "on", 0, "PARTITION", NUMBER(on, KV_GROUPS_MAX - 1),                                     \
      "the target partition of --policy move or borrow")                                           \
    X(LEAST_LOADED, "least-loaded", 0, NULL, SWITCH,                                               \
      "create in the partition with the fewest placed keys")                                       \
    X(TO, "to", 0, "PARTITION", NUMBER(to, KV_NODES_MAX), "the partition to move to")              \
    X(HOME, "home", 0, NULL, SWITCH, "move keys back to their homes, or forget a tag's partition") \
    X(TAG, "tag", 0, "TAG", TEXT(tag), "all present and future keys of a tag, such as '{acme}'")   \
    X(TAGS, "tags", 0, NULL, SWITCH, "list the placed tags")                                       \
    X(PLACED, "placed", 0, NULL, SWITCH, "only keys that are not at their homes")                  \
    X(TTL, "ttl", 0, "TIME", PARSED(format_ttl_parse, ttl_ms, TIME_FORM "49 days"),                \
      "time to live of the key (default: unlimited), such as 500ms, 10s, 5m, 12h or 7d")           \
    X(KEEP_TTL, "keep-ttl", 0, NULL, SWITCH, "a key that exists keeps its TTL or lease")           \
    X(SESSION, "session", 0, "TOKEN",                                                              \
      PARSED(format_token_parse, session, "a lease id, such as 1732700000000.1"),                  \
      "the key expires with this lease; also spelled --lease")                                     \
    X(SHARED, "shared", 0, NULL, SWITCH, "take a shared (read) lock")                              \
    X(NO_WAIT, "no-wait", 0, NULL, SWITCH, "exit with code 4 instead of waiting for a lock")       \
    X(TOKEN, "token", 0, "TOKEN",                                                                  \
      PARSED(format_token_parse, token, "a lock token, such as 1732700000000.1"),                  \
      "run under this lock; default: $KV_LOCK_TOKEN, set by 'kvctl lock'")                         \
    X(KEYS, "keys", 0, "NAME,...", TEXT(keys), "the rows that a call may change")                  \
    X(LOOKS, "looks", 0, "NAME,...", TEXT(looks), "the rows that a call only reads")               \
    X(BORROW, "borrow", 0, "KEY", OWN(borrow),                                                     \
      "a key of another tag that a call may read and write; repeat it for more")                   \
    X(BORROW_READ, "borrow-read", 0, "KEY", OWN(borrow_read), "such a key that it may only read")  \
    X(WAIT, "wait", 0, "TIME", TIME(wait_ms),                                                      \
      "how long a call may wait for a signal; default: no wait")                                   \
    X(READ_ONLY, "read-only", 0, NULL, SWITCH,                                                     \
      "the call is a read, and a write in it is an error")                                         \
    X(TRY, "try", 0, NULL, SWITCH, "show what a Lua procedure would do, and change nothing")       \
    X(ROLE, "role", 0, "ROLE", TEXT(role), "reader, writer, admin or gateway")                     \
    X(ANONYMOUS, "anonymous", 0, "USER", TEXT(anonymous),                                          \
      "let this gateway serve USER without a login")                                               \
    X(CALL, "call", 0, "PROCEDURE", OWN(call),                                                     \
      "let the user call this, or all of PROGRAM.*, on its tags; may be repeated")                 \
    X(ALL_KEYS, "all-keys", 0, NULL, SWITCH, "let a user that has prefixes access all keys")       \
    X(PASSWORD, "password", 0, NULL, SWITCH,                                                       \
      "set the user's password, read from the terminal or stdin")                                  \
    X(DAYS, "days", 0, "N", NUMBER(days, KVCTL_DAYS_MAX),                                          \
      "days that a certificate is valid; default: 730")                                            \
    X(SECURE, "secure", 0, NULL, SWITCH, "create certificates and require mutual TLS")             \
    X(NO_SECURE, "no-secure", 0, NULL, SWITCH, "restore a secured cluster without TLS and logins") \
    X(DRY_RUN, "dry-run", 0, NULL, SWITCH, "show what would be done, and change nothing")          \
    X(BY, "by", 0, "MEASURE", PARSED(balance_by_parse, by, "size, load, both or count"),           \
      "even out size, load, both or count; default: both, for tagged keys")                        \
    X(BYTES, "bytes", 0, NULL, SWITCH, "weigh the partitions, and show their sizes")               \
    X(DIR, "dir", 0, "DIR", TEXT(directory),                                                       \
      "directory of the local cluster; default: $KV_CLUSTER, else ./kv-cluster")                   \
    X(NODES, "nodes", 0, "N", NUMBER(nodes, KV_NODES_MAX),                                         \
      "number of nodes in a new cluster; default: 3")                                              \
    X(PARTITIONS, "partitions", 0, "N", NUMBER(partitions, KV_GROUPS_MAX - 1),                     \
      "total number of partitions; a new cluster has 2")                                           \
    X(REPLICAS, "replicas", 0, "N", NUMBER(replicas, KV_MEMBERS_MAX),                              \
      "replicas per group; default for a new cluster: 3, or the number of nodes if lower")         \
    X(NAME, "name", 0, "NAME", TEXT(name), "name of a new cluster; default: demo")                 \
    X(CLUSTER_NAME, "cluster-name", 0, "NAME", TEXT(name),                                         \
      "the cluster that certificates are for, if there is no cluster file")                        \
    X(MACHINE, "machine", 0, "NAME", TEXT(machine),                                                \
      "the machine that the new node runs on, which it may share with others")                     \
    X(ZONE, "zone", 0, "NAME", TEXT(zone), "the zone or region that the node runs in")             \
    X(ZONES, "zones", 0, "NAME,...", TEXT(zones),                                                  \
      "zones of a new cluster, which its nodes get in turn; clients are in the first")             \
    X(DELAY, "delay", 0, "TIME|A:B=TIME,...", TEXT(delay),                                         \
      "simulated round trip between all zones of a new cluster, or between two")                   \
    X(GROUP, "group", 0, "GROUP", TEXT(group), "only this partition, or 'oracle'")                 \
    X(RECEIPT, "receipt", 0, NULL, SWITCH,                                                         \
      "print the signed answer of a service, for 'service verify'")                                \
    X(ANYWAY, "anyway", 0, NULL, SWITCH,                                                           \
      "proceed even if the loss of one zone would stop the service")                               \
    X(UNIT, "unit", 0, NULL, SWITCH,                                                               \
      "print a systemd unit for this command instead of running it")                               \
    X(KVD, "kvd", 0, "FILE", TEXT(kvd), "the kvd program; default: next to kvctl, else from $PATH")

#endif
