/* SPDX-License-Identifier: Apache-2.0 */
/* kvd: the daemon. Reads its command line and the cluster file, runs one node, ends with a status that says why. */
#include <errno.h>
#include <getopt.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "multicast/base/failpoint.h"
#include "multicast/file/file.h"
#include "multicast/node/node.h"
#include "multicast/node/node_door.h"
#include "oracle/kvd/application.h"
#include "oracle/kvd/check.h"
#include "multicast/node/node_directory.h"
#include "oracle/kvd/join.h"
#include "oracle/kvd/learn.h"
#include "oracle/kvd/restore.h"
#include "oracle/kvd/salvage.h"
#include "oracle/monitor/monitor.h"
#include "oracle/monitor/monitor_log.h"
#include "oracle/kvd/sealed_store.h"

/* Exit statuses, besides KV_EXIT_DISK. */
#define EXIT_OK                0
#define EXIT_FAILED            1
#define EXIT_USAGE             2
#define EXIT_BAD_CONFIG        78 /* sysexits EX_CONFIG */
#define EXIT_BAD_DATA          65 /* sysexits EX_DATAERR: files that cannot be trusted */
#define EXIT_UNAVAILABLE       69 /* sysexits EX_UNAVAILABLE: directory or port in use */

#define DEV_ENDPOINT_DEFAULT   "tcp://127.0.0.1:7400"
#define DEV_PARTITIONS_DEFAULT 2

/* Times that a process begins anew behind damage that it has found while it ran. */
#define LIVES_MAX 4

/* Clocks of a cluster stay below it. */
#define RESTORE_CLOCK_MAX (1ul << 60)

/* Longer than the nodes of an existing cluster take to connect again (NET_RECONNECT_MS_MAX). */
#define BOOTSTRAP_WAIT_US 1000000

/* A single node has nobody to wait for. */
#define DEV_ELECTION_TIMEOUT_US 100000

struct options {
    const char *config_path;
    const char *directory;
    const char *listen;
    const char *join;
    const struct wire_directory *joins; /* what came of that */

    const char *check_directory;
    const char *restore_file;
    uint64_t restore_clock;
    unsigned long node;
    unsigned long partitions;
    enum net_transport transport;
    enum node_security security;
    const char *identity;
    struct monitor_settings monitor;
    struct calls_host_settings calls;
    bool dev;
    bool unsafe_no_sync;
    bool workers_fixed;
    uint32_t workers;
    uint64_t log_bytes_max;
    uint64_t state_bytes;
    uint64_t checkpoint_bytes;
    uint64_t checkpoint_us;
    uint64_t scrub_us;
    uint64_t segment_bytes;
    uint64_t reserve_bytes;
};

static const char usage_text[] =
    "usage: kvd --config FILE --node N --dir DIR     run node N of a cluster\n"
    "       kvd --join HOST:PORT --node N --dir DIR  run a node that 'kvctl node add' has named\n"
    "       kvd --dev [--listen HOST:PORT]           run a whole store in one process\n"
    "       kvd member DIR HOST:PORT SOCKET [KEY]    run a member for 'kvctl service'\n"
    "       kvd check DIR                            verify the files of a stopped node\n"
    "       kvd restore --config FILE --node N --dir DIR BACKUP\n"
    "                                                make the data of a node of a new cluster\n"
    "       kvd salvage BACKUP DIR...                make a backup of what is left of a cluster\n"
    "\n"
    "  --config FILE        the cluster file (docs/operations.md)\n"
    "  --node N             which of its nodes this is\n"
    "  --dir DIR            where its data is; made if it does not exist\n"
    "  --dev                one node, one oracle, partitions, no configuration; without --dir the "
    "data\n"
    "                       is in a temporary directory and removed at the end\n"
    "  --listen HOST:PORT   with --dev: where to listen (127.0.0.1:7400); with --join: another "
    "address\n"
    "  --partitions N       with --dev: how many partitions (2)\n"
    "  --log-mib-max N      answer BUSY when the log holds more than N MiB (8192)\n"
    "  --state-gib-max N    what the checkpoints of one group may take on disk (256)\n"
    "  --checkpoint-mib N   write a checkpoint behind N MiB of log of a group (32)\n"
    "  --checkpoint-seconds N   and after this time, if anything has changed (60)\n"
    "  --scrub-seconds N    read each checkpoint through once in this time (3600)\n"
    "  --reserve-mib N      refuse writes when less than N MiB of the disk are free (256)\n"
    "  --segment-mib N      size of the files of the log (64); of those made from now on\n"
    "  --workers N|auto     threads that compute for commands that take long (auto: from 0 to the "
    "number\n"
    "                       of cores, as measured; kvctl workers changes it)\n"
    "  --clock N            with restore: begin behind it, in microseconds since 1970; the same "
    "for "
    "all nodes\n"
    "  --transport NAME     direct (default) or zeromq; also $KV_TRANSPORT (docs/links.md)\n"
    "  --identity FILE      its key (keys/node-N.pem beside the cluster file; docs/security.md)\n"
    "  --security WORD      none, both or keys, in place of what the cluster file says\n"
    "  --monitor HOST:PORT  status page, /metrics, /livez, /readyz (a free port of 127.0.0.1); or "
    "off\n"
    "  --log-format WORD    text (default), logfmt or json\n"
    "  --log-level WORD     error, warn, info (default) or debug; kvctl log changes it\n"
    "  --slow-ms N          commands that take so long go into the slow log (100)\n"
    "  --procedures DIR     where files of procedures are; also $KVD_PROCEDURES "
    "(docs/procedures.md)\n"
    "  --procedures-seconds N  end with status 70 when a batch of calls runs for so long (60)\n"
    "  --procedures-check   with --dev: run each batch twice, and fail it if results differ\n"
    "  --trace              print the decisions of the protocol cores\n"
    "  --unsafe-no-sync     answer before data is durable; for measurements only\n"
    "  --failpoints         list the points at which KV_FAILPOINTS can end or fail this program\n"
    "                       (docs/log.md)\n"
    "  --version, --help\n"
    "\n"
    "options are also taken from $KVD_OPTIONS, before those of the command line\n"
    "$KV_LEVEL_MAX=N keeps the feature level from rising above N (docs/compatibility.md)\n"
    "$KVD_NEW_CLUSTER=1 lets an empty node bootstrap without a second's wait for an older cluster\n"
    "\n"
    "exit status: 0 told to stop; 1 failed; 2 usage; 65 files corrupt, foreign or of another "
    "version;\n"
    "             69 directory or port in use; 70 a procedure did not end; 74 the disk failed;\n"
    "             78 cluster file or keys are wrong\n";

/* What does not come through the monitor: troubles of links, and a cluster file that differs. */
static void report(const char *line, void *context)
{
    (void)context;
    monitor_log(NODE_WARN, line, NULL);
}

static _Noreturn void usage_error(const char *format, const char *what)
{
    fputs("kvd: ", stderr);
    fprintf(stderr, format, what);
    fputs("\n\n", stderr);
    fputs(usage_text, stderr);
    exit(EXIT_USAGE);
}

static unsigned long number_option(const char *text, const char *name, unsigned long max)
{
    char *end = NULL;
    errno = 0;
    unsigned long value = strtoul(text, &end, 10);
    if (*text < '0' || *text > '9' || *end != '\0' || errno != 0 || value == 0 || value > max) {
        fprintf(stderr, "kvd: %s must be a number from 1 to %lu, not '%s'\n", name, max, text);
        exit(EXIT_USAGE);
    }
    return value;
}

/* Words of $KVD_OPTIONS in front of those of the command line. */
static char **all_words(int argc, char **argv, int *ret_count)
{
    const char *text = getenv("KVD_OPTIONS");
    static char *copy, **words; /* they stay: the options point into them */
    copy = strdup(text == NULL ? "" : text);
    words = calloc((size_t)argc + strlen(copy) + 1, sizeof *words);
    if (copy == NULL || words == NULL) {
        abort();
    }
    int count = 0;
    words[count++] = argv[0];
    for (char *word = strtok(copy, " "); word != NULL; word = strtok(NULL, " ")) {
        words[count++] = word;
    }
    for (int i = 1; i < argc; i++) {
        words[count++] = argv[i];
    }
    *ret_count = count;
    return words;
}

static void read_options(int argc, char **argv, struct options *ret)
{
    enum {
        CONFIG = 1,
        NODE,
        DIR,
        DEV,
        LISTEN,
        JOIN,
        PARTITIONS,
        LOG_MIB,
        SEGMENT_MIB,
        WORKERS,
        STATE_GIB,
        CHECKPOINT_MIB,
        CHECKPOINT_SECONDS,
        SCRUB_SECONDS,
        RESERVE_MIB,
        CLOCK,
        TRANSPORT,
        IDENTITY,
        SECURITY,
        MONITOR,
        LOG_FORMAT,
        LOG_LEVEL,
        SLOW_MS,
        PROCEDURES,
        PROCEDURES_SECONDS,
        PROCEDURES_CHECK,
        TRACE,
        NO_SYNC,
        POINTS,
        VERSION,
        HELP
    };
    static const struct option long_options[] = {
        {"config", required_argument, NULL, CONFIG},
        {"node", required_argument, NULL, NODE},
        {"dir", required_argument, NULL, DIR},
        {"dev", no_argument, NULL, DEV},
        {"join", required_argument, NULL, JOIN},
        {"listen", required_argument, NULL, LISTEN},
        {"partitions", required_argument, NULL, PARTITIONS},
        {"log-mib-max", required_argument, NULL, LOG_MIB},
        {"state-gib-max", required_argument, NULL, STATE_GIB},
        {"checkpoint-mib", required_argument, NULL, CHECKPOINT_MIB},
        {"checkpoint-seconds", required_argument, NULL, CHECKPOINT_SECONDS},
        {"scrub-seconds", required_argument, NULL, SCRUB_SECONDS},
        {"reserve-mib", required_argument, NULL, RESERVE_MIB},
        {"segment-mib", required_argument, NULL, SEGMENT_MIB},
        {"workers", required_argument, NULL, WORKERS},
        {"clock", required_argument, NULL, CLOCK},
        {"transport", required_argument, NULL, TRANSPORT},
        {"identity", required_argument, NULL, IDENTITY},
        {"security", required_argument, NULL, SECURITY},
        {"monitor", required_argument, NULL, MONITOR},
        {"log-format", required_argument, NULL, LOG_FORMAT},
        {"log-level", required_argument, NULL, LOG_LEVEL},
        {"slow-ms", required_argument, NULL, SLOW_MS},
        /* Scripts may have these abbreviations of --log-mib-max. */
        {"lo", required_argument, NULL, LOG_MIB},
        {"log", required_argument, NULL, LOG_MIB},
        {"log-", required_argument, NULL, LOG_MIB},
        {"procedures", required_argument, NULL, PROCEDURES},
        {"procedures-seconds", required_argument, NULL, PROCEDURES_SECONDS},
        {"procedures-check", no_argument, NULL, PROCEDURES_CHECK},
        {"p", required_argument, NULL, PARTITIONS}, /* scripts may have it */
        {"trace", no_argument, NULL, TRACE},
        {"unsafe-no-sync", no_argument, NULL, NO_SYNC},
        {"failpoints", no_argument, NULL, POINTS},
        {"version", no_argument, NULL, VERSION},
        {"help", no_argument, NULL, HELP},
        {NULL, 0, NULL, 0},
    };
    const char *transport = NULL;
    int option;
    while ((option = getopt_long(argc, argv, "", long_options, NULL)) != -1) {
        switch (option) {
        case CONFIG:
            ret->config_path = optarg;
            break;
        case NODE:
            ret->node = number_option(optarg, "--node", KV_NODES_MAX);
            break;
        case DIR:
            ret->directory = optarg;
            break;
        case DEV:
            ret->dev = true;
            break;
        case JOIN:
            ret->join = optarg;
            break;
        case LISTEN:
            ret->listen = optarg;
            break;
        case PARTITIONS:
            ret->partitions = number_option(optarg, "--partitions", KV_GROUPS_MAX - 1);
            break;
        case LOG_MIB:
            ret->log_bytes_max = number_option(optarg, "--log-mib-max", 1024 * 1024) * 1024 * 1024;
            break;
        case STATE_GIB:
            ret->state_bytes = number_option(optarg, "--state-gib-max", 1024) << 30;
            break;
        case CHECKPOINT_MIB:
            ret->checkpoint_bytes = (uint64_t)number_option(optarg, "--checkpoint-mib", 65536)
                                    << 20;
            break;
        case CHECKPOINT_SECONDS:
            ret->checkpoint_us = number_option(optarg, "--checkpoint-seconds", 86400) * 1000000;
            break;
        case SCRUB_SECONDS:
            ret->scrub_us = number_option(optarg, "--scrub-seconds", 30 * 86400) * 1000000;
            break;
        case RESERVE_MIB:
            ret->reserve_bytes = number_option(optarg, "--reserve-mib", 1024 * 1024) * 1024 * 1024;
            break;
        case SEGMENT_MIB:
            ret->segment_bytes = number_option(optarg, "--segment-mib", 1024) * 1024 * 1024;
            break;
        case WORKERS:
            ret->workers_fixed = strcmp(optarg, "auto") != 0;
            ret->workers = ret->workers_fixed && strcmp(optarg, "0") != 0
                               ? (uint32_t)number_option(optarg, "--workers", KV_WORKERS_MAX)
                               : 0;
            break;
        case CLOCK:
            ret->restore_clock = number_option(optarg, "--clock", RESTORE_CLOCK_MAX);
            break;
        case TRANSPORT:
            transport = optarg;
            break;
        case IDENTITY:
            ret->identity = optarg;
            break;
        case SECURITY:
            ret->security = node_security_named(optarg);
            if (ret->security == NODE_SECURITY_UNSAID) {
                usage_error("--security takes none, both or keys, not '%s'", optarg);
            }
            break;
        case MONITOR:
            ret->monitor.address = optarg;
            break;
        case LOG_FORMAT:
            if (!monitor_log_set_format(optarg)) {
                usage_error("--log-format takes text, logfmt or json, not '%s'", optarg);
            }
            break;
        case LOG_LEVEL:
            if (!monitor_log_set_level(optarg)) {
                usage_error("--log-level takes error, warn, info or debug, not '%s'", optarg);
            }
            break;
        case SLOW_MS:
            ret->monitor.slow_ms = number_option(optarg, "--slow-ms", MONITOR_SLOW_MS_MAX);
            break;
        case PROCEDURES:
            ret->calls.directory = optarg;
            break;
        case PROCEDURES_SECONDS:
            ret->calls.seconds = (uint32_t)number_option(optarg, "--procedures-seconds", 3600);
            break;
        case PROCEDURES_CHECK:
            ret->calls.checks = true;
            break;
        case TRACE:
            (void)monitor_log_set_level("debug");
            break;
        case NO_SYNC:
            ret->unsafe_no_sync = true;
            break;
        case POINTS:
            failpoint_list(stdout);
            exit(EXIT_OK);
        case VERSION:
            puts("kvd " KVD_VERSION);
            exit(EXIT_OK);
        case HELP:
            fputs(usage_text, stdout);
            exit(EXIT_OK);
        default:
            fputs(usage_text, stderr);
            exit(EXIT_USAGE);
        }
    }
    if (!net_transport_named(transport, &ret->transport)) {
        usage_error("%s", "--transport and KV_TRANSPORT take direct or zeromq");
    }
    if (optind < argc && strcmp(argv[optind], "check") == 0 && optind + 2 == argc) {
        ret->check_directory = argv[optind + 1];
    } else if (optind < argc && strcmp(argv[optind], "restore") == 0 && optind + 2 == argc) {
        ret->restore_file = argv[optind + 1];
    } else if (optind < argc) {
        usage_error("unexpected argument '%s'", argv[optind]);
    }
}

/* A text that means nothing is a test that tests nothing: the program does not start. */
static void arm_failpoints(void)
{
    char error[FAILPOINT_ERROR_BYTES];
    const char *text = getenv("KV_FAILPOINTS");
    if (failpoint_arm(text, error) != STATUS_OK) {
        fprintf(stderr, "kvd: KV_FAILPOINTS: %s; kvd --failpoints lists the points\n", error);
        exit(EXIT_USAGE);
    }
    if (failpoint_any_armed) {
        fprintf(stderr, "kvd: armed failpoints: %s\n", text);
    }
}

/* To which feature level this node lets its cluster rise. */
static uint16_t level_max(void)
{
    const char *text = getenv("KV_LEVEL_MAX");
    if (text == NULL || text[0] == '\0') {
        return WIRE_VERSION;
    }
    const unsigned long level = number_option(text, "KV_LEVEL_MAX", UINT16_MAX);
    return level < WIRE_VERSION ? (uint16_t)level : WIRE_VERSION;
}

static void check_options(const struct options *options)
{
    if (options->calls.checks && !options->dev) {
        usage_error("%s", "--procedures-check goes with --dev");
    }
    if (options->restore_file == NULL && options->restore_clock != 0) {
        usage_error("%s", "--clock goes with restore");
    }
    if (options->join != NULL) {
        if (options->dev || options->config_path != NULL || options->restore_file != NULL ||
            options->partitions != 0 || options->node == 0 || options->directory == NULL) {
            usage_error("%s", "--join goes with --node and --dir, in the place of --config");
        }
    } else if (options->dev) {
        if (options->restore_file != NULL) {
            usage_error("%s", "restore needs a cluster file, not --dev");
        }
        if (options->config_path != NULL || options->node != 0) {
            usage_error("%s", "--dev needs neither --config nor --node");
        }
    } else if (options->config_path == NULL || options->node == 0 || options->directory == NULL) {
        usage_error("%s", "--config, --node and --dir are needed (or --dev)");
    } else if (options->listen != NULL || options->partitions != 0) {
        usage_error("%s", "--listen and --partitions go with --dev");
    }
}

/* SIGTERM and SIGINT become readable; SIGPIPE and SIGHUP are ignored, and so is SIGXFSZ: a file that may not grow is an error of its write. */
static int open_stop_signal(void)
{
    sigset_t stop;
    sigemptyset(&stop);
    sigaddset(&stop, SIGTERM);
    sigaddset(&stop, SIGINT);
    sigprocmask(SIG_BLOCK, &stop, NULL);
    signal(SIGPIPE, SIG_IGN);
    signal(SIGHUP, SIG_IGN);
    signal(SIGXFSZ, SIG_IGN);
    return signalfd(-1, &stop, SFD_CLOEXEC | SFD_NONBLOCK);
}

static int exit_status_of(enum status status)
{
    switch (status) {
    case STATUS_OK:
        return EXIT_OK;
    case STATUS_IO:
    case STATUS_NO_SPACE:
        return KV_EXIT_DISK;
    case STATUS_CORRUPT:
    case STATUS_FOREIGN:
    case STATUS_VERSION:
        return EXIT_BAD_DATA;
    case STATUS_UNSAFE:
        return EXIT_BAD_CONFIG;
    case STATUS_LOCKED:
    case STATUS_NETWORK:
        return EXIT_UNAVAILABLE;
    case STATUS_FULL:
    case STATUS_TOO_LARGE:
    case STATUS_NOT_FOUND:
    case STATUS_INVALID:
    case STATUS_NOT_LEADER:
    case STATUS_UNAVAILABLE:
    case STATUS_END:
    case STATUS_EXISTS:
        return EXIT_FAILED;
    }
    return EXIT_FAILED;
}

/* Partitions that the store began with; 0: it has never changed, as far as this node knows. */
static uint32_t founded_with(const struct options *options, const char *directory)
{
    struct wire_directory *kept = kv_alloc(sizeof *kept);
    struct node_error error;
    const bool has = node_directory_read(directory, kept, &(kv_group_set){0}, &error) == STATUS_OK;
    const uint32_t founded = has                      ? kept->founded
                             : options->joins != NULL ? options->joins->founded
                                                      : 0;
    kv_free(kept);
    return founded;
}

/* What the directory was made for counts; the cluster file may have been changed since. */
static enum status settle(const struct options *options, struct node_config *config,
                          const char *directory)
{
    if (restore_is_unfinished(directory)) {
        monitor_log(NODE_ERROR,
                    "a restore into the data directory was interrupted; run 'kvd restore' again",
                    NULL);
        return STATUS_CORRUPT;
    }
    const kv_node_id self = {(uint16_t)options->node};
    struct node_identity *identity = kv_alloc_zero(1, sizeof *identity);
    struct node_error error = {{0}};
    enum status status = node_identity_read(directory, identity, &error);
    if (status == STATUS_NOT_FOUND) {
        status = learn_identity(directory, config, identity, &error);
    }
    if (status == STATUS_OK) {
        if (founded_with(options, directory) != 0) { /* the node itself compares those */
            identity->partitions = 0;
            memset(identity->groups, 0, sizeof identity->groups);
        }
        status = node_identity_settle(directory, identity, self, config, report, NULL, &error);
    }
    kv_free(identity);
    if (status == STATUS_NOT_FOUND) {
        return STATUS_OK; /* it is new */
    }
    if (status != STATUS_OK) {
        monitor_log(NODE_ERROR, error.text, NULL);
    }
    return status;
}

static const char *key_path(const struct options *options)
{
    static char path[FILE_PATH_BYTES + sizeof "/" KEYS_DIRECTORY "/node-65535.pem"];
    struct file_path beside;
    if (options->config_path != NULL &&
        file_path_parent(&beside, options->config_path, NULL) == STATUS_OK) {
        snprintf(path, sizeof path, "%s/" KEYS_DIRECTORY "/node-%hu.pem", beside.text,
                 (uint16_t)options->node);
    }
    return options->identity != NULL ? options->identity : path;
}

static int run_lives(const struct options *options, struct node_settings *settings,
                     struct application_context *context)
{
    struct monitor_settings wanted = options->monitor;
    struct monitor *monitor = NULL;
    struct node_error error = {{0}};
    wanted.version = KVD_VERSION;
    wanted.cluster = settings->config->name;
    wanted.key_path = settings->key_path;
    const enum status made = monitor_new(&wanted, &monitor, &error);
    if (made != STATUS_OK) {
        monitor_log(NODE_ERROR, error.text, NULL);
        return made == STATUS_INVALID ? EXIT_USAGE : exit_status_of(made);
    }
    settings->observer = monitor_observer(monitor);
    enum status status = STATUS_CORRUPT;
    bool again = true;
    for (uint32_t lives = 0; again && lives < LIVES_MAX; lives += status == STATUS_CORRUPT) {
        struct node *node = NULL;
        context->founded = founded_with(options, settings->directory);
        status = node_open(settings, &node, &error);
        again = status == STATUS_OK; /* what is damaged at the start is for a person to look at */
        if (again) {
            status = node_run(node, &error);
            /* What cannot be trusted is set aside by then. */
            again = status == STATUS_CORRUPT || status == STATUS_END;
        }
        if (status != STATUS_OK) {
            settings->observer->log(settings->observer, NODE_ERROR, error.text);
        }
        monitor_on_closed(monitor);
        node_close(&node);
    }
    monitor_destroy(&monitor);
    return exit_status_of(status);
}

static struct calls_host *host_calls(const struct options *options, const char *directory)
{
    struct calls_host_settings settings = options->calls;
    settings.directory = settings.directory != NULL ? settings.directory : getenv("KVD_PROCEDURES");
    settings.data_directory = directory;
    settings.report = report;
    return calls_host_new(&settings);
}

static int run_node(const struct options *options, struct node_config *config,
                    const char *directory)
{
    const enum status settled = settle(options, config, directory);
    if (settled != STATUS_OK) {
        return exit_status_of(settled);
    }
    struct application_context context = {
        .calls = host_calls(options, directory),
        .config = config,
        .self = {(uint16_t)options->node},
        .state_bytes = options->state_bytes == 0 ? APPLICATION_STATE_BYTES : options->state_bytes};
    const struct node_host host = application_host(context.calls);
    struct node_settings settings = {
        .config = config,
        .self = {(uint16_t)options->node},
        .directory = directory,
        .unsafe_no_sync = options->unsafe_no_sync,
        .stop_fd = open_stop_signal(),
        .trace = monitor_log_shows(NODE_DEBUG) ? TRACE_DECISION : TRACE_NONE,
        .election_timeout_us = options->dev ? DEV_ELECTION_TIMEOUT_US : 0,
        .bootstrap_wait_us =
            options->dev || getenv("KVD_NEW_CLUSTER") != NULL ? 0 : BOOTSTRAP_WAIT_US,
        .log_bytes_max = options->log_bytes_max,
        .segment_bytes = options->segment_bytes,
        .reserve_bytes = options->reserve_bytes,
        .oracle_first = true, /* docs/decisions/0006-oracle-first.md */
        .level_max = level_max(),
        .config_path = options->config_path,
        .joins = options->joins,
        .faults_path = getenv("KV_LINK_FAULTS"),
        .transport = options->transport,
        .key_path = key_path(options),
        .security = options->security,
        .company_us = ORDER_COMPANY_US,
        .application = application_new,
        .application_context = &context,
        .host = &host,
        .checkpoint_bytes = options->checkpoint_bytes,
        .checkpoint_us = options->checkpoint_us,
        .scrub_us = options->scrub_us,
        .report = report,
        .workers_fixed = options->workers_fixed,
        .workers = options->workers,
    };
    const int result = run_lives(options, &settings, &context);
    calls_host_destroy(&context.calls);
    close(settings.stop_fd);
    return result;
}

static int run_restore(const struct options *options, const struct node_config *config)
{
    const struct node_settings node = {.config = config,
                                       .self = {(uint16_t)options->node},
                                       .directory = options->directory,
                                       .key_path = key_path(options),
                                       .security = options->security};
    const struct restore_settings settings = {
        .config = config,
        .self = node.self,
        .directory = options->directory,
        .file = options->restore_file,
        .clock = options->restore_clock,
        .state_bytes = options->state_bytes == 0 ? APPLICATION_STATE_BYTES : options->state_bytes,
        .door = &node};
    struct node_error error = {{0}};
    enum status status = node_door_before_restore(&node, &error);
    status = status == STATUS_OK ? restore_node(&settings, &error) : status;
    if (status != STATUS_OK) {
        fprintf(stderr, "kvd: %s\n", error.text);
    }
    return status == STATUS_EXISTS    ? EXIT_UNAVAILABLE
           : status == STATUS_INVALID ? EXIT_BAD_CONFIG
                                      : exit_status_of(status);
}

static int run_dev(struct options *options)
{
    char temporary[] = "/tmp/kvd-dev-XXXXXX";
    const char *directory = options->directory;
    if (directory == NULL) {
        directory = mkdtemp(temporary);
        if (directory == NULL) {
            fprintf(stderr, "kvd: cannot make a temporary directory: %s\n", strerror(errno));
            return EXIT_FAILED;
        }
    }
    char endpoint[WIRE_ENDPOINT_BYTES_MAX] = DEV_ENDPOINT_DEFAULT;
    if (options->listen != NULL) {
        snprintf(endpoint, sizeof endpoint, "tcp://%.100s", options->listen);
    }
    struct node_config *config = kv_alloc_zero(1, sizeof *config);
    uint32_t partitions =
        options->partitions == 0 ? DEV_PARTITIONS_DEFAULT : (uint32_t)options->partitions;
    node_config_single(config, endpoint, partitions);
    options->node = 1;
    fprintf(stderr,
            "kvd: a whole store at %s, data in %s; try: kvctl --endpoints %s put hello world\n",
            endpoint, directory, endpoint + strlen("tcp://"));
    int result = run_node(options, config, directory);
    kv_free(config);
    if (directory == temporary) {
        file_remove_tree(directory);
    }
    return result;
}

static int run_cluster_node(const struct options *options)
{
    struct node_config *config = kv_alloc_zero(1, sizeof *config);
    struct node_config_error error = {{0}};
    int result = EXIT_BAD_CONFIG;
    if (node_config_read(options->config_path, config, &error) != STATUS_OK) {
        fprintf(stderr, "kvd: %s\n", error.text);
    } else if (node_config_find(config, (kv_node_id){(uint16_t)options->node}) == NULL) {
        fprintf(stderr, "kvd: %s has no node %lu\n", options->config_path, options->node);
    } else if (options->restore_file != NULL) {
        result = run_restore(options, config);
    } else {
        result = run_node(options, config, options->directory);
    }
    kv_free(config);
    return result;
}

static int run_joined(struct options *options)
{
    const struct join_settings settings = {options->join,
                                           options->directory,
                                           options->identity,
                                           options->listen,
                                           {(uint16_t)options->node}};
    struct node_config *config = kv_alloc_zero(1, sizeof *config);
    struct wire_directory *directory = kv_alloc(sizeof *directory);
    struct node_error error = {{0}};
    const enum status status = join_cluster(&settings, directory, config, &error);
    int result = status == STATUS_INVALID ? EXIT_BAD_CONFIG : exit_status_of(status);
    if (status == STATUS_OK) {
        options->joins = directory;
        result = run_node(options, config, options->directory);
    } else {
        monitor_log(NODE_ERROR, error.text, NULL);
    }
    kv_free(directory);
    kv_free(config);
    return result;
}

int main(int argc, char **argv)
{
    struct options options = {0};
    if (argc > 3 && strcmp(argv[1], "salvage") == 0) {
        return salvage_run(argv[2], argv + 3, (uint32_t)argc - 3);
    }
    if ((argc == 5 || argc == 6) && strcmp(argv[1], "member") == 0) {
        arm_failpoints();
        return exit_status_of(sealed_store_run(&(struct member_settings){
            argv[2], argv[3], argv[4], argv[5], open_stop_signal(), report}));
    }
    char **words = all_words(argc, argv, &argc);
    read_options(argc, words, &options);
    arm_failpoints();
    if (options.check_directory != NULL) {
        return exit_status_of(check_directory(options.check_directory, stdout));
    }
    check_options(&options);
    monitor_log_set_node(options.dev ? 1 : (uint32_t)options.node);
    return options.dev            ? run_dev(&options)
           : options.join != NULL ? run_joined(&options)
                                  : run_cluster_node(&options);
}
