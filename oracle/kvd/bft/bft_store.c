/* SPDX-License-Identifier: Apache-2.0 */
/* bft_store: digests, checkpoints and snapshots of a BFT store.
 *
 * The mark of a checkpoint (state.h) is that of bft_mark.h, followed by the certificate. A snapshot
 * is that of state_image.h, followed by its checksum. */
#include <endian.h>
#include <stdio.h>

#include "oracle/kvd/bft/bft_monitor.h"
#include "oracle/kvd/replica/application.h"
#include "oracle/kvd/bft/bft_store_internal.h"
#include "partition/bft/bft_fact.h"
#include "partition/kv/kv_machine.h"

/* One process starts the replica at most this many times. If the state is wrong that often, the
 * program or the machine is faulty. */
#define LIVES_MAX 4

static void count_row(void *context, struct kv_map_row *row, bool comes)
{
    const struct bft_table *table = context;
    (void)store_read(table->rows, row); /* damage voids the whole state */
    bft_count_row(table->sum, table->number, row, comes);
}

static struct bft_state state_of(struct bft_store *store, struct kv_buffer *ret_mark)
{
    struct kv_buffer head = {0};
    bft_code_mark(CODER_TO(ret_mark), &store->mark);
    engine_save_head(store->engine, &head);
    const struct bft_state state =
        bft_state_of(kv_buffer_slice(ret_mark), kv_buffer_slice(&head), &store->mark.sum);
    kv_buffer_close(&head);
    return state;
}

/* [bft.md, rule 41] A replica of an earlier release would execute differently. This byte before the
 * certificate makes it refuse the checkpoint. The digest omits it, so that release's kvctl still
 * verifies a backup. */
static void code_fence(struct coder *coder, const struct bft_mark *mark)
{
    uint8_t version = BFT_VERSION;
    if (mark->shared.has_version_3) {
        coder_raw(coder, &version, sizeof version);
        coder_require(coder, version == BFT_VERSION);
    }
}

/* Decode the mark of a checkpoint whose loading has ended with `status`, and free the buffer. */
static enum status take_mark(struct bft_store *store, enum status status, struct kv_buffer *mark,
                             struct kv_buffer *ret_certificate)
{
    struct coder coder = {.rest = kv_buffer_slice(mark)};
    if (status == STATUS_OK && mark->size > 0) {
        bft_code_mark(&coder, &store->mark);
        code_fence(&coder, &store->mark);
    }
    if (ret_certificate != NULL) {
        kv_buffer_append(ret_certificate, coder.rest.data, coder.rest.size);
    }
    kv_buffer_close(mark);
    return coder.failed ? STATUS_VERSION : status;
}

static enum status on_open(void *state, const char *directory, struct kv_buffer *ret_certificate)
{
    struct bft_store *store = state;
    struct kv_buffer mark = {0};
    struct node_error error;
    snprintf(store->directory.text, sizeof store->directory.text, "%s", directory);
    return take_mark(store, state_open(store->checkpoints, directory, &mark, &error), &mark,
                     ret_certificate);
}

static enum status on_adopt(void *state)
{
    struct bft_store *store = bft_store_at_rest(state);
    struct kv_buffer mark = {0};
    return take_mark(store, state_adopt(store->checkpoints, &mark), &mark, NULL);
}

static struct bft_state on_freeze(void *state)
{
    struct bft_store *store = bft_store_at_rest(state);
    struct kv_buffer mark = {0};
    const struct bft_state frozen = state_of(store, &mark);
    code_fence(CODER_TO(&mark), &store->mark);
    state_freeze(store->checkpoints, kv_buffer_slice(&mark));
    kv_buffer_close(&mark);
    return frozen;
}

static enum status on_write(void *state, kv_slice certificate)
{
    struct bft_store *store = state;
    state_extend_mark(store->checkpoints, certificate);
    return state_write(store->checkpoints);
}

static enum status on_dump(void *state, const char *path, uint64_t *ret_bytes)
{
    uint64_t checksum = 0;
    int handle = -1;
    enum status status =
        state_dump(((struct bft_store *)state)->checkpoints, path, ret_bytes, &checksum);
    if (status == STATUS_OK) {
        status = file_open(NULL, path, FILE_WRITE, &handle, NULL);
    }
    if (status == STATUS_OK) {
        status = file_write_all(NULL, handle, path, &(uint64_t){htole64(checksum)}, sizeof checksum,
                                *ret_bytes, NULL);
    }
    file_close(NULL, &handle);
    *ret_bytes += sizeof checksum;
    return status;
}

static enum status find_source(struct state_image_source *source)
{
    int handle = -1;
    enum status status = file_open(NULL, source->path, FILE_READ, &handle, NULL);
    if (status == STATUS_OK) {
        status = file_size(NULL, handle, source->path, &source->bytes, NULL);
    }
    if (status == STATUS_OK && source->bytes < sizeof source->digest) {
        status = STATUS_CORRUPT;
    }
    source->bytes -= sizeof source->digest;
    if (status == STATUS_OK) {
        status = file_read(NULL, handle, source->path, &source->digest, sizeof source->digest,
                           source->bytes, &(size_t){0}, NULL);
    }
    source->digest = le64toh(source->digest);
    file_close(NULL, &handle);
    return status;
}

/* [bft.md, rule 12] The digest is recomputed from the rows: subtracting all of them must leave
 * zero. */
static bool has_state(struct bft_store *store, struct bft_state wanted)
{
    static const struct bft_sum nothing;
    struct kv_buffer mark = {0};
    const struct bft_state found = state_of(store, &mark);
    struct store_cursor cursor;
    struct kv_map_row row;
    kv_buffer_close(&mark);
    for (uint32_t i = 0; i < store->table_count; i++) {
        store_seek(store->tables[i].rows, (kv_slice){0}, &cursor);
        while (store_next(&cursor, &row)) {
            count_row(&store->tables[i], &row, /* comes */ false);
        }
    }
    return BFT_SAME(found, wanted) && BFT_SAME(store->mark.sum, nothing) &&
           engine_status(store->engine) == STATUS_OK;
}

static enum status on_prepare(void *state, const char *path, kv_slice certificate,
                              struct bft_state wanted)
{
    struct bft_store *store = state;
    struct state_image_source source = {.path = path};
    struct kv_buffer found = {0};
    char next[FILE_PATH_BYTES + sizeof ".next"];
    enum status status = find_source(&source);
    if (status == STATUS_OK) {
        status = state_prepare(store->checkpoints, &source);
    }
    if (status != STATUS_OK) {
        return status;
    }
    const struct replica_application trial = bft_store_new(/* journal */ NULL);
    snprintf(next, sizeof next, "%s.next", store->directory.text);
    status = on_open(trial.state, next, &found);
    /* A failure of the own disk or memory says nothing about the sender of the snapshot. */
    const bool own_failure = status == STATUS_IO || status == STATUS_NO_SPACE ||
                             status == STATUS_FULL || status == STATUS_UNAVAILABLE;
    if (!own_failure) {
        const bool right = status == STATUS_OK &&
                           kv_slice_equal(certificate, kv_buffer_slice(&found)) &&
                           has_state(trial.state, wanted);
        status = right ? STATUS_OK : STATUS_CORRUPT;
    }
    bft_store_destroy(trial);
    kv_buffer_close(&found);
    if (status != STATUS_OK) {
        file_remove_tree(next);
    }
    return status;
}

static struct bft_shared *on_shared(void *state)
{
    return &((struct bft_store *)state)->mark.shared;
}

static bool on_vouch(struct bft_verifier *verifier, const struct bft_vouch *asked,
                     struct kv_buffer *ret)
{
    struct bft_fact fact;
    const bool proven = bft_fact_of(verifier, asked->key, asked->reply, &fact) == NULL;
    if (proven) {
        bft_fact_text(&verifier->trust.service, &fact, ret);
    }
    return proven;
}

struct replica_application bft_store_new(struct replica_journal *journal)
{
    static const struct replica_application_ops ops = {.open = on_open,
                                                       .begin = bft_store_begin,
                                                       .execute = bft_store_execute,
                                                       .finish = bft_store_finish,
                                                       .collect = bft_store_collect,
                                                       .plan = bft_store_plan,
                                                       .shared = on_shared,
                                                       .configure = bft_store_configure,
                                                       .tick = bft_store_tick,
                                                       .needs_time = bft_store_needs_time,
                                                       .count = bft_store_count,
                                                       .vouch = on_vouch,
                                                       .freeze = on_freeze,
                                                       .thaw = state_thaw,
                                                       .adopt = on_adopt,
                                                       .write = on_write,
                                                       .sweep = state_sweep,
                                                       .dump = on_dump,
                                                       .prepare = on_prepare};
    struct bft_store *store = kv_alloc_zero(1, sizeof *store);
    const struct machine machine = kv_machine_new(BFT_PARTITION, 1);
    struct machine_store stores[MACHINE_STORES_MAX];
    /* Clients compare the answers of replicas, which may be of releases without that bound. */
    kv_machine_set_read_bytes(&machine, UINT64_MAX);
    bft_batches_init(&store->batches);
    store->journal = journal != NULL ? journal : &store->silent;
    store->machine = machine;
    store->engine = engine_new(BFT_PARTITION, machine, 0);
    store->checkpoints = state_new(&(struct state_settings){.group = BFT_PARTITION,
                                                            .node = {1},
                                                            .map_bytes = APPLICATION_STATE_BYTES},
                                   store->engine, machine);
    store->table_count = machine.ops->stores(machine.state, stores);
    for (uint32_t i = 0; i < store->table_count; i++) {
        store->tables[i] = (struct bft_table){&store->mark.sum, (uint8_t)i, stores[i].store};
        store_observe(stores[i].store, count_row, &store->tables[i]);
    }
    return (struct replica_application){&ops, store, store->checkpoints, store->journal};
}

void bft_store_destroy(struct replica_application application)
{
    struct bft_store *store = application.state;
    bft_batches_close(store);
    engine_destroy(&store->engine); /* first, because its stores read from the checkpoints */
    state_close(&store->checkpoints);
    engine_effects_close(&store->effects);
    bft_mark_close(&store->mark);
    kv_buffer_close(&store->answer_bytes);
    kv_free(store);
}

enum status bft_store_run(const struct replica_settings *settings)
{
    struct bft_monitor *monitor = bft_monitor_new(settings);
    struct replica_settings monitored = *settings;
    struct replica_journal journal = {.report = settings->report};
    enum status status = STATUS_END;
    monitored.publish = bft_monitor_publish;
    monitored.context = monitor;
    for (uint32_t lives = 0; status == STATUS_END && lives < LIVES_MAX; lives++) {
        const struct replica_application application = bft_store_new(&journal);
        struct file_error error = {""};
        status = replica_run(&monitored, application, &error);
        bft_monitor_on_closed(monitor, journal.alarms);
        bft_store_destroy(application);
        if (status != STATUS_OK && status != STATUS_END) {
            settings->report(error.text, NULL);
        }
    }
    bft_monitor_destroy(&monitor);
    return status == STATUS_END ? STATUS_CORRUPT : status;
}
