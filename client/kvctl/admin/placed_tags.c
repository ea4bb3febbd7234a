/* SPDX-License-Identifier: Apache-2.0 */
/* placed_tags: 'kvctl move --tag' and 'kvctl where --tags'. [docs/internals/protocol/tags.md] */
#include <string.h>
#include <unistd.h>

#include "client/format/operation.h"
#include "client/kvctl/admin/elastic.h"
#include "client/kvctl/admin/weighing.h"
#include "client/kvctl/data/request.h"
#include "client/lib/kv_pages.h"
#include "partition/command/call.h"
#include "partition/kv/kv_parts.h"

/* A split moves about this much in a second, between nodes of one site: the weight of keys, or
 * bytes of values (docs/limits.md). */
#define SPLIT_WEIGHT_PER_S ((double)2400 * 1000)
#define SPLIT_BYTES_PER_S  ((double)20 * 1000 * 1000)

static kv_slice tag_of(const struct kvctl_elastic *elastic)
{
    return kv_slice_of_text(elastic->options->tag);
}

static enum kvctl_exit edit_tag(struct kvctl_elastic *elastic, struct wire_wanted *wanted)
{
    const kv_status status =
        kv_directory_place(elastic->client, wanted, tag_of(elastic), elastic->options->to);
    if (status != KV_OK) {
        return kvctl_fail(elastic->options, format_exit_of(status, /* write */ false), "move: %s",
                          kv_client_error(elastic->client));
    }
    /* Until tags are enabled, the bucket does not have the tag's keys. */
    return elastic->directory.homes.tags ? kvctl_check_room(elastic, wanted) : KVCTL_EXIT_OK;
}

/* This comes before the tags are enabled, because that cannot be undone. */
static enum kvctl_exit check_choice(struct kvctl_elastic *elastic)
{
    struct wire_wanted *trial = kv_alloc(sizeof *trial);
    *trial = elastic->directory.wanted;
    const enum kvctl_exit code = edit_tag(elastic, trial);
    kv_free(trial);
    return code;
}

static enum kvctl_exit enable_tags(struct kvctl_elastic *elastic)
{
    static const char *const effect =
        "this enables hash tags, which cannot be undone: all keys that begin with the same {tag} "
        "then stay in one partition, and cannot be moved singly";
    const struct kvctl_options *options = elastic->options;
    if (!elastic->directory.homes.tags && !kvctl_given(options, KVCTL_OPTION_YES)) {
        if (isatty(STDIN_FILENO) != 1) {
            return kvctl_fail(options, KVCTL_EXIT_CONDITION, "move: %s; add --yes to agree",
                              effect);
        }
        (void)fprintf(stderr, "kvctl: move: %s.\n", effect);
        const enum kvctl_exit code = kvctl_elastic_confirm(elastic);
        if (code != KVCTL_EXIT_OK) {
            return code;
        }
    }
    return kvctl_tags_ensure(elastic);
}

/* [splits.md, SP10] The sizes of a tag's keys are estimated from its first page. The move does not
 * depend on this, so a failure is ignored. */
static void warn_of_split(const struct kvctl_elastic *elastic)
{
    uint8_t room[KV_KEY_BYTES_MAX];
    const struct wire_range range = wire_range_of_prefix(tag_of(elastic), room);
    kv_op op = {KV_OP_SCAN, .number = KV_SCAN_LOOSE,
                .from = kv_bytes_of(range.from.data, range.from.size),
                .to = kv_bytes_of(range.to.data, range.to.size)};
    kv_result *page = NULL;
    kv_result *count = NULL;
    double weight = 0;
    double bytes = 0;
    (void)kv_execute(elastic->client, &op, &page);
    op.code = KV_OP_COUNT;
    if (kv_result_more(page) && kv_execute(elastic->client, &op, &count) == KV_OK) {
        const double scale = (double)kv_result_number(count) / kv_result_count(page);
        for (uint32_t i = 0; i < kv_result_count(page); i++) {
            weight += scale * (double)(kv_result_key(page, i).size + KV_PART_KEY_BYTES);
            bytes += scale * (double)kv_result_value(page, i).size;
        }
    }
    if (weight > KV_TAG_BYTES || bytes > KV_WHOLE_VALUE_BYTES) {
        kvctl_warn(elastic->options,
                   "move: the tag has %lld keys, and so moves in parts; its procedure calls wait "
                   "until the last part has arrived, for roughly %.0f s, or longer between sites",
                   (long long)kv_result_number(count),
                   1 + weight / SPLIT_WEIGHT_PER_S + bytes / SPLIT_BYTES_PER_S);
    }
    kv_result_free(page);
    kv_result_free(count);
}

static const char *verdict_of(const struct kvctl_elastic *elastic, uint32_t from, bool is_dry)
{
    const struct wire_placed_tags *placed = &elastic->directory.wanted.placed;
    if (elastic->options->to == 0) {
        for (uint32_t i = 0; i < placed->count; i++) {
            if (kv_slice_equal(wire_placed_slice(&placed->of[i]), tag_of(elastic))) {
                return is_dry ? "would no longer be placed" : "no longer placed";
            }
        }
        return "not placed";
    }
    if (from == elastic->options->to) {
        return "already there";
    }
    return is_dry ? "would move" : "moved";
}

static void print_move(const struct kvctl_options *options, const char *verdict, uint32_t from,
                       uint32_t to)
{
    const kv_bytes tag = kv_bytes_of(options->tag, strlen(options->tag));
    if (options->output == KVCTL_OUTPUT_JSON) {
        kvctl_print_json(stdout, json_pack("{ss ss so ss si si sb}", "op", "move", "status", "ok",
                                           "tag", format_bytes_json(options->encoding, tag),
                                           "result", verdict, "from", from, "partition", to,
                                           "dry_run", kvctl_given(options, KVCTL_OPTION_DRY_RUN)));
        return;
    }
    kvctl_print_bytes(options, tag);
    if (from == 0) {
        printf("\t%s\t-\t%u\n", verdict, to);
    } else {
        printf("\t%s\t%u\t%u\n", verdict, from, to);
    }
}

enum kvctl_exit kvctl_move_tag(struct kvctl_elastic *elastic)
{
    const struct kvctl_options *options = elastic->options;
    const struct wire_directory *directory = &elastic->directory;
    const bool is_dry = kvctl_given(options, KVCTL_OPTION_DRY_RUN);
    const uint32_t bucket = wire_bucket_of(tag_of(elastic));
    /* Without tags, the keys are in all partitions. */
    const uint32_t from = directory->homes.tags ? directory->homes.of[bucket] : 0;
    const char *verdict = verdict_of(elastic, from, is_dry);
    if (options->encoding != KVCTL_ENCODING_UTF8) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "move: --tag takes text; leave out --encoding");
    }
    enum kvctl_exit code = check_choice(elastic);
    if (code == KVCTL_EXIT_OK && options->to != 0 && from != options->to &&
        directory->wanted.splits == WIRE_SPLITS_ON &&
        directory->wanted.procedures.module_count > 0) {
        warn_of_split(elastic);
    }
    if (code == KVCTL_EXIT_OK && !is_dry && options->to != 0) {
        code = enable_tags(elastic);
    }
    if (code == KVCTL_EXIT_OK && !is_dry) {
        if (from == 0) { /* Enabling the tags has changed the partitions' sizes. */
            kvctl_elastic_ask(elastic);
        }
        code = kvctl_elastic_change(elastic, edit_tag);
    }
    if (code == KVCTL_EXIT_OK && !is_dry && options->to != 0) {
        code = kvctl_watch_bucket(elastic, bucket);
    }
    if (code == KVCTL_EXIT_OK && options->to == 0 &&
        directory->homes.of[bucket] != directory->wanted.homes.of[bucket]) {
        kvctl_note(options, "note: the tag is still moving; to keep it where it is, give --to %u",
                   directory->homes.of[bucket]);
    }
    if (code == KVCTL_EXIT_OK) {
        print_move(options, verdict, from,
                   options->to != 0 ? options->to : directory->wanted.homes.of[bucket]);
    }
    return code;
}

enum kvctl_exit kvctl_where_tags(struct kvctl_elastic *elastic)
{
    const struct kvctl_options *options = elastic->options;
    const struct wire_placed_tags *placed = &elastic->directory.wanted.placed;
    struct kvctl_table table = {.columns = 3};
    json_t *rows = json_array();
    kvctl_table_add(&table, "TAG");
    kvctl_table_add(&table, "PARTITION");
    kvctl_table_add(&table, "STATE");
    for (const struct wire_placed_tag *tag = placed->of; tag < placed->of + placed->count; tag++) {
        const kv_bytes name = kv_bytes_of(tag->bytes, tag->size);
        const bool is_moving = elastic->directory.homes.of[tag->bucket] != tag->partition;
        json_array_append_new(rows, json_pack("{so si sb}", "tag",
                                              format_bytes_json(options->encoding, name),
                                              "partition", tag->partition, "moving", is_moving));
        kvctl_table_add_bytes(&table, options, name);
        kvctl_table_add(&table, "%u", tag->partition);
        kvctl_table_add(&table, "%s", is_moving ? "moving" : "placed");
        if (options->output == KVCTL_OUTPUT_PLAIN) {
            kvctl_print_bytes(options, name);
            printf("\t%u%s\n", tag->partition, is_moving ? "\tmoving" : "");
        }
    }
    if (options->output == KVCTL_OUTPUT_JSON) {
        kvctl_print_json(stdout,
                         json_pack("{ss ss sO}", "op", "where", "status", "ok", "tags", rows));
    } else if (options->output == KVCTL_OUTPUT_TABLE) {
        kvctl_table_print(&table, stdout);
    }
    kvctl_table_clear(&table);
    json_decref(rows);
    return KVCTL_EXIT_OK;
}
