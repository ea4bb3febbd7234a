/* SPDX-License-Identifier: Apache-2.0 */
/* status: the commands that ask about the cluster as a whole: status, leader transfer. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "client/kvctl/admin/admin_commands.h"
#include "client/kvctl/cli/advice.h"
#include "client/kvctl/cli/command.h"
#include "client/kvctl/cli/standby.h"
#include "client/kvctl/health/health.h"
#include "client/kvctl/cli/target.h"
#include "client/lib/admin/kv_inspect.h"
#include "client/survey/survey.h"

/* How often a hand-over is looked at, and the default time between two pictures of status -w. */
#define TRANSFER_POLL_MS    50
#define INTERVAL_MS_DEFAULT 1000

/* Nobody answered: no group has a leader that can be reached. */
static enum kvctl_exit report_silence(const struct kvctl_options *options,
                                      const struct kvctl_target *target, const kv_client *client)
{
    const char *reasons = strchr(kv_client_error(client), ';');
    return kvctl_fail(options, KVCTL_EXIT_UNHEALTHY,
                      "status: no node answered; asked %s%s; are they running, and reachable "
                      "from here? ('kvctl cluster start%s' starts a local cluster); if their data "
                      "are lost, restore a backup",
                      target->endpoints.list, reasons == NULL ? "" : reasons,
                      kvctl_advise_target(options).text);
}

static enum kvctl_exit print_status(const struct kvctl_options *options,
                                    const struct kvctl_target *target, kv_client *client)
{
    kv_cluster_status *status = NULL;
    struct health health;
    const kv_status got = survey_status(client, /* all */ 0, options->timeout_ms, &status);
    if (got == KV_UNAVAILABLE) {
        return report_silence(options, target, client);
    }
    if (got != KV_OK) {
        return kvctl_fail_status(options, client, got, "status");
    }
    health_of(status, target->config, &health);
    health_judge_certificate(&health, "this user", kv_client_key_ends(client));
    json_t *mirrors = kvctl_judge_mirrors(client, status, &health);
    if (options->output == KVCTL_OUTPUT_JSON) {
        kvctl_print_json(stdout, kvctl_health_json(status, &health));
    } else {
        kvctl_health_print(status, &health, kvctl_advise_target(options).text, stdout);
        for (size_t i = 0; i < json_array_size(mirrors); i++) {
            puts(json_string_value(json_array_get(mirrors, i)));
        }
    }
    json_decref(mirrors);
    const enum kvctl_exit code = kvctl_health_exit(&health);
    health_close(&health);
    kv_cluster_status_free(status);
    return kvctl_flush(options, code);
}

enum kvctl_exit kvctl_run_status(const struct kvctl_command *command,
                                 const struct kvctl_options *options)
{
    (void)command;
    struct kvctl_target target;
    kv_client *client = NULL;
    enum kvctl_exit code = kvctl_target_find(options, &target);
    if (code == KVCTL_EXIT_OK) {
        code = kvctl_connect(options, &target, &client);
    }
    if (client != NULL) {
        const bool watch = kvctl_given(options, KVCTL_OPTION_WATCH);
        const bool clear = options->output != KVCTL_OUTPUT_JSON && isatty(STDOUT_FILENO) == 1;
        do {
            if (watch && clear) {
                printf("\033[H\033[2J"); /* home and erase, as clear(1) does */
            }
            code = print_status(options, &target, client);
            if (watch) {
                kvctl_pause(options->interval_ms == 0 ? INTERVAL_MS_DEFAULT : options->interval_ms);
            }
        } while (watch && !kvctl_interrupted() && code != KVCTL_EXIT_FAILURE);
        code = kvctl_interrupted() ? KVCTL_EXIT_INTERRUPTED : code;
    }
    kv_client_close(&client);
    kvctl_target_close(&target);
    return code;
}

/* ---- leader transfer ---- */

/* The leader of a group, 0 if there is none or nobody answers. */
static uint32_t leader_of(kv_client *client, uint32_t group, uint64_t end_us)
{
    kv_cluster_status *status = NULL;
    uint32_t leader = 0;
    /* A node that is down takes all the time that it is given: so little at first. */
    for (uint64_t ms = SURVEY_TIMEOUT_MS / 16; leader == 0 && ms <= SURVEY_TIMEOUT_MS; ms *= 4) {
        if (ms > SURVEY_TIMEOUT_MS / 16 && kv_now_us() + ms * 1000 > end_us) {
            break;
        }
        if (kv_cluster_status_patiently(client, /* all */ 0, ms, &status) != KV_OK) {
            continue;
        }
        struct health health;
        health_of(status, NULL, &health);
        leader = group < health.group_count ? health.groups[group].leader : 0;
        health_close(&health);
        kv_cluster_status_free(status);
    }
    return leader;
}

/* A leader abandons a transfer that takes an election timeout, so it is asked again after that. */
#define TRANSFER_AGAIN_US 1500000

/* For telling a leader to stay. */
#define TRANSFER_STAY_MS 200

static bool has_moved(const struct kvctl_options *options, uint32_t before, uint32_t leader)
{
    return leader != 0 && (options->to != 0 ? leader == options->to : leader != before);
}

static enum kvctl_exit transfer(const struct kvctl_options *options, kv_client *client,
                                uint32_t group)
{
    const uint64_t timeout_ms = kvctl_timeout_ms(options, KVCTL_TIMEOUT_MS_DEFAULT);
    const uint64_t end_us = kv_now_us() + timeout_ms * 1000;
    const uint32_t before = leader_of(client, group, end_us);
    uint32_t leader = before;
    if (before != 0 && before == options->to) {
        /* That suspends balancing. */
        (void)kv_transfer_leader(client, group, options->to, TRANSFER_STAY_MS);
    }
    for (uint64_t ask_us = 0; !has_moved(options, before, leader) && !kvctl_interrupted() &&
                              (ask_us == 0 || kv_now_us() < end_us);) {
        const uint64_t now_us = kv_now_us();
        if (now_us >= ask_us && (ask_us == 0 || leader != 0)) {
            const kv_status status = kv_transfer_leader(
                client, group, options->to, now_us < end_us ? (end_us - now_us) / 1000 + 1 : 1);
            if (status != KV_OK && ask_us == 0) {
                return kvctl_fail_status(options, client, status, "leader transfer");
            }
            ask_us = kv_now_us() + TRANSFER_AGAIN_US;
        }
        kvctl_pause(TRANSFER_POLL_MS);
        leader = leader_of(client, group, end_us);
    }
    if (kvctl_interrupted()) {
        return kvctl_fail(options, KVCTL_EXIT_INTERRUPTED,
                          "leader transfer: interrupted; the transfer may still happen");
    }
    if (!has_moved(options, before, leader)) {
        return kvctl_fail(
            options, KVCTL_EXIT_UNAVAILABLE,
            "leader transfer: group %u has no new leader yet (current leader: node %u); check "
            "with 'kvctl status' that the other node is up",
            group, leader);
    }
    if (options->output == KVCTL_OUTPUT_JSON) {
        json_t *json = json_object();
        json_object_set_new(json, "group", json_integer(group));
        json_object_set_new(json, "leader", json_integer(leader));
        json_object_set_new(json, "leader_before",
                            before == 0 ? json_null() : json_integer(before));
        kvctl_print_json(stdout, json);
    } else {
        printf("group %s: node %u leads (before: node %u)\n", kvctl_group_text(group), leader,
               before);
    }
    return KVCTL_EXIT_OK;
}

/* A large state takes its time. */
#define CHECKPOINT_TIMEOUT_MS_DEFAULT 60000

enum kvctl_exit kvctl_run_checkpoint(const struct kvctl_command *command,
                                     const struct kvctl_options *options)
{
    const struct kvctl_arguments arguments = kvctl_arguments_of(command, options);
    uint64_t node = 0;
    if (arguments.count > 0 &&
        (!format_number_parse(arguments.words[0], KV_NODES_MAX, &node) || node == 0)) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "checkpoint: '%s' is not a node id; give one, or omit it for all nodes",
                          arguments.words[0]);
    }
    kv_client *client = NULL;
    enum kvctl_exit code = kvctl_connect_any(options, &client);
    if (code == KVCTL_EXIT_OK) {
        const uint64_t began_us = kv_now_us();
        const kv_status status = kv_checkpoint(
            client, (uint32_t)node, kvctl_timeout_ms(options, CHECKPOINT_TIMEOUT_MS_DEFAULT));
        const double seconds = (double)(kv_now_us() - began_us) / 1e6;
        if (status != KV_OK) {
            code = kvctl_fail_status(options, client, status, "checkpoint");
        } else if (options->output == KVCTL_OUTPUT_JSON) {
            json_t *json = json_object();
            json_object_set_new(json, "op", json_string("checkpoint"));
            json_object_set_new(json, "status", json_string("ok"));
            json_object_set_new(json, "seconds", json_real(seconds));
            kvctl_print_json(stdout, json);
        } else if (!kvctl_given(options, KVCTL_OPTION_QUIET)) {
            printf("OK, %.2f s\n", seconds);
        }
    }
    kv_client_close(&client);
    return kvctl_flush(options, code);
}

enum kvctl_exit kvctl_run_leader_transfer(const struct kvctl_command *command,
                                          const struct kvctl_options *options)
{
    const char *word = kvctl_arguments_of(command, options).words[0];
    uint64_t group = 0;
    if (strcmp(word, "oracle") != 0 && !format_number_parse(word, KV_GROUPS_MAX - 1, &group)) {
        return kvctl_fail(
            options, KVCTL_EXIT_USAGE,
            "leader transfer: '%s' is not a group; give a partition number, 0 or 'oracle'", word);
    }
    kv_client *client = NULL;
    enum kvctl_exit code = kvctl_connect_any(options, &client);
    if (code == KVCTL_EXIT_OK) {
        code = transfer(options, client, (uint32_t)group);
    }
    kv_client_close(&client);
    return kvctl_flush(options, code);
}
