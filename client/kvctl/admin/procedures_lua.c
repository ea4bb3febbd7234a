/* SPDX-License-Identifier: Apache-2.0 */
/* procedures_lua: load and show, and the part of use, drop and list that concerns Lua programs. */
#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "client/format/json.h"
#include "client/kvctl/admin/elastic.h"
#include "client/kvctl/data/request.h"
#include "client/lib/admin/kv_program_table.h"

#define SUFFIX ".lua"

static kv_slice without_suffix(const char *name)
{
    const char *dot = strrchr(name, '.');
    const bool has_it = dot != NULL && strcmp(dot, SUFFIX) == 0;
    return kv_slice_of(name, has_it ? (size_t)(dot - name) : strlen(name));
}

static enum kvctl_exit fail(const struct kvctl_elastic *elastic, kv_status status)
{
    const char *error = kv_client_error(elastic->client);
    const char *command = elastic->command->name;
    if (status == KV_INVALID || status == KV_EXISTS) {
        return kvctl_fail(elastic->options, KVCTL_EXIT_CONDITION, "%s: %s", command, error);
    }
    if (status == KV_TOO_LARGE) {
        return kvctl_fail(elastic->options, KVCTL_EXIT_LIMIT, "%s: %s", command, error);
    }
    if (status == KV_NOT_FOUND) {
        return kvctl_fail(elastic->options, KVCTL_EXIT_NOT_FOUND, "%s: %s", command, error);
    }
    return kvctl_fail_status(elastic->options, elastic->client, status, command);
}

/* ---- load, drop ---- */

static void warn_of_node(void *context, uint32_t node)
{
    const struct kvctl_elastic *elastic = context;
    kvctl_warn(elastic->options,
               "%s: node %u has not confirmed the change; it may run the old version until it "
               "has heard from the others and its disk has room",
               elastic->command->name, node);
}

struct review {
    const struct kvctl_elastic *elastic;
    kv_slice program;
};

static void warn_of_grant(void *context, const char *user, const char *grant,
                          const char *procedures)
{
    const struct review *review = context;
    const kv_slice program = wire_program_of(kv_slice_of_text(grant));
    const bool is_concerned = kv_slice_equal(program, review->program);
    if (is_concerned && procedures != NULL && procedures[0] == '\0') {
        kvctl_warn(review->elastic->options,
                   "%s: the grant '%s' of the user %s opens no procedure now; bring that procedure "
                   "back, or change the grant with 'kvctl user add'",
                   review->elastic->command->name, grant, user);
    }
}

void kvctl_procedures_review_grants(const struct kvctl_elastic *elastic, kv_slice program)
{
    /* After a failure, only the warnings are missing, and the doctor gives them too. */
    (void)kv_grant_list(elastic->client, /* name */ NULL, warn_of_grant,
                        &(struct review){elastic, program});
}

static enum kvctl_exit change(struct kvctl_elastic *elastic, struct wire_program program)
{
    uint64_t version = 0;
    const kv_status status = kv_program_store(elastic->client, program, &version);
    if (status != KV_OK) {
        return fail(elastic, status);
    }
    kv_programs_await(elastic->client, version, warn_of_node, elastic);
    kvctl_procedures_review_grants(elastic, program.name);
    kvctl_elastic_ask(elastic);
    return kvctl_procedures_print(elastic);
}

static enum kvctl_exit find_name(const struct kvctl_elastic *elastic, kv_slice *ret)
{
    const char *path = elastic->arguments.words[0];
    const char *slash = strrchr(path, '/');
    const bool is_given = kvctl_given(elastic->options, KVCTL_OPTION_NAME);
    const kv_slice name = is_given ? kv_slice_of_text(elastic->options->name)
                                   : without_suffix(slash == NULL ? path : slash + 1);
    if (!wire_program_is_name(name) || (!is_given && strcmp(path, "-") == 0)) {
        return kvctl_fail(elastic->options, KVCTL_EXIT_USAGE,
                          "procedures load: '%.*s' cannot be a program's name; give one of 1 to %d "
                          "letters, digits, '_' or '-' with --name",
                          (int)name.size, (const char *)name.data, WIRE_PROGRAM_NAME_BYTES_MAX);
    }
    *ret = name;
    return KVCTL_EXIT_OK;
}

/* One byte more than the limit is enough for its refusal. */
static enum kvctl_exit read_source(const struct kvctl_elastic *elastic, struct kv_buffer *ret)
{
    const char *path = elastic->arguments.words[0];
    FILE *file = strcmp(path, "-") == 0 ? stdin : fopen(path, "rbe");
    int error = file == NULL ? errno : 0;
    while (error == 0 && !feof(file) && ret->size <= WIRE_PROGRAMS_BYTES_MAX) {
        char piece[BUFSIZ];
        const size_t size = fread(piece, 1, sizeof piece, file);
        error = ferror(file) ? errno : 0;
        kv_buffer_append(ret, piece, size);
    }
    if (file != NULL && file != stdin) {
        (void)fclose(file);
    }
    if (error != 0) {
        return kvctl_fail(elastic->options, KVCTL_EXIT_FAILURE,
                          "procedures load: cannot read %s: %s", path, strerror(error));
    }
    return KVCTL_EXIT_OK;
}

/* A faulty file changes nothing, so it does not enable hash tags either. */
static enum kvctl_exit load(struct kvctl_elastic *elastic, struct wire_program program)
{
    const kv_status status = kv_program_check(elastic->client, program);
    if (status != KV_OK) {
        return fail(elastic, status);
    }
    const enum kvctl_exit code = kvctl_tags_ensure(elastic);
    return code == KVCTL_EXIT_OK ? change(elastic, program) : code;
}

enum kvctl_exit kvctl_procedures_load(struct kvctl_elastic *elastic)
{
    struct kv_buffer source = {0};
    kv_slice name = {0};
    enum kvctl_exit code = find_name(elastic, &name);
    if (code == KVCTL_EXIT_OK) {
        code = read_source(elastic, &source);
    }
    if (code == KVCTL_EXIT_OK) {
        code = load(elastic, (struct wire_program){name, kv_buffer_slice(&source)});
    }
    kv_buffer_close(&source);
    return code;
}

bool kvctl_programs_include(const struct kvctl_elastic *elastic, const char *name)
{
    struct kv_program_summaries programs;
    kv_programs_reported(elastic->status, &programs);
    return kv_programs_include(&programs, kv_slice_of_text(name));
}

enum kvctl_exit kvctl_programs_drop(struct kvctl_elastic *elastic, const char *name)
{
    return change(elastic, (struct wire_program){.name = kv_slice_of_text(name)});
}

enum kvctl_exit kvctl_programs_check_file(const struct kvctl_elastic *elastic, const char *name,
                                          const char *procedures)
{
    struct kv_program_summaries programs;
    kv_programs_reported(elastic->status, &programs);
    if (kv_programs_include(&programs, kv_slice_of_text(name))) {
        return kvctl_fail(elastic->options, KVCTL_EXIT_CONDITION,
                          "procedures use: a Lua program has the name '%s'; rename the file, or "
                          "drop that program",
                          name);
    }
    for (uint32_t i = 0; i < programs.count; i++) {
        const kv_slice clash = kv_program_clash(kv_slice_of_text(programs.of[i].name), procedures);
        if (clash.size > 0) {
            return kvctl_fail(elastic->options, KVCTL_EXIT_CONDITION,
                              "procedures use: the Lua program '%s' would hide the procedure "
                              "'%.*s'; rename it, or drop that program",
                              programs.of[i].name, (int)clash.size, (const char *)clash.data);
        }
    }
    return KVCTL_EXIT_OK;
}

/* ---- show, list ---- */

static void print_source(void *context, const char *name, kv_bytes source, uint64_t hash)
{
    const struct kvctl_elastic *elastic = context;
    if (elastic->options->output != KVCTL_OUTPUT_JSON) {
        kvctl_print_bytes(elastic->options, source);
        return;
    }
    kvctl_print_json(stdout, json_pack("{ss so so}", "name", name, "hash",
                                       format_text_json("%016" PRIx64, hash), "source",
                                       format_bytes_json(elastic->options->encoding, source)));
}

enum kvctl_exit kvctl_procedures_show(struct kvctl_elastic *elastic)
{
    char name[WIRE_PROGRAM_NAME_BYTES_MAX + 2]; /* A name that is cut off stays too long. */
    const kv_slice given = without_suffix(elastic->arguments.words[0]);
    snprintf(name, sizeof name, "%.*s", (int)given.size, (const char *)given.data);
    const kv_status status = kv_program_get(elastic->client, name, print_source, elastic);
    return status == KV_OK ? KVCTL_EXIT_OK : fail(elastic, status);
}

/* Only compiling a program tells its procedures, and only an admin may have that done. */
static bool find_procedures(const struct kvctl_elastic *elastic,
                            const struct wire_programs *sources,
                            const struct kv_program_summary *summary,
                            char ret[KV_PROGRAM_NAMES_BYTES])
{
    const struct wire_program *program =
        wire_programs_find(sources, kv_slice_of_text(summary->name));
    return program != NULL && wire_program_hash(program->source) == summary->hash &&
           kv_program_compile(elastic->client, elastic->status, *program, ret) == KV_OK;
}

json_t *kvctl_programs_list(const struct kvctl_elastic *elastic, struct kvctl_table *table)
{
    struct kv_program_summaries programs;
    struct wire_programs sources = {0};
    json_t *list = json_array();
    kv_programs_reported(elastic->status, &programs);
    if (programs.count > 0) {
        /* After a failure, the list only lacks the procedures. */
        (void)kv_programs_fetch(elastic->client, &sources);
    }
    for (uint32_t i = 0; i < programs.count; i++) {
        const struct kv_program_summary *program = &programs.of[i];
        char procedures[KV_PROGRAM_NAMES_BYTES];
        const bool is_known = find_procedures(elastic, &sources, program, procedures);
        kvctl_table_add(table, "%s", program->name);
        kvctl_table_add(table, "%016" PRIx64, program->hash);
        kvctl_table_add(table, "%s", is_known ? procedures : "(a Lua program)");
        json_array_append_new(
            list, json_pack("{ss so sI so}", "name", program->name, "hash",
                            format_text_json("%016" PRIx64, program->hash), "bytes",
                            (json_int_t)program->bytes, "procedures",
                            is_known ? format_text_json("%s", procedures) : json_null()));
    }
    wire_programs_close(&sources);
    return list;
}
