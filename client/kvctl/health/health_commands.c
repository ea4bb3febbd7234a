/* SPDX-License-Identifier: Apache-2.0 */
/* health_commands: the rows of this folder in the table of commands. */
#include "client/kvctl/health/health_commands.h"

#include "client/kvctl/health/inspect.h"

/* name, arguments, least and most of them, options, detail, function, summary, text */
static const struct kvctl_command commands[] = {
    {"top", "", 0, 0, KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(INTERVAL), KVCTL_WITH(COUNT)),
     KVCTL_INSPECT_TOP, kvctl_run_inspect,
     "show rates, latencies, leaders, lag and locks as they change",
     "What the status page shows. At a terminal until interrupted, else once.\n\n  kvctl top\n"},
    {"slow", "", 0, 0, KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(LIMIT)), KVCTL_INSPECT_SLOW,
     kvctl_run_inspect, "print the last slow commands, and where their time went",
     "Exit code 5 if the part of a node is missing.\n\n  kvctl slow --limit 10\n"},
    {"log", "[LEVEL] [NODE]", 0, 2, KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(SLOW)),
     KVCTL_INSPECT_LOG, kvctl_run_inspect, "show or set what nodes log",
     "LEVEL is error, warn, info or debug. Of all nodes, or of one; until they restart.\n\n"
     "  kvctl log debug 2\n  kvctl log --slow 20ms\n"},
    {"doctor", "", 0, 0, KVCTL_SET(KVCTL_WITH_CLIENT), KVCTL_INSPECT_DOCTOR, kvctl_run_inspect,
     "examine disks, clocks, limits, ports, versions and settings",
     "Each finding says what to do. Exit code 9 for a problem, 10 for warnings.\n\n"
     "  kvctl doctor\n"},
    {"upgrade", "", 0, 0, KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(DRY_RUN)), KVCTL_INSPECT_UPGRADE,
     kvctl_run_inspect, "raise the feature level that $KV_LEVEL_MAX holds back",
     "From then on no node can go back to its old kvd. Exit code 4 unless all run the new one.\n\n"
     "  kvctl upgrade --dry-run\n"},
};

const struct kvctl_command_group kvctl_health_commands = {"Monitoring and upgrades", commands,
                                                          sizeof commands / sizeof commands[0]};
