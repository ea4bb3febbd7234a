/* SPDX-License-Identifier: Apache-2.0 */
/* What a liar can put into the log or into an image does no harm to a sealed store [rules 1, 12]. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#include "multicast/bft/counter/counter_sodium.h"
#include "multicast/bft/member/member_internal.h"
#include "oracle/kvd/bft/sealed_store_internal.h"
#include "partition/bft/bft_image.h"

static const seal_digest ann = {{1}}, bob = {{2}};
static struct wire_command command;
static struct wire_answer answer;

static void encode(enum wire_op op, struct kv_buffer *ret)
{
    wire_command_begin(&command, op);
    command.keys[0] = kv_slice_of_text("key");
    command.key_count = op != WIRE_OP_SESSION_OPEN;
    command.number = op == WIRE_OP_INCR;
    wire_command_encode(&command, ret);
}

/* Its verdict is in `answer`. */
static kv_timestamp call(struct member_application store, seal_digest client, enum wire_op op,
                         kv_timestamp session, uint64_t sequence)
{
    struct kv_buffer body = {0};
    struct sealed_answer said = {0};
    encode(op, &body);
    assert_int_equal(store.ops->execute(store.state, client,
                                        &(struct sealed_call){.id = {{session}, sequence, 0},
                                                              .body = kv_buffer_slice(&body)},
                                        &said),
                     STATUS_OK);
    assert_int_equal(wire_answer_decode(said.body, &answer), STATUS_OK);
    kv_buffer_close(&body);
    return said.timestamp;
}

static void a_session_is_its_owners_and_runs_each_command_once(void **unused)
{
    const struct member_application store = sealed_store_new(NULL);
    (void)unused;
    store.ops->begin(store.state, 1, UINT64_MAX, 1);
    const kv_timestamp session = call(store, ann, WIRE_OP_SESSION_OPEN, (kv_timestamp){0}, 7);
    assert_in_range(session.clock.value, 1, 1000100); /* whatever the leader's clock claims */
    assert_int_equal(call(store, ann, WIRE_OP_SESSION_OPEN, (kv_timestamp){0}, 7).clock.value,
                     session.clock.value);
    assert_int_not_equal(call(store, bob, WIRE_OP_SESSION_OPEN, (kv_timestamp){0}, 7).clock.value,
                         session.clock.value);
    call(store, bob, WIRE_OP_DELETE, session, 1);
    assert_int_equal(answer.verdict, WIRE_VERDICT_SESSION_UNKNOWN);
    for (uint64_t index = 2; index < 4; index++) {
        store.ops->begin(store.state, index, 0, 1);
        call(store, ann, WIRE_OP_INCR, session, 1);
        assert_int_equal(answer.number, 1);
    }
    sealed_store_destroy(store);
}

/* Whether a registration that names one key and is signed with another one has an effect, when a leader has ordered it. */
static bool registers(const seal_secret *admitted, const seal_secret *named,
                      const seal_secret *signer)
{
    static struct member member;
    struct kv_buffer body = {0}, calls = {0}, bytes = {0}, entry = {0};
    member = (struct member){
        .application = sealed_store_new(NULL),
        .trust.crypto = seal_sodium(),
        .executed_list = {.era = 1, .count = 3, .client_count = 1, .clients = {admitted->key}}};
    member.core = sealed_new(&(struct sealed_settings){member.trust, 1, 1}, &member.executed_list,
                             &(struct counter_view){0}, NULL, member.now);
    encode(WIRE_OP_SESSION_OPEN, &body);
    sealed_code_call(CODER_TO(&calls), &(struct sealed_call){.body = kv_buffer_slice(&body)});
    struct sealed_packet packet = {.key = named->key, .calls = kv_buffer_slice(&calls)};
    packet.signature = seal_sodium()->sign(signer, sealed_packet_digest(&member.trust, &packet));
    sealed_code_packet(CODER_TO(&bytes), &packet);
    kv_buffer_append(&entry, (uint8_t[1 + sizeof(uint64_t)]){SEALED_ENTRY_PACKETS},
                     1 + sizeof(uint64_t));
    coder_slice(CODER_TO(&entry), &(kv_slice){bytes.data, bytes.size}, UINT32_MAX);
    for (size_t size = 0; size <= entry.size; size++) { /* also cut off anywhere */
        member_execute(&member, &(struct sealed_entry){.block = {.index = member.executed + 1,
                                                                 .body = {entry.data, size}}});
    }
    const bool registered = ((struct sealed_store *)member.application.state)->mark.owners.size > 0;
    sealed_store_destroy(member.application);
    sealed_destroy(&member.core);
    kv_buffer_close(&body);
    kv_buffer_close(&calls);
    kv_buffer_close(&bytes);
    kv_buffer_close(&entry);
    return registered;
}

static void only_what_an_admitted_client_has_signed_has_an_effect(void **unused)
{
    const seal_secret client = seal_secret_new(), liar = seal_secret_new();
    (void)unused;
    assert_true(registers(&client, &client, &client));
    assert_false(registers(&client, &client, &liar));
    assert_false(registers(&client, &liar, &liar));
}

static enum status offer(struct member_application giver, struct member_application taker,
                         const struct sealed_state *wanted, struct sealed_state *ret)
{
    const kv_slice certificate = kv_slice_of_text("certificate");
    uint64_t bytes;
    *ret = giver.ops->freeze(giver.state);
    assert_int_equal(giver.ops->write(giver.state, certificate), STATUS_OK);
    assert_int_equal(giver.ops->thaw(giver.checkpoints, true), STATUS_OK);
    giver.ops->sweep(giver.checkpoints);
    assert_int_equal(giver.ops->dump(giver.state, "image", &bytes), STATUS_OK);
    assert_true(bytes <= ret->bytes);
    struct kv_buffer image = {0};
    assert_int_equal(file_load(NULL, "image", bytes, &image, NULL), STATUS_OK);
    const bool is_backup = bft_image_open(kv_buffer_slice(&image), wanted, &(struct bft_image){0});
    for (size_t size = 0; size < image.size; size++) { /* also cut off anywhere */
        assert_false(bft_image_open(kv_slice_of(image.data, size), wanted, &(struct bft_image){0}));
    }
    kv_buffer_close(&image);
    assert_int_equal(
        taker.ops->prepare(taker.state, "image", kv_slice_of_text("another one"), *wanted),
        STATUS_CORRUPT);
    const enum status status = taker.ops->prepare(taker.state, "image", certificate, *wanted);
    assert_int_equal(is_backup, status == STATUS_OK); /* a client judges as a replica does */
    return status;
}

static void an_image_counts_only_with_the_certified_rows(void **unused)
{
    char directory[] = "/tmp/kv-sealed-XXXXXX";
    const struct member_application giver = sealed_store_new(NULL), taker = sealed_store_new(NULL);
    struct store *rows = ((struct sealed_store *)giver.state)->tables[0].rows;
    struct sealed_state first = {0}, second = {0};
    (void)unused;
    assert_true(mkdtemp(directory) != NULL && chdir(directory) == 0);
    assert_int_equal(giver.ops->open(giver.state, "giver", NULL), STATUS_OK);
    assert_int_equal(taker.ops->open(taker.state, "taker", NULL), STATUS_OK);
    const kv_timestamp session = call(giver, ann, WIRE_OP_SESSION_OPEN, (kv_timestamp){0}, 7);
    for (uint64_t i = 1; i <= 4; i++) {
        call(giver, ann, i == 2 ? WIRE_OP_DELETE : WIRE_OP_INCR, session, i);
    }
    assert_int_equal(offer(giver, taker, &first, &first), STATUS_OK);
    assert_int_equal(taker.ops->adopt(taker.state), STATUS_OK);
    call(taker, ann, WIRE_OP_INCR, session, 5);
    assert_int_equal(answer.number, 3);

    call(giver, ann, WIRE_OP_INCR, session, 5);
    assert_int_equal(offer(giver, taker, &first, &second), STATUS_CORRUPT);

    /* A row that only the sum can tell from the right one, as if its 64-bit hash were the same. */
    store_observe(rows, NULL, NULL);
    store_put(rows, command.keys[0], kv_slice_of_text("9"), session);
    assert_int_equal(offer(giver, taker, &second, &second), STATUS_CORRUPT);
    sealed_store_destroy(giver);
    sealed_store_destroy(taker);
    file_remove_tree(directory);
}

static void configure(struct member_application store)
{
    store.ops->shared(store.state)->policy.serial++;
    store.ops->configure(store.state);
}

static void tick(struct member_application store, uint32_t count)
{
    for (; count > 0; count--) {
        store.ops->shared(store.state)->clock.ticks++;
        store.ops->tick(store.state);
        assert_int_equal(store.ops->finish(store.state, (kv_slice){0}, &(enum status){0}),
                         SEALED_HOLD_NONE);
    }
}

/* Executes `command` for ann. If it is answered, its verdict is in `answer`. */
static struct sealed_answer submit(struct member_application store, kv_timestamp session,
                                   uint64_t sequence)
{
    struct kv_buffer body = {0};
    struct sealed_answer said = {.id = {{session}, sequence, 0}};
    wire_command_encode(&command, &body);
    assert_int_equal(
        store.ops->execute(store.state, ann,
                           &(struct sealed_call){.id = said.id, .body = kv_buffer_slice(&body)},
                           &said),
        STATUS_OK);
    assert_true(said.outcome != SEALED_ANSWERED ||
                wire_answer_decode(said.body, &answer) == STATUS_OK);
    kv_buffer_close(&body);
    return said;
}

static void begin_put(uint32_t ttl_ms, kv_timestamp lease)
{
    wire_command_begin(&command, WIRE_OP_PUT);
    command.keys[command.key_count++] = command.values[command.value_count++] =
        kv_slice_of_text("key");
    command.ttl_ms = ttl_ms;
    command.session = lease;
}

static bool has_key(struct member_application store)
{
    return store_count(((struct sealed_store *)store.state)->tables[0].rows) > 0;
}

static void a_key_expires_never_early_and_what_was_refused_stays_so(void **unused)
{
    const struct member_application store = sealed_store_new(NULL);
    (void)unused;
    store.ops->begin(store.state, 1, 1, 1);
    const kv_timestamp before = call(store, ann, WIRE_OP_SESSION_OPEN, (kv_timestamp){0}, 7);
    begin_put(1, (kv_timestamp){0});
    assert_int_equal(submit(store, before, 1).outcome, SEALED_UNSUPPORTED);
    configure(store);
    assert_int_equal(submit(store, before, 1).outcome, SEALED_UNSUPPORTED);
    const kv_timestamp session = call(store, ann, WIRE_OP_SESSION_OPEN, (kv_timestamp){0}, 8);
    for (uint32_t ttl_ms = 1; ttl_ms < 1000; ttl_ms += 133) {
        uint32_t ticks = 0;
        begin_put(ttl_ms, (kv_timestamp){0});
        assert_int_equal(submit(store, session, ttl_ms).outcome, SEALED_ANSWERED);
        for (; has_key(store); ticks++) {
            assert_true(store.ops->needs_time(store.state) && ticks < 5);
            tick(store, 1);
        }
        /* The first tick may come at once. */
        assert_in_range((ticks - 1) * SEALED_TICK_US, ttl_ms * 1000,
                        ttl_ms * 1000 + SEALED_TICK_US - 1);
        assert_false(store.ops->needs_time(store.state));
    }
    sealed_store_destroy(store);
}

static void a_replayed_renewal_does_not_extend_a_lease(void **unused)
{
    const struct member_application store = sealed_store_new(NULL);
    (void)unused;
    store.ops->begin(store.state, 1, 1, 1);
    configure(store);
    const kv_timestamp session = call(store, ann, WIRE_OP_SESSION_OPEN, (kv_timestamp){0}, 7);
    wire_command_begin(&command, WIRE_OP_SESSION_BEGIN);
    command.ttl_ms = 1;
    const kv_timestamp lease = submit(store, session, 1).timestamp;
    assert_int_equal(submit(store, session, 1).timestamp.clock.value, lease.clock.value);
    begin_put(0, lease);
    (void)submit(store, session, 2);
    tick(store, 25); /* the shortest lease, but for the first tick */
    wire_command_begin(&command, WIRE_OP_KEEPALIVE);
    command.token = lease;
    for (uint32_t i = 0; i <= 25; i++) {
        (void)submit(store, session, 3);
        assert_true(answer.verdict == WIRE_VERDICT_OK && has_key(store));
        tick(store, 1);
    }
    assert_false(has_key(store));
    (void)submit(store, session, 4);
    assert_int_equal(answer.verdict, WIRE_VERDICT_LOCK_LOST);
    begin_put(0, lease);
    (void)submit(store, session, 5);
    assert_int_equal(answer.verdict, WIRE_VERDICT_SESSION_ENDED);
    sealed_store_destroy(store);
}

static void a_missing_procedure_file_decides_no_answer(void **unused)
{
    const struct member_application store = sealed_store_new(NULL);
    struct sealed_shared *shared = store.ops->shared(store.state);
    enum status status = STATUS_OK;
    (void)unused;
    store.ops->begin(store.state, 1, 1, 1);
    shared->policy.module_count = 1;
    configure(store);
    const kv_timestamp session = call(store, ann, WIRE_OP_SESSION_OPEN, (kv_timestamp){0}, 7);
    wire_command_begin_call(&command, kv_slice_of_text("{t}"),
                            (struct wire_call){.procedure = kv_slice_of_text("p")}, 0);
    struct sealed_answer said = submit(store, session, 1);
    assert_int_equal(store.ops->finish(store.state, (kv_slice){0}, &status), SEALED_HOLD_LACKING);
    assert_true(store.ops->collect(store.state, ann, &said));
    shared->suspended = true;
    while (store.ops->finish(store.state, (kv_slice){0}, &status) !=
           SEALED_HOLD_NONE) { /* it looks again soon */
    }
    assert_false(store.ops->collect(store.state, bob, &said));
    assert_int_equal(said.outcome, SEALED_NO_ROOM);
    assert_false(store.ops->collect(store.state, ann, &said));
    assert_int_equal(wire_answer_decode(said.body, &answer), STATUS_OK);
    assert_int_equal(answer.verdict, WIRE_VERDICT_FAILED);
    sealed_store_destroy(store);
}

/* Release 0.2 cannot decode these, so any other outcome would differ from that of its replicas. */
static void snapshots_and_ranges_are_refused(void **unused)
{
    enum { VIEW, PAGE, VIEWED, STAMPED, VERSIONS, RANGE, TRIMMED, FORMS };
    const struct member_application store = sealed_store_new(NULL);
    (void)unused;
    store.ops->begin(store.state, 1, 1, 1);
    configure(store);
    const kv_timestamp session = call(store, ann, WIRE_OP_SESSION_OPEN, (kv_timestamp){0}, 7);
    for (uint32_t form = 0; form < FORMS; form++) {
        static const enum wire_op ops[FORMS] = {WIRE_OP_VIEW, WIRE_OP_SCAN, WIRE_OP_MGET,
                                                WIRE_OP_MGET, WIRE_OP_MGET, WIRE_OP_TXN,
                                                WIRE_OP_MPUT};
        static const int64_t numbers[FORMS] = {[PAGE] = WIRE_SCAN_VERSIONS,
                                               [STAMPED] = WIRE_MGET_STAMPED,
                                               [VERSIONS] = WIRE_MGET_VERSIONS};
        wire_command_begin(&command, ops[form]);
        command.keys[0] = command.values[0] = kv_slice_of_text("a");
        command.keys[1] = kv_slice_of_text("b");
        command.key_count = form <= PAGE ? 2 : form != RANGE;
        command.number = numbers[form];
        command.limit = form == PAGE;
        command.view.id = form == VIEWED;
        command.ranges.count = form == RANGE;
        command.ranges.of[0].use = WIRE_RANGE_DELETE_THEN;
        command.ranges.of[0].range = wire_command_range(&command);
        command.value_count = command.owner_count = form == TRIMMED;
        command.owners[0] = 1;
        command.trimmed_for.value = form == TRIMMED;
        assert_int_equal(submit(store, session, form + 1).outcome, SEALED_UNSUPPORTED);
    }
    for (uint32_t count = KV_BATCH_KEYS_MAX; count <= KV_BATCH_KEYS_MAX + 1; count++) {
        wire_command_begin(&command, WIRE_OP_MGET);
        while (command.key_count < count) {
            command.keys[command.key_count++] = kv_slice_of_text("a");
        }
        assert_int_equal(submit(store, session, count).outcome,
                         count > KV_BATCH_KEYS_MAX ? SEALED_UNSUPPORTED : SEALED_ANSWERED);
    }
    sealed_store_destroy(store);
}

/* Whether a follower in epoch 1 still waits for a packet after it was due to be forwarded. */
static bool waits_for(struct sealed_packet packet)
{
    static struct member member;
    struct kv_buffer bytes = {0};
    member = (struct member){.application = sealed_store_new(NULL),
                             .trust.crypto = seal_sodium(),
                             .list = {.era = 1,
                                      .count = 3,
                                      .faults = 1,
                                      .members = {{.key = {{1}}}, {.key = {{2}}}, {.key = {{3}}}},
                                      .client_count = 1,
                                      .clients = {{{4}}}}};
    member.core = sealed_new(&(struct sealed_settings){member.trust, 1, 1}, &member.list,
                             &(struct counter_view){.key = {{3}}, .promised = seal_first_term(1)},
                             NULL, member.now);
    TAILQ_INIT(&member.requests);
    sealed_code_packet(CODER_TO(&bytes), &packet);
    member_hold(&member, kv_buffer_slice(&bytes), /* route */ 0, /* pass_after_us */ 0);
    member_pass_requests(&member);
    const bool waits = member_waiting_since(&member).us != KV_INSTANT_NEVER.us;
    kv_free(TAILQ_FIRST(&member.requests));
    sealed_store_destroy(member.application);
    sealed_destroy(&member.core);
    kv_buffer_close(&member.frame);
    kv_buffer_close(&bytes);
    return waits;
}

static void no_leader_is_blamed_for_a_packet_that_only_another_epoch_admits(void **unused)
{
    const kv_slice calls = kv_slice_of_text("calls");
    (void)unused;
    for (uint64_t era = 0; era <= 1; era++) {
        const seal_digest vote = sealed_vote_pack((struct sealed_vote){.era = era});
        assert_int_equal(waits_for((struct sealed_packet){.key = {{3}}, .instance = vote}), era);
    }
    assert_true(waits_for((struct sealed_packet){.key = {{4}}, .calls = calls}));
    assert_false(waits_for((struct sealed_packet){.key = {{5}}, .calls = calls}));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_session_is_its_owners_and_runs_each_command_once),
        cmocka_unit_test(only_what_an_admitted_client_has_signed_has_an_effect),
        cmocka_unit_test(a_key_expires_never_early_and_what_was_refused_stays_so),
        cmocka_unit_test(a_replayed_renewal_does_not_extend_a_lease),
        cmocka_unit_test(a_missing_procedure_file_decides_no_answer),
        cmocka_unit_test(snapshots_and_ranges_are_refused),
        cmocka_unit_test(no_leader_is_blamed_for_a_packet_that_only_another_epoch_admits),
        cmocka_unit_test(an_image_counts_only_with_the_certified_rows)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
