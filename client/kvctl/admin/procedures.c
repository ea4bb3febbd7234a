/* SPDX-License-Identifier: Apache-2.0 */
/* procedures: use, drop, list, mode and skip. What files a node has, and what it has set aside, it
 * tells in its status. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "client/kvctl/admin/elastic.h"
#include "client/lib/admin/kv_directory.h"
#include "multicast/base/note.h"
#include "multicast/turns/turns_choice.h"
#include "partition/command/call.h"

#define NOTE_BYTES (WIRE_NAME_BYTES_MAX + 32)
/* A node may look at its directory while it is asked: the look behind that one has seen what was
 * there before this command. */
#define LOOKS_AWAITED 2

/* One node's version of a named file of procedures. */
struct file {
    uint64_t hash;    /* 0: the node has no usable file */
    const char *text; /* the file's procedures, or the error */
};

static uint32_t node_count(const struct kvctl_elastic *elastic)
{
    return elastic->status == NULL ? 0 : kv_cluster_status_nodes(elastic->status);
}

static struct file file_at(const struct kvctl_elastic *elastic, uint32_t place, const char *name)
{
    char note[NOTE_BYTES];
    char *text = NULL;
    snprintf(note, sizeof note, NOTE_MODULE "%.*s", WIRE_NAME_BYTES_MAX + 1, name);
    const uint64_t hash =
        strtoull(kv_cluster_status_node_note(elastic->status, place, note), &text, 10);
    const char *limit = kv_cluster_status_node_note(elastic->status, place, NOTE_MODULE_LIMIT);
    return (struct file){hash, text[0] != '\0'    ? text + 1
                               : limit[0] != '\0' ? limit
                               : kv_cluster_status_node(elastic->status, place).reachable
                                   ? "the file is not in its --procedures directory"
                                   : "the node does not answer"};
}

static const char *procedures_of(const struct kvctl_elastic *elastic,
                                 const struct wire_module *module)
{
    for (uint32_t i = 0; i < node_count(elastic); i++) {
        if (file_at(elastic, i, module->name).hash == module->hash) {
            return file_at(elastic, i, module->name).text;
        }
    }
    return NULL;
}

const char *kvctl_procedures_lacked(const struct kvctl_elastic *elastic, kv_node_id node)
{
    const struct wire_procedures *procedures = &elastic->directory.wanted.procedures;
    for (uint32_t i = 0; i < node_count(elastic) && kvctl_elastic_is_up(elastic, node); i++) {
        for (uint32_t m = 0; m < procedures->module_count &&
                             kv_cluster_status_node(elastic->status, i).node == node.value;
             m++) {
            if (file_at(elastic, i, procedures->modules[m].name).hash !=
                procedures->modules[m].hash) {
                return procedures->modules[m].name;
            }
        }
    }
    return NULL;
}

/* Until the node, if it has the note, has come to this number. */
static enum kvctl_exit await_note(struct kvctl_elastic *elastic, uint32_t place, const char *name,
                                  uint64_t wanted)
{
    enum kvctl_exit code = KVCTL_EXIT_OK;
    uint64_t told = 0;
    for (uint64_t before = 0; code == KVCTL_EXIT_OK &&
                              kvctl_elastic_note(elastic, place, name, &told, 1) && told < wanted &&
                              told >= before;) {
        before = told; /* less: it has started anew */
        code = kvctl_elastic_wait(elastic, "waiting for node %u",
                                  kv_cluster_status_node(elastic->status, place).node);
        kvctl_elastic_ask(elastic);
    }
    return code;
}

/* Leaders go by their own copies, so the next call finds the change only when all have it. */
static enum kvctl_exit change(struct kvctl_elastic *elastic, kvctl_edit edit)
{
    enum kvctl_exit code = kvctl_elastic_change(elastic, edit);
    kvctl_elastic_ask(elastic);
    for (uint32_t i = 0; i < node_count(elastic) && code == KVCTL_EXIT_OK; i++) {
        code = await_note(elastic, i, NOTE_DIRECTORY, elastic->directory.wanted.version);
    }
    return code == KVCTL_EXIT_OK ? kvctl_procedures_list(elastic) : code;
}

/* ---- use, drop ---- */

static uint32_t find_module(const struct wire_procedures *procedures, const char *name)
{
    uint32_t at = 0;
    while (at < procedures->module_count && strcmp(procedures->modules[at].name, name) != 0) {
        at++;
    }
    return at;
}

/* The first word that both texts have; empty: none. */
static kv_slice common_word(const char *words, const char *others)
{
    for (size_t size; (size = strcspn(words, " ")) > 0; words += size + (words[size] == ' ')) {
        for (const char *at = others; at != NULL; at = strchr(at, ' ')) {
            at += *at == ' ';
            if (strcspn(at, " ") == size && strncmp(at, words, size) == 0) {
                return kv_slice_of(words, size);
            }
        }
    }
    return (kv_slice){0};
}

static enum kvctl_exit find_file(const struct kvctl_elastic *elastic, struct file *ret)
{
    const char *name = elastic->arguments.words[0];
    *ret = (struct file){0, ""};
    for (uint32_t i = 0; i < node_count(elastic); i++) {
        const struct file file = file_at(elastic, i, name);
        if (file.hash == 0 || (i > 0 && file.hash != ret->hash)) {
            return kvctl_fail(elastic->options, KVCTL_EXIT_CONDITION,
                              "procedures use: every node needs the same %s.so; at node %u: %s",
                              name, kv_cluster_status_node(elastic->status, i).node,
                              file.hash == 0 ? file.text
                                             : "the file differs from the other nodes' copy");
        }
        *ret = file;
    }
    return ret->hash != 0 ? KVCTL_EXIT_OK
                          : kvctl_fail(elastic->options, KVCTL_EXIT_UNAVAILABLE,
                                       "procedures use: no node reported its procedure files");
}

static enum kvctl_exit edit_use(struct kvctl_elastic *elastic, struct wire_wanted *wanted)
{
    struct wire_procedures *procedures = &wanted->procedures;
    const uint32_t at = find_module(procedures, elastic->arguments.words[0]);
    struct file file;
    const enum kvctl_exit code = find_file(elastic, &file);
    for (uint32_t m = 0; m < procedures->module_count; m++) {
        const kv_slice twice = common_word(
            file.text, m == at ? NULL : procedures_of(elastic, &procedures->modules[m]));
        if (twice.size > 0) {
            return kvctl_fail(
                elastic->options, KVCTL_EXIT_CONDITION,
                "procedures use: %s.so also defines a procedure '%.*s'; rename one, or drop "
                "that file",
                procedures->modules[m].name, (int)twice.size, (const char *)twice.data);
        }
    }
    if (at == WIRE_MODULES_MAX) {
        return kvctl_fail(elastic->options, KVCTL_EXIT_LIMIT,
                          "procedures use: at most %d files can be in use; drop one",
                          WIRE_MODULES_MAX);
    }
    procedures->module_count += at == procedures->module_count;
    procedures->modules[at].hash = file.hash;
    snprintf(procedures->modules[at].name, sizeof procedures->modules[at].name, "%s",
             elastic->arguments.words[0]);
    return code;
}

enum kvctl_exit kvctl_procedures_use(struct kvctl_elastic *elastic)
{
    uint64_t looks[KV_NODES_MAX] = {0};
    enum kvctl_exit code = KVCTL_EXIT_OK;
    if (strlen(elastic->arguments.words[0]) > WIRE_NAME_BYTES_MAX ||
        strchr(elastic->arguments.words[0], '=') != NULL) {
        return kvctl_fail(elastic->options, KVCTL_EXIT_CONDITION,
                          "procedures use: a file name can have at most %d bytes before .so, and "
                          "no '='; rename it",
                          WIRE_NAME_BYTES_MAX);
    }
    if (strpbrk(elastic->arguments.words[0], "./") != NULL) {
        return kvctl_fail(elastic->options, KVCTL_EXIT_USAGE,
                          "procedures use: give only the name, such as 'bank' for bank.so in "
                          "each node's --procedures directory");
    }
    for (uint32_t i = 0; i < node_count(elastic); i++) {
        (void)kvctl_elastic_note(elastic, i, NOTE_MODULE_LOOKS, &looks[i], 1);
    }
    for (uint32_t i = 0; i < node_count(elastic) && code == KVCTL_EXIT_OK; i++) {
        code = await_note(elastic, i, NOTE_MODULE_LOOKS, looks[i] + LOOKS_AWAITED);
    }
    code = code == KVCTL_EXIT_OK ? find_file(elastic, &(struct file){0}) : code;
    code = code == KVCTL_EXIT_OK ? kvctl_tags_ensure(elastic) : code;
    return code == KVCTL_EXIT_OK ? change(elastic, edit_use) : code;
}

static enum kvctl_exit edit_drop(struct kvctl_elastic *elastic, struct wire_wanted *wanted)
{
    struct wire_procedures *procedures = &wanted->procedures;
    const uint32_t at = find_module(procedures, elastic->arguments.words[0]);
    if (at == procedures->module_count) {
        return kvctl_fail(elastic->options, KVCTL_EXIT_NOT_FOUND,
                          "procedures drop: '%s' is not in use", elastic->arguments.words[0]);
    }
    procedures->modules[at] = procedures->modules[--procedures->module_count];
    return KVCTL_EXIT_OK;
}

enum kvctl_exit kvctl_procedures_drop(struct kvctl_elastic *elastic)
{
    return change(elastic, edit_drop);
}

/* ---- list ---- */

enum kvctl_exit kvctl_procedures_list(struct kvctl_elastic *elastic)
{
    const struct wire_procedures *procedures = &elastic->directory.wanted.procedures;
    struct kvctl_table table = {.columns = 3};
    json_t *files = json_array();
    json_t *modes = json_array();
    for (const struct wire_module *module = procedures->modules;
         module < procedures->modules + procedures->module_count; module++) {
        const char *names = procedures_of(elastic, module);
        kvctl_table_add(&table, "%s", module->name);
        kvctl_table_add(&table, "%016" PRIx64, module->hash);
        kvctl_table_add(&table, "%s",
                        names != NULL ? names
                                      : "(the file has changed since 'kvctl procedures use')");
        json_array_append_new(files, json_pack("{ss so ss?}", "name", module->name, "hash",
                                               format_text_json("%016" PRIx64, module->hash),
                                               "procedures", names));
    }
    for (const struct wire_mode *mode = procedures->modes;
         mode < procedures->modes + procedures->mode_count; mode++) {
        kvctl_table_add(&table, "%s", mode->tag);
        kvctl_table_add(&table, "mode");
        kvctl_table_add(&table, "%s", turns_mode_name(mode->mode));
        json_array_append_new(modes, json_pack("{so ss}", "tag", format_text_json("%s", mode->tag),
                                               "mode", turns_mode_name(mode->mode)));
    }
    json_t *json = json_pack("{sb so so}", "tags", elastic->directory.homes.tags, "files", files,
                             "modes", modes);
    if (elastic->options->output == KVCTL_OUTPUT_JSON) {
        kvctl_table_clear(&table);
        kvctl_print_json(stdout, json);
        return KVCTL_EXIT_OK;
    }
    if (procedures->module_count == 0) {
        kvctl_note(elastic->options,
                   "no procedures are in use; create one with 'kvctl procedures new NAME'");
    }
    kvctl_table_print(&table, stdout);
    json_decref(json);
    return KVCTL_EXIT_OK;
}

/* ---- mode, skip ---- */

static enum kvctl_exit check_tag(const struct kvctl_elastic *elastic)
{
    if (!wire_is_tag(kv_slice_of_text(elastic->arguments.words[0]))) {
        return kvctl_fail(elastic->options, KVCTL_EXIT_USAGE,
                          "%s: a hash tag must be a word in braces, such as '{bank}', of at most "
                          "%d bytes",
                          elastic->command->name, WIRE_TAG_BYTES_MAX);
    }
    return elastic->directory.homes.tags
               ? KVCTL_EXIT_OK
               : kvctl_fail(elastic->options, KVCTL_EXIT_CONDITION,
                            "%s: run 'kvctl procedures use' first", elastic->command->name);
}

static enum kvctl_exit edit_mode(struct kvctl_elastic *elastic, struct wire_wanted *wanted)
{
    struct wire_procedures *procedures = &wanted->procedures;
    struct wire_mode set = {.mode = TURNS_ORDER};
    snprintf(set.tag, sizeof set.tag, "%s", elastic->arguments.words[0]);
    kv_text_tame(set.tag);
    for (uint32_t i = 0; i < procedures->mode_count; i++) {
        if (strcmp(procedures->modes[i].tag, set.tag) == 0) {
            procedures->modes[i] = procedures->modes[--procedures->mode_count];
        }
    }
    while (set.mode < TURNS_VERIFY &&
           strcasecmp(turns_mode_name(set.mode), elastic->arguments.words[1]) != 0) {
        set.mode++;
    }
    if (strcasecmp(elastic->arguments.words[1], "auto") == 0) {
        return KVCTL_EXIT_OK;
    }
    if (strcasecmp(turns_mode_name(set.mode), elastic->arguments.words[1]) != 0 ||
        strcmp(set.tag, elastic->arguments.words[0]) != 0) {
        return kvctl_fail(
            elastic->options, KVCTL_EXIT_USAGE,
            "procedures mode: give a printable tag, then auto, order, declared, turns or verify");
    }
    if (procedures->mode_count == WIRE_MODES_MAX) {
        return kvctl_fail(elastic->options, KVCTL_EXIT_LIMIT,
                          "procedures mode: at most %d tags can have a mode other than auto",
                          WIRE_MODES_MAX);
    }
    procedures->modes[procedures->mode_count++] = set;
    return KVCTL_EXIT_OK;
}

enum kvctl_exit kvctl_procedures_mode(struct kvctl_elastic *elastic)
{
    const enum kvctl_exit code = check_tag(elastic);
    return code == KVCTL_EXIT_OK ? change(elastic, edit_mode) : code;
}

/* Return the timestamp of the batch that a node has quarantined; its clock is 0 if there is none.
 * Only a borrowing call can have another group's timestamp, so older nodes name no group. */
static kv_timestamp aside_at(const struct kvctl_elastic *elastic, kv_node_id node, kv_slice tag,
                             kv_group_id home)
{
    char note[NOTE_BYTES];
    uint64_t numbers[2] = {0};
    bool has_group = false;
    snprintf(note, sizeof note, NOTE_ASIDE, (uint64_t)XXH3_64bits(tag.data, tag.size));
    for (uint32_t i = 0; i < node_count(elastic); i++) {
        if (kv_cluster_status_node(elastic->status, i).node == node.value) {
            has_group = kvctl_elastic_note(elastic, i, note, numbers, 2);
        }
    }
    const kv_group_id group = {(uint16_t)(numbers[1] % KV_GROUPS_MAX)};
    return (kv_timestamp){{numbers[0]}, has_group ? group : home};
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

/* [Q8] A member that has not set it aside may have answered its calls. */
enum kvctl_exit kvctl_procedures_skip(struct kvctl_elastic *elastic)
{
    const kv_slice tag = kv_slice_of_text(elastic->arguments.words[0]);
    const kv_group_id home = home_of_tag(elastic, tag);
    const struct wire_config *members = &elastic->directory.members[home.value].config;
    const kv_timestamp batch = aside_at(elastic, members->members[0].node, tag, home);
    enum kvctl_exit code = check_tag(elastic);
    for (uint32_t i = 0; (i == 0 || i < members->count) && code == KVCTL_EXIT_OK; i++) {
        const kv_timestamp found = aside_at(elastic, members->members[i].node, tag, home);
        if (batch.clock.value == 0 || kv_timestamp_compare(found, batch) != 0) {
            code = kvctl_fail(elastic->options, KVCTL_EXIT_CONDITION,
                              "procedures skip: all replicas of partition %u must be running and "
                              "have quarantined the same batch of this tag; node %u has not",
                              (unsigned)home.value, (unsigned)members->members[i].node.value);
        }
    }
    const kv_status status =
        code == KVCTL_EXIT_OK ? kv_directory_skip(elastic->client, home, tag, batch) : KV_OK;
    if (status != KV_OK) {
        return kvctl_fail_status(elastic->options, elastic->client, status, elastic->command->name);
    }
    if (code == KVCTL_EXIT_OK) {
        kvctl_elastic_result(elastic, json_pack("{sb}", "skipped", true),
                             "skipped: the calls of that batch have FAILED");
    }
    return code;
}
