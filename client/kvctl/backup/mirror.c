/* SPDX-License-Identifier: Apache-2.0 */
/* mirror: the arguments, questions and output of `kvctl mirror` and `kvctl promote`. */
#include "client/mirror/mirror.h"

#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "client/format/reserved.h"
#include "client/kvctl/backup/backup_commands.h"
#include "client/kvctl/cli/confirm.h"
#include "client/kvctl/cli/progress.h"
#include "client/kvctl/cli/standby.h"
#include "client/kvctl/health/inspect.h"
#include "client/lib/history/kv_past.h"
#include "multicast/base/clock.h"

/* --once and promote give up after this wait. It outlasts the longest wait of a procedure call. */
#define WAIT_MS_DEFAULT 90000

/* Without a terminal, the progress gets a line at this interval. */
#define PROGRESS_LINE_US 10000000

/* For this long, a repeated promote shows what is left to mend. Later, the differences would be the
 * cluster's own changes. */
#define MENDING_US UINT64_C(3600000000)

#define TEXT_BYTES 1024

struct run {
    const struct kvctl_options *options;
    const char *command;
    struct kvctl_target target;
    struct mirror_options settings;
    struct mirror *mirror;
    struct kvctl_progress progress;
    uint64_t line_us; /* when the last line of progress was printed */
};

static void say(void *context, enum mirror_tone tone, const char *text)
{
    struct run *run = context;
    kvctl_progress_clear(&run->progress);
    if (tone == MIRROR_WARNING) {
        kvctl_warn(run->options, "%s: %s", run->command, text);
    } else {
        kvctl_note(run->options, "%s: %s", run->command, text);
    }
}

static void show_progress(void *context, const struct mirror_counts *counts)
{
    struct run *run = context;
    char text[TEXT_BYTES], total[sizeof " of about 18446744073709551615"] = "";
    if (counts->expected >= counts->read) {
        (void)snprintf(total, sizeof total, " of about %" PRIu64, counts->expected);
    }
    (void)snprintf(text, sizeof text, "compared %" PRIu64 "%s keys", counts->read, total);
    if (run->progress.terminal) {
        kvctl_progress_wait(&run->progress, text);
    } else if (run->line_us == 0 || kv_now_us() - run->line_us >= PROGRESS_LINE_US) {
        run->line_us = kv_now_us();
        say(run, MIRROR_NOTE, text);
    }
}

static bool is_interrupted(void *context)
{
    (void)context;
    return kvctl_interrupted();
}

static enum kvctl_exit fail(struct run *run, kv_status status)
{
    kvctl_progress_clear(&run->progress);
    return kvctl_fail(run->options, format_exit_of(status, /* is_write */ false), "%s: %s",
                      run->command, mirror_error(run->mirror));
}

/* ---- Connecting ---- */

/* A source is a path if it exists, or does not look like HOST:PORT. */
static enum kvctl_exit connect_source(struct run *run, const char *source)
{
    const struct kvctl_options *options = run->options;
    const bool is_path = strchr(source, ':') == NULL || access(source, F_OK) == 0;
    struct kv_endpoints found = {0};
    struct kv_endpoints_error error;
    if ((is_path ? kv_endpoints_from_file(source, &found, &error)
                 : kv_endpoints_from_list(source, "SOURCE", &found, &error)) != STATUS_OK) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE, "mirror: %s", error.text);
    }
    const kv_client_options client_options = {.struct_size = sizeof client_options,
                                              .timeout_ms = options->timeout_ms,
                                              .cluster_name = found.cluster,
                                              .cluster_path = found.file,
                                              .identity = options->source_identity,
                                              .is_interrupted = kvctl_ends_waits};
    const kv_status status = kv_client_open(found.list, &client_options, &run->settings.source);
    kv_endpoints_close(&found);
    return status == KV_OK ? KVCTL_EXIT_OK : kvctl_fail_status(options, NULL, status, "mirror");
}

static enum kvctl_exit open_run(struct run *run, const char *source)
{
    const struct kvctl_options *options = run->options;
    const char *prefix = options->prefix != NULL ? options->prefix : "";
    const bool restores = kvctl_given(options, KVCTL_OPTION_RESTORE);
    const bool once = restores || kvctl_given(options, KVCTL_OPTION_ONCE);
    const bool removes_users = kvctl_given(options, KVCTL_OPTION_COPY_USERS);
    const bool only_revokes = kvctl_given(options, KVCTL_OPTION_REVOKE) ||
                              kvctl_given(options, KVCTL_OPTION_NO_COPY_USERS);
    const bool follows = source != NULL && !once;
    /* An unset variable in a script must not turn a tenant's restore into that of all keys. */
    if (options->prefix_count > 1 || (options->prefix != NULL && prefix[0] == '\0')) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "%s: give one --prefix that is not empty, or none for all keys",
                          run->command);
    }
    run->settings = (struct mirror_options){
        .source_name = source,
        .prefix = kv_slice_of_text(prefix),
        .once = once,
        .again = restores || kvctl_given(options, KVCTL_OPTION_AGAIN),
        .restores = restores,
        .revokes = !restores,
        .restricts = removes_users || (!restores && !only_revokes),
        .copies_users = removes_users || (!restores && options->prefix == NULL && !only_revokes),
        .removes_users = removes_users,
        .allows_open = kvctl_given(options, KVCTL_OPTION_NO_SECURE),
        .timeout_ms = follows ? 0 : kvctl_timeout_ms(options, WAIT_MS_DEFAULT),
        .say = say,
        .progress = show_progress,
        .is_interrupted = is_interrupted,
        .context = run};
    kvctl_progress_begin(&run->progress, options, run->command);
    enum kvctl_exit code = kvctl_target_find(options, &run->target);
    if (code == KVCTL_EXIT_OK) {
        code = kvctl_connect(options, &run->target, &run->settings.target);
    }
    if (code == KVCTL_EXIT_OK && source != NULL) {
        code = connect_source(run, source);
    }
    run->mirror = mirror_new(&run->settings);
    return code;
}

/* Open the clusters, run `body`, and close them. */
static enum kvctl_exit with_mirror(const struct kvctl_command *command,
                                   const struct kvctl_options *options, const char *source,
                                   enum kvctl_exit (*body)(struct run *run))
{
    struct run run = {.options = options, .command = command->name};
    enum kvctl_exit code = open_run(&run, source);
    if (code == KVCTL_EXIT_OK) {
        code = body(&run);
    }
    mirror_destroy(&run.mirror);
    kv_client_close(&run.settings.source);
    kv_client_close(&run.settings.target);
    kvctl_target_close(&run.target);
    return kvctl_flush(options, code);
}

/* ---- Output ---- */

static json_t *number_if(bool is_known, uint64_t number)
{
    return is_known ? json_integer((json_int_t)number) : json_null();
}

/* The table has only the number of the differences, which may be NULL. */
static json_t *row_of(const struct run *run, kv_slice prefix, const struct mirror_facts *facts,
                      json_t *differences)
{
    const bool is_known = facts->complete_us != 0;
    const bool lasts = !mirror_has_ended(facts->state);
    json_t *row = json_pack(
        "{so so so ss so so so so}", "prefix",
        format_bytes_json(KVCTL_ENCODING_UTF8, format_bytes(prefix)), "source",
        survey_text(facts->source, strlen(facts->source)), "source_id",
        format_text_json("%016" PRIx64, facts->source_id), "state", mirror_state_name(facts->state),
        "time_us", number_if(is_known, facts->complete_us), "lag_ms",
        number_if(is_known && lasts, kvctl_mirror_lag_ms(facts)), "covers_ms",
        number_if(kvctl_mirror_covers_ms(facts) != 0, facts->covers_ms), "differences",
        number_if(differences != NULL, json_array_size(differences)));
    if (run->options->output == KVCTL_OUTPUT_JSON) {
        json_object_set(row, "mend", differences != NULL ? differences : json_null());
    }
    return row;
}

static void print_result(const struct run *run, const struct mirror_facts *facts,
                         json_t *differences)
{
    if (run->options->output == KVCTL_OUTPUT_JSON) {
        kvctl_print_json(stdout, row_of(run, run->settings.prefix, facts, differences));
    } else if (!kvctl_given(run->options, KVCTL_OPTION_QUIET)) {
        printf("%s: the copy has every write that the source acknowledged before %s\n",
               mirror_state_name(facts->state), kv_time_text(facts->complete_us).text);
    }
}

/* ---- The listing ---- */

struct listing {
    const struct run *run;
    json_t *rows;
    uint32_t late;
};

static void add_row(void *context, kv_slice prefix, const struct mirror_facts *facts)
{
    struct listing *listing = context;
    const struct kvctl_options *options = listing->run->options;
    const uint64_t lag_ms_max = options->lag_ms != 0 ? options->lag_ms : KVCTL_MIRROR_LAG_MS;
    if (options->prefix == NULL || kv_slice_equal(prefix, listing->run->settings.prefix)) {
        json_t *differences =
            kvctl_mirror_differences(listing->run->settings.target, prefix, facts);
        json_array_append_new(listing->rows, row_of(listing->run, prefix, facts, differences));
        kvctl_print_differences(options, differences);
        json_decref(differences);
        listing->late += !mirror_has_ended(facts->state) && kvctl_mirror_lag_ms(facts) > lag_ms_max;
    }
}

static enum kvctl_exit list(struct run *run)
{
    struct listing listing = {run, json_array(), 0};
    const kv_status status = mirror_list(run->mirror, add_row, &listing);
    const bool is_empty = json_array_size(listing.rows) == 0;
    if (status != KV_OK) {
        json_decref(listing.rows);
        return fail(run, status);
    }
    kvctl_print_records_result(run->options, listing.rows);
    (void)fflush(stdout);
    if (is_empty) {
        return kvctl_fail(run->options, KVCTL_EXIT_NOT_FOUND,
                          "mirror: this cluster has no such mirror; a mirror is listed at its "
                          "target, and only for an admin");
    }
    if (listing.late > 0) {
        return kvctl_fail(run->options, KVCTL_EXIT_UNHEALTHY,
                          "mirror: a copy has stopped following its source, or has not caught up "
                          "yet; read the messages of its 'kvctl mirror SOURCE', or start that");
    }
    return KVCTL_EXIT_OK;
}

struct dismissal {
    const struct run *run;
    kv_status status; /* KV_NOT_FOUND: no mirror has been dismissed yet */
};

static void dismiss_one(void *context, kv_slice prefix, const struct mirror_facts *facts)
{
    struct dismissal *dismissal = context;
    const struct run *run = dismissal->run;
    const bool is_meant =
        run->options->prefix == NULL || kv_slice_equal(prefix, run->settings.prefix);
    const bool has_failed = dismissal->status != KV_OK && dismissal->status != KV_NOT_FOUND;
    if (is_meant && mirror_has_ended(facts->state) && !has_failed) {
        dismissal->status = mirror_dismiss(run->settings.target, prefix);
    }
}

static enum kvctl_exit dismiss(struct run *run)
{
    struct dismissal dismissal = {run, KV_NOT_FOUND};
    const kv_status status = mirror_list(run->mirror, dismiss_one, &dismissal);
    if (status != KV_OK) {
        return fail(run, status);
    }
    if (dismissal.status == KV_NOT_FOUND) {
        return kvctl_fail(run->options, KVCTL_EXIT_NOT_FOUND,
                          "mirror: --dismiss needs a mirror that was promoted or thawed; 'kvctl "
                          "mirror' lists the mirrors");
    }
    if (dismissal.status != KV_OK) {
        return kvctl_fail_status(run->options, run->settings.target, dismissal.status, "mirror");
    }
    return list(run);
}

/* ---- Copying ---- */

static enum kvctl_exit confirm_overwrite(struct run *run, const struct mirror_plan *plan)
{
    const struct kv_endpoints *target = &run->target.endpoints;
    struct mirror_counts counts;
    char clusters[TEXT_BYTES];
    (void)snprintf(clusters, sizeof clusters,
                   "the keys%s of the TARGET %s (id %016" PRIx64
                   ") with those of the SOURCE %s (id "
                   "%016" PRIx64 ")",
                   run->settings.copies_users ? " and users" : "",
                   target->file != NULL ? target->file : target->list, plan->target_id,
                   run->settings.source_name, plan->source_id);
    if (isatty(STDIN_FILENO) != 1 || isatty(STDERR_FILENO) != 1) {
        return kvctl_fail(run->options, KVCTL_EXIT_CONDITION,
                          "mirror: a first copy would replace %s; nothing was changed. Run it at a "
                          "terminal to see how many, or add --yes",
                          clusters);
    }
    const kv_status status = mirror_count(run->mirror, &counts);
    if (status != KV_OK) {
        return fail(run, status);
    }
    kvctl_progress_clear(&run->progress);
    if (!kvctl_agrees(run->options, STDIN_FILENO,
                      "This replaces %s.\nAt the target it deletes %" PRIu64 " keys, overwrites "
                      "%" PRIu64 ", adds %" PRIu64 ", and refuses clients' writes. Go on?",
                      clusters, counts.deleted, counts.replaced, counts.added)) {
        return kvctl_fail(run->options, KVCTL_EXIT_CONDITION, "mirror: nothing was changed");
    }
    return KVCTL_EXIT_OK;
}

static enum kvctl_exit copy(struct run *run)
{
    struct mirror_plan plan;
    struct mirror_facts facts;
    kv_status status = mirror_plan(run->mirror, &plan);
    if (status != KV_OK) {
        return fail(run, status);
    }
    if (plan.overwrites && !kvctl_given(run->options, KVCTL_OPTION_YES)) {
        const enum kvctl_exit code = confirm_overwrite(run, &plan);
        if (code != KVCTL_EXIT_OK) {
            return code;
        }
    }
    status = mirror_run(run->mirror, &facts);
    if (status != KV_OK) {
        return fail(run, status);
    }
    json_t *differences =
        kvctl_mirror_differences(run->settings.target, run->settings.prefix, &facts);
    print_result(run, &facts, differences);
    json_decref(differences);
    return KVCTL_EXIT_OK;
}

enum kvctl_exit kvctl_run_mirror(const struct kvctl_command *command,
                                 const struct kvctl_options *options)
{
    const struct kvctl_arguments arguments = kvctl_arguments_of(command, options);
    const bool copies_users = kvctl_given(options, KVCTL_OPTION_COPY_USERS);
    const bool revokes = copies_users || kvctl_given(options, KVCTL_OPTION_REVOKE);
    const bool dismisses = kvctl_given(options, KVCTL_OPTION_DISMISS);
    const bool copies =
        revokes || kvctl_given(options, KVCTL_OPTION_NO_COPY_USERS) ||
        kvctl_given(options, KVCTL_OPTION_NO_SECURE) || kvctl_given(options, KVCTL_OPTION_ONCE) ||
        kvctl_given(options, KVCTL_OPTION_AGAIN) || kvctl_given(options, KVCTL_OPTION_RESTORE) ||
        kvctl_given(options, KVCTL_OPTION_YES) || options->source_identity != NULL;
    if (arguments.count == 0 ? copies : options->lag_ms != 0 || dismisses) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "mirror: --lag and --dismiss are for the listing without a SOURCE, and "
                          "the options for copying need one; see 'kvctl help mirror'");
    }
    if (revokes && kvctl_given(options, KVCTL_OPTION_RESTORE)) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "mirror: --restore leaves the users as they are; omit %s",
                          copies_users ? "--copy-users" : "--revoke");
    }
    if (copies_users && options->prefix != NULL && options->prefix[0] != '\0') {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "mirror: --copy-users would replace the users of the target's other "
                          "keys too; omit it with --prefix");
    }
    if (arguments.count > 0 && arguments.words[0][0] == '\0') {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "mirror: SOURCE is empty; for the service, set KV_MIRROR_SOURCE");
    }
    return arguments.count == 0 ? with_mirror(command, options, NULL, dismisses ? dismiss : list)
                                : with_mirror(command, options, arguments.words[0], copy);
}

/* ---- Promoting ---- */

static enum kvctl_exit confirm_and_promote(struct run *run, struct mirror_facts facts,
                                           json_t *differences)
{
    if (facts.state == MIRROR_WHOLE && kvctl_is_typed(run->options) &&
        !kvctl_agrees(run->options, STDIN_FILENO,
                      "The copy of %s is complete until %s, %.1f s ago. Later writes there will "
                      "never arrive. Promote it?",
                      facts.source, kv_time_text(facts.complete_us).text,
                      (double)kvctl_mirror_lag_ms(&facts) / 1000)) {
        return kvctl_fail(run->options, KVCTL_EXIT_CONDITION, "promote: nothing was changed");
    }
    const kv_status status = mirror_promote(run->mirror, &facts);
    if (status != KV_OK) {
        return fail(run, status);
    }
    print_result(run, &facts, differences);
    if (!facts.restores) {
        kvctl_note(run->options,
                   "promote: if the source still runs or returns, it takes writes until "
                   "you run 'kvctl freeze PREFIX' there; the prefix '' is all keys");
    }
    return KVCTL_EXIT_OK;
}

static enum kvctl_exit promote(struct run *run)
{
    struct mirror_facts facts;
    const kv_status status = mirror_check_promotion(run->mirror, &facts);
    if (status != KV_OK) {
        return fail(run, status);
    }
    kv_client *target = run->settings.target;
    const kv_slice prefix = run->settings.prefix;
    const uint64_t ended_us = facts.state == MIRROR_PROMOTED ? mirror_ended_us(target, prefix) : 0;
    const bool is_long_ago = ended_us != 0 && kv_unix_us() > ended_us + MENDING_US;
    json_t *differences =
        is_long_ago ? NULL : kvctl_tell_last_differences(run->options, target, prefix, &facts);
    const enum kvctl_exit code = confirm_and_promote(run, facts, differences);
    json_decref(differences);
    return code;
}

enum kvctl_exit kvctl_run_promote(const struct kvctl_command *command,
                                  const struct kvctl_options *options)
{
    return with_mirror(command, options, NULL, promote);
}
