/* SPDX-License-Identifier: Apache-2.0 */
/* admin_commands: the rows of this folder in the table of commands. */
#include "client/kvctl/admin/admin_commands.h"

#include "client/kvctl/admin/elastic.h"
#include "client/kvctl/local/local_commands.h"

/* name, arguments, least and most of them, options, detail, function, summary, text */
static const struct kvctl_command commands[] = {
    {"status", "", 0, 0, KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(WATCH), KVCTL_WITH(INTERVAL)), 0,
     kvctl_run_status, "print the nodes, groups and members",
     "What every member says of itself: role, term, log positions, state digest. Exit code 0 only "
     "if no data are out of reach or at risk; docs/problems.md lists each problem with its "
     "code.\n\n"
     "  kvctl status\n"
     "  kvctl status -w --interval 500ms\n"
     "  kvctl status -o json\n"},
    {"where", "KEY...", 1, KVCTL_ARGUMENTS_MAX, KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(ENCODING)),
     KV_OP_WHERE, kvctl_run_where, "ask the oracle which partition keys live in",
     "A line for each key: key, tab, partition; with -q and one key only the partition. -o table "
     "also tells whether a key lives at home (the partition that its hash names) or was placed "
     "elsewhere; one that was placed exists, of one at home the oracle does not know it: 'at home' "
     "is where it would be created.\n\n"
     "  kvctl where user:1\n"
     "  kvctl where -o table user:1 user:2\n"},
    {"move", "KEY... --to PARTITION", 1, KVCTL_ARGUMENTS_MAX,
     KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(ENCODING), KVCTL_WITH(TO), KVCTL_WITH(DRY_RUN)),
     KV_OP_MOVE, kvctl_run_move, "move keys to a partition",
     "Each key moves on its own, and commands on it go on meanwhile. A line for each: key, verdict "
     "(moved, already there, no such key), and the partitions from and to, with tabs between. Exit "
     "code 3 if there is no such key. --dry-run asks the oracle where the keys are and tells what "
     "would be moved; whether keys at home exist it does not tell.\n\n"
     "  kvctl move user:1 user:2 --to 3\n"
     "  kvctl move user:1 --to 3 --dry-run\n"},
    {"partition list", "", 0, 0, KVCTL_SET(KVCTL_WITH_CLIENT), KV_OP_PARTITIONS,
     kvctl_run_partition_list,
     "print the partitions: how many keys, how many of them placed, who leads",
     "KEYS as its leader says (or the member that is ahead); PLACED, as the oracle counts, are "
     "those among them whose home is another partition.\n\n"
     "  kvctl partition list\n"},
    {"partition history", "", 0, 0,
     KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(ENCODING), KVCTL_WITH(LIMIT)), KV_OP_HISTORY,
     kvctl_run_partition_history, "print the last changes of placement, newest first",
     "A line for each: key, change ('create 2', 'move 1 2', 'delete 2'), timestamp, with tabs "
     "between. The oracle remembers 1000. A key that is created or deleted at home is no "
     "change.\n\n"
     "  kvctl partition history --limit 10\n"},
    {"partition add", "[COUNT]", 0, 1, KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(YES)),
     KVCTL_ELASTIC_PARTITION_ADD, kvctl_run_elastic, "add partitions while commands run",
     "Wakes those that rest before it founds new ones, and watches their buckets come.\n\n"
     "  kvctl partition add 2\n"},
    {"partition retire", "PARTITION...", 1, KV_GROUPS_MAX, KVCTL_SET(KVCTL_WITH_CLIENT),
     KVCTL_ELASTIC_PARTITION_RETIRE, kvctl_run_elastic, "give the keys of partitions to the others",
     "\n  kvctl partition retire 3\n"},
    {"partition even", "", 0, 0, KVCTL_SET(KVCTL_WITH_CLIENT), KVCTL_ELASTIC_PARTITION_RETIRE,
     kvctl_run_elastic, "spread the buckets evenly, and watch until they are",
     "\n  kvctl partition even\n"},
    {"node add", "HOST:PORT", 1, 1, KVCTL_SET(KVCTL_WITH_CLIENT), KVCTL_ELASTIC_NODE_ADD,
     kvctl_run_elastic, "give a new node its id, and say how to start it",
     "\n  kvctl node add 10.0.0.4:7400\n"},
    {"node remove", "NODE", 1, 1, KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(REPLICAS)),
     KVCTL_ELASTIC_NODE_REMOVE, kvctl_run_elastic, "give the members of a node to the others",
     "The node may be dead. Its id is never given again.\n\n"
     "  kvctl node remove 3\n"},
    {"node replace", "NODE HOST:PORT", 2, 2, KVCTL_SET(KVCTL_WITH_CLIENT),
     KVCTL_ELASTIC_NODE_REMOVE, kvctl_run_elastic,
     "add a node, give it the members of another, remove that",
     "\n  kvctl node replace 2 10.0.0.5:7400\n"},
    {"node even", "", 0, 0, KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(REPLICAS)),
     KVCTL_ELASTIC_NODE_EVEN, kvctl_run_elastic,
     "spread the members evenly over the nodes that are up", "\n  kvctl node even --replicas 3\n"},
    {"node list", "", 0, 0, KVCTL_SET(KVCTL_WITH_CLIENT), KVCTL_ELASTIC_NODE_LIST,
     kvctl_run_elastic, "print the nodes, and how many members they have", "\n  kvctl node list\n"},
    {"rebalance plan", "", 0, 0, KVCTL_SET(KVCTL_WITH_CLIENT), KVCTL_ELASTIC_REBALANCE,
     kvctl_run_elastic, "say what moving keys that are used together would gain",
     "Looks at the commands of ten seconds, and moves nothing.\n\n"
     "  kvctl rebalance plan\n"},
    {"rebalance on", "", 0, 0, KVCTL_SET(KVCTL_WITH_CLIENT), KVCTL_ELASTIC_REBALANCE,
     kvctl_run_elastic, "let the store move keys that are used together",
     "What a person has placed away from its home stays.\n\n"
     "  kvctl rebalance on\n"},
    {"rebalance off", "", 0, 0, KVCTL_SET(KVCTL_WITH_CLIENT), KVCTL_ELASTIC_REBALANCE,
     kvctl_run_elastic, "stop that; what was moved stays", "\n  kvctl rebalance off\n"},
    {"rebalance status", "", 0, 0, KVCTL_SET(KVCTL_WITH_CLIENT), KVCTL_ELASTIC_REBALANCE,
     kvctl_run_elastic, "print what it has moved, and how many commands cross",
     "\n  kvctl rebalance status\n"},
    {"procedures new", "NAME", 1, 1, KVCTL_SET(0), 0, kvctl_run_procedures_new,
     "write NAME.c with a first procedure",
     "Prints the commands that build and try it.\n\n"
     "  kvctl procedures new bank\n"},
    {"procedures use", "NAME", 1, 1, KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(YES)),
     KVCTL_ELASTIC_PROCEDURES_USE, kvctl_run_elastic, "run the procedures of NAME.so from now on",
     "Every node has the file in its --procedures. The first use lets tags count.\n\n"
     "  kvctl procedures use bank\n"},
    {"procedures drop", "NAME", 1, 1, KVCTL_SET(KVCTL_WITH_CLIENT), KVCTL_ELASTIC_PROCEDURES_DROP,
     kvctl_run_elastic, "run them no more",
     "Calls that wait for one of them end when they are woken.\n\n"
     "  kvctl procedures drop bank\n"},
    {"procedures list", "", 0, 0, KVCTL_SET(KVCTL_WITH_CLIENT), KVCTL_ELASTIC_PROCEDURES_LIST,
     kvctl_run_elastic, "print files in use, and modes of tags",
     "With the hash of each file, and its procedures.\n\n"
     "  kvctl procedures list\n"},
    {"procedures tags", "", 0, 0, KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(YES)),
     KVCTL_ELASTIC_PROCEDURES_TAGS, kvctl_run_elastic, "keep keys with the same {tag} together",
     "For good. Names the keys that have to move first; --yes moves them.\n\n"
     "  kvctl procedures tags --yes\n"},
    {"procedures mode", "TAG MODE", 2, 2, KVCTL_SET(KVCTL_WITH_CLIENT),
     KVCTL_ELASTIC_PROCEDURES_MODE, kvctl_run_elastic, "choose how the calls of a tag run",
     "MODE: auto, order, declared, turns, or verify: a majority computes alike.\n\n"
     "  kvctl procedures mode '{bank}' verify\n"},
    {"procedures skip", "TAG", 1, 1, KVCTL_SET(KVCTL_WITH_CLIENT), KVCTL_ELASTIC_PROCEDURES_SKIP,
     kvctl_run_elastic, "fail a batch that has crashed every member",
     "Drop or replace its file first.\n\n"
     "  kvctl procedures skip '{bank}'\n"},
    {"leader transfer", "GROUP", 1, 1, KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(TO)), 0,
     kvctl_run_leader_transfer, "hand the lead of a group to another node",
     "GROUP is the number of a partition, or 0 or oracle. Waits until another node leads.\n\n"
     "  kvctl leader transfer 1\n"
     "  kvctl leader transfer oracle --to 2\n"},
    {"checkpoint", "[NODE]", 0, 1, KVCTL_SET(KVCTL_WITH_CLIENT), 0, kvctl_run_checkpoint,
     "write checkpoints of the state now",
     "Nodes write checkpoints by themselves; this is for before a planned restart, or to have the "
     "log pruned. Of all nodes, or of one; waits until every member has one of what it had, "
     "--timeout (60s) at most.\n\n"
     "  kvctl checkpoint\n"
     "  kvctl checkpoint 2\n"},
    {"workers", "[N|auto [NODE]]", 0, 2, KVCTL_SET(KVCTL_WITH_CLIENT), 0, kvctl_run_workers,
     "show or set the size of the thread pool",
     "Of all nodes, or of one. With auto a node has as many as it finds useful, from 0 to the "
     "number of its cores. Answers and states are the same with any number, so every node may have "
     "its own, and change it at any time. WAIT and WORK are means of one job: until it began, and "
     "from there to its end.\n\n"
     "  kvctl workers\n"
     "  kvctl workers 2\n"
     "  kvctl workers auto 3\n"},
    {"user add", "NAME", 1, 1,
     KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(PREFIX), KVCTL_WITH(ROLE), KVCTL_WITH(PASSWORD)),
     KVCTL_USER_ADD, kvctl_run_user, "let a user in, or change its role and prefixes",
     "--prefix may be repeated; without it the user reaches all keys. For an existing user both "
     "are replaced, with a warning if it gains rights. A password is for doors that "
     "have no certificates.\n\n"
     "  kvctl user add ann --role writer --prefix shop/\n"
     "  kvctl keygen user ann\n"},
    {"user list", "", 0, 0, KVCTL_SET(KVCTL_WITH_CLIENT), 0, kvctl_run_user_list, "list the users",
     "\n  kvctl user list\n"},
    {"user remove", "NAME", 1, 1, KVCTL_SET(KVCTL_WITH_CLIENT), KVCTL_USER_REMOVE, kvctl_run_user,
     "lock a user out, and end its connections",
     "Its certificates stay dead if it is added again. Exit code 4 for the last admin.\n\n"
     "  kvctl user remove ann\n"},
    {"user rotate", "NAME", 1, 1, KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(PASSWORD)),
     KVCTL_USER_ROTATE, kvctl_run_user, "end a user's certificates and password",
     "\n  kvctl user rotate ann && kvctl keygen user ann\n"},
    {"audit", "", 0, 0, KVCTL_SET(KVCTL_WITH_CLIENT), 0, kvctl_run_audit,
     "list what admins have asked of a closed cluster",
     "Each node keeps what was asked of it. Exit code 5 if the part of one is missing.\n\n"
     "  kvctl audit\n"},
    {"cluster add-node", "", 0, 0, KVCTL_SET(KVCTL_WITH_LOCAL, KVCTL_WITH(KVD)),
     KVCTL_ELASTIC_ADD_NODE, kvctl_run_elastic, "add a node to a local cluster, and start it",
     "\n  kvctl cluster add-node\n"},
    {"cluster export", "", 0, 0, KVCTL_SET(KVCTL_WITH_CLIENT), KVCTL_ELASTIC_EXPORT,
     kvctl_run_elastic, "print the cluster file of a cluster as it is today",
     "\n  kvctl cluster export >today.yaml\n"},
};

const struct kvctl_command_group kvctl_admin_commands = {"Cluster administration", commands,
                                                         sizeof commands / sizeof commands[0]};
