/* SPDX-License-Identifier: Apache-2.0 */
/* world: one run of kvsim-node: what the seed has drawn, the machines, and the four actors on them:
 * the daemons (hosts.c), the clients, the faults and the operator. docs/internals/simulator.md
 * describes it.
 *
 * Every function here is called by a fiber, and a violation ends the run by os_fail. */
#ifndef KV_SIM_NODE_WORLD_H
#define KV_SIM_NODE_WORLD_H

#include "client/lib/kv.h"
#include "multicast/base/problem.h"
#include "multicast/wire/directory.h"
#include "tests/sim/node/disk.h"

/* Machine 0 is the operator's. The hosts of nodes follow, and then the clients' machines. */
#define WORLD_HOSTS   10
#define WORLD_CLIENTS (OS_MACHINES - 1 - WORLD_HOSTS)

#define WORLD_DATA    "data"
#define WORLD_FILE    "cluster.yaml"
#define WORLD_NAME    "simulated"
#define WORLD_KEY     "identity.pem"

struct world_text {
    char of[512];
};

/* A machine that can run a node. */
struct host {
    struct os_machine *machine;
    uint16_t node;          /* the node's id; 0: the machine is spare */
    bool wanted;            /* the service manager keeps kvd running */
    uint32_t held_down;     /* by so many faults */
    bool suspect;           /* the data are wrong by the operator's mistake */
    bool has_served;        /* from this disk */
    bool level_held;        /* kvd starts with $KV_LEVEL_MAX */
    bool lacks_tags;        /* kvd holds the level just below WIRE_LEVEL_FOUNDING */
    struct world_text join; /* the argument of --join; empty: it starts with its cluster file */
    struct os_process *kvd; /* NULL: it does not run */
    struct node *open;      /* inside of that; NULL while it starts or reopens */
    uint64_t start_at;      /* not before */
    kv_group_set resumed;   /* replicas that need their former checkpoint no more */
    uint32_t starts;        /* times that kvd has started */
    uint64_t disk_errors;   /* before this start */
    bool lacked_memory;     /* since this start */
    bool lost_power;        /* ever, so that a snapshot which it was receiving may be torn */
    enum { HOST_SOUND, HOST_DAMAGED, HOST_REBUILDING } checkpoint; /* only for a BFT replica */
    struct host_durable { /* the highest that its disk has ever held */
        uint64_t term, index;
    } durable[KV_GROUPS_MAX];
};

/* The conditions that a planted bug needs in order to show. Skipping other worlds shortens the
 * search. */
enum world_need {
    WORLD_NEEDS_NOTHING,
    WORLD_NEEDS_ONE_REPLICA,  /* each group starts with one replica */
    WORLD_NEEDS_LONE_REPLICA, /* one partition has one replica; its node gets an old copy at once */
    WORLD_NEEDS_SNAPSHOTS,    /* three replicas that keep little */
    WORLD_NEEDS_PARTITIONS,   /* several, with three replicas */
    WORLD_NEEDS_PROCEDURES,   /* and three replicas */
    WORLD_NEEDS_BROKEN_LINK,  /* between such partitions; the operator breaks one more often */
    WORLD_NEEDS_OVERLOAD,     /* every world then has it */
    WORLD_NEEDS_SPLITS,       /* every world then has them */
    WORLD_NEEDS_HISTORY,      /* every world then has one */
    WORLD_NEEDS_TAGS,         /* every world then has them */
    WORLD_NEEDS_CALLS,        /* every world then has the option */
    WORLD_NEEDS_LOANS,        /* the operator queues borrowing calls */
    WORLD_NEEDS_SLOW_LINKS,
    WORLD_NEEDS_APART /* a group on nodes of its own */
};

extern struct world {
    uint32_t nodes, replicas, partitions; /* as in the first cluster file */
    kv_group_set apart;                   /* groups to which it gives nodes of their own */
    bool level_held;                      /* The run begins at the previous release's level. */
    bool without_tags;                    /* The cluster begins without tags and splits. */
    uint32_t drift_permille;              /* most that a monotonic clock is off */
    uint64_t segment_bytes, checkpoint_bytes, checkpoint_us, reserve_bytes, chunk_bytes;
    uint64_t log_bytes_max;  /* 0: the default */
    uint64_t view_bytes_max; /* 0: the default */
    uint32_t sessions_max;   /* 0: the default */
    uint32_t overruns;       /* warnings that the log has outgrown its room during a snapshot */
    uint32_t workers;
    /* Unless it is the default, each start of a node draws its patience, and if it is mixed, also
     * whether the node offers. */
    enum { WORLD_ISOLATION_DEFAULT, WORLD_ISOLATION_ON, WORLD_ISOLATION_MIXED } isolation;
    /* Each start of a node keeps the leaders spread with this chance, in sixths. Simulated work
     * takes no time, so hardly any load would spread them. */
    uint32_t spreads_in_six;
    bool zones;            /* nodes are labelled with the zones of network.h */
    uint64_t zones_us;     /* the longest delay between two of them */
    bool secure;           /* all connections have certificates */
    bool keeps_little;     /* nodes keep no log for absent replicas, so that snapshots are common */
    bool forgets_removals; /* see limits.c */
    bool procedures;       /* hosts have a file of them */
    bool queues_loans;     /* the plan has the task of operator_loans.c */
    struct os_machine machines[OS_MACHINES];
    struct host hosts[WORLD_HOSTS];
    /* The operator has done what the manual forbids. Data may be lost and alarms are in order, but
     * the cluster must not call itself healthy over a loss. */
    bool mistaken;
    /* A freeze may refuse a write that has begun before this moment of the history. */
    uint64_t thawed;
    /* Failures of all replicas (shared.c). Faults of one kind may overlap, so they are counted. */
    uint32_t lmdb_refuses, memory_is_short;
    uint32_t cold_one_in; /* one checked page in this many is not in memory; 0: none */
    /* Which nodes execute in slices of one entry (slices.c). */
    enum {
        WORLD_SLICED_UNDECIDED,
        WORLD_SLICED_NOWHERE,
        WORLD_SLICED_MOSTLY,
        WORLD_SLICED_EVERYWHERE
    } sliced;
    bool lacks_checkpoints; /* alarms are in order */
    bool transactions;      /* the profile of transactions.h */
    bool backups;           /* that of backups.h, which includes it */
    bool splits;            /* that of splits.h, which includes it too */
    bool with_splits;       /* the option of splits.h, in any profile */
    bool with_tags;     /* the keys of transactions.h have one or two tags, as splits.h describes */
    bool with_calls;    /* those keys have up to three tags, and calls borrow and list them */
    bool with_bundles;  /* clients also pipeline MPUTs and TXNs */
    bool with_actions;  /* every plan has the task of operator_actions.c */
    bool with_history;  /* the option of ../history/historian.h */
    bool ordered;       /* that of ordered.h, which uses its worlds */
    bool clocks_differ; /* by so much that a client's writes need not keep their order */
    bool bft;           /* the profile of bft.h */
    bool gateways;      /* the profile of ../gate/run.h */
    uint32_t labels;    /* nodes take turns at this many machine labels; 0: they have none */
    bool clocks;        /* the profile of clocks.h */
    bool mixes;         /* the profile of mixes.h, which uses the worlds of transactions.h */
    bool provoked;      /* the profile of provoked.h */
    bool catch_up;      /* the profile in which every task lets a node come back */
    enum world_need need;    /* end at once in a world that lacks this */
    const char *needed_task; /* end at once unless the operator plans this; may be NULL */
    bool tells_decisions;    /* the trace shows the protocol cores' decisions */
} world;

#define EACH_HOST(host)                                                                            \
    for (struct host * (host) = world.hosts; (host) < world.hosts + WORLD_HOSTS; (host)++)

/* In a set of machines. */
static inline uint64_t host_bit(const struct host *host)
{
    return UINT64_C(1) << host->machine->number;
}

/* Return the time that the greatest distance adds to five round trips: those of a new connection
 * with TLS and its first question, or of a write to all partitions. */
uint64_t world_travel_us(void);

struct world_text world_format(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* End a run that cannot reach its final reads, and check its history so far. */
[[noreturn]] void world_finish_early(void);

/* Two kills during one batch of calls look like a procedure that crashes, which stops the group by
 * design. So the run ends early, if there have been two. */
void world_finish_after_kills(const struct host *host, const char *line);

/* Return a host's zone, if world.zones is set. */
struct world_text world_zone(const struct host *host);

/* In a secure world, put the certificate of a node, or else of a user, on a machine as WORLD_KEY.
 * Programs take it from there. */
void world_certify(const struct os_machine *machine, uint16_t node, const char *user);
void world_identify(struct os_process *process);

/* Draw the world from the scenario, and run it. */
[[noreturn]] void world_run(void);

/* ---- hosts.c ---- */

void hosts_begin(void);

/* The host of the running process, or NULL. */
struct host *hosts_own(void);

/* Have the service manager keep kvd running; or end it, by SIGTERM or SIGKILL, and wait for
 * that. */
void host_enable(struct host *host);
void host_disable(struct host *host, bool gracefully);

/* End kvd now; the service manager starts it again when nothing holds it down. */
void host_kill(struct host *host);
void host_cut_power(struct host *host);
void hosts_look(void);

/* Wait until a read waits for a command at some node, and return its host; NULL at `until`. */
struct host *hosts_await_waiting_read(uint64_t until);

/* Wait until this node has installed a snapshot. False at `until`. */
bool hosts_await_snapshot(const struct host *host, uint64_t until);

/* Report that a program has exited without a reason. */
[[noreturn]] void hosts_fail_exit(const struct os_process *process);

/* Remove its data; and give it the certificate of its id. */
void host_empty_disk(struct host *host);

/* The options of kvd for that. */
const char *hosts_security(void);

/* Run another command of kvd there, and return its exit status. */
int host_run(struct host *host, const char *arguments);

struct world_text host_address(const struct host *host);
struct world_text hosts_addresses(void); /* lists all enabled hosts */

/* Return a random enabled host or NULL, the number of enabled hosts, and whether all serve. */
struct host *hosts_any(void);
uint32_t hosts_count(void);
bool hosts_are_up(void);

/* The newest cluster map that any node has had. */
const struct wire_directory *hosts_map(void);

/* A restore begins another cluster, with a history and maps of its own. */
void hosts_forget_cluster(void);

/* ---- check_nodes.c ---- */

void check_nodes_opened(const struct host *host);
void check_nodes_turned(const struct host *host);
void check_nodes_forget(void);

/* Note what is committed now. Later, every voter that runs must have that much of the log. */
void check_nodes_note_commits(void);
void check_nodes_have_caught_up(void);

void check_nodes_on_durable(void *host, kv_slice file, size_t offset);
void check_nodes_on_checkpoint(const struct host *host, kv_group_id group, kv_index index);
void check_nodes_on_send(const struct host *host, kv_slice frame);

/* ---- faults.c ---- */

enum faults_mode {
    FAULTS_RAGE,   /* faults come and go */
    FAULTS_FROZEN, /* current faults persist, and no new ones begin */
    FAULTS_CALM    /* all are repaired */
};

void faults_begin(void);
void faults_set(enum faults_mode mode);

/* Begin one more fault now, if faults rage. */
void faults_provoke(void);

/* Pause a leader at which a read waits, until its group has had the time to replace it. */
void faults_depose_reader(void);

/* ---- clients.c ---- */

/* Between two moments of the history, and which keys had been used by then. */
struct clients_span {
    uint64_t from, to;
    uint32_t first_era, last_era;
};

void clients_begin(void);

/* A client of the running process, for the nodes that are enabled now. */
kv_client *clients_open(uint64_t timeout_ms);

/* Let the library run for so long, or until the clients have to finish. */
void clients_let_run(kv_client *client, uint64_t us);

/* Calls of procedures may begin. */
void clients_allow_calls(void);

/* In a healthy cluster: every client that can know a node has to succeed once more. Then they
 * end. */
void clients_finish(void);
void clients_kill(void);

/* A new client writes, reads and scans all partitions, within ten election timeouts. */
void clients_probe(void);

/* Open and close the span in which a backup is taken. */
struct clients_span clients_span_begin(void);
void clients_span_end(struct clients_span *span);

/* Read all keys, and check the whole history. With a span the cluster has been restored from that
 * backup: the reads count as done within it, and new keys are used from now on. */
void clients_verify(const struct clients_span *restored);

/* ---- operator.c ---- */

int operator_run(void *unused);

/* aging.c: draw the limits of client sessions, and give them to a new engine. */
struct engine;
void aging_draw_world(void);
void aging_limit(struct engine *engine);

/* From each engine's next delivery on, live clients no longer lose their sessions by age. */
void aging_use_real_ages(void);

#endif
