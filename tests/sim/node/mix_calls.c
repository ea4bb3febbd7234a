/* SPDX-License-Identifier: Apache-2.0 */
/* mix_calls: the features of mixes.h that call the procedure `script` of procedures.h. */
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "partition/command/call.h"
#include "tests/sim/node/contenders.h"
#include "tests/sim/node/mixes.h"
#include "tests/sim/node/os_children.h"
#include "tests/sim/node/procedures.h"
#include "tests/sim/node/programs.h"
#include "tests/sim/node/scripts.h"

/* After this time a leader counts a silent caller as gone. */
#define ABANDONED_US (11 * OS_SECOND)

enum form { FORM_WRITES, FORM_READS, FORM_BORROWS };

/* By operation of the round. */
static struct call {
    struct script script;
    struct mix_step spans[SCRIPT_STEPS_MAX]; /* each step's key, or the keys that it lists */
    int64_t wait_ms;
    uint64_t kills; /* the kills of Lua processes before it began */
    bool is_lua, is_abandoned;
    bool finds; /* The caller lists no keys. */
} calls[MIX_OPERATIONS_MAX];

static kv_slice tag_of(uint32_t key)
{
    return wire_tag_of(kv_slice_of_text(contenders_names[key]));
}

static struct mix_step keys_of_tag(uint32_t key)
{
    struct mix_step span = {MIX_COUNT, .key = key, .to = key};
    while (span.key > 0 && kv_slice_equal(tag_of(span.key - 1), tag_of(key))) {
        span.key--;
    }
    while (span.to < MIX_KEYS && kv_slice_equal(tag_of(span.to), tag_of(key))) {
        span.to++;
    }
    return span;
}

static void draw_step(struct call *call, uint32_t i, struct mix_step tag, enum form form)
{
    struct script_step *step = &call->script.steps[i];
    struct mix_step *span = &call->spans[i];
    span->key = mix_draw_key(NULL);
    const bool lists = os_one_in(3);
    if ((lists || form != FORM_BORROWS) && (span->key < tag.key || span->key >= tag.to)) {
        span->key = (uint32_t)os_between(tag.key, tag.to - 1);
    }
    if (lists) {
        span->to = (uint32_t)os_between(span->key + 1, tag.to);
        span->key = (uint32_t)os_between(tag.key, span->key);
        *step = (struct script_step){SCRIPT_LIST,
                                     {'t', (char)('0' + span->key)},
                                     {'t', (char)('0' + span->to)},
                                     .number = (uint32_t)os_between(1, MIX_KEYS),
                                     .is_descending = os_one_in(2)};
        return;
    }
    step->kind = form == FORM_READS || os_one_in(2) ? SCRIPT_GET : SCRIPT_PUT;
    step->number = os_one_in(4) ? 0 : (uint32_t)mix_draw_value() + (uint32_t)os_between(0, 1);
    memcpy(step->key, contenders_names[span->key], sizeof step->key);
    if (call->is_lua && step->number != 0 && os_one_in(form == FORM_READS ? 12 : 3)) {
        step->kind = step->kind == SCRIPT_GET ? SCRIPT_TTL
                     : os_one_in(2)           ? SCRIPT_ADD
                                              : SCRIPT_REPLACE;
        call->script.is_timeless = call->script.is_timeless && step->kind != SCRIPT_TTL;
    } else if (call->finds && os_one_in(2)) {
        step->number = step->kind == SCRIPT_GET ? 0 : step->number;
        step->kind = SCRIPT_FOLLOW;
    }
}

/* Return the argument of script.lua. The caller frees it. */
static char *json_of(const struct script *script)
{
    static const char *const kinds[] = {[SCRIPT_GET] = "get",         [SCRIPT_PUT] = "put",
                                        [SCRIPT_AWAIT] = "await",     [SCRIPT_LIST] = "list",
                                        [SCRIPT_ADD] = "add",         [SCRIPT_TTL] = "ttl",
                                        [SCRIPT_REPLACE] = "replace", [SCRIPT_FOLLOW] = "follow"};
    json_t *steps = json_array();
    for (const struct script_step *step = script->steps; step->kind != SCRIPT_END; step++) {
        json_array_append_new(steps,
                              json_pack("{sssssssisisb}", "kind", kinds[step->kind], "key",
                                        step->key, "to", step->to, "number", step->number, "known",
                                        step->known, "is_descending", step->is_descending));
    }
    json_t *argument = json_pack("{sosIsb}", "steps", steps, "end_ms", (json_int_t)script->end_ms,
                                 "is_timeless", script->is_timeless);
    char *text = json_dumps(argument, JSON_COMPACT);
    json_decref(argument);
    return text;
}

static struct script_answer answer_of_json(kv_bytes text, uint32_t version_min)
{
    struct script_answer answer = {0};
    json_t *whole = json_loadb(text.data, text.size, 0, NULL);
    const json_t *reads = json_object_get(whole, "reads");
    if (reads == NULL || json_integer_value(json_object_get(whole, "version")) < version_min) {
        os_fail("programs", "a call after the load of version %u answers '%.*s'", version_min,
                (int)text.size, (const char *)text.data);
    }
    answer.time_us = OS_MS * (uint64_t)json_integer_value(json_object_get(whole, "time_ms"));
    for (size_t i = 0; i < SCRIPT_STEPS_MAX; i++) {
        const json_t *rows = json_array_get(reads, i);
        answer.reads[i].count = (uint32_t)json_array_size(rows);
        for (size_t n = 0; n < json_array_size(rows) && n < SCRIPT_ROWS_MAX; n++) {
            const char *name = "";
            (void)json_unpack(json_array_get(rows, n), "{sssi}", "name", &name, "value",
                              &answer.reads[i].rows[n].value);
            (void)snprintf(answer.reads[i].rows[n].name, SCRIPT_KEY_BYTES, "%s", name);
        }
    }
    json_decref(whole);
    return answer;
}

static void see_listing(struct mix_operation *operation, const struct script_step *step,
                        struct mix_step span, const struct script_reads *reads)
{
    uint32_t row = 0;
    for (uint32_t n = 0; n < span.to - span.key && row < step->number; n++) {
        const uint32_t key = step->is_descending ? span.to - 1 - n : span.key + n;
        const bool is_listed = row < reads->count && reads->rows[row].name[1] == '0' + (int)key;
        mix_see_value(operation, key, is_listed ? reads->rows[row++].value : 0);
    }
    if (row != reads->count) {
        os_fail("mix", "a call's listing has a row out of its order, range or limit");
    }
}

/* The first row is the pointer, and the second what the call has read where that leads. */
static void see_followed(struct mix_operation *operation, const struct script_step *step,
                         uint32_t key, const struct script_reads *reads)
{
    const uint32_t target = reads->rows[0].value % MIX_KEYS;
    mix_see_value(operation, key, reads->rows[0].value);
    if (step->number == 0) {
        mix_see_value(operation, target, reads->rows[1].value);
    } else {
        (void)mix_add(operation, (struct mix_step){MIX_PUT, .key = target, .value = step->number});
    }
}

static bool follows_pointers(const struct call *call)
{
    bool follows = false;
    for (uint32_t i = 0; i < SCRIPT_STEPS_MAX; i++) {
        follows = follows || call->script.steps[i].kind == SCRIPT_FOLLOW;
    }
    return follows;
}

static void see_steps(struct mix_operation *operation, const struct call *call,
                      const struct script_answer *answer)
{
    operation->step_count = 0;
    for (uint32_t i = 0; i < SCRIPT_STEPS_MAX; i++) {
        const struct script_step *step = &call->script.steps[i];
        struct mix_step write = {step->number != 0 ? MIX_PUT : MIX_DELETE,
                                 .key = call->spans[i].key, .value = step->number};
        if (step->kind == SCRIPT_LIST) {
            see_listing(operation, step, call->spans[i], &answer->reads[i]);
        } else if (step->kind == SCRIPT_GET || step->kind == SCRIPT_AWAIT) {
            mix_see_value(operation, write.key, answer->reads[i].rows[0].value);
        } else if (step->kind == SCRIPT_FOLLOW) {
            see_followed(operation, step, write.key, &answer->reads[i]);
        } else if (step->kind == SCRIPT_PUT) {
            (void)mix_add(operation, write);
        } else if (step->kind == SCRIPT_ADD || step->kind == SCRIPT_REPLACE) {
            write.kind = step->kind == SCRIPT_ADD ? MIX_INCR : MIX_REPLACE;
            (void)mix_add(operation, write);
        } else if (step->kind == SCRIPT_TTL) {
            (void)mix_add(operation,
                          (struct mix_step){MIX_LEFT, .key = write.key, .has_answer = true,
                                            .answer = answer->reads[i].rows[0].value});
        }
        if (step->kind == SCRIPT_PUT && step->number != 0 && call->script.end_ms != 0) {
            write.kind = MIX_END;
            write.value = (int64_t)call->script.end_ms;
            (void)mix_add(operation, write);
        }
    }
}

static void on_answer(void *context, kv_status status, kv_result *result)
{
    struct mix_operation *operation = context;
    const struct call *call = &calls[operation - mix.round.operations];
    struct script_answer answer = {0};
    /* The call's process may have been killed, the script's date may have passed, and a pointer may
     * have led to the locked key. */
    if ((status == KV_FAILED && call->is_lua && call->kills != os_children.kills) ||
        (status == KV_TIMED_OUT && call->wait_ms != 0) || call->is_abandoned ||
        (status == KV_LOCKED && follows_pointers(call) && mix_has(MIX_WITH_HELD_LOCK)) ||
        (status == KV_PROCEDURE_ERROR && call->script.end_ms != 0 &&
         (int64_t)call->script.end_ms < mix_now_ms() + MIX_SLACK_MS)) {
        return;
    }
    if (status == KV_OK && call->is_lua) {
        answer = answer_of_json(kv_result_value(result, 0), call->script.version_min);
    } else if (status == KV_OK) {
        if (kv_result_value(result, 0).size != sizeof answer) {
            os_fail("mix", "a call's answer has %zu bytes", kv_result_value(result, 0).size);
        }
        memcpy(&answer, kv_result_value(result, 0).data, sizeof answer);
    }
    if (status == KV_OK) {
        see_steps(operation, call, &answer);
        mix_order_found_keys(operation);
    }
    mix_end(operation, status, NULL); /* A batch may run after commands with later timestamps. */
    operation->time_ms = (int64_t)(answer.time_us / OS_MS);
}

static void submit(struct mix_client *user, kv_op op, struct mix_operation *operation)
{
    struct call *call = &calls[operation - mix.round.operations];
    char *text = call->is_lua ? json_of(&call->script) : NULL;
    op.value = text != NULL ? kv_bytes_of(text, strlen(text)) : op.value;
    call->script.version_min = programs_version();
    call->kills = os_children.kills;
    operation->is_call = true;
    if (kv_submit(user->client, &op, on_answer, operation) != KV_OK) {
        os_fail("client", "a call is not submitted: %s", kv_client_error(user->client));
    }
    free(text);
}

/* Only a read that does not ask for the time can do without the log, so most are of that kind. */
static void submit_call(struct mix_client *user, enum form form)
{
    struct mix_operation *operation = mix_begin("call");
    struct call *call = &calls[operation - mix.round.operations];
    const struct mix_step tag = keys_of_tag(mix_draw_key(NULL));
    const kv_slice name = tag_of(tag.key);
    const int64_t ttl_ms = mix_draw_ttl();
    kv_step borrowed[SCRIPT_STEPS_MAX];
    kv_op op = {KV_OP_CALL,
                kv_bytes_of(name.data, name.size),
                kv_bytes_of(&call->script, sizeof call->script),
                scripts_draw_name(name),
                .steps = borrowed,
                .read_only = form == FORM_READS};
    form = form == FORM_BORROWS && scripts_is_verified(name) ? FORM_WRITES : form;
    *call = (struct call){
        .script = {.sleep_us = (uint32_t)os_spread(1, 1000),
                   .pause_us = os_one_in(4) ? (uint32_t)os_spread(1, 2 * mix.write_us) : 0,
                   .is_timeless = os_one_in(2) || (form == FORM_READS && !os_one_in(4)),
                   .end_ms = ttl_ms != 0 ? (uint64_t)(mix_now_ms() + 2 * ttl_ms) : 0},
        .is_lua = op.expect.size != strlen(PROCEDURES_SCRIPT)};
    call->finds = call->is_lua && programs_find_keys() && !os_one_in(3);
    for (uint32_t i = 0, count = (uint32_t)os_between(1, SCRIPT_STEPS_MAX - 1); i < count; i++) {
        draw_step(call, i, tag, form);
        const unsigned kind = call->script.steps[i].kind;
        const bool writes = kind == SCRIPT_PUT || kind == SCRIPT_ADD || kind == SCRIPT_REPLACE;
        const struct mix_step *step = mix_add(operation, call->spans[i]);
        operation->steps[i].kind = writes ? MIX_PUT : MIX_GET;
        if (!call->finds && (step->key < tag.key || step->key >= tag.to)) {
            borrowed[op.step_count++] = (kv_step){writes ? KV_STEP_BORROW : KV_STEP_BORROW_READ,
                                                  .key = mix_name(step->key)};
        }
    }
    mix_keep_order(user, operation);
    submit(user, op, operation);
}

void mix_call(struct mix_client *user)
{
    submit_call(user, FORM_WRITES);
}

void mix_call_to_read(struct mix_client *user)
{
    submit_call(user, FORM_READS);
}

void mix_call_to_borrow(struct mix_client *user)
{
    submit_call(user, FORM_BORROWS);
}

/* ---- Calls that wait ---- */

/* The call writes its key. With a wait limit, it first waits while the key has a known value. */
static struct call *submit_write(struct mix_client *user, uint32_t key, int64_t known,
                                 int64_t wait_ms)
{
    struct mix_operation *operation = mix_begin(wait_ms != 0 ? "waiting call" : "call");
    struct call *call = &calls[operation - mix.round.operations];
    const kv_slice name = tag_of(key);
    const kv_op op = {KV_OP_CALL, kv_bytes_of(name.data, name.size),
                      kv_bytes_of(&call->script, sizeof call->script), scripts_draw_name(name),
                      .number = wait_ms};
    *call = (struct call){
        .script.steps = {{wait_ms != 0 ? SCRIPT_AWAIT : SCRIPT_GET, .known = (uint32_t)known},
                         {SCRIPT_PUT, .number = (uint32_t)mix_draw_value()}},
        .spans = {{.key = key}, {.key = key}},
        .wait_ms = wait_ms,
        .is_lua = op.expect.size != strlen(PROCEDURES_SCRIPT)};
    (void)mix_add(operation, (struct mix_step){MIX_PUT, .key = key});
    memcpy(call->script.steps[0].key, contenders_names[key], SCRIPT_KEY_BYTES);
    memcpy(call->script.steps[1].key, contenders_names[key], SCRIPT_KEY_BYTES);
    submit(user, op, operation);
    return call;
}

void mix_call_to_wait(struct mix_client *user)
{
    const uint32_t key = mix_draw_key(NULL);
    const uint64_t wait_ms = os_one_in(3) ? 0 : os_spread(1, 2 + 8 * mix.write_us / OS_MS);
    (void)submit_write(user, key, mix.known.keys[key].value, (int64_t)wait_ms);
}

static void let_run(kv_client *client, uint64_t us)
{
    for (const uint64_t until = os.now + us; os.now < until;) {
        (void)kv_client_run(client, 1 + (int)((until - os.now) / OS_MS));
    }
}

void mix_abandon_call(struct mix_client *user)
{
    const uint32_t key = mix_draw_key(NULL);
    const struct mix_operation *first = &mix.round.operations[mix.round.count];
    const uint32_t known = submit_write(user, key, 0, 0)->script.steps[1].number;
    mix_await_answers(user);
    if (first->is_void) {
        return;
    }
    struct mix_operation *waiting = &mix.round.operations[mix.round.count];
    submit_write(user, key, known, /* wait_ms */ 60000)->is_abandoned = true;
    let_run(user->client, os_between(0, 4 * mix.write_us));
    (void)kv_cancel(user->client, on_answer, waiting);
    let_run(user->client, ABANDONED_US);
    (void)submit_write(user, key, 0, 0);
    mix_await_answers(user);
    let_run(user->client, 4 * mix.write_us);
    (void)submit_write(user, key, 0, 0); /* This would read what the abandoned call has written. */
    mix_await_answers(user);
}
