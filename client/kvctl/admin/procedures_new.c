/* SPDX-License-Identifier: Apache-2.0 */
/* procedures_new: a first file of procedures, and the header or the annotations beside it, so that
 * nothing has to be installed. */
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>

#include "client/kvctl/admin/admin_commands.h"
#include "client/kvctl/local/cluster.h"
#include "client/kvctl/admin/elastic.h"
#include "multicast/wire/programs.h"

static const char header[] = {
#embed "../../../partition/calls/kv_procedure.h"
    , 0};

static const char lua_sample[] = {
#embed "../../../partition/calls/lua/sample.lua"
    , 0};
static const char lua_annotations[] = {
#embed "../../../partition/calls/lua/kv.meta.lua"
    , 0};

#define ANNOTATIONS_NAME "kv.meta.lua"

#define HEADER_NAME      "kv_procedure.h"
/* An existing header is never overwritten. If it lacks this function, which the example needs, the
 * current one is written under another name. */
#define NEWEST_FUNCTION   "kv_call_sum"
#define HEADER_NAME_NEWER "kv_procedure-" KVCTL_VERSION ".h"
#define HEADER_BYTES_MAX  ((size_t)1024 * 1024)

#define EXAMPLE                                                                                    \
    "/* What a procedure can do, and what it may not: kv_procedure.h. */\n"                        \
    "#include \"%s\"\n"                                                                            \
    "\n"                                                                                           \
    "/* Adds the argument to the row \"sum\", which never goes below 0. */\n"                      \
    "static void add(kv_call *call)\n"                                                             \
    "{\n"                                                                                          \
    "    const int64_t before = kv_call_number(call, kv_call_get(call, \"sum\"));\n"               \
    "    const int64_t amount = kv_call_number(call, kv_call_argument(call));\n"                   \
    "    const int64_t sum = kv_call_sum(call, before, amount);\n"                                 \
    "    if (sum < 0) {\n"                                                                         \
    "        kv_call_refuse(call, \"the sum would be out of range\");\n"                           \
    "    }\n"                                                                                      \
    "    kv_call_put(call, \"sum\", kv_call_decimal(call, sum));\n"                                \
    "    kv_call_answer(call, kv_call_decimal(call, sum));\n"                                      \
    "}\n"                                                                                          \
    "\n"                                                                                           \
    "KV_PROCEDURES({\"%s\", add});\n"

/* EXISTS: nothing is overwritten. */
static enum status write_new(const char *path, const char *text, struct file_error *error)
{
    int handle = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, DEFFILEMODE);
    if (handle < 0) {
        const int code = errno;
        return file_fail(error, code == EEXIST ? STATUS_EXISTS : STATUS_IO, "%s: %s", path,
                         file_explain(path, code).text);
    }
    enum status status = file_write_all(NULL, handle, path, text, strlen(text), 0, error);
    status = status == STATUS_OK ? file_persist(handle, path, error) : status;
    status = file_close_written(NULL, &handle, path, status, error);
    if (status != STATUS_OK) {
        (void)file_unlink(NULL, path, NULL); /* the next try would keep it */
    }
    return status;
}

static bool has_older_header(void)
{
    struct kv_buffer text = {0};
    const bool is_older =
        file_load(NULL, HEADER_NAME, HEADER_BYTES_MAX, &text, NULL) == STATUS_OK && text.size > 0 &&
        memmem(text.data, text.size, NEWEST_FUNCTION, strlen(NEWEST_FUNCTION)) == NULL;
    kv_buffer_close(&text);
    return is_older;
}

static enum kvctl_exit fail_to_write(const struct kvctl_options *options, enum status status,
                                     const struct file_error *error)
{
    return kvctl_fail(options, status == STATUS_EXISTS ? KVCTL_EXIT_CONDITION : KVCTL_EXIT_FAILURE,
                      "procedures new: %s", error->text);
}

/* `name` is the beginning of `file`, without ".lua". */
static enum kvctl_exit new_program(const struct kvctl_options *options, const char *file,
                                   kv_slice name)
{
    struct file_error error;
    if (!wire_program_is_name(name) || file[0] == '-') {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "procedures new: a program's name must have 1 to %d letters, digits, '_' "
                          "or '-' before .lua",
                          WIRE_PROGRAM_NAME_BYTES_MAX);
    }
    enum status status = write_new(ANNOTATIONS_NAME, lua_annotations, &error);
    const bool has_annotated = status == STATUS_OK;
    if (status == STATUS_OK || status == STATUS_EXISTS) {
        status = write_new(file, lua_sample, &error);
    }
    if (status != STATUS_OK) {
        return fail_to_write(options, status, &error);
    }
    if (options->output == KVCTL_OUTPUT_JSON) {
        kvctl_print_json(stdout, json_pack("{ss}", "file", file));
    } else {
        kvctl_note(options, "wrote %s%s; to try it, run:", file,
                   has_annotated ? ", and " ANNOTATIONS_NAME " for your editor" : "");
        printf("kvctl procedures load %s\n"
               "kvctl call '{demo}' %.*s.add 5\n",
               file, (int)name.size, file);
    }
    return kvctl_flush(options, KVCTL_EXIT_OK);
}

enum kvctl_exit kvctl_run_procedures_new(const struct kvctl_command *command,
                                         const struct kvctl_options *options)
{
    const char *name = kvctl_arguments_of(command, options).words[0];
    const size_t size =
        strspn(name, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-");
    char source[WIRE_NAME_BYTES_MAX + sizeof ".c"];
    char text[sizeof EXAMPLE + sizeof HEADER_NAME_NEWER + WIRE_NAME_BYTES_MAX];
    const char *dot = strrchr(name, '.');
    if (dot != NULL && strcmp(dot, ".lua") == 0) {
        return new_program(options, name, kv_slice_of(name, (size_t)(dot - name)));
    }
    if (size == 0 || size > WIRE_NAME_BYTES_MAX || name[size] != '\0' || name[0] == '-') {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "procedures new: a name must have 1 to %d letters, digits, '_' or '-'",
                          WIRE_NAME_BYTES_MAX);
    }
    snprintf(source, sizeof source, "%s.c", name);
    const char *header_name = has_older_header() ? HEADER_NAME_NEWER : HEADER_NAME;
    snprintf(text, sizeof text, EXAMPLE, header_name, name);
    struct file_error error;
    enum status status = write_new(header_name, header, &error);
    if (status == STATUS_OK || status == STATUS_EXISTS) {
        status = write_new(source, text, &error);
    }
    if (status != STATUS_OK) {
        return fail_to_write(options, status, &error);
    }
    if (options->output == KVCTL_OUTPUT_JSON) {
        kvctl_print_json(stdout, json_pack("{ss}", "file", source));
    } else {
        kvctl_note(options, "wrote %s; to try it on the local cluster, run:", source);
        printf("cc -O2 -shared -fPIC -o %s.so %s\n"
               "install -D -t \"${KV_CLUSTER:-kv-cluster}/procedures\" %s.so\n"
               "kvctl procedures use %s\n"
               "kvctl call '{demo}' %s 5\n",
               name, source, name, name, name);
    }
    return kvctl_flush(options, KVCTL_EXIT_OK);
}
