/* SPDX-License-Identifier: Apache-2.0 */
/* health_commands: the rows of this folder in the table of commands. */
#include "client/kvctl/health/health_commands.h"

#include "client/kvctl/health/inspect.h"

/* name, arguments, least and most of them, options, detail, function, summary, text */
static const struct kvctl_command commands[] = {
    {"top", "", 0, 0, KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(INTERVAL), KVCTL_WITH(COUNT)),
     KVCTL_INSPECT_TOP, kvctl_run_inspect,
     "show live rates, latencies, locks and the heaviest keys",
     "Shows the data of the status page, the keys and users with the most work, and the "
     "procedures, tags and prefixes with the most commands that span partitions. "
     "Refreshes until interrupted in a terminal; otherwise prints once.\n"
     "\n"
     "  kvctl top\n",
     .has_table = true, KVCTL_TEXTS({KVCTL_OPTION_COUNT, NULL, "exit after N refreshes"})},
    {"slow", "", 0, 0, KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(LIMIT)), KVCTL_INSPECT_SLOW,
     kvctl_run_inspect, "list recent slow commands with a breakdown of their time",
     "Exit code 5 if a node's records are missing.\n"
     "\n"
     "  kvctl slow --limit 10\n",
     .has_table = true},
    {"log", "[LEVEL] [NODE]", 0, 2, KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(SLOW)),
     KVCTL_INSPECT_LOG, kvctl_run_inspect, "show or set the log level and slow log threshold",
     "LEVEL is error, warn, info or debug. Applies to all nodes, or to NODE, until they "
     "restart.\n"
     "\n"
     "  kvctl log debug 2\n"
     "  kvctl log --slow 20ms\n",
     .has_table = true},
    {"doctor", "", 0, 0, KVCTL_SET(KVCTL_WITH_CLIENT), KVCTL_INSPECT_DOCTOR, kvctl_run_inspect,
     "examine disks, clocks, limits, ports, versions and settings",
     "Each finding says what to do. Exit code 9 for a problem, 10 for warnings.\n\n"
     "  kvctl doctor\n",
     .has_table = true},
    {"compact", "[NODE]", 0, 1, KVCTL_SET(KVCTL_WITH_CLIENT), KVCTL_INSPECT_COMPACT,
     kvctl_run_inspect, "give unused disk space back",
     "All nodes, one after another, or only NODE, write a checkpoint and copy it into a packed "
     "file while they serve. The copy needs room beside the old file. Waits up to --timeout (1h). "
     "Nodes do this automatically when more than half of a file is free.\n"
     "\n"
     "  kvctl compact\n"
     "  kvctl compact 2\n",
     .has_table = true, KVCTL_TEXTS(KVCTL_TIMEOUT_TEXT("1h"))},
    {"upgrade", "", 0, 0, KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(DRY_RUN)), KVCTL_INSPECT_UPGRADE,
     kvctl_run_inspect, "raise the feature level that $KV_LEVEL_MAX holds back",
     "After this, no node can return to its old kvd. Exit code 4 unless all nodes run the new "
     "version.\n"
     "\n"
     "  kvctl upgrade --dry-run\n",
     KVCTL_TEXTS(KVCTL_TIMEOUT_TEXT("30s"))},
};

const struct kvctl_command_group kvctl_health_commands = {"Monitoring and upgrades", commands,
                                                          sizeof commands / sizeof commands[0]};
