/* SPDX-License-Identifier: Apache-2.0 */
/* keep_history: sets and lists the prefixes whose changes are kept. */
#include "client/format/reserved.h"
#include "client/kvctl/cli/confirm.h"
#include "client/kvctl/cli/target.h"
#include "client/kvctl/data/data_commands.h"
#include "client/kvctl/data/request.h"
#include "client/lib/history/kv_past.h"
#include "client/lib/admin/kv_directory.h"
#include "client/lib/admin/kv_inspect.h"
#include "multicast/base/note.h"

#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#define MIB (UINT64_C(1024) * 1024)

/* A discarded history first serves mirrors for 5 s [history.md, H17], and then goes in steps. */
#define DISCARD_LINGER_MS   5000
#define DISCARD_MS          60000
#define DISCARD_LOOK_MS     250
#define DISCARD_QUIET_LOOKS 8

struct listing {
    uint32_t count;
    struct wire_kept_prefix prefixes[WIRE_KEPT_PREFIXES_MAX];
    kv_history_facts facts[WIRE_KEPT_PREFIXES_MAX];
    bool
        is_shared[WIRE_KEPT_PREFIXES_MAX]; /* The user has only a part, and sees only the limits. */
};

/* List the histories that meet the prefix. A user's map has only those that meet its keys. */
static kv_status describe(kv_client *client, kv_slice prefix, struct listing *ret)
{
    struct wire_directory *map = kv_alloc_zero(1, sizeof *map);
    kv_status status = kv_directory_get(client, map);
    ret->count = 0;
    for (uint32_t i = 0; status == KV_OK && i < map->wanted.histories.count; i++) {
        ret->prefixes[ret->count] = map->wanted.histories.of[i].prefix;
        const kv_slice kept = wire_kept_slice(&ret->prefixes[ret->count]);
        const size_t common = MIN(kept.size, prefix.size);
        if (kv_slice_equal(kv_slice_of(kept.data, common), kv_slice_of(prefix.data, common))) {
            status = kv_history_describe(client, format_bytes(kept), &ret->facts[ret->count]);
            ret->is_shared[ret->count] = status == KV_REFUSED;
            if (status == KV_REFUSED) {
                const struct wire_history *setting = &map->wanted.histories.of[i];
                ret->facts[ret->count] =
                    (kv_history_facts){.age_ms = setting->age_ms, .bytes_max = setting->bytes_max};
                status = KV_OK;
            }
            ret->count += status == KV_OK;
        }
    }
    kv_free(map);
    return status;
}

uint64_t kvctl_history_bytes(kv_client *client, kv_slice prefix)
{
    struct listing listing;
    uint64_t bytes = 0;
    (void)describe(client, prefix, &listing);
    for (uint32_t i = 0; i < listing.count; i++) {
        bytes += listing.facts[i].bytes;
    }
    return bytes;
}

static void print_json(const struct kvctl_options *options, const struct listing *listing)
{
    json_t *list = json_array();
    for (uint32_t i = 0; i < listing->count; i++) {
        const kv_history_facts *facts = &listing->facts[i];
        const kv_bytes prefix = format_bytes(wire_kept_slice(&listing->prefixes[i]));
        json_array_append_new(
            list, json_pack("{so sI sI sI ss? sb}", "prefix",
                            format_bytes_json(options->encoding, prefix), "for_ms",
                            (json_int_t)facts->age_ms, "max_bytes", (json_int_t)facts->bytes_max,
                            "bytes", (json_int_t)facts->bytes, "since",
                            facts->since_us == 0 ? NULL : kv_time_text(facts->since_us).text,
                            "shared", listing->is_shared[i]));
    }
    kvctl_print_json(stdout, json_pack("{ss so}", "status", "ok", "histories", list));
}

static void print_lines(const struct kvctl_options *options, const struct listing *listing)
{
    for (uint32_t i = 0; i < listing->count; i++) {
        const kv_history_facts *facts = &listing->facts[i];
        const struct format_unit unit = format_unit_of(facts->age_ms);
        fputc('\'', stdout);
        kvctl_print_bytes(options, format_bytes(wire_kept_slice(&listing->prefixes[i])));
        printf("': kept for %llu%s, up to %llu MiB a partition; ",
               (unsigned long long)(facts->age_ms / unit.ms), unit.name,
               (unsigned long long)(facts->bytes_max / MIB));
        if (listing->is_shared[i]) {
            puts("you may read the history of your own keys in it");
            continue;
        }
        printf("%.1f MiB in all, %s %s\n", (double)facts->bytes / MIB,
               facts->since_us == 0 ? "suspended; see" : "complete since",
               facts->since_us == 0 ? "'kvctl status'" : kv_time_text(facts->since_us).text);
    }
    fputs(listing->count == 0 ? "no history is kept\n" : "", stdout);
}

/* Ask a person before recorded changes are discarded. A script needs --yes unless it says --forget,
 * because a lower limit or --off does not show that. Only the map is read, because a setting can
 * change while a partition is down. */
static enum kvctl_exit confirm(const struct kvctl_options *options, kv_client *client,
                               kv_slice prefix, uint64_t age_ms, unsigned flags)
{
    struct wire_directory *map = kv_alloc_zero(1, sizeof *map);
    const kv_status status = kv_directory_get(client, map);
    const struct wire_history *kept =
        status == KV_OK ? wire_history_find(&map->wanted.histories, prefix) : NULL;
    const struct wire_history old =
        kept != NULL && kept->prefix.size == prefix.size ? *kept : (struct wire_history){0};
    kv_free(map);
    if (status != KV_OK && status != KV_REFUSED) { /* The change itself explains a refusal. */
        return kvctl_fail_status(options, client, status, "keep-history");
    }
    const bool lowers = (age_ms != 0 && age_ms < old.age_ms) ||
                        (options->max_mib != 0 && options->max_mib * MIB < old.bytes_max);
    if (old.id == 0 || (!lowers && flags == 0)) {
        return KVCTL_EXIT_OK;
    }
    const struct format_unit unit = format_unit_of(old.age_ms);
    char limits[sizeof "18446744073709551615ms and 18446744073709551615 MiB"];
    (void)snprintf(limits, sizeof limits, "%llu%s and %llu MiB",
                   (unsigned long long)(old.age_ms / unit.ms), unit.name,
                   (unsigned long long)(old.bytes_max / MIB));
    const bool is_meant = kvctl_is_typed(options) || kvctl_given(options, KVCTL_OPTION_YES);
    if (flags != 0 && !is_meant && !kvctl_given(options, KVCTL_OPTION_FORGET)) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "keep-history: --off also discards the changes that have been kept, for "
                          "good; add --yes if you mean that");
    }
    if (flags == 0 && !is_meant) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "keep-history: the limits are %s, and a lower one discards the changes "
                          "beyond it at once; add --yes if you mean that",
                          limits);
    }
    if (kvctl_is_typed(options) &&
        !kvctl_agrees(options, STDIN_FILENO, "The limits are %s. Discard %s for good?", limits,
                      flags != 0 ? "this prefix's history" : "the changes beyond the new ones")) {
        return kvctl_fail(options, KVCTL_EXIT_FAILURE,
                          "keep-history: nothing was changed; answer y, or add --yes");
    }
    return KVCTL_EXIT_OK;
}

/* A backup is read from the leaders, so each of them must answer. */
static bool is_discarded(kv_client *client)
{
    kv_cluster_status *status = NULL;
    if (kv_cluster_status_patiently(client, /* all */ 0, DISCARD_LOOK_MS, &status) != KV_OK) {
        return false;
    }
    bool is_done = true;
    bool has_leader[KV_GROUPS_MAX] = {false};
    for (uint32_t i = 0; i < kv_cluster_status_members(status); i++) {
        const kv_member_status member = kv_cluster_status_member(status, i);
        if (member.group < KV_GROUPS_MAX && strcmp(member.role, "leader") == 0) {
            has_leader[member.group] = true;
        }
    }
    for (uint32_t group = 1; group <= kv_cluster_status_partitions(status); group++) {
        is_done = is_done && group < KV_GROUPS_MAX && has_leader[group];
    }
    for (uint32_t i = 0; i < kv_cluster_status_nodes(status); i++) {
        is_done = is_done && kv_cluster_status_node_note(status, i, NOTE_DISCARDING)[0] == '\0';
    }
    kv_cluster_status_free(status);
    return is_done;
}

/* Until its rows have gone, a backup would still have the values of a discarded history. */
static enum kvctl_exit await_discarded(const struct kvctl_options *options, kv_client *client,
                                       uint64_t linger_ms)
{
    const uint64_t until_us =
        kv_now_us() + (linger_ms + kvctl_timeout_ms(options, DISCARD_MS)) * 1000;
    for (uint32_t looks = 1;; looks++) {
        if (is_discarded(client)) {
            return KVCTL_EXIT_OK;
        }
        if (kvctl_interrupted() || kv_now_us() >= until_us) {
            return kvctl_fail(options,
                              kvctl_interrupted() ? KVCTL_EXIT_INTERRUPTED : KVCTL_EXIT_IN_DOUBT,
                              "keep-history: the history is discarded, but not every partition has "
                              "confirmed that its rows are deleted; a backup that begins now may "
                              "contain them; see 'kvctl status', or raise --timeout");
        }
        if (looks == DISCARD_QUIET_LOOKS) {
            kvctl_note(options, "keep-history: waiting until the nodes have deleted the rows");
        }
        kvctl_pause(DISCARD_LOOK_MS);
    }
}

static enum kvctl_exit change(const struct kvctl_options *options, kv_client *client,
                              kv_slice prefix)
{
    const char *age = options->age;
    const unsigned flags = kvctl_given(options, KVCTL_OPTION_OFF)      ? KV_HISTORY_OFF
                           : kvctl_given(options, KVCTL_OPTION_FORGET) ? KV_HISTORY_FORGET
                                                                       : 0;
    uint64_t age_ms = 0;
    if (age != NULL && !format_age_parse(age, &age_ms)) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "keep-history: --for takes a duration such as 12h or 7d, not '%s'", age);
    }
    const enum kvctl_exit code = confirm(options, client, prefix, age_ms, flags);
    if (code != KVCTL_EXIT_OK) {
        return code;
    }
    const kv_status status =
        kv_history_keep(client, format_bytes(prefix), age_ms, options->max_mib * MIB, flags);
    if (status == KV_OK && age != NULL) {
        kvctl_note(options, "keep-history: deleted values stay readable for that time; large Redis "
                            "collections cannot be brought back");
    }
    if (status == KV_OK && flags == KV_HISTORY_FORGET) {
        kvctl_note(options, "keep-history: a running mirror repeats this at its standby; one that "
                            "is stopped or lags by over 5 s now needs --again");
    }
    if (status != KV_OK) {
        return kvctl_fail_status(options, client, status, "keep-history");
    }
    const uint64_t linger_ms = flags == KV_HISTORY_FORGET ? DISCARD_LINGER_MS : 0;
    return flags != 0 ? await_discarded(options, client, linger_ms) : KVCTL_EXIT_OK;
}

enum kvctl_exit kvctl_run_keep_history(const struct kvctl_command *command,
                                       const struct kvctl_options *options)
{
    const bool sets = kvctl_given(options, KVCTL_OPTION_FOR) || options->max_mib != 0;
    const bool stops = kvctl_given(options, KVCTL_OPTION_OFF);
    const bool changes = sets || stops || kvctl_given(options, KVCTL_OPTION_FORGET);
    if (changes != (kvctl_arguments_of(command, options).count > 0) || (sets && stops)) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "keep-history: give a PREFIX with --for, --max-mib or --forget; a PREFIX "
                          "with --off; or nothing, to list the prefixes");
    }
    struct kv_buffer prefix = {0};
    struct listing listing;
    kv_client *client = NULL;
    enum kvctl_exit code = kvctl_read_level(command, options, &prefix);
    code = code == KVCTL_EXIT_OK ? kvctl_connect_any(options, &client) : code;
    code =
        code == KVCTL_EXIT_OK && changes ? change(options, client, kv_buffer_slice(&prefix)) : code;
    if (code == KVCTL_EXIT_OK) {
        const kv_status status = describe(client, (kv_slice){0}, &listing);
        if (status != KV_OK) {
            code = kvctl_fail_status(options, client, status, command->name);
        } else if (options->output == KVCTL_OUTPUT_JSON) {
            print_json(options, &listing);
        } else if (!changes || !kvctl_given(options, KVCTL_OPTION_QUIET)) {
            print_lines(options, &listing);
        }
    }
    kv_client_close(&client);
    kv_buffer_close(&prefix);
    return kvctl_flush(options, code);
}
