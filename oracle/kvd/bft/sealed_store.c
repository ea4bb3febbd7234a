/* SPDX-License-Identifier: Apache-2.0 */
/* sealed_store: digests, checkpoints and images of a sealed store.
 *
 * The mark of a checkpoint (state.h) has clock, owners, the sum of the rows, and behind them the certificate. An image is that of
 * state_image.h, followed by its checksum. */
#include <endian.h>
#include <sodium.h>
#include <stdio.h>

#include "multicast/bft/counter/counter_sodium.h"
#include "oracle/kvd/replica/application.h"
#include "oracle/kvd/bft/sealed_store_internal.h"
#include "partition/kv/kv_machine.h"

/* What an image has beside keys and values, for each row; and once, for names and the certificate, at most. */
#define IMAGE_ROW_BYTES       16
#define IMAGE_FIXED_BYTES_MAX (64 * 1024)

/* Times that a process begins anew: if its state comes out wrong so often, the fault is the program's or the machine's. */
#define LIVES_MAX 4

static void count_row(void *context, const struct kv_map_row *row, bool comes)
{
    static const uint8_t nonce[crypto_stream_chacha20_NONCEBYTES];
    const struct sealed_table *table = context;
    struct sealed_sum *sum = table->sum;
    struct {
        uint64_t numbers[4];
        uint8_t key[KV_KEY_BYTES_MAX];
    } front = {.numbers = {htole64(table->number), htole64(row->version.clock.value),
                           htole64(row->version.group.value), htole64(row->key.size)}};
    uint16_t lanes[SEALED_SUM_LANES];
    memcpy(front.key, row->key.data, row->key.size);
    const seal_digest digest = seal_sodium()->hash(
        SEAL_OF_ROW, kv_slice_of(&front, sizeof front.numbers + row->key.size), row->value);
    const uint64_t sign = comes ? 1 : UINT64_MAX;
    crypto_stream_chacha20((uint8_t *)lanes, sizeof lanes, nonce, digest.bytes);
    for (uint32_t i = 0; i < SEALED_SUM_LANES; i++) {
        sum->lanes[i] =
            htole16((uint16_t)(le16toh(sum->lanes[i]) + (uint32_t)sign * le16toh(lanes[i])));
    }
    sum->bytes += sign * (IMAGE_ROW_BYTES + row->key.size + row->value.size);
}

static void code_mark(struct coder *coder, struct sealed_store *store)
{
    kv_slice owners = kv_buffer_slice(&store->owners);
    coder_u64(coder, &store->clock);
    coder_slice(coder, &owners, KV_SESSIONS_MAX * sizeof(struct sealed_owner));
    coder_raw(coder, store->sum.lanes, sizeof store->sum.lanes);
    coder_u64(coder, &store->sum.bytes);
    if (coder->out == NULL) {
        kv_buffer_clear(&store->owners);
        kv_buffer_append(&store->owners, owners.data, owners.size);
    }
}

static struct sealed_state state_of(struct sealed_store *store, struct kv_buffer *ret_mark)
{
    struct kv_buffer head = {0};
    code_mark(CODER_TO(ret_mark), store);
    engine_save_head(store->engine, &head);
    const struct sealed_state state = {
        seal_sodium()->hash(SEAL_OF_STATE, kv_buffer_slice(ret_mark), kv_buffer_slice(&head)),
        IMAGE_FIXED_BYTES_MAX + ret_mark->size + head.size + store->sum.bytes};
    kv_buffer_close(&head);
    return state;
}

/* Behind a load that has ended with `status`. Frees the mark. */
static enum status take_mark(struct sealed_store *store, enum status status, struct kv_buffer *mark,
                             struct kv_buffer *ret_certificate)
{
    struct coder coder = {.rest = kv_buffer_slice(mark)};
    if (status == STATUS_OK && mark->size > 0) {
        code_mark(&coder, store);
    }
    if (ret_certificate != NULL) {
        kv_buffer_append(ret_certificate, coder.rest.data, coder.rest.size);
    }
    kv_buffer_close(mark);
    return coder.failed ? STATUS_VERSION : status;
}

static enum status on_open(void *state, const char *directory, struct kv_buffer *ret_certificate)
{
    struct sealed_store *store = state;
    struct kv_buffer mark = {0};
    struct node_error error;
    snprintf(store->directory.text, sizeof store->directory.text, "%s", directory);
    return take_mark(store, state_open(store->checkpoints, directory, &mark, &error), &mark,
                     ret_certificate);
}

static enum status on_adopt(void *state)
{
    struct sealed_store *store = state;
    struct kv_buffer mark = {0};
    return take_mark(store, state_adopt(store->checkpoints, &mark), &mark, NULL);
}

static struct sealed_state on_freeze(void *state)
{
    struct sealed_store *store = state;
    struct kv_buffer mark = {0};
    const struct sealed_state frozen = state_of(store, &mark);
    state_freeze(store->checkpoints, kv_buffer_slice(&mark));
    kv_buffer_close(&mark);
    return frozen;
}

static enum status on_write(void *state, kv_slice certificate)
{
    struct sealed_store *store = state;
    state_extend_mark(store->checkpoints, certificate);
    return state_write(store->checkpoints);
}

static enum status on_thaw(void *state, bool written)
{
    return state_thaw(((struct sealed_store *)state)->checkpoints, written);
}

static void on_sweep(void *state)
{
    state_sweep(((struct sealed_store *)state)->checkpoints);
}

static enum status on_dump(void *state, const char *path, uint64_t *ret_bytes)
{
    uint64_t checksum = 0;
    int handle = -1;
    enum status status =
        state_dump(((struct sealed_store *)state)->checkpoints, path, ret_bytes, &checksum);
    status = status == STATUS_OK ? file_open(NULL, path, FILE_WRITE, &handle, NULL) : status;
    status = status == STATUS_OK
                 ? file_write_all(NULL, handle, path, &(uint64_t){htole64(checksum)},
                                  sizeof checksum, *ret_bytes, NULL)
                 : status;
    file_close(NULL, &handle);
    *ret_bytes += sizeof checksum;
    return status;
}

static enum status find_source(struct state_image_source *source)
{
    int handle = -1;
    enum status status = file_open(NULL, source->path, FILE_READ, &handle, NULL);
    status =
        status == STATUS_OK ? file_size(NULL, handle, source->path, &source->bytes, NULL) : status;
    status = status == STATUS_OK && source->bytes < sizeof source->digest ? STATUS_CORRUPT : status;
    source->bytes -= sizeof source->digest;
    status = status == STATUS_OK
                 ? file_read(NULL, handle, source->path, &source->digest, sizeof source->digest,
                             source->bytes, &(size_t){0}, NULL)
                 : status;
    source->digest = le64toh(source->digest);
    file_close(NULL, &handle);
    return status;
}

/* [rule 12] The rows are summed up again: taking them all away has to leave nothing. */
static bool has_state(struct sealed_store *store, struct sealed_state wanted)
{
    static const struct sealed_sum nothing;
    struct kv_buffer mark = {0};
    const struct sealed_state found = state_of(store, &mark);
    struct store_cursor cursor;
    struct kv_map_row row;
    kv_buffer_close(&mark);
    for (uint32_t i = 0; i < store->table_count; i++) {
        store_seek(store->tables[i].rows, (kv_slice){0}, &cursor);
        while (store_next(&cursor, &row)) {
            count_row(&store->tables[i], &row, /* comes */ false);
        }
    }
    return SEAL_SAME(found, wanted) && SEAL_SAME(store->sum, nothing) &&
           engine_status(store->engine) == STATUS_OK;
}

static enum status on_prepare(void *state, const char *path, kv_slice certificate,
                              struct sealed_state wanted)
{
    struct sealed_store *store = state;
    struct state_image_source source = {.path = path};
    struct kv_buffer found = {0};
    char next[FILE_PATH_BYTES + sizeof ".next"];
    enum status status = find_source(&source);
    status = status == STATUS_OK ? state_prepare(store->checkpoints, &source) : status;
    if (status != STATUS_OK) {
        return status;
    }
    const struct member_application trial = sealed_store_new();
    snprintf(next, sizeof next, "%s.next", store->directory.text);
    const bool right = on_open(trial.state, next, &found) == STATUS_OK &&
                       kv_slice_equal(certificate, kv_buffer_slice(&found)) &&
                       has_state(trial.state, wanted);
    sealed_store_destroy(trial);
    kv_buffer_close(&found);
    if (!right) {
        file_remove_tree(next);
    }
    return right ? STATUS_OK : STATUS_CORRUPT;
}

struct member_application sealed_store_new(void)
{
    static const struct member_application_ops ops = {.open = on_open,
                                                      .begin = sealed_store_begin,
                                                      .execute = sealed_store_execute,
                                                      .freeze = on_freeze,
                                                      .thaw = on_thaw,
                                                      .adopt = on_adopt,
                                                      .write = on_write,
                                                      .sweep = on_sweep,
                                                      .dump = on_dump,
                                                      .prepare = on_prepare};
    struct sealed_store *store = kv_alloc_zero(1, sizeof *store);
    const struct machine machine = kv_machine_new(SEALED_PARTITION, 1);
    struct machine_store stores[MACHINE_STORES_MAX];
    store->engine = engine_new(SEALED_PARTITION, machine, 0);
    store->checkpoints = state_new(&(struct state_settings){.group = SEALED_PARTITION,
                                                            .node = {1},
                                                            .map_bytes = APPLICATION_STATE_BYTES},
                                   store->engine, machine);
    store->table_count = machine.ops->stores(machine.state, stores);
    for (uint32_t i = 0; i < store->table_count; i++) {
        store->tables[i] = (struct sealed_table){&store->sum, (uint8_t)i, stores[i].store};
        store_observe(stores[i].store, count_row, &store->tables[i]);
    }
    return (struct member_application){&ops, store};
}

void sealed_store_destroy(struct member_application application)
{
    struct sealed_store *store = application.state;
    engine_destroy(&store->engine); /* its stores stand on what is closed next */
    state_close(&store->checkpoints);
    engine_effects_close(&store->effects);
    kv_buffer_close(&store->owners);
    kv_buffer_close(&store->answer_bytes);
    kv_free(store);
}

enum status sealed_store_run(const struct member_settings *settings)
{
    enum status status = STATUS_END;
    for (uint32_t lives = 0; status == STATUS_END && lives < LIVES_MAX; lives++) {
        const struct member_application application = sealed_store_new();
        struct file_error error = {""};
        status = member_run(settings, application, &error);
        sealed_store_destroy(application);
        if (status != STATUS_OK) {
            settings->report(error.text, NULL);
        }
    }
    return status == STATUS_END ? STATUS_CORRUPT : status;
}
