/* SPDX-License-Identifier: Apache-2.0 */
/* procedures: use, drop, list and mode. A node's status tells which files it has. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "client/kvctl/admin/elastic.h"
#include "client/lib/admin/kv_directory.h"
#include "multicast/base/note.h"
#include "multicast/turns/turns_choice.h"
#include "partition/calls/calls_imports.h"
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

/* Return a node's note on a file, or "". */
static const char *note_at(const struct kvctl_elastic *elastic, uint32_t place, const char *prefix,
                           const char *name)
{
    char note[NOTE_BYTES];
    snprintf(note, sizeof note, "%s%.*s", prefix, WIRE_NAME_BYTES_MAX + 1, name);
    return kv_cluster_status_node_note(elastic->status, place, note);
}

static struct file file_at(const struct kvctl_elastic *elastic, uint32_t place, const char *name)
{
    char *text = NULL;
    const uint64_t hash = strtoull(note_at(elastic, place, NOTE_MODULE, name), &text, 10);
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
    return code == KVCTL_EXIT_OK ? kvctl_procedures_print(elastic) : code;
}

/* ---- use, drop ---- */

static enum kvctl_exit change_files(struct kvctl_elastic *elastic, kvctl_edit edit)
{
    const enum kvctl_exit code = change(elastic, edit);
    if (code == KVCTL_EXIT_OK) {
        kvctl_procedures_review_grants(elastic, /* program */ kv_slice_of_text(""));
    }
    return code;
}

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

/* Wait until every node has seen and tested the file as it is now. A node limits its test. */
static enum kvctl_exit await_tests(struct kvctl_elastic *elastic, const char *name)
{
    uint64_t looks[KV_NODES_MAX] = {0};
    enum kvctl_exit code = KVCTL_EXIT_OK;
    for (uint32_t i = 0; i < node_count(elastic); i++) {
        (void)kvctl_elastic_note(elastic, i, NOTE_MODULE_LOOKS, &looks[i], 1);
    }
    for (uint32_t i = 0; i < node_count(elastic) && code == KVCTL_EXIT_OK; i++) {
        code = await_note(elastic, i, NOTE_MODULE_LOOKS, looks[i] + LOOKS_AWAITED);
        while (code == KVCTL_EXIT_OK && i < node_count(elastic) &&
               strcmp(file_at(elastic, i, name).text, NOTE_MODULE_UNTESTED) == 0) {
            code = kvctl_elastic_wait(elastic, "waiting for node %u to test whether %s.so loads",
                                      kv_cluster_status_node(elastic->status, i).node, name);
            kvctl_elastic_ask(elastic);
        }
    }
    return code;
}

/* All nodes have the same file, but one of an earlier release finds less in it. */
static const char *imports_of(const struct kvctl_elastic *elastic, const char *name)
{
    const char *longest = "";
    for (uint32_t i = 0; i < node_count(elastic); i++) {
        const char *names = note_at(elastic, i, NOTE_MODULE_IMPORTS, name);
        longest = strlen(names) > strlen(longest) ? names : longest;
    }
    return longest;
}

/* A version that is in use goes on, whatever it imports. */
static enum kvctl_exit check_imports(const struct kvctl_elastic *elastic, const char *name,
                                     const struct file *file)
{
    const struct wire_procedures *used = &elastic->directory.wanted.procedures;
    const uint32_t at = find_module(used, name);
    const char *names = imports_of(elastic, name);
    char text[CALLS_IMPORTS_REFUSAL_BYTES];
    if ((at == used->module_count || used->modules[at].hash != file->hash) &&
        calls_imports_refuse(names, text)) {
        return kvctl_fail(elastic->options, KVCTL_EXIT_CONDITION,
                          "procedures use: nothing was changed, because %s.so %s", name, text);
    }
    while (calls_imports_next_warning(&names, text)) {
        kvctl_warn(elastic->options, "procedures use: %s.so %s", name, text);
    }
    return KVCTL_EXIT_OK;
}

enum kvctl_exit kvctl_procedures_use(struct kvctl_elastic *elastic)
{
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
    enum kvctl_exit code = await_tests(elastic, elastic->arguments.words[0]);
    if (code != KVCTL_EXIT_OK) {
        return code;
    }
    struct file file;
    code = find_file(elastic, &file);
    if (code != KVCTL_EXIT_OK) {
        return code;
    }
    code = kvctl_programs_check_file(elastic, elastic->arguments.words[0], file.text);
    if (code != KVCTL_EXIT_OK) {
        return code;
    }
    code = check_imports(elastic, elastic->arguments.words[0], &file);
    if (code != KVCTL_EXIT_OK) {
        return code;
    }
    code = kvctl_tags_ensure(elastic);
    return code == KVCTL_EXIT_OK ? change_files(elastic, edit_use) : code;
}

/* Copy the argument of `drop` without this suffix, if it has it. */
static void drop_name(const struct kvctl_elastic *elastic, const char *suffix, char ret[NOTE_BYTES])
{
    snprintf(ret, NOTE_BYTES, "%s", elastic->arguments.words[0]);
    char *dot = strrchr(ret, '.');
    if (dot != NULL && strcmp(dot, suffix) == 0) {
        *dot = '\0';
    }
}

static enum kvctl_exit edit_drop(struct kvctl_elastic *elastic, struct wire_wanted *wanted)
{
    struct wire_procedures *procedures = &wanted->procedures;
    char name[NOTE_BYTES];
    drop_name(elastic, ".so", name);
    const uint32_t at = find_module(procedures, name);
    if (at == procedures->module_count) {
        return kvctl_fail(elastic->options, KVCTL_EXIT_NOT_FOUND,
                          "procedures drop: '%s' is not in use", elastic->arguments.words[0]);
    }
    procedures->modules[at] = procedures->modules[--procedures->module_count];
    return KVCTL_EXIT_OK;
}

enum kvctl_exit kvctl_procedures_drop(struct kvctl_elastic *elastic)
{
    const struct wire_procedures *procedures = &elastic->directory.wanted.procedures;
    const char *word = elastic->arguments.words[0];
    char name[NOTE_BYTES];
    drop_name(elastic, ".lua", name);
    if (!kvctl_programs_include(elastic, name)) {
        return change_files(elastic, edit_drop);
    }
    /* A cluster of an earlier release may have stored this clash. */
    if (find_module(procedures, word) < procedures->module_count) {
        return kvctl_fail(elastic->options, KVCTL_EXIT_CONDITION,
                          "procedures drop: '%s' is both a Lua program and a file of C procedures; "
                          "drop %s.lua or %s.so",
                          word, word, word);
    }
    return kvctl_programs_drop(elastic, name);
}

/* ---- list ---- */

/* Return the ids of the nodes that lack the version in use, as a JSON array. */
static json_t *nodes_lacking(const struct kvctl_elastic *elastic, const struct wire_module *module)
{
    json_t *nodes = json_array();
    for (uint32_t i = 0; i < node_count(elastic); i++) {
        const char *hash = note_at(elastic, i, NOTE_MODULE_MISSING, module->name);
        if (strtoull(hash, NULL, 10) == module->hash) {
            json_array_append_new(nodes,
                                  json_integer(kv_cluster_status_node(elastic->status, i).node));
        }
    }
    return nodes;
}

/* Say why no node's directory has the version in use. */
static const char *explain_absence(const struct kvctl_elastic *elastic, const char *name)
{
    for (uint32_t i = 0; i < node_count(elastic); i++) {
        if (note_at(elastic, i, NOTE_MODULE, name)[0] != '\0') {
            return "(the file has changed since 'kvctl procedures use')";
        }
    }
    return "(the file is no longer in the --procedures directory)";
}

static void add_file(const struct kvctl_elastic *elastic, const struct wire_module *module,
                     struct kvctl_table *table, json_t *files)
{
    const char *names = procedures_of(elastic, module);
    json_t *lacking = nodes_lacking(elastic, module);
    const size_t count = json_array_size(lacking);
    kvctl_table_add(table, "%s", module->name);
    kvctl_table_add(table, "%016" PRIx64, module->hash);
    if (count == 0) {
        kvctl_table_add(table, "%s",
                        names != NULL ? names : explain_absence(elastic, module->name));
    } else {
        kvctl_table_add(table, "%s%s(this version is missing at %zu %s; see 'kvctl status')",
                        names != NULL ? names : "", names != NULL ? " " : "", count,
                        count == 1 ? "node" : "nodes");
    }
    json_array_append_new(files, json_pack("{ss so ss? so}", "name", module->name, "hash",
                                           format_text_json("%016" PRIx64, module->hash),
                                           "procedures", names, "missing_at", lacking));
}

/* Return the name of a node's file that cannot be used, or "" after the last one. */
static const char *unusable_at(const struct kvctl_elastic *elastic, uint32_t place, uint32_t index)
{
    char note[NOTE_NAME_BYTES];
    snprintf(note, sizeof note, NOTE_MODULE_UNUSABLE, index);
    return kv_cluster_status_node_note(elastic->status, place, note);
}

static json_t *unusable_files(const struct kvctl_elastic *elastic)
{
    json_t *files = json_array();
    for (uint32_t i = 0; i < node_count(elastic); i++) {
        const char *name;
        for (uint32_t f = 0; (name = unusable_at(elastic, i, f))[0] != '\0'; f++) {
            json_array_append_new(
                files, json_pack("{so si so}", "name", format_text_json("%s", name), "node",
                                 (int)kv_cluster_status_node(elastic->status, i).node, "error",
                                 format_text_json("%s", file_at(elastic, i, name).text)));
        }
    }
    return files;
}

/* Each file gets one line, from the first node that cannot use it. */
static void warn_of_unusable(const struct kvctl_elastic *elastic)
{
    for (uint32_t i = 0; i < node_count(elastic); i++) {
        const char *name;
        for (uint32_t f = 0; (name = unusable_at(elastic, i, f))[0] != '\0'; f++) {
            uint32_t first = 0;
            while (first < i && note_at(elastic, first, NOTE_MODULE, name)[0] != '0') {
                first++;
            }
            if (first == i) {
                kvctl_warn(elastic->options, "%s.so cannot be used at node %u: %s", name,
                           kv_cluster_status_node(elastic->status, i).node,
                           file_at(elastic, i, name).text);
            }
        }
    }
}

enum kvctl_exit kvctl_procedures_print(const struct kvctl_elastic *elastic)
{
    const struct wire_procedures *procedures = &elastic->directory.wanted.procedures;
    struct kvctl_table table = {.columns = 3};
    json_t *files = json_array();
    json_t *modes = json_array();
    for (const struct wire_module *module = procedures->modules;
         module < procedures->modules + procedures->module_count; module++) {
        add_file(elastic, module, &table, files);
    }
    json_t *programs = kvctl_programs_list(elastic, &table);
    const bool is_empty = table.cell_count == 0;
    for (const struct wire_mode *mode = procedures->modes;
         mode < procedures->modes + procedures->mode_count; mode++) {
        kvctl_table_add(&table, "%s", mode->tag);
        kvctl_table_add(&table, "mode");
        kvctl_table_add(&table, "%s", turns_mode_name(mode->mode));
        json_array_append_new(modes, json_pack("{so ss}", "tag", format_text_json("%s", mode->tag),
                                               "mode", turns_mode_name(mode->mode)));
    }
    json_t *json =
        json_pack("{sb so so so so}", "tags", elastic->directory.homes.tags, "files", files,
                  "modes", modes, "unusable", unusable_files(elastic), "programs", programs);
    if (elastic->options->output == KVCTL_OUTPUT_JSON) {
        kvctl_table_clear(&table);
        kvctl_print_json(stdout, json);
        return KVCTL_EXIT_OK;
    }
    if (is_empty) {
        kvctl_note(elastic->options,
                   "no procedures are in use; create one with 'kvctl procedures new NAME'");
    }
    kvctl_table_print(&table, stdout);
    json_decref(json);
    return KVCTL_EXIT_OK;
}

enum kvctl_exit kvctl_procedures_list(struct kvctl_elastic *elastic)
{
    /* A node that has just started does not know its files yet. */
    for (uint32_t i = 0; i < node_count(elastic); i++) {
        const enum kvctl_exit code = await_note(elastic, i, NOTE_MODULE_LOOKS, 1);
        if (code != KVCTL_EXIT_OK) {
            return code;
        }
    }
    if (elastic->options->output != KVCTL_OUTPUT_JSON) {
        warn_of_unusable(elastic);
    }
    return kvctl_procedures_print(elastic);
}

/* ---- mode ---- */

enum kvctl_exit kvctl_procedures_check_tag(const struct kvctl_elastic *elastic)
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
    const enum kvctl_exit code = kvctl_procedures_check_tag(elastic);
    return code == KVCTL_EXIT_OK ? change(elastic, edit_mode) : code;
}
