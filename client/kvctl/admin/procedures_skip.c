/* SPDX-License-Identifier: Apache-2.0 */
/* procedures_skip: fails the batches of a tag that no replica can run.
 *
 * [Q8] All replicas must report the same batch, because any other may have answered its calls.
 *
 * Q12 A batch that lacks its file is skipped only once that version is out of use, or new batches
 *     would follow for ever. All of the tag's batches that lack a file then go, one after another.
 *     A checkpoint follows. Otherwise a replica that gets the file later could run those batches
 *     when it replays its log, and would differ from the others. A batch may have run and been
 *     answered before a replica's restart, so the operator must agree to its loss.
 *
 * Tests. tests/stories/procedure_lost.sh, tests/system/procedure_faults.sh */
#include <inttypes.h>
#include <unistd.h>
#include <xxhash.h>

#include "client/kvctl/admin/elastic.h"
#include "client/kvctl/cli/confirm.h"
#include "client/lib/admin/kv_directory.h"
#include "multicast/base/clock.h"
#include "multicast/base/note.h"
#include "partition/command/call.h"

/* The replicas get this long to arrive at a tag's next batch, which one of them has reported. */
#define AGREEMENT_US UINT64_C(10000000)
/* A tag has no further batch if this many looks in a row show none. A borrowing call first needs
 * the values of its lenders. */
#define QUIET_LOOKS 3
/* This is far more than a leader leaves unfinished. */
#define BATCHES_MAX           4096
#define CHECKPOINT_TIMEOUT_MS 60000

/* A batch that a replica cannot run. */
struct held {
    kv_timestamp batch; /* The clock is 0 if there is none. */
    uint64_t lacked;    /* the hash of a missing file; 0: the batch is quarantined */
};

struct skipping {
    struct kvctl_elastic *elastic;
    kv_slice tag;
    kv_group_id home;

    /* The last look has found this. */
    struct held held;
    bool is_any_held;
    kv_node_id dissenter; /* none if all replicas hold that batch */

    uint32_t skipped;
};

static const struct wire_config *replicas_of(const struct skipping *skipping)
{
    return &skipping->elastic->directory.members[skipping->home.value].config;
}

static struct held held_at(const struct skipping *skipping, kv_node_id node)
{
    const struct kvctl_elastic *elastic = skipping->elastic;
    const uint32_t count = elastic->status == NULL ? 0 : kv_cluster_status_nodes(elastic->status);
    const uint64_t hash = XXH3_64bits(skipping->tag.data, skipping->tag.size);
    char lacking[NOTE_NAME_BYTES];
    char aside[NOTE_NAME_BYTES];
    uint64_t numbers[3] = {0};
    snprintf(lacking, sizeof lacking, NOTE_LACKING, hash);
    snprintf(aside, sizeof aside, NOTE_ASIDE, hash);
    for (uint32_t i = 0; i < count; i++) {
        if (kv_cluster_status_node(elastic->status, i).node == node.value &&
            !kvctl_elastic_note(elastic, i, lacking, numbers, 3)) {
            (void)kvctl_elastic_note(elastic, i, aside, numbers, 2);
        }
    }
    const kv_group_id group = {(uint16_t)(numbers[1] % KV_GROUPS_MAX)};
    return (struct held){{{numbers[0]}, group}, numbers[2]};
}

static void compare_replicas(struct skipping *skipping)
{
    const struct wire_config *replicas = replicas_of(skipping);
    skipping->held = (struct held){0};
    skipping->is_any_held = false;
    skipping->dissenter = KV_NODE_NONE;
    for (uint32_t i = 0; i < replicas->count; i++) {
        const struct held found = held_at(skipping, replicas->members[i].node);
        const bool is_held = found.batch.clock.value != 0;
        if (is_held && !skipping->is_any_held) {
            skipping->held.batch = found.batch;
            skipping->is_any_held = true;
        }
        if (is_held && kv_timestamp_compare(found.batch, skipping->held.batch) == 0) {
            skipping->held.lacked = found.lacked != 0 ? found.lacked : skipping->held.lacked;
        } else if (skipping->dissenter.value == 0) {
            skipping->dissenter = replicas->members[i].node;
        }
    }
}

static bool is_unanimous(const struct skipping *skipping)
{
    return skipping->is_any_held && skipping->dissenter.value == 0;
}

/* Return the name of the file whose version in use the batch lacks, or NULL. */
static const char *lacked_in_use(const struct skipping *skipping)
{
    const struct wire_procedures *procedures = &skipping->elastic->directory.wanted.procedures;
    for (uint32_t i = 0; i < procedures->module_count; i++) {
        if (procedures->modules[i].hash == skipping->held.lacked) {
            return procedures->modules[i].name;
        }
    }
    return NULL;
}

/* The map does not name the home of a tag below the edge of a split bucket. */
static kv_group_id home_of_tag(const struct kvctl_elastic *elastic, kv_slice tag)
{
    const struct wire_directory *directory = &elastic->directory;
    const kv_op where = {.code = KV_OP_WHERE, .key = kv_bytes_of(tag.data, tag.size)};
    kv_result *result = NULL;
    if (directory->wanted.splits != WIRE_SPLITS_UNSET && wire_is_tag(tag)) {
        (void)kv_execute(elastic->client, &where, &result);
    }
    const uint32_t told = kv_result_place(result, 0).partition;
    kv_result_free(result);
    const bool is_known = told != 0 && told <= directory->partitions;
    return (kv_group_id){is_known ? (uint16_t)told : directory->homes.of[wire_bucket_of(tag)]};
}

static enum kvctl_exit check_first(const struct skipping *skipping)
{
    const struct kvctl_options *options = skipping->elastic->options;
    if (!is_unanimous(skipping)) {
        return kvctl_fail(
            options, KVCTL_EXIT_CONDITION,
            "procedures skip: all replicas of partition %u must be running and "
            "have quarantined the same batch of this tag, or lack its file; node %u "
            "has not. If many tags are blocked, begin with the one that 'kvctl status' names",
            (unsigned)skipping->home.value, (unsigned)skipping->dissenter.value);
    }
    if (lacked_in_use(skipping) != NULL) {
        return kvctl_fail(options, KVCTL_EXIT_CONDITION,
                          "procedures skip: the missing version %016" PRIx64 " of %s.so is still "
                          "in use; first run 'kvctl procedures use' with another one, or 'kvctl "
                          "procedures drop'",
                          skipping->held.lacked, lacked_in_use(skipping));
    }
    return KVCTL_EXIT_OK;
}

/* [Q12] The answer may take long, and a replica may get the file meanwhile. */
static enum kvctl_exit confirm_loss(struct skipping *skipping)
{
    struct kvctl_elastic *elastic = skipping->elastic;
    if (!kvctl_agrees(elastic->options, STDIN_FILENO,
                      "If these calls ran before a node's restart, skipping them loses their "
                      "writes, also acknowledged ones. Skip them?")) {
        return kvctl_fail(elastic->options, KVCTL_EXIT_CONDITION,
                          "procedures skip: nothing was skipped; make version %016" PRIx64
                          " of the file usable again as 'kvctl status' says, or give --yes to "
                          "accept the loss of acknowledged writes",
                          skipping->held.lacked);
    }
    elastic->began_us = kv_now_us();
    kvctl_elastic_ask(elastic);
    compare_replicas(skipping);
    return check_first(skipping);
}

static enum kvctl_exit skip_batch(struct skipping *skipping)
{
    const struct kvctl_elastic *elastic = skipping->elastic;
    const kv_status status =
        kv_directory_skip(elastic->client, skipping->home, skipping->tag, skipping->held.batch);
    if (status != KV_OK) {
        return kvctl_fail_status(elastic->options, elastic->client, status, elastic->command->name);
    }
    skipping->skipped++;
    return KVCTL_EXIT_OK;
}

/* Look until all replicas hold a later batch, or none holds any. */
static enum kvctl_exit await_next(struct skipping *skipping)
{
    struct kvctl_elastic *elastic = skipping->elastic;
    const kv_timestamp skipped = skipping->held.batch;
    const uint64_t until_us = kv_now_us() + AGREEMENT_US;
    for (uint32_t quiet = 0; quiet < QUIET_LOOKS; quiet = skipping->is_any_held ? 0 : quiet + 1) {
        if (kv_now_us() >= until_us && skipping->is_any_held) {
            return kvctl_fail(
                elastic->options, KVCTL_EXIT_CONDITION,
                "procedures skip: %u batches have FAILED, but only some replicas hold "
                "the next one; see 'kvctl status'",
                skipping->skipped);
        }
        const enum kvctl_exit code = kvctl_elastic_wait(
            elastic, "%u batches are skipped; looking for more", skipping->skipped);
        if (code != KVCTL_EXIT_OK) {
            return code;
        }
        kvctl_elastic_ask(elastic);
        compare_replicas(skipping);
        if (is_unanimous(skipping) && kv_timestamp_compare(skipping->held.batch, skipped) != 0) {
            break;
        }
    }
    return KVCTL_EXIT_OK;
}

static enum kvctl_exit write_checkpoints(const struct skipping *skipping)
{
    const struct kvctl_elastic *elastic = skipping->elastic;
    const struct wire_config replicas = *replicas_of(skipping);
    for (uint32_t i = 0; i < replicas.count; i++) {
        const uint32_t node = replicas.members[i].node.value;
        const kv_status status = kv_checkpoint(
            elastic->client, node, kvctl_timeout_ms(elastic->options, CHECKPOINT_TIMEOUT_MS));
        if (status != KV_OK) {
            return kvctl_fail(elastic->options, KVCTL_EXIT_UNAVAILABLE,
                              "procedures skip: node %u has written no "
                              "checkpoint; run 'kvctl checkpoint' before any node gets the "
                              "missing version",
                              node);
        }
    }
    return KVCTL_EXIT_OK;
}

/* [Q12] All batches of the tag that lack a file are skipped. */
static enum kvctl_exit skip_all_lacking(struct skipping *skipping)
{
    while (is_unanimous(skipping) && skipping->held.lacked != 0 &&
           lacked_in_use(skipping) == NULL && skipping->skipped < BATCHES_MAX) {
        enum kvctl_exit code = skip_batch(skipping);
        if (code != KVCTL_EXIT_OK) {
            return code;
        }
        code = await_next(skipping);
        if (code != KVCTL_EXIT_OK) {
            return code;
        }
    }
    if (skipping->is_any_held) {
        kvctl_warn(skipping->elastic->options,
                   "procedures skip: another batch of this tag cannot run; see 'kvctl status'");
    }
    return KVCTL_EXIT_OK;
}

/* The batches that were skipped need their checkpoint also if a later one has failed. */
static enum kvctl_exit skip_for_good(struct skipping *skipping)
{
    const enum kvctl_exit code = skip_all_lacking(skipping);
    const enum kvctl_exit written = write_checkpoints(skipping);
    return code != KVCTL_EXIT_OK ? code : written;
}

enum kvctl_exit kvctl_procedures_skip(struct kvctl_elastic *elastic)
{
    enum kvctl_exit code = kvctl_procedures_check_tag(elastic);
    if (code != KVCTL_EXIT_OK) {
        return code;
    }
    const kv_slice tag = kv_slice_of_text(elastic->arguments.words[0]);
    struct skipping skipping = {.elastic = elastic, .tag = tag, .home = home_of_tag(elastic, tag)};
    compare_replicas(&skipping);
    code = check_first(&skipping);
    if (code == KVCTL_EXIT_OK && skipping.held.lacked != 0) {
        code = confirm_loss(&skipping);
    }
    if (code != KVCTL_EXIT_OK) {
        return code;
    }
    code = skipping.held.lacked != 0 ? skip_for_good(&skipping) : skip_batch(&skipping);
    if (code != KVCTL_EXIT_OK) {
        return code;
    }
    json_t *json = json_pack("{sb si}", "skipped", true, "batches", (int)skipping.skipped);
    if (skipping.skipped == 1) {
        kvctl_elastic_result(elastic, json, "skipped: the calls of that batch have FAILED");
    } else {
        kvctl_elastic_result(elastic, json, "skipped: the calls of %u batches have FAILED",
                             skipping.skipped);
    }
    return KVCTL_EXIT_OK;
}
