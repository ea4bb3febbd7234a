/* SPDX-License-Identifier: Apache-2.0 */
/* freeze: the command that freezes, thaws and lists prefixes. */
#include "client/format/reserved.h"
#include "client/kvctl/admin/admin_commands.h"
#include "client/kvctl/cli/confirm.h"
#include "client/kvctl/cli/standby.h"
#include "client/kvctl/cli/target.h"
#include "client/kvctl/data/data_commands.h"
#include "client/kvctl/data/request.h"
#include "client/mirror/mirror.h"

#include <unistd.h>

static const char *const kind_names[] = {
    [KV_THAWED] = "thawed",
    [KV_FROZEN] = "frozen",
    [KV_FROZEN_BUT_DELETES] = "allows-deletes",
    [KV_MIRRORED] = "mirrored",
};

struct listing {
    const struct kvctl_options *options;
    json_t *rows;
    struct kvctl_table table;
};

static void add_row(void *context, kv_bytes prefix, kv_freeze_kind kind)
{
    struct listing *listing = context;
    const struct kvctl_options *options = listing->options;
    json_array_append_new(listing->rows, json_pack("{so ss}", "prefix",
                                                   format_bytes_json(options->encoding, prefix),
                                                   "state", kind_names[kind]));
    kvctl_table_add_bytes(&listing->table, options, prefix);
    kvctl_table_add(&listing->table, "%s", kind_names[kind]);
    if (options->output == KVCTL_OUTPUT_PLAIN) {
        kvctl_print_bytes(options, prefix);
        printf("\t%s\n", kind_names[kind]);
    }
}

static enum kvctl_exit list(const struct kvctl_options *options, kv_client *client)
{
    struct listing listing = {options, json_array(), {.columns = 2}};
    kvctl_table_add(&listing.table, "PREFIX");
    kvctl_table_add(&listing.table, "STATE");
    const kv_status status = kv_freeze_list(client, add_row, &listing);
    if (status == KV_OK && options->output == KVCTL_OUTPUT_JSON) {
        kvctl_print_json(stdout, json_pack("{ss ss sO}", "op", "freeze", "status", "ok", "prefixes",
                                           listing.rows));
    } else if (status == KV_OK && json_array_size(listing.rows) == 0) {
        kvctl_note(options, "no prefix is frozen");
    } else if (status == KV_OK && options->output == KVCTL_OUTPUT_TABLE) {
        kvctl_table_print(&listing.table, stdout);
    }
    kvctl_table_clear(&listing.table);
    json_decref(listing.rows);
    return status == KV_OK ? KVCTL_EXIT_OK : kvctl_fail_status(options, client, status, "freeze");
}

/* The state of the cluster around one prefix, before it is changed. */
struct surroundings {
    kv_slice prefix;
    kv_freeze_kind own;
    uint32_t others; /* frozen prefixes that share keys with it */
};

static void survey_prefix(void *context, kv_bytes other, kv_freeze_kind kind)
{
    struct surroundings *around = context;
    const size_t common = other.size < around->prefix.size ? other.size : around->prefix.size;
    if (kv_slice_equal(format_slice(other), around->prefix)) {
        around->own = kind;
    } else if (kv_slice_equal(kv_slice_of(other.data, common),
                              kv_slice_of(around->prefix.data, common))) {
        around->others++;
    }
}

/* An empty prefix is often an unset variable, and a mirror ends when its prefix changes. */
static enum kvctl_exit confirm(const struct kvctl_options *options,
                               const struct surroundings *around, kv_freeze_kind kind)
{
    const char *effect = NULL;
    if (around->own == KV_MIRRORED) {
        effect = "a mirror writes this prefix, and must stop; 'kvctl promote' is the safe way";
    } else if (around->prefix.size == 0 && kind != KV_THAWED) {
        if (!kvctl_is_typed(options) && !kvctl_given(options, KVCTL_OPTION_YES)) {
            return kvctl_fail(options, KVCTL_EXIT_USAGE,
                              "freeze: nothing was changed, because the empty prefix freezes all "
                              "keys; add --yes if you mean that");
        }
        effect = "the empty prefix freezes all keys";
    } else {
        return KVCTL_EXIT_OK;
    }
    kvctl_warn(options, "freeze: %s", effect);
    if (kvctl_is_typed(options) && !kvctl_agrees(options, STDIN_FILENO, "Go on?")) {
        return kvctl_fail(options, KVCTL_EXIT_FAILURE,
                          "freeze: nothing was changed; answer y, or add --yes");
    }
    return KVCTL_EXIT_OK;
}

static void say(void *context, enum mirror_tone tone, const char *text)
{
    const struct kvctl_options *const *options = context;
    (void)tone;
    kvctl_warn(*options, "freeze: %s", text);
}

/* [mirror.md, MI8] A refusal is no failure. A freeze that refuses the mark refuses the mirror's
 * batches too, and a user who is no admin will not be able to thaw. With `goes_on`, a failure is
 * only a warning. */
static enum kvctl_exit fence(const struct kvctl_options *options, kv_client *client,
                             kv_slice prefix, bool goes_on, const char *outcome)
{
    struct mirror *mirror = mirror_new(&(struct mirror_options){
        .target = client, .prefix = prefix, .say = say, .context = &options});
    const kv_status status = mirror_fence(mirror);
    enum kvctl_exit code = KVCTL_EXIT_OK;
    const bool has_failed = status != KV_OK && status != KV_REFUSED;
    if (has_failed && goes_on && !kvctl_interrupted()) {
        kvctl_warn(options, "freeze: the mirror could not be stopped, %s: %s", outcome,
                   mirror_error(mirror));
    } else if (has_failed) {
        code = kvctl_fail(options, format_exit_of(status, /* is_write */ false),
                          "freeze: the mirror could not be stopped, %s: %s", outcome,
                          mirror_error(mirror));
    }
    mirror_destroy(&mirror);
    return code;
}

static enum kvctl_exit change(const struct kvctl_options *options, kv_client *client,
                              kv_slice prefix, kv_freeze_kind kind)
{
    struct surroundings around = {.prefix = prefix};
    kv_status status = kv_freeze_list(client, survey_prefix, &around);
    if (status != KV_OK) {
        return kvctl_fail_status(options, client, status, "freeze");
    }
    enum kvctl_exit code = confirm(options, &around, kind);
    struct mirror_facts facts = {0};
    if (code == KVCTL_EXIT_OK && around.own == KV_MIRRORED) {
        facts = kvctl_mirror_facts(client, prefix); /* On a full disk, the fence deletes them. */
        const bool goes_on = kvctl_given(options, KVCTL_OPTION_YES);
        code =
            fence(options, client, prefix, goes_on,
                  goes_on ? "and may write one more batch; end its process before clients write"
                          : "so the freeze stays; repeat this, or end its process and add --yes");
    }
    if (code != KVCTL_EXIT_OK) {
        return code;
    }
    status = kv_freeze(client, format_bytes(prefix), kind);
    if (status == KV_NOT_FOUND) {
        kvctl_warn(options, "freeze: that prefix was not frozen");
    } else if (status == KV_UNAVAILABLE) { /* The usual hint says that nothing was executed. */
        return kvctl_fail(options, KVCTL_EXIT_UNAVAILABLE, "freeze: UNAVAILABLE: %s",
                          kv_client_error(client));
    } else if (status != KV_OK) {
        return kvctl_fail_status(options, client, status, "freeze");
    }
    json_t *differences = NULL;
    if (around.own == KV_MIRRORED) { /* A mirror with --again may have begun since the first one. */
        (void)fence(options, client, prefix, /* goes_on */ true,
                    "if one has begun with --again just now");
        differences = kvctl_tell_last_differences(options, client, prefix, &facts);
    }
    if (kind != KV_FROZEN && around.others > 0) {
        kvctl_warn(options, "freeze: a shorter or longer prefix is frozen too, and still applies; "
                            "'kvctl freeze' lists them");
    }
    if (options->output == KVCTL_OUTPUT_JSON) {
        kvctl_print_json(stdout,
                         json_pack("{ss ss so ss sO*}", "op", "freeze", "status", "ok", "prefix",
                                   format_bytes_json(options->encoding, format_bytes(prefix)),
                                   "state", kind_names[kind], "mend", differences));
    } else if (!kvctl_given(options, KVCTL_OPTION_QUIET)) {
        puts("OK");
    }
    json_decref(differences);
    return KVCTL_EXIT_OK;
}

enum kvctl_exit kvctl_run_freeze(const struct kvctl_command *command,
                                 const struct kvctl_options *options)
{
    const bool has_prefix = kvctl_arguments_of(command, options).count > 0;
    const bool thaws = kvctl_given(options, KVCTL_OPTION_OFF);
    const bool allows_deletes = kvctl_given(options, KVCTL_OPTION_ALLOW_DELETES);
    if ((thaws && allows_deletes) || (!has_prefix && (thaws || allows_deletes))) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "freeze: give a PREFIX, alone or with either --allow-deletes or --off; "
                          "or nothing, to list the prefixes");
    }
    const kv_freeze_kind frozen = allows_deletes ? KV_FROZEN_BUT_DELETES : KV_FROZEN;
    struct kv_buffer prefix = {0};
    kv_client *client = NULL;
    enum kvctl_exit code = kvctl_read_level(command, options, &prefix);
    if (code == KVCTL_EXIT_OK) {
        code = kvctl_connect_any(options, &client);
    }
    if (code == KVCTL_EXIT_OK && has_prefix) {
        code = change(options, client, kv_buffer_slice(&prefix), thaws ? KV_THAWED : frozen);
    } else if (code == KVCTL_EXIT_OK) {
        code = list(options, client);
    }
    kv_client_close(&client);
    kv_buffer_close(&prefix);
    return kvctl_flush(options, code);
}
