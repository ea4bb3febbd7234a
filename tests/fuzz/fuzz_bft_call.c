/* SPDX-License-Identifier: Apache-2.0 */
/* Whatever command a client signs, a BFT store answers it within its entry and leaves nothing
 * waiting [bft.md, rule 1]. */
#include "multicast/base/assert.h"
#include "oracle/kvd/bft/bft_store_internal.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    /* In a session: twice, as a later attempt, at the end of all sequences, below the floor; as a
     * read. */
    static const struct bft_call calls[] = {{.id.sequence = 1},
                                            {.id.sequence = 1},
                                            {.id = {.sequence = 1, .attempt = KV_ATTEMPT_LAST}},
                                            {.id.sequence = UINT64_MAX, .floor = UINT64_MAX - 1},
                                            {.id.sequence = 2},
                                            {.reads = true}};
    const struct replica_application application = bft_store_new(NULL);
    struct bft_store *store = application.state;
    struct bft_answer opened, answer;
    struct kv_buffer body = {0};
    bft_store_begin(store, 1, 1, 1);
    store->mark.shared.policy.serial = 1;
    store->mark.shared.suspended = true; /* so that calls need no files */
    bft_store_configure(store);
    wire_command_begin(&store->command, WIRE_OP_SESSION_OPEN);
    wire_command_encode(&store->command, &body);
    (void)bft_store_execute(store, (bft_digest){{0}},
                            &(struct bft_call){.body = kv_buffer_slice(&body)}, &opened);
    for (size_t i = 0; i < sizeof calls / sizeof *calls; i++) {
        struct bft_call call = calls[i];
        call.id.session.registered = opened.timestamp;
        call.body = kv_slice_of(data, size);
        const enum status status = bft_store_execute(store, (bft_digest){{0}}, &call, &answer);
        const enum bft_hold hold = bft_store_finish(store, call.body, &(enum status){0});
        KV_ASSERT(status == STATUS_OK && hold == BFT_HOLD_NONE && engine_runs(store->engine) == 0);
        store->mark.shared.clock.ticks++;
        bft_store_tick(store);
    }
    kv_buffer_clear(&body);
    engine_save(store->engine, &body);
    const enum status loaded = engine_load(store->engine, kv_buffer_slice(&body));
    KV_ASSERT(loaded == STATUS_OK); /* or no replica could start from its checkpoint */
    kv_buffer_close(&body);
    bft_store_destroy(application);
    return 0;
}
