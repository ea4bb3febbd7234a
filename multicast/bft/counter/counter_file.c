/* SPDX-License-Identifier: Apache-2.0 */
/* counter_file: see the header. */
#include "multicast/bft/counter/counter_file.h"

#include "multicast/bft/counter/counter_sodium.h"

#define COPIES       2
#define SECTOR_BYTES 512
#define MAGIC        UINT64_C(0x31544e554f43564b) /* "KVCOUNT1" */

struct sector {
    uint8_t state[SECTOR_BYTES - sizeof(bft_digest)];
    bft_digest sum;
};

static void code_state(struct coder *coder, struct counter_file *file)
{
    uint64_t magic = MAGIC;
    coder_u64(coder, &magic);
    coder_require(coder, magic == MAGIC);
    coder_u64(coder, &file->writes);
    coder_raw(coder, &file->counter.secret, sizeof file->counter.secret);
    counter_code_view(coder, &file->counter.view);
}

static bft_digest sum_of(const struct sector *sector)
{
    return bft_sodium()->hash(BFT_HASH_OF_FILE, BFT_BYTES(sector->state), (kv_slice){0});
}

static void next_sectors(struct counter_file *file, struct sector ret[COPIES])
{
    struct kv_buffer bytes = {0};
    file->writes++;
    code_state(CODER_TO(&bytes), file);
    memset(ret, 0, sizeof *ret);
    memcpy(ret->state, bytes.data, bytes.size);
    ret->sum = sum_of(ret);
    ret[1] = ret[0];
    kv_buffer_close(&bytes);
}

static enum status save(struct counter_file *file, struct file_error *error)
{
    struct sector sectors[COPIES];
    next_sectors(file, sectors);
    const enum status status =
        file_write(file->io, file->handle, file->path, sectors, sizeof sectors, 0, error);
    return status == STATUS_OK ? file_sync(file->io, file->handle, file->path, error) : status;
}

enum status counter_file_make(struct file_io *io, const char *path, bft_public_key service,
                              struct file_error *error)
{
    const bft_secret secret = bft_secret_new();
    struct counter_file file = {.counter = {secret, {.service = service, .key = secret.key}}};
    struct sector sectors[COPIES];
    next_sectors(&file, sectors);
    return file_replace(io, path, BFT_BYTES(sectors), error);
}

enum status counter_file_read(struct file_io *io, const char *path, struct counter_file *ret,
                              struct file_error *error)
{
    struct kv_buffer bytes = {0};
    const enum status status = file_load(io, path, COPIES * SECTOR_BYTES, &bytes, error);
    *ret = (struct counter_file){.io = io, .path = path, .handle = -1};
    for (size_t i = 0; status == STATUS_OK && i < bytes.size / SECTOR_BYTES; i++) {
        const struct sector *sector = (const struct sector *)bytes.data + i;
        const bft_digest sum = sum_of(sector);
        struct coder coder = {.rest = BFT_BYTES(sector->state)};
        struct counter_file found = *ret;
        code_state(&coder, &found);
        if (!coder.failed && BFT_SAME(sum, sector->sum) && found.writes > ret->writes) {
            *ret = found;
        }
    }
    kv_buffer_close(&bytes);
    if (ret->writes > 0 || status == STATUS_IO) {
        return status;
    }
    return file_fail(error, status == STATUS_NOT_FOUND ? status : STATUS_CORRUPT,
                     "the counter file %s is %s; never restore it from a copy; replace this "
                     "replica with 'kvctl service renew'",
                     path, status == STATUS_NOT_FOUND ? "missing" : "damaged");
}

enum status counter_file_open(struct file_io *io, const char *path, struct counter_file *ret,
                              struct file_error *error)
{
    enum status status = counter_file_read(io, path, ret, error);
    if (status == STATUS_OK) {
        status = file_open(io, path, FILE_WRITE, &ret->handle, error);
    }
    /* Every answer shows the last attestation, and a killed process may not have synced it. */
    return status == STATUS_OK ? save(ret, error) : status;
}

void counter_file_close(struct counter_file *file)
{
    file_close(file->io, &file->handle);
    explicit_bzero(&file->counter, sizeof file->counter);
}

enum status counter_file_serve(struct counter_file *file, kv_slice request, struct kv_buffer *ret,
                               struct file_error *error)
{
    struct coder coder = {.rest = request};
    struct counter_request asked;
    struct attestation attestation = {0};
    counter_code_request(&coder, &asked);
    const bool changed = coder_is_done(&coder) &&
                         counter_sign(&file->counter, bft_sodium(), &asked, &attestation) &&
                         !attestation_is_note(attestation.kind);
    const enum status status = changed ? save(file, error) : STATUS_OK;
    if (status == STATUS_OK) {
        counter_code_view(CODER_TO(ret), &file->counter.view);
        attestation_code(CODER_TO(ret), &attestation);
    }
    return status;
}
