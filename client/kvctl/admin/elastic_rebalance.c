/* SPDX-License-Identifier: Apache-2.0 */
/* elastic_rebalance: rebalance plan, on, off and status. What the planner knows, the oracle's
 * leader tells in its status. */
#include <string.h>

#include "client/kvctl/admin/elastic.h"
#include "multicast/base/note.h"

/* The numbers of the note "rebalance". */
enum { TRIALS, MOVED, MOVED_AGAIN, COMMANDS, CROSSING, CROSSING_AFTER, PLANNED, RETRIES, NUMBERS };

/* Trials that have ended when a plan can be told: that of nothing, one to look at commands, one to
 * try the plan. */
#define TRIALS_OF_A_PLAN 3

static const char *const settings[] = {
    [WIRE_REBALANCE_OFF] = "off", [WIRE_REBALANCE_DRY] = "plan", [WIRE_REBALANCE_ON] = "on"};

static void read_numbers(const struct kvctl_elastic *elastic, uint64_t ret[NUMBERS])
{
    for (uint32_t i = 0; i < KV_NODES_MAX; i++) {
        if (kvctl_elastic_note(elastic, i, NOTE_REBALANCE, ret, NUMBERS)) {
            return;
        }
    }
    memset(ret, 0, NUMBERS * sizeof ret[0]);
}

static double percent_of_commands(const uint64_t n[NUMBERS], uint64_t count)
{
    return n[COMMANDS] == 0 ? 0 : 100.0 * (double)count / (double)n[COMMANDS];
}

static void tell(const struct kvctl_elastic *elastic)
{
    const char *setting = settings[elastic->directory.wanted.rebalance];
    uint64_t n[NUMBERS];
    char trial[160] = "no multi-key commands were observed";
    char retries[96] = "";
    read_numbers(elastic, n);
    const double now = percent_of_commands(n, n[CROSSING]);
    const double after = percent_of_commands(n, n[CROSSING_AFTER]);
    const double retried = percent_of_commands(n, n[RETRIES]);
    if (n[COMMANDS] > 0) {
        (void)snprintf(trial, sizeof trial,
                       "of %llu multi-key commands, %.0f %% span partitions; %.0f %% would "
                       "after moving %llu keys",
                       (unsigned long long)n[COMMANDS], now, after, (unsigned long long)n[PLANNED]);
    }
    if (retried >= 1) {
        (void)snprintf(retries, sizeof retries,
                       "; %.0f retries in 100 commands, because a key was elsewhere", retried);
    }
    json_t *json =
        json_pack("{ss sI sI sI sf sf sI sf}", "rebalance", setting, "moved", (json_int_t)n[MOVED],
                  "moved_again", (json_int_t)n[MOVED_AGAIN], "commands", (json_int_t)n[COMMANDS],
                  "crossing_percent", now, "crossing_percent_after", after, "planned",
                  (json_int_t)n[PLANNED], "retries_percent", retried);
    kvctl_elastic_result(elastic, json, "%s: %s; moved %llu keys, %llu of them more than once%s",
                         setting, trial, (unsigned long long)n[MOVED],
                         (unsigned long long)n[MOVED_AGAIN], retries);
}

static enum kvctl_exit edit_setting(struct kvctl_elastic *elastic, struct wire_wanted *wanted)
{
    wanted->rebalance = (enum wire_rebalance)elastic->subject;
    return KVCTL_EXIT_OK;
}

/* Change the setting, unless the planner is already on. */
static enum kvctl_exit edit_dry(struct kvctl_elastic *elastic, struct wire_wanted *wanted)
{
    return wanted->rebalance == WIRE_REBALANCE_ON ? KVCTL_EXIT_OK : edit_setting(elastic, wanted);
}

static enum kvctl_exit plan(struct kvctl_elastic *elastic)
{
    uint64_t n[NUMBERS] = {0};
    enum kvctl_exit code = kvctl_elastic_change(elastic, edit_dry);
    if (code != KVCTL_EXIT_OK) {
        return code;
    }
    while (code == KVCTL_EXIT_OK && n[TRIALS] < TRIALS_OF_A_PLAN &&
           elastic->directory.wanted.rebalance != WIRE_REBALANCE_OFF) {
        code = kvctl_elastic_wait(elastic, "sampling commands");
        kvctl_elastic_ask(elastic);
        read_numbers(elastic, n);
    }
    if (code == KVCTL_EXIT_OK) {
        tell(elastic);
    }
    elastic->subject = WIRE_REBALANCE_OFF;
    kvctl_set_grace_ms(KVCTL_GRACE_MS); /* The sampling must end after an interrupt too. */
    const enum kvctl_exit ended = kvctl_elastic_change(elastic, edit_dry);
    return code == KVCTL_EXIT_OK ? ended : code;
}

enum kvctl_exit kvctl_rebalance(struct kvctl_elastic *elastic)
{
    const char *word = elastic->command->name + strlen("rebalance ");
    while (elastic->subject <= WIRE_REBALANCE_ON && strcmp(settings[elastic->subject], word) != 0) {
        elastic->subject++;
    }
    if (elastic->subject == WIRE_REBALANCE_DRY) {
        return plan(elastic);
    }
    const enum kvctl_exit code = elastic->subject <= WIRE_REBALANCE_ON
                                     ? kvctl_elastic_change(elastic, edit_setting)
                                     : KVCTL_EXIT_OK;
    if (code == KVCTL_EXIT_OK) {
        tell(elastic);
    }
    return code;
}
