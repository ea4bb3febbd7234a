/* SPDX-License-Identifier: Apache-2.0 */
/* kv_finding: see the header. All rounds of a call use one kv_call, so it keeps its callback, its
 * place in the order and its room among the client's operations. */
#include "client/lib/operations/kv_finding.h"

#include <stdlib.h>
#include <sys/param.h>
#include <xxhash.h>

#include "client/lib/kv_internal.h"
#include "partition/command/borrowing.h"
#include "partition/command/footprint.h"
#include "partition/command/needs.h"

/* [FK6] Each round takes log entries, so a long timeout must not allow any number of them. */
#define ROUNDS_MAX    100
#define RESERVED_PART 4

/* [FK7] One call in so many goes without the remembered keys. The interval grows by a factor while
 * that call needs them again. */
#define INTERVAL_MIN    4
#define INTERVAL_MAX    1024
#define INTERVAL_FACTOR 4

/* A client knows this many programs, and as many procedures. A new one replaces the oldest. */
#define NOTES_MAX 64

/* A list that the client has learned: a program's reach, or a procedure's fixed keys. */
struct note {
    uint64_t hash;
    struct kv_buffer list;
    uint32_t calls, interval; /* Each interval's last call asks again. */
};

struct notes {
    uint32_t added;
    struct note of[NOTES_MAX];
};

struct kv_findings {
    struct notes reaches, fixed;
    struct kv_buffer steps, marks, list; /* scratch */
};

void kv_finding_destroy(struct kv_finding **finding)
{
    if (*finding != NULL) {
        kv_buffer_close(&(*finding)->found);
        kv_buffer_close(&(*finding)->reach);
        kv_buffer_close(&(*finding)->listed);
        kv_free(*finding);
        *finding = NULL;
    }
}

void kv_findings_destroy(struct kv_findings **findings)
{
    if (*findings == NULL) {
        return;
    }
    for (uint32_t i = 0; i < NOTES_MAX; i++) {
        kv_buffer_close(&(*findings)->reaches.of[i].list);
        kv_buffer_close(&(*findings)->fixed.of[i].list);
    }
    kv_buffer_close(&(*findings)->steps);
    kv_buffer_close(&(*findings)->marks);
    kv_buffer_close(&(*findings)->list);
    kv_free(*findings);
    *findings = NULL;
}

/* ---- Notes ---- */

static void set_list(struct kv_buffer *list, kv_slice to)
{
    kv_buffer_clear(list);
    kv_buffer_append(list, to.data, to.size);
}

static struct note *find_note(struct notes *notes, uint64_t hash)
{
    for (uint32_t i = 0; i < MIN(notes->added, NOTES_MAX); i++) {
        if (notes->of[i].hash == hash) {
            return &notes->of[i];
        }
    }
    return NULL;
}

static void put_note(struct notes *notes, uint64_t hash, kv_slice list, uint32_t interval)
{
    struct note *note = find_note(notes, hash);
    if (note == NULL) {
        note = &notes->of[notes->added++ % NOTES_MAX];
        note->hash = hash;
        note->calls = 0;
    }
    set_list(&note->list, list);
    note->interval = interval;
}

/* Count a call that uses the note, and return whether it is the one that asks again. */
static bool is_due(struct note *note)
{
    note->calls = note->calls + 1 < note->interval ? note->calls + 1 : 0;
    return note->calls == 0;
}

/* ---- Commands ---- */

static uint32_t count_keys(const struct kv_buffer *list)
{
    uint32_t count = 0;
    struct wire_need need;
    for (kv_slice rest = kv_buffer_slice(list); wire_needs_next(&rest, &need);) {
        count++;
    }
    return count;
}

static kv_bytes bytes_of(kv_slice slice)
{
    return (kv_bytes){slice.data, slice.size};
}

static void add_steps(struct kv_buffer *steps, const struct kv_buffer *list)
{
    struct wire_need need;
    for (kv_slice rest = kv_buffer_slice(list); wire_needs_next(&rest, &need);) {
        const bool writes = (need.use & WIRE_NEED_WRITES) != 0;
        const kv_step step = {writes ? KV_STEP_BORROW : KV_STEP_BORROW_READ,
                              .key = bytes_of(need.key)};
        kv_buffer_append(steps, &step, sizeof step);
    }
}

/* Make client->command the call with all the keys that it borrows now. */
static void make_command(kv_client *client, const struct kv_finding *finding)
{
    struct kv_findings *scratch = client->findings;
    struct wire_command *command = client->command;
    kv_buffer_clear(&scratch->steps);
    kv_buffer_clear(&scratch->marks);
    add_steps(&scratch->steps, &finding->listed);
    add_steps(&scratch->steps, &finding->found);
    wire_command_begin_call(command, finding->tag, finding->call, /* wait_ms */ 0);
    kv_add_borrowed(client,
                    &(kv_op){.key = bytes_of(finding->tag),
                             .expect = bytes_of(finding->call.procedure),
                             .value = bytes_of(finding->call.argument),
                             .read_only = finding->call.is_read_only,
                             .steps = (const kv_step *)(void *)scratch->steps.data,
                             .step_count = (uint32_t)(scratch->steps.size / sizeof(kv_step))});
    if (!wire_command_borrows(command)) {
        return;
    }
    for (uint32_t i = 0; i < command->key_count; i++) {
        const uint8_t mark =
            i != command->steps[WIRE_BORROWING_CALL].key &&
            wire_needs_find(kv_buffer_slice(&finding->listed), command->keys[i]) == NULL;
        kv_buffer_append(&scratch->marks, &mark, 1);
    }
    command->receipt = finding->call.receipt;
    command->finds = finding->call.finds;
    command->found = (struct wire_found){kv_buffer_slice(&scratch->marks), finding->call.names};
}

/* Return whether the call could borrow the key, and has not listed it. */
static bool is_new(const struct kv_finding *finding, kv_slice key)
{
    return wire_has_tag(key) && !kv_slice_equal(wire_tag_of(key), finding->tag) &&
           wire_needs_find(kv_buffer_slice(&finding->listed), key) == NULL;
}

static bool has_too_many(const struct kv_finding *finding)
{
    return count_keys(&finding->listed) + count_keys(&finding->found) > WIRE_BORROWED_MAX;
}

/* ---- The first round ---- */

static struct kv_finding *finding_new(const struct wire_command *command)
{
    const kv_slice tag = wire_command_called_tag(command);
    const struct wire_call call = wire_command_call(command);
    const kv_slice program = wire_program_of(call.procedure);
    const size_t size = tag.size + wire_call_bytes(&call);
    struct kv_finding *finding = kv_alloc(sizeof *finding + size);
    struct kv_buffer room = {.data = finding->bytes, .capacity = size};
    *finding = (struct kv_finding){.rounds = 1,
                                   .program = XXH3_64bits(program.data, program.size),
                                   .procedure = XXH3_64bits_withSeed(
                                       call.procedure.data, call.procedure.size, call.is_read_only),
                                   .tag = kv_slice_of(finding->bytes, tag.size)};
    kv_buffer_append(&room, tag.data, tag.size);
    finding->call = wire_call_copy(call, &room);
    finding->call.finds = WIRE_FINDS_KEYS;
    return finding;
}

static void note_listed(struct kv_finding *finding, const struct wire_command *command)
{
    for (uint32_t i = 0; wire_command_borrows(command) && i < command->key_count; i++) {
        const bool writes = wire_command_use(command, i) != WIRE_USE_READ;
        if (i != command->steps[WIRE_BORROWING_CALL].key) {
            wire_needs_append(&finding->listed,
                              (struct wire_need){command->keys[i], writes ? WIRE_NEED_WRITES : 0});
        }
    }
}

/* [FK8] A program whose reach is not known yet may use any key with a tag. */
static void assume_reach(kv_client *client, struct kv_finding *finding)
{
    struct note *note = find_note(&client->findings->reaches, finding->program);
    finding->knows_reach = note != NULL;
    if (note == NULL || is_due(note)) {
        finding->call.finds |= WIRE_FINDS_REACH;
    }
    if (note != NULL) {
        set_list(&finding->reach, kv_buffer_slice(&note->list));
    } else {
        wire_needs_append(&finding->reach,
                          (struct wire_need){kv_slice_of_text("{"), WIRE_NEED_REACH});
    }
}

/* [FK7] Borrow the keys that the procedure has needed before. */
static void add_remembered(kv_client *client, struct kv_finding *finding)
{
    struct note *note = find_note(&client->findings->fixed, finding->procedure);
    struct wire_need need;
    if (note == NULL || note->list.size == 0 || is_due(note)) {
        return;
    }
    for (kv_slice rest = kv_buffer_slice(&note->list); wire_needs_next(&rest, &need);) {
        if (is_new(finding, need.key)) {
            wire_needs_append(&finding->found, need);
        }
    }
    if (has_too_many(finding)) {
        kv_buffer_clear(&finding->found);
    }
    finding->has_remembered = finding->found.size > 0;
}

void kv_finding_begin(kv_client *client, struct kv_call *call)
{
    struct wire_command *command = client->command;
    if (command->number > 0 || client->sealed != NULL ||
        wire_program_of(wire_command_call(command).procedure).size == 0) {
        return;
    }
    if (client->findings == NULL) {
        client->findings = kv_alloc_zero(1, sizeof *client->findings);
    }
    struct kv_finding *finding = call->finding = finding_new(command);
    note_listed(finding, command);
    if (client->keeps_order) {
        assume_reach(client, finding);
    }
    add_remembered(client, finding);
    command->finds = finding->call.finds;
    command->found = (struct wire_found){0};
    if (finding->has_remembered) {
        make_command(client, finding);
    }
}

/* ---- What an answer teaches ---- */

void kv_finding_take_trailer(struct kv_finding *finding, kv_result *result)
{
    finding->has_spanned |= result->partitions > 1;
    if ((result->number & WIRE_RECEIPT_TRAILER) == 0 || result->count == 0) {
        return;
    }
    finding->lacks_keys = wire_is_needs(result->number);
    finding->row = result->rows[0];
    finding->trailer = wire_trailer_take(&finding->row.value);
    result->rows = &finding->row;
    result->number &= ~(int64_t)WIRE_RECEIPT_TRAILER;
}

/* Find the reach in the last answer. Below WIRE_LEVEL_FINDING, no call finds any key. */
static bool find_told_reach(const kv_client *client, const struct kv_finding *finding,
                            kv_slice *ret)
{
    struct wire_need need;
    for (*ret = finding->trailer; wire_needs_next(ret, &need);) {
        if ((need.use & WIRE_NEED_REACH) != 0) {
            return ret->size <= WIRE_REACH_BYTES_MAX;
        }
    }
    *ret = (kv_slice){0};
    return client_level(client->core).number < WIRE_LEVEL_FINDING;
}

/* [FK8] The calls that have held their places for all tags now need only the program's reach. */
static void learn_reach(kv_client *client, const struct kv_call *call)
{
    const uint64_t program = call->finding->program;
    kv_slice reach;
    if (!find_told_reach(client, call->finding, &reach)) {
        return;
    }
    put_note(&client->findings->reaches, program, reach, INTERVAL_MAX);
    if (call->finding->knows_reach || call->ticket == NULL) {
        return;
    }
    for (const struct kv_call *other = client->calls; other != NULL; other = other->older) {
        struct kv_finding *finding = other->finding;
        if (finding != NULL && finding->program == program && !finding->knows_reach) {
            set_list(&finding->reach, reach);
            finding->knows_reach = true;
        }
    }
    kv_sequence_on_reach(client);
}

static void forget_fixed(kv_client *client, const struct kv_finding *finding)
{
    struct note *note = find_note(&client->findings->fixed, finding->procedure);
    if (note != NULL) {
        kv_buffer_clear(&note->list);
    }
}

/* [FK7] A call has run to its end, without remembered keys. */
static void remember_fixed(kv_client *client, const struct kv_finding *finding)
{
    struct kv_findings *findings = client->findings;
    struct wire_need need;
    kv_buffer_clear(&findings->list);
    for (kv_slice rest = kv_buffer_slice(&finding->found); wire_needs_next(&rest, &need);) {
        if ((need.use & WIRE_NEED_IS_FIXED) != 0) {
            wire_needs_append(&findings->list, need);
        }
    }
    const kv_slice list = kv_buffer_slice(&findings->list);
    if (list.size == 0 || list.size > WIRE_REACH_BYTES_MAX) {
        forget_fixed(client, finding);
        return;
    }
    const struct note *note = find_note(&findings->fixed, finding->procedure);
    const bool is_same = note != NULL && kv_slice_equal(kv_buffer_slice(&note->list), list);
    put_note(&findings->fixed, finding->procedure, list,
             is_same ? MIN(INTERVAL_FACTOR * note->interval, INTERVAL_MAX) : INTERVAL_MIN);
}

/* ---- Further rounds ---- */

/* Add the keys of a NEEDS. Return whether the call has held its place for all of them. */
static bool add_needs(struct kv_finding *finding)
{
    bool is_within = true;
    struct wire_need need;
    for (kv_slice rest = finding->trailer;
         wire_needs_next(&rest, &need) && (need.use & WIRE_NEED_REACH) == 0;) {
        if (is_new(finding, need.key)) {
            (void)wire_needs_add(&finding->found, need);
            finding->has_secret |= (need.use & WIRE_NEED_IS_SECRET) != 0;
            is_within = is_within && wire_reach_has(kv_buffer_slice(&finding->reach), need.key);
        }
    }
    return is_within;
}

/* Take the keys of a NEEDS, unless the call cannot borrow them, or not in its order. */
static kv_status take_needs(kv_client *client, const struct kv_call *call)
{
    struct kv_finding *finding = call->finding;
    const bool is_within = add_needs(finding) || call->ticket == NULL;
    if (has_too_many(finding)) {
        kv_set_error(client,
                     "the call has needed more than %d keys of other tags in %u rounds; let it use "
                     "fewer; not executed",
                     WIRE_BORROWED_MAX, finding->rounds);
        return KV_TOO_LARGE;
    }
    if (finding->follows_doubt) { /* [KO3] The write in doubt must not overtake the call. */
        kv_set_error(client, "the call needs further keys, and an earlier write of this client is "
                             "in doubt; it was not executed");
        return KV_UNAVAILABLE;
    }
    if (!is_within && !kv_sequence_is_last(client->sequence, call->ticket)) {
        kv_set_error(client, "the program's kv.borrow has changed, so the call cannot keep its "
                             "order with later operations; not executed; send it again");
        return KV_CONFLICT;
    }
    if (!is_within) { /* [FK8] Nothing has overtaken the call, so it may still widen its place. */
        wire_needs_append(&finding->reach,
                          (struct wire_need){kv_slice_of_text("{"), WIRE_NEED_REACH});
        kv_sequence_on_reach(client);
    }
    return KV_OK;
}

/* [FK6] A default timeout starts again after a round that has waited for its turn, as KO4 says. */
static bool has_time(struct kv_finding *finding, kv_instant now)
{
    struct client_submit *submit = &finding->submit;
    const bool starts_again = submit->is_kept_back && submit->patience_us != 0;
    if (starts_again) {
        submit->deadline = kv_instant_add(now, submit->patience_us);
    }
    if (starts_again || finding->rounds == 1) {
        const uint64_t left_us = submit->deadline.us - MIN(now.us, submit->deadline.us);
        finding->last_round_at = kv_instant_add(now, left_us - left_us / RESERVED_PART);
    }
    return finding->rounds == 1 ||
           (finding->rounds < ROUNDS_MAX && !kv_instant_reached(finding->last_round_at, now));
}

static kv_status begin_round(kv_client *client, struct kv_call *call)
{
    struct kv_finding *finding = call->finding;
    struct client_submit *submit = &finding->submit;
    const kv_instant now = kv_now();
    if (call->is_cancelled || client->interrupted) {
        kv_note_status(client, KV_INTERRUPTED);
        return KV_INTERRUPTED;
    }
    if (!has_time(finding, now)) {
        kv_set_error(client,
                     "the call still needed other keys after %u rounds; not executed; read many "
                     "keys with one kv.get, and do not make a key's name from a busy row, the "
                     "time or a random number",
                     finding->rounds);
        return KV_CONFLICT;
    }
    make_command(client, finding);
    finding->rounds++;
    call->is_plain = false;
    submit->is_accepted = true;
    submit->map_is_old = false;
    submit->is_kept_back = call->ticket != NULL && kv_sequence_next_round(client, call->ticket);
    submit->tally.counts.operations = 0; /* [counting.md, OC3] A call counts once. */
    if (finding->has_spanned) {
        submit->tally.counts.spanning = 0;
    }
    const struct client_event event = {.kind = CLIENT_EVENT_SUBMIT, .now = now, .submit = *submit};
    if (client_step(client->core, &event, &client->effects) != STATUS_OK) {
        kv_note_status(client, KV_CLOSED); /* The command fits, and has had room. */
        return KV_CLOSED;
    }
    return KV_OK;
}

/* [FK4] A node's reason for a refusal may name a key, and each found key has a brace. */
static void hide_names(kv_client *client, kv_status status)
{
    const bool is_denied = client->is_denied;
    if (strchr(client->error, '{') != NULL) {
        kv_set_error(client, "a key of the call is %s; the user may not see its name",
                     status == KV_REFUSED ? "frozen or forbidden" : "not available");
        client->is_denied = is_denied;
    }
}

/* [FK7] A call that was sent may have been refused for a remembered key that it does not use. */
static bool may_blame_remembered(const struct kv_call *call, kv_status status)
{
    return call->finding->has_remembered &&
           (status == KV_LOCKED || status == KV_REFUSED || status == KV_BUSY) &&
           (call->ticket == NULL || kv_sequence_is_first(call->ticket));
}

/* The last round has ended, and its caller gets this. */
static void conclude(kv_client *client, const struct kv_finding *finding, kv_status status,
                     const kv_result *result)
{
    if (result == NULL && finding->has_secret) {
        hide_names(client, status);
    }
    /* [FK7] The next call may not use the key whose partition has not answered. */
    if (finding->has_remembered && (status == KV_UNAVAILABLE || status == KV_IN_DOUBT)) {
        forget_fixed(client, finding);
    }
    if (status == KV_OK && !finding->has_remembered &&
        (kv_result_number(result) & WIRE_RECEIPT_REPEATED) == 0) {
        remember_fixed(client, finding);
    }
}

bool kv_finding_goes_on(kv_client *client, struct kv_call *call, kv_status *status,
                        kv_result **result)
{
    struct kv_finding *finding = call->finding;
    if (*result != NULL) {
        learn_reach(client, call);
    }
    if (finding->lacks_keys) {
        *status = take_needs(client, call);
    } else if (may_blame_remembered(call, *status)) {
        forget_fixed(client, finding);
        kv_buffer_clear(&finding->found);
        finding->has_remembered = false;
        *status = KV_OK;
    } else {
        conclude(client, finding, *status, *result);
        return false;
    }
    finding->lacks_keys = false;
    finding->trailer = (kv_slice){0};
    *result = NULL;
    if (*status == KV_OK) {
        *status = begin_round(client, call);
    }
    return *status == KV_OK;
}
