/* SPDX-License-Identifier: Apache-2.0 */
/* mix_programs: the Lua programs of mixes.h, which run in real processes (os_children.h).
 *
 * shelves.lua checks its own reads. The check `programs` requires that it never finds a fault, that
 * each call ends as the manual says, and that exactly the calls that succeed have counted. */
#include <inttypes.h>
#include <jansson.h>
#include <string.h>

#include "multicast/base/assert.h"
#include "partition/command/needs.h"
#include "tests/sim/node/contenders.h"
#include "tests/sim/node/mixes.h"
#include "tests/sim/node/operator.h"
#include "tests/sim/node/os_children.h"
#include "tests/sim/node/procedures.h"
#include "tests/sim/node/programs.h"

#define SHELVES         5
#define SHELVES_TAG     "{~shelves}"
#define SHELF_CALLS_MAX 4096

static const unsigned char script_text[] = {
#embed "script.lua" suffix(, 0)
};
static const unsigned char shelves_text[] = {
#embed "shelves.lua" suffix(, 0)
};

/* ---- Loading ---- */

static void append_text(struct kv_buffer *source, const char *text)
{
    kv_buffer_append(source, text, strlen(text));
}

/* These stay in the first line, so that the text keeps its line numbers. */
static void define_keys(struct kv_buffer *source)
{
    struct wire_need prefix;
    append_text(source, "KEYS = {");
    for (uint32_t key = 0; key < MIX_KEYS; key++) {
        append_text(source, world_format("'%s', ", contenders_names[key]).of);
    }
    append_text(source, "} REACH = {");
    for (kv_slice reach = programs_reach(); wire_needs_next(&reach, &prefix);) {
        append_text(
            source,
            world_format("'%.*s', ", (int)prefix.key.size, (const char *)prefix.key.data).of);
    }
    append_text(source, "} ");
}

/* Users save a file in any of these forms. */
kv_slice mix_program_source(const char *name, uint32_t version)
{
    static struct kv_buffer source;
    const bool is_script = strcmp(name, PROCEDURES_PROGRAM) == 0;
    const bool has_returns = os_one_in(2);
    const struct world_text head =
        world_format("%s%sVERSION = %u ", os_one_in(2) ? "\xef\xbb\xbf" : "",
                     os_one_in(2) ? "#!/usr/bin/env lua\n" : "", version);
    kv_buffer_clear(&source);
    append_text(&source, head.of);
    if (is_script) {
        define_keys(&source);
    }
    for (const unsigned char *at = is_script ? script_text : shelves_text; *at != '\0'; at++) {
        kv_buffer_append(&source, "\r", has_returns && *at == '\n');
        kv_buffer_append(&source, at, 1);
    }
    return kv_buffer_slice(&source);
}

void mix_load_programs(void)
{
    static const char *const names[] = {PROCEDURES_PROGRAM, "shelves"};
    static const char *const modes[] = {"auto", "order", "turns", "declared"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        const struct world_text file = world_format("%s.lua", names[i]);
        disk_put_bytes(os.self->machine->disk, file.of, mix_program_source(names[i], 0));
        operator_insist(world_format("procedures load %s", file.of).of);
    }
    operator_insist(world_format("procedures mode " SHELVES_TAG " %s", MIX_ANY_OF(modes)).of);
}

static void load_small_program(kv_client *client)
{
    static const struct {
        const char *source, *error; /* NULL: it loads */
    } programs[] = {{"function f(a) end function helper(a, b) end", NULL},
                    {"local has = os or kv.nothing print(1) return {['f-_1'] = print, 5}", NULL},
                    {"function f(", "small.lua:1:"},
                    {"x = 1", "no procedure"},
                    {"\n\nreturn {f = function(a, b) end}", "small.lua:3: 'f' has 2 parameters"},
                    {"return {['a b'] = print}", "cannot be the name"},
                    {"return {[('f'):rep(58)] = print}", "cannot be the name"},
                    {"for i = 1, 999 do _G['name' .. i] = print end", "4 KiB"},
                    {"function f() end\n-- \xfc", "small.lua:2: this line is not UTF-8"},
                    {"\xff\xfex", "UTF-16"},
                    {"kv.get('a')", "top level"},
                    {"kv.borrow('shop')", "no key with a tag begins so"},
                    {"os.time()", "'os' is not available"},
                    {"x = ('x'):rep(5 << 20) function f() end", "4 MiB"}};
    const typeof(programs[0]) *program = &MIX_ANY_OF(programs);
    const uint64_t kills = os_children.kills;
    const kv_status status = kv_program_load(
        client, "small", kv_bytes_of(program->source, strlen(program->source)), NULL, NULL);
    if (kills == os_children.kills && status != KV_UNAVAILABLE &&
        (program->error == NULL
             ? status != KV_OK
             : status != KV_INVALID || strstr(kv_client_error(client), program->error) == NULL)) {
        os_fail("programs", "the load of '%s' ends with %s: %s", program->source,
                kv_status_name(status), kv_client_error(client));
    }
}

void mix_change_programs(struct mix_client *user)
{
    programs_maybe_replace(user->client);
    if (os_one_in(4)) {
        load_small_program(user->client);
    }
}

/* ---- Shelves ---- */

static const struct ending {
    const char *name;
    kv_status status;
    const char *text; /* a part of the answer, and of a try's last line */
} endings[] = {{"answers", KV_OK, "\"count\""},
               {"refuses", KV_DECLINED, "no"},
               {"refuses_with_table", KV_DECLINED, "{\"why\":\"no\"}"},
               {"errs", KV_PROCEDURE_ERROR, "mistake ? (in helper, from line"},
               {"errs_with_table", KV_PROCEDURE_ERROR, "{\"why\":\"mistake\"}"},
               {"errs_with_object", KV_PROCEDURE_ERROR, ": mistake"},
               {"returns_failure", KV_PROCEDURE_ERROR, "a second value"},
               {"returns_function", KV_PROCEDURE_ERROR, "the result cannot be JSON"},
               {"reads_unborrowed", KV_PROCEDURE_ERROR, "shelves.lua:"},
               {"adds_to_text", KV_PROCEDURE_ERROR, "shelves.lua:"},
               {"waits", KV_TIMED_OUT, ""},
               {"puts_too_much", KV_TOO_LARGE, "at most 1 MiB"},
               {"changes_too_much", KV_TOO_LARGE, "at most 1024 keys"},
               {"needs_memory", KV_TOO_LARGE, "at most 64 MiB"}};

static struct shelf {
    uint32_t most;  /* the calls that have counted, or may still */
    uint32_t least; /* one more than the highest count that a call has raised */
    bool is_raised[SHELF_CALLS_MAX];
} shelves[SHELVES];

struct shelf_call {
    struct shelf *shelf;
    const struct ending *ending;
    bool is_try, only_reads, counts;
    uint32_t least; /* the shelf's, as the call began */
    uint64_t kills;
};

static void check_count(const struct shelf_call *call, json_int_t count)
{
    struct shelf *shelf = call->shelf;
    if (count < call->least || count + call->counts > shelf->most ||
        (call->counts && shelf->is_raised[count])) {
        os_fail("programs", "a call finds the count %d, after %u and up to %u calls", (int)count,
                call->least, shelf->most);
    }
    if (call->counts) {
        shelf->is_raised[count] = true;
        shelf->least = count < shelf->least ? shelf->least : (uint32_t)count + 1;
    }
}

/* A try has one line for each print and write, and then one that says how the call would end. */
static void check_answer(const struct shelf_call *call, const char *text)
{
    const char *last = text;
    json_int_t lines = 0, count = 0, reported = 0;
    for (const char *end; call->is_try && (end = strchr(last, '\n')) != NULL; lines++) {
        last = end + 1;
    }
    const char *lead = !call->is_try                   ? ""
                       : call->ending->status == KV_OK ? "returns "
                       : call->ending->status == KV_TIMED_OUT
                           ? "changes nothing, and waits for never"
                       : call->ending->status == KV_DECLINED ? "changes nothing, and is declined: "
                                                             : "changes nothing, and fails: ";
    if (strncmp(last, lead, strlen(lead)) != 0 || strstr(last, call->ending->text) == NULL) {
        os_fail("programs", "a call that %s answers '%s'", call->ending->name, last);
    }
    if (call->ending->status != KV_OK) {
        return;
    }
    json_t *answer = json_loads(last + strlen(lead), 0, NULL);
    if (json_unpack(answer, "{sIsI}", "count", &count, "reported", &reported) != 0 ||
        (call->is_try && lines != reported)) {
        os_fail("programs", "a call answers '%s' after %d lines", last, (int)lines);
    }
    json_decref(answer);
    check_count(call, count);
    os_count(COUNT_SHELF_CALLS);
}

static void on_shelf_answer(void *context, kv_status status, kv_result *result)
{
    struct shelf_call *call = context;
    const kv_bytes value = kv_result_value(result, 0);
    char *text = kv_alloc_zero(value.size + 1, 1);
    memcpy(text, value.size > 0 ? value.data : "", value.size);
    const char *fault = strstr(text, "WRONG");
    const bool is_killed = call->kills != os_children.kills &&
                           (status == KV_FAILED || call->is_try) && strstr(text, "was killed");
    if (is_killed) {
        call->shelf->most -= call->counts;
    } else if (fault != NULL || status != (call->is_try ? KV_OK : call->ending->status)) {
        os_fail("programs", "a call that %s ends with %s: %s", call->ending->name,
                kv_status_name(status), fault != NULL ? fault : text);
    } else {
        check_answer(call, text);
    }
    kv_free(text);
    kv_free(call);
}

static void submit_shelf_call(kv_client *client, uint32_t shelf, bool is_plain)
{
    struct shelf_call *call = kv_alloc(sizeof *call);
    const bool only_reads = !is_plain && os_one_in(6);
    *call = (struct shelf_call){&shelves[shelf],
                                !only_reads && os_one_in(6) ? &MIX_ANY_OF(endings) : endings,
                                .is_try = !is_plain && os_one_in(6),
                                .only_reads = only_reads,
                                .least = shelves[shelf].least,
                                .kills = os_children.kills};
    call->counts = call->ending == endings && !call->is_try && !only_reads;
    call->shelf->most += call->counts;
    KV_ASSERT(call->shelf->most <= SHELF_CALLS_MAX);
    const struct world_text argument = world_format(
        "{\"shelf\":%u,\"seed\":%" PRIu64 ",\"steps\":%d,\"is_plain\":%s,\"only_reads\":%s,"
        "\"ending\":\"%s\"}",
        shelf + 1, os_between(0, INT64_MAX), (int)os_between(1, is_plain ? 2 : 40),
        is_plain ? "true" : "false", only_reads ? "true" : "false", call->ending->name);
    const struct world_text name = world_format("shelves.use%s", call->is_try ? "?" : "");
    const struct world_text shadow = world_format("shadow%u", shelf + 1);
    const kv_bytes declared = kv_bytes_of(shadow.of, strlen(shadow.of));
    const kv_op op = {KV_OP_CALL,
                      kv_bytes_of(SHELVES_TAG, strlen(SHELVES_TAG)),
                      kv_bytes_of(argument.of, strlen(argument.of)),
                      kv_bytes_of(name.of, strlen(name.of)),
                      .keys = &declared,
                      .count = os_one_in(3),
                      .read_only = only_reads};
    if (kv_submit(client, &op, on_shelf_answer, call) != KV_OK) {
        os_fail("client", "a call is not submitted: %s", kv_client_error(client));
    }
}

/* Plain calls only get and put, so that many of them go to a process at once. [LP21, LP24] */
void mix_use_shelves(struct mix_client *user)
{
    const bool is_plain = os_one_in(3);
    const uint32_t shelf = (uint32_t)os_between(0, SHELVES - 1);
    (void)kv_client_keep_order(user->client, false);
    for (uint64_t left = os_between(1, is_plain ? 6 : 2); left > 0; left--) {
        submit_shelf_call(user->client, os_one_in(2) ? shelf : (uint32_t)os_between(0, SHELVES - 1),
                          is_plain);
    }
    (void)kv_client_keep_order(user->client, user->keeps_order);
}
