/* SPDX-License-Identifier: Apache-2.0 */
/* A BFT store is unharmed by what a Byzantine replica puts into a log or snapshot [bft.md, rules 1,
 * 12]. */
/* Tests rules 1, 12, 28 to 30, 41 and 42 of bft.md. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#include "multicast/bft/counter/counter_sodium.h"
#include "multicast/bft/replica/replica_internal.h"
#include "oracle/kvd/bft/bft_store_internal.h"
#include "partition/bft/bft_image.h"
#include "partition/kv/kv_direct.h"

static const bft_digest ann = {{1}}, bob = {{2}};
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

/* Execute a command, and leave its verdict in `answer`. */
static kv_timestamp call(struct replica_application store, bft_digest client, enum wire_op op,
                         kv_timestamp session, uint64_t sequence)
{
    struct kv_buffer body = {0};
    struct bft_answer said = {0};
    encode(op, &body);
    assert_int_equal(store.ops->execute(store.state, client,
                                        &(struct bft_call){.id = {{session}, sequence, 0},
                                                           .body = kv_buffer_slice(&body)},
                                        &said),
                     STATUS_OK);
    assert_int_equal(wire_answer_decode(said.body, &answer), STATUS_OK);
    kv_buffer_close(&body);
    return said.timestamp;
}

static void a_session_is_its_owners_and_runs_each_command_once(void **unused)
{
    const struct replica_application store = bft_store_new(NULL);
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
    bft_store_destroy(store);
}

/* Return whether a registration that names one key and is signed with another one has an effect,
 * when a leader has ordered it. */
static bool registers(const bft_secret *admitted, const bft_secret *named, const bft_secret *signer)
{
    static struct replica replica;
    struct kv_buffer body = {0}, calls = {0}, bytes = {0}, entry = {0};
    replica = (struct replica){
        .application = bft_store_new(NULL),
        .trust.crypto = bft_sodium(),
        .executed_list = {.epoch = 1, .count = 3, .client_count = 1, .clients = {admitted->key}}};
    replica.core = bft_new(&(struct bft_settings){replica.trust, 1, 1}, &replica.executed_list,
                           &(struct counter_view){0}, NULL, replica.now);
    encode(WIRE_OP_SESSION_OPEN, &body);
    bft_code_call(CODER_TO(&calls), &(struct bft_call){.body = kv_buffer_slice(&body)});
    struct bft_packet packet = {.key = named->key, .calls = kv_buffer_slice(&calls)};
    packet.signature = bft_sodium()->sign(signer, bft_packet_digest(&replica.trust, &packet));
    bft_code_packet(CODER_TO(&bytes), &packet);
    kv_buffer_append(&entry, (uint8_t[1 + sizeof(uint64_t)]){BFT_ENTRY_PACKETS},
                     1 + sizeof(uint64_t));
    coder_slice(CODER_TO(&entry), &(kv_slice){bytes.data, bytes.size}, UINT32_MAX);
    for (size_t size = 0; size <= entry.size; size++) { /* also cut off anywhere */
        replica_execute(&replica, &(struct bft_entry){.block = {.index = replica.executed + 1,
                                                                .body = {entry.data, size}}});
    }
    const bool registered = ((struct bft_store *)replica.application.state)->mark.owners.size > 0;
    bft_store_destroy(replica.application);
    bft_destroy(&replica.core);
    kv_buffer_close(&body);
    kv_buffer_close(&calls);
    kv_buffer_close(&bytes);
    kv_buffer_close(&entry);
    return registered;
}

static void only_what_an_admitted_client_has_signed_has_an_effect(void **unused)
{
    const bft_secret client = bft_secret_new(), liar = bft_secret_new();
    (void)unused;
    assert_true(registers(&client, &client, &client));
    assert_false(registers(&client, &client, &liar));
    assert_false(registers(&client, &liar, &liar));
}

static enum status offer(struct replica_application giver, struct replica_application taker,
                         const struct bft_state *wanted, struct bft_state *ret)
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
    char directory[] = "/tmp/kv-bft-XXXXXX";
    const struct replica_application giver = bft_store_new(NULL), taker = bft_store_new(NULL);
    struct store *rows = ((struct bft_store *)giver.state)->tables[0].rows;
    struct bft_state first = {0}, second = {0};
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
    bft_store_destroy(giver);
    bft_store_destroy(taker);
    file_remove_tree(directory);
}

static void configure(struct replica_application store)
{
    store.ops->shared(store.state)->policy.serial++;
    store.ops->configure(store.state);
}

static void tick(struct replica_application store, uint32_t count)
{
    for (; count > 0; count--) {
        store.ops->shared(store.state)->clock.ticks++;
        store.ops->tick(store.state);
        assert_int_equal(store.ops->finish(store.state, (kv_slice){0}, &(enum status){0}),
                         BFT_HOLD_NONE);
    }
}

/* Executes `command` for ann. If it is answered, its verdict is in `answer`. */
static struct bft_answer submit(struct replica_application store, kv_timestamp session,
                                uint64_t sequence)
{
    struct kv_buffer body = {0};
    struct bft_answer said = {.id = {{session}, sequence, 0}};
    wire_command_encode(&command, &body);
    assert_int_equal(store.ops->execute(
                         store.state, ann,
                         &(struct bft_call){.id = said.id, .body = kv_buffer_slice(&body)}, &said),
                     STATUS_OK);
    assert_true(said.outcome != BFT_ANSWERED ||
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

static bool has_key(struct replica_application store)
{
    return store_count(((struct bft_store *)store.state)->tables[0].rows) > 0;
}

static void a_key_expires_never_early_and_what_was_refused_stays_so(void **unused)
{
    const struct replica_application store = bft_store_new(NULL);
    (void)unused;
    store.ops->begin(store.state, 1, 1, 1);
    const kv_timestamp before = call(store, ann, WIRE_OP_SESSION_OPEN, (kv_timestamp){0}, 7);
    begin_put(1, (kv_timestamp){0});
    assert_int_equal(submit(store, before, 1).outcome, BFT_UNSUPPORTED);
    configure(store);
    assert_int_equal(submit(store, before, 1).outcome, BFT_UNSUPPORTED);
    const kv_timestamp session = call(store, ann, WIRE_OP_SESSION_OPEN, (kv_timestamp){0}, 8);
    for (uint32_t ttl_ms = 1; ttl_ms < 1000; ttl_ms += 133) {
        uint32_t ticks = 0;
        begin_put(ttl_ms, (kv_timestamp){0});
        assert_int_equal(submit(store, session, ttl_ms).outcome, BFT_ANSWERED);
        for (; has_key(store); ticks++) {
            assert_true(store.ops->needs_time(store.state) && ticks < 5);
            tick(store, 1);
        }
        /* The first tick may come at once. */
        assert_in_range((ticks - 1) * BFT_TICK_US, ttl_ms * 1000, ttl_ms * 1000 + BFT_TICK_US - 1);
        assert_false(store.ops->needs_time(store.state));
    }
    bft_store_destroy(store);
}

static void a_replayed_renewal_does_not_extend_a_lease(void **unused)
{
    const struct replica_application store = bft_store_new(NULL);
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
    bft_store_destroy(store);
}

static void a_missing_procedure_file_decides_no_answer(void **unused)
{
    const struct replica_application store = bft_store_new(NULL);
    struct bft_shared *shared = store.ops->shared(store.state);
    enum status status = STATUS_OK;
    (void)unused;
    store.ops->begin(store.state, 1, 1, 1);
    shared->policy.module_count = 1;
    configure(store);
    const kv_timestamp session = call(store, ann, WIRE_OP_SESSION_OPEN, (kv_timestamp){0}, 7);
    wire_command_begin_call(&command, kv_slice_of_text("{t}"),
                            (struct wire_call){.procedure = kv_slice_of_text("p")}, 0);
    struct bft_answer said = submit(store, session, 1);
    assert_int_equal(store.ops->finish(store.state, (kv_slice){0}, &status), BFT_HOLD_LACKING);
    assert_true(store.ops->collect(store.state, ann, &said));
    shared->suspended = true;
    while (store.ops->finish(store.state, (kv_slice){0}, &status) !=
           BFT_HOLD_NONE) { /* the store checks again soon */
    }
    assert_false(store.ops->collect(store.state, bob, &said));
    assert_int_equal(said.outcome, BFT_NO_ROOM);
    assert_false(store.ops->collect(store.state, ann, &said));
    assert_int_equal(wire_answer_decode(said.body, &answer), STATUS_OK);
    assert_int_equal(answer.verdict, WIRE_VERDICT_FAILED);
    bft_store_destroy(store);
}

/* Release 0.2 cannot decode these, so any other outcome would differ from that of its replicas. */
static void snapshots_and_ranges_are_refused(void **unused)
{
    enum { VIEW, PAGE, VIEWED, STAMPED, VERSIONS, RANGE, TRIMMED, FORMS };
    const struct replica_application store = bft_store_new(NULL);
    (void)unused;
    store.ops->begin(store.state, 1, 1, 1);
    configure(store);
    const kv_timestamp session = call(store, ann, WIRE_OP_SESSION_OPEN, (kv_timestamp){0}, 7);
    for (uint32_t form = 0; form < FORMS; form++) {
        static const enum wire_op ops[FORMS] = {WIRE_OP_VIEW, WIRE_OP_SCAN, WIRE_OP_MGET,
                                                WIRE_OP_MGET, WIRE_OP_MGET, WIRE_OP_TXN,
                                                WIRE_OP_MPUT};
        static const enum wire_form forms[FORMS] = {[STAMPED] = WIRE_MGET_STAMPED,
                                                    [VERSIONS] = WIRE_MGET_VERSIONS};
        wire_command_begin(&command, ops[form]);
        command.keys[0] = command.values[0] = kv_slice_of_text("a");
        command.keys[1] = kv_slice_of_text("b");
        command.key_count = form <= PAGE ? 2 : form != RANGE;
        command.form = forms[form];
        command.number = form == PAGE ? WIRE_SCAN_VERSIONS : 0;
        command.limit = form == PAGE;
        command.view.id = form == VIEWED;
        command.ranges.count = form == RANGE;
        command.ranges.of[0].use = WIRE_RANGE_DELETE_THEN;
        command.ranges.of[0].range = wire_command_range(&command);
        command.value_count = command.owner_count = form == TRIMMED;
        command.owners[0] = 1;
        command.trimmed_for.value = form == TRIMMED;
        assert_int_equal(submit(store, session, form + 1).outcome, BFT_UNSUPPORTED);
    }
    for (uint32_t count = KV_BATCH_KEYS_MAX; count <= KV_BATCH_KEYS_MAX + 1; count++) {
        wire_command_begin(&command, WIRE_OP_MGET);
        while (command.key_count < count) {
            command.keys[command.key_count++] = kv_slice_of_text("a");
        }
        assert_int_equal(submit(store, session, count).outcome,
                         count > KV_BATCH_KEYS_MAX ? BFT_UNSUPPORTED : BFT_ANSWERED);
    }
    bft_store_destroy(store);
}

/* Return whether a follower in epoch 1 still waits for a packet after it was due to be
 * forwarded. */
static bool waits_for(struct bft_packet packet)
{
    static struct replica replica;
    struct kv_buffer bytes = {0};
    replica =
        (struct replica){.application = bft_store_new(NULL),
                         .trust.crypto = bft_sodium(),
                         .list = {.epoch = 1,
                                  .count = 3,
                                  .faults = 1,
                                  .replicas = {{.key = {{1}}}, {.key = {{2}}}, {.key = {{3}}}},
                                  .client_count = 1,
                                  .clients = {{{4}}}}};
    replica.core = bft_new(&(struct bft_settings){replica.trust, 1, 1}, &replica.list,
                           &(struct counter_view){.key = {{3}}, .promised = bft_first_term(1)},
                           NULL, replica.now);
    TAILQ_INIT(&replica.requests);
    bft_code_packet(CODER_TO(&bytes), &packet);
    replica_hold(&replica, kv_buffer_slice(&bytes), /* route */ 0, /* pass_after_us */ 0);
    replica_pass_requests(&replica);
    const bool waits = replica_waiting_since(&replica).us != KV_INSTANT_NEVER.us;
    kv_free(TAILQ_FIRST(&replica.requests));
    bft_store_destroy(replica.application);
    bft_destroy(&replica.core);
    kv_buffer_close(&replica.frame);
    kv_buffer_close(&bytes);
    return waits;
}

static void no_leader_is_blamed_for_a_packet_that_only_another_epoch_admits(void **unused)
{
    const kv_slice calls = kv_slice_of_text("calls");
    (void)unused;
    for (uint64_t epoch = 0; epoch <= 1; epoch++) {
        const bft_digest vote = bft_vote_pack((struct bft_vote){.epoch = epoch});
        assert_int_equal(waits_for((struct bft_packet){.key = {{3}}, .instance = vote}), epoch);
    }
    assert_true(waits_for((struct bft_packet){.key = {{4}}, .calls = calls}));
    assert_false(waits_for((struct bft_packet){.key = {{5}}, .calls = calls}));
}

static void a_leader_that_is_full_still_takes_a_forwarded_packet(void **unused)
{
    static struct replica leader = {.list = {.epoch = 1, .count = 3, .faults = 1}};
    uint32_t number = 0;
    (void)unused;
    leader.core = bft_new(&(struct bft_settings){leader.trust, 1, 1}, &leader.list,
                          &(struct counter_view){.promised = bft_first_term(1)}, NULL, leader.now);
    TAILQ_INIT(&leader.requests);
    for (; leader.request_count == number; number++) {
        replica_hold(&leader, BFT_BYTES(number), /* route */ 1, /* pass_after_us */ 0);
    }
    replica_hold(&leader, BFT_BYTES(number), /* route */ 0, /* pass_after_us */ 0);
    assert_int_equal(leader.request_count, number);
    while (leader.request_count > 0) {
        replica_drop_request(&leader, TAILQ_FIRST(&leader.requests));
    }
    bft_destroy(&leader.core);
}

/* Execute settings as the operator signs them. */
static void issue(struct replica_application store, uint64_t issued_us, uint32_t module_count)
{
    struct bft_shared *shared = store.ops->shared(store.state);
    struct bft_policy policy = {
        .serial = shared->policy.serial + 1, .issued_us = issued_us, .module_count = module_count};
    const bft_secret secret = bft_secret_new();
    struct kv_buffer body = {0};
    bft_policy_sign(bft_sodium(), &secret, &policy);
    kv_buffer_append(&body, &(uint8_t){BFT_ENTRY_POLICY}, 1);
    bft_code_policy(CODER_TO(&body), &policy);
    assert_true(bft_shared_configure(shared, &(struct bft_trust){bft_sodium(), secret.key},
                                     kv_buffer_slice(&body)));
    store.ops->configure(store.state);
    kv_buffer_close(&body);
}

static void ticks_keep_their_pace_and_lifetimes_get_one_more(void **unused)
{
    const struct replica_application store = bft_store_new(NULL);
    const struct bft_shared *shared = store.ops->shared(store.state);
    (void)unused;
    store.ops->begin(store.state, 1, 1, 1);
    assert_int_equal(bft_vote_due_us(shared, 1000000, 1200000), 1600000);
    issue(store, BFT_BEGINS_VERSION_3, 0);
    assert_int_equal(bft_vote_due_us(shared, 1000000, 1200000), 1400000);
    assert_int_equal(bft_vote_due_us(shared, 1000000, 5000000), 5000000);
    assert_int_equal(bft_vote_due_us(shared, 9000000, 1200000), 1600000); /* a catch-up */
    const kv_timestamp session = call(store, ann, WIRE_OP_SESSION_OPEN, (kv_timestamp){0}, 7);
    begin_put(BFT_TICK_US / 1000, (kv_timestamp){0});
    (void)submit(store, session, 1);
    tick(store, 2);
    assert_true(has_key(store));
    tick(store, 1);
    assert_false(has_key(store));
    bft_store_destroy(store);
}

static void only_replicas_set_the_clock_and_the_first_calls_wait_for_it(void **unused)
{
    const struct replica_application store = bft_store_new(NULL);
    (void)unused;
    store.ops->begin(store.state, 1, 1, 1);
    issue(store, 1000, 0);
    issue(store, BFT_BEGINS_VERSION_3, 0);
    issue(store, 2000, 1);
    assert_int_equal(store.ops->shared(store.state)->clock.unix_us, 1000);
    const kv_timestamp session = call(store, ann, WIRE_OP_SESSION_OPEN, (kv_timestamp){0}, 7);
    wire_command_begin_call(&command, kv_slice_of_text("{t}"),
                            (struct wire_call){.procedure = kv_slice_of_text("p")}, 0);
    struct bft_answer said = submit(store, session, 1);
    assert_int_equal(said.outcome, BFT_NO_ROOM);
    assert_false(store.ops->collect(store.state, ann, &said));
    tick(store, 1);
    said = submit(store, session, 1);
    assert_true(store.ops->collect(store.state, ann, &said));
    bft_store_destroy(store);
}

enum { READ_BYTES = 1000000, READERS = 40 };

/* Return the size of the state beside its rows, after many sessions have read a large value. */
static size_t bytes_after_reads(uint64_t issued_us, bool closes)
{
    static uint8_t value[READ_BYTES];
    const struct replica_application store = bft_store_new(NULL);
    struct kv_buffer head = {0};
    store.ops->begin(store.state, 1, 1, 1);
    issue(store, issued_us, 0);
    const kv_timestamp writer =
        call(store, ann, WIRE_OP_SESSION_OPEN, (kv_timestamp){0}, READERS + 1);
    begin_put(0, (kv_timestamp){0});
    command.values[0] = kv_slice_of(value, sizeof value);
    (void)submit(store, writer, 1);
    for (uint64_t i = 1; i <= READERS; i++) {
        const kv_timestamp session = call(store, ann, WIRE_OP_SESSION_OPEN, (kv_timestamp){0}, i);
        call(store, ann, WIRE_OP_GET, session, 1);
        if (closes) {
            wire_command_begin(&command, WIRE_OP_SESSION_CLOSE);
            (void)submit(store, session, 2);
        }
        store.ops->begin(store.state, i + 1, 1, 1);
    }
    engine_save_head(((struct bft_store *)store.state)->engine, &head);
    const size_t bytes = head.size;
    kv_buffer_close(&head);
    bft_store_destroy(store);
    return bytes;
}

static void recorded_answers_are_freed_and_bounded_from_version_3_on(void **unused)
{
    (void)unused;
    assert_true(bytes_after_reads(0, /* closes */ true) > READERS * READ_BYTES);
    assert_true(bytes_after_reads(BFT_BEGINS_VERSION_3, /* closes */ true) < READ_BYTES);
    assert_in_range(bytes_after_reads(BFT_BEGINS_VERSION_3, /* closes */ false), READ_BYTES,
                    KV_GROUP_RECORD_BYTES_MAX);
}

/* Submit a call in a new session, and park it as its procedure would. */
static struct bft_answer park_call(struct replica_application store, uint32_t wait_ms)
{
    struct calls_table *table =
        (void *)kv_direct_calls(&((struct bft_store *)store.state)->machine);
    const kv_timestamp session = call(store, ann, WIRE_OP_SESSION_OPEN, (kv_timestamp){0}, wait_ms);
    wire_command_begin_call(&command, kv_slice_of_text("{t}"),
                            (struct wire_call){.procedure = kv_slice_of_text("p")}, wait_ms);
    const struct bft_answer said = submit(store, session, 1);
    calls_table_apply(table, table->tags, TAILQ_FIRST(&table->tags->entries),
                      &(struct calls_end){.verdict = CALLS_PARKED, .text = kv_slice_of_text("w")});
    return said;
}

static uint32_t ticks_of_wait(uint64_t issued_us, uint32_t wait_ms)
{
    const struct replica_application store = bft_store_new(NULL);
    uint32_t ticks = 0;
    store.ops->begin(store.state, 1, 1, 1);
    issue(store, issued_us, 0);
    for (struct bft_answer said = park_call(store, wait_ms);
         store.ops->collect(store.state, ann, &said); ticks++) {
        tick(store, 1);
    }
    bft_store_destroy(store);
    return ticks;
}

static void even_the_longest_wait_gets_two_more_ticks(void **unused)
{
    const uint32_t tick_ms = BFT_TICK_US / 1000;
    const uint32_t ticks = WIRE_CALL_WAIT_MS_MAX / tick_ms;
    (void)unused;
    assert_int_equal(ticks_of_wait(0, tick_ms), 2); /* these three are as in 0.10 */
    assert_int_equal(ticks_of_wait(0, tick_ms + 1), 3);
    assert_int_equal(ticks_of_wait(0, WIRE_CALL_WAIT_MS_MAX), ticks + 1);
    assert_int_equal(ticks_of_wait(BFT_BEGINS_VERSION_3, tick_ms), 3);
    assert_int_equal(ticks_of_wait(BFT_BEGINS_VERSION_3, tick_ms + 1), 4);
    assert_int_equal(ticks_of_wait(BFT_BEGINS_VERSION_3, WIRE_CALL_WAIT_MS_MAX), ticks + 2);
}

/* New sessions read a value of medium size, until their answers exceed the budget. */
static void exceed_budget(struct replica_application store, uint64_t index)
{
    static uint8_t value[8000];
    kv_timestamp session = {0};
    store.ops->begin(store.state, index, 1, 1);
    for (uint64_t i = 0; i * sizeof value <= KV_GROUP_RECORD_BYTES_MAX; i++) {
        if (i % READERS == 0) {
            session = call(store, ann, WIRE_OP_SESSION_OPEN, (kv_timestamp){0}, index + i);
            begin_put(0, (kv_timestamp){0});
            command.values[0] = kv_slice_of(value, sizeof value);
            (void)submit(store, session, 1);
        }
        call(store, ann, WIRE_OP_GET, session, 2 + i % READERS);
    }
    store.ops->begin(store.state, index + 1, 1, 1);
}

static void a_trim_beside_a_waiting_call_is_the_same_after_a_restart(void **unused)
{
    char directory[] = "/tmp/kv-bft-XXXXXX";
    const struct replica_application store = bft_store_new(NULL), restarted = bft_store_new(NULL);
    (void)unused;
    assert_true(mkdtemp(directory) != NULL && chdir(directory) == 0);
    assert_int_equal(store.ops->open(store.state, "first", NULL), STATUS_OK);
    assert_int_equal(restarted.ops->open(restarted.state, "second", NULL), STATUS_OK);
    store.ops->begin(store.state, 1, 1, 1);
    issue(store, BFT_BEGINS_VERSION_3, 0);
    (void)park_call(store, 1);
    exceed_budget(store, 2);
    struct bft_state state = store.ops->freeze(store.state);
    assert_true(state.bytes < KV_GROUP_RECORD_BYTES_MAX / 2);
    assert_int_equal(store.ops->write(store.state, (kv_slice){0}), STATUS_OK);
    assert_int_equal(store.ops->thaw(store.checkpoints, true), STATUS_OK);
    store.ops->sweep(store.checkpoints);
    assert_int_equal(store.ops->dump(store.state, "image", &(uint64_t){0}), STATUS_OK);
    assert_int_equal(restarted.ops->prepare(restarted.state, "image", (kv_slice){0}, state),
                     STATUS_OK);
    assert_int_equal(restarted.ops->adopt(restarted.state), STATUS_OK);
    exceed_budget(store, 4);
    exceed_budget(restarted, 4);
    state = store.ops->freeze(store.state);
    const struct bft_state other = restarted.ops->freeze(restarted.state);
    assert_true(BFT_SAME(state, other));
    bft_store_destroy(store);
    bft_store_destroy(restarted);
    file_remove_tree(directory);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_session_is_its_owners_and_runs_each_command_once),
        cmocka_unit_test(only_what_an_admitted_client_has_signed_has_an_effect),
        cmocka_unit_test(a_key_expires_never_early_and_what_was_refused_stays_so),
        cmocka_unit_test(a_replayed_renewal_does_not_extend_a_lease),
        cmocka_unit_test(a_missing_procedure_file_decides_no_answer),
        cmocka_unit_test(ticks_keep_their_pace_and_lifetimes_get_one_more),
        cmocka_unit_test(only_replicas_set_the_clock_and_the_first_calls_wait_for_it),
        cmocka_unit_test(recorded_answers_are_freed_and_bounded_from_version_3_on),
        cmocka_unit_test(even_the_longest_wait_gets_two_more_ticks),
        cmocka_unit_test(a_trim_beside_a_waiting_call_is_the_same_after_a_restart),
        cmocka_unit_test(a_leader_that_is_full_still_takes_a_forwarded_packet),
        cmocka_unit_test(snapshots_and_ranges_are_refused),
        cmocka_unit_test(no_leader_is_blamed_for_a_packet_that_only_another_epoch_admits),
        cmocka_unit_test(an_image_counts_only_with_the_certified_rows)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
