/* SPDX-License-Identifier: Apache-2.0 */
/* backup_cipher: see the header. */
#include "partition/backup/backup_cipher.h"

#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "multicast/base/little_endian.h"
#include "partition/backup/backup_internal.h"

#define HEADER_BYTES BACKUP_CIPHER_HEADER_BYTES
#define BLOCK_BYTES  BACKUP_CIPHER_BLOCK_BYTES
#define TAG_BYTES    BACKUP_CIPHER_TAG_BYTES
#define STORED_BYTES (BLOCK_BYTES + TAG_BYTES)
#define NONCE_BYTES  crypto_aead_xchacha20poly1305_ietf_NPUBBYTES

/* An increment reads its parent at two nearby places in turn. */
#define CACHED_BLOCKS 4

enum { VERSION_AT = 8, FINGERPRINT_AT = 12, SALT_AT = 20 };

static_assert(TAG_BYTES == crypto_aead_xchacha20poly1305_ietf_ABYTES, "the format");

struct backup_cipher {
    uint8_t key[crypto_aead_xchacha20poly1305_ietf_KEYBYTES];
    struct block {
        uint64_t number;
        size_t size; /* 0: it holds nothing */
        uint8_t bytes[STORED_BYTES];
    } blocks[CACHED_BLOCKS]; /* decrypted; a sink fills only the first */
};

static uint64_t fingerprint_of(const struct backup_key *key)
{
    static const uint8_t purpose[] = "fingerprint";
    uint8_t hash[crypto_generichash_BYTES];
    crypto_generichash(hash, sizeof hash, purpose, sizeof purpose - 1, key->bytes,
                       sizeof key->bytes);
    return kv_le_get_u64(hash);
}

static struct backup_cipher *cipher_new(const struct backup_key *key,
                                        const uint8_t header[HEADER_BYTES])
{
    struct backup_cipher *cipher = kv_alloc_zero(1, sizeof *cipher);
    crypto_generichash(cipher->key, sizeof cipher->key, header, HEADER_BYTES, key->bytes,
                       sizeof key->bytes);
    return cipher;
}

static void cipher_destroy(struct backup_cipher **cipher)
{
    if (*cipher != NULL) {
        sodium_memzero((*cipher)->key, sizeof(*cipher)->key);
        kv_free(*cipher);
        *cipher = NULL;
    }
}

/* ---- Reading ---- */

/* Returns whether it is that of an encrypted file. What the file lacks stays as it is. */
static bool read_header(int handle, const char *path, uint8_t ret[HEADER_BYTES])
{
    size_t got = 0;
    return file_read(NULL, handle, path, ret, HEADER_BYTES, 0, &got, NULL) == STATUS_OK &&
           got >= FINGERPRINT_AT && kv_le_get_u64(ret) == BACKUP_MAGIC &&
           kv_le_get_u32(ret + VERSION_AT) == BACKUP_VERSION_ENCRYPTED;
}

bool backup_is_encrypted(const char *path)
{
    uint8_t header[HEADER_BYTES];
    int handle = -1;
    const bool is = file_open(NULL, path, FILE_READ, &handle, NULL) == STATUS_OK &&
                    read_header(handle, path, header);
    file_close(NULL, &handle);
    return is;
}

static enum status fail_short(const struct backup_source *source, struct file_error *error)
{
    return file_fail(error, STATUS_CORRUPT, "%s is damaged: unexpected end of file",
                     source->path.text);
}

static enum status read_stored(const struct backup_source *source, uint64_t offset, void *ret,
                               size_t size, struct file_error *error)
{
    size_t got = 0;
    const enum status status =
        file_read(NULL, source->handle, source->path.text, ret, size, offset, &got, error);
    return status == STATUS_OK && got < size ? fail_short(source, error) : status;
}

static enum status load_block(const struct backup_source *source, uint64_t number,
                              struct file_error *error)
{
    struct block *block = &source->cipher->blocks[number % CACHED_BLOCKS];
    const size_t size = MIN(source->bytes - number * BLOCK_BYTES, BLOCK_BYTES);
    uint8_t nonce[NONCE_BYTES] = {0};
    if (block->size > 0 && block->number == number) {
        return STATUS_OK;
    }
    block->size = 0;
    const enum status status = read_stored(source, HEADER_BYTES + number * STORED_BYTES,
                                           block->bytes, size + TAG_BYTES, error);
    if (status != STATUS_OK) {
        return status;
    }
    kv_le_put_u64(nonce, number);
    if (crypto_aead_xchacha20poly1305_ietf_decrypt(block->bytes, NULL, NULL, block->bytes,
                                                   size + TAG_BYTES, NULL, 0, nonce,
                                                   source->cipher->key) != 0) {
        return file_fail(error, STATUS_CORRUPT, "%s is damaged: encrypted block %" PRIu64 " was %s",
                         source->path.text, number,
                         size < BLOCK_BYTES ? "changed, or the file is truncated"
                                            : "changed or moved");
    }
    block->number = number;
    block->size = size;
    return STATUS_OK;
}

enum status backup_source_open(struct backup_source *source, const char *path,
                               const struct backup_key *key, struct file_error *error)
{
    uint8_t header[HEADER_BYTES] = {0};
    *source = (struct backup_source){.handle = -1};
    (void)snprintf(source->path.text, sizeof source->path.text, "%s", path);
    enum status status = file_open(NULL, path, FILE_READ, &source->handle, error);
    status =
        status == STATUS_OK ? file_size(NULL, source->handle, path, &source->bytes, error) : status;
    if (status != STATUS_OK || !read_header(source->handle, path, header)) {
        return status;
    }
    if (key == NULL) {
        return file_fail(error, STATUS_INVALID, "%s is encrypted; give its key with --backup-key",
                         path);
    }
    if (source->bytes < HEADER_BYTES || (source->bytes - HEADER_BYTES) % STORED_BYTES < TAG_BYTES) {
        return fail_short(source, error);
    }
    if (kv_le_get_u64(header + FINGERPRINT_AT) != fingerprint_of(key)) {
        return file_fail(error, STATUS_INVALID,
                         "%s is encrypted with another key; give that one with --backup-key", path);
    }
    const uint64_t last = (source->bytes - HEADER_BYTES) / STORED_BYTES;
    source->bytes -= HEADER_BYTES + (last + 1) * TAG_BYTES;
    source->cipher = cipher_new(key, header);
    return load_block(source, last, error); /* the last block authenticates the size */
}

void backup_source_close(struct backup_source *source)
{
    file_close(NULL, &source->handle);
    cipher_destroy(&source->cipher);
}

enum status backup_source_read(const struct backup_source *source, uint64_t offset, void *ret,
                               size_t size, struct file_error *error)
{
    if (source->cipher == NULL) {
        return read_stored(source, offset, ret, size, error);
    }
    if (offset > source->bytes || size > source->bytes - offset) {
        return fail_short(source, error);
    }
    for (size_t done = 0; done < size;) {
        const uint64_t number = (offset + done) / BLOCK_BYTES;
        const size_t within = (offset + done) % BLOCK_BYTES;
        const size_t part = MIN(size - done, BLOCK_BYTES - within);
        const enum status status = load_block(source, number, error);
        if (status != STATUS_OK) {
            return status;
        }
        memcpy((uint8_t *)ret + done, source->cipher->blocks[number % CACHED_BLOCKS].bytes + within,
               part);
        done += part;
    }
    return STATUS_OK;
}

/* ---- Writing ---- */

void backup_sink_init(struct backup_sink *sink, struct file_writer *file,
                      const struct backup_key *key)
{
    uint8_t header[HEADER_BYTES];
    *sink = (struct backup_sink){.file = file};
    if (key == NULL) {
        return;
    }
    kv_le_put_u64(header, BACKUP_MAGIC);
    kv_le_put_u32(header + VERSION_AT, BACKUP_VERSION_ENCRYPTED);
    kv_le_put_u64(header + FINGERPRINT_AT, fingerprint_of(key));
    randombytes_buf(header + SALT_AT, HEADER_BYTES - SALT_AT);
    file_writer_put(file, header, sizeof header);
    sink->cipher = cipher_new(key, header);
}

static void write_block(struct backup_sink *sink)
{
    struct block *block = &sink->cipher->blocks[0];
    uint8_t nonce[NONCE_BYTES] = {0};
    kv_le_put_u64(nonce, block->number);
    crypto_aead_xchacha20poly1305_ietf_encrypt(block->bytes, NULL, block->bytes, block->size, NULL,
                                               0, NULL, nonce, sink->cipher->key);
    file_writer_put(sink->file, block->bytes, block->size + TAG_BYTES);
    block->number++;
    block->size = 0;
}

void backup_sink_put(struct backup_sink *sink, const void *data, size_t size)
{
    if (sink->cipher == NULL) {
        file_writer_put(sink->file, data, size);
        return;
    }
    struct block *block = &sink->cipher->blocks[0];
    for (size_t done = 0; done < size;) {
        const size_t part = MIN(size - done, BLOCK_BYTES - block->size);
        memcpy(block->bytes + block->size, (const uint8_t *)data + done, part);
        block->size += part;
        done += part;
        if (block->size == BLOCK_BYTES) {
            write_block(sink);
        }
    }
}

void backup_sink_end(struct backup_sink *sink)
{
    if (sink->cipher != NULL) {
        write_block(sink);
    }
}

void backup_sink_close(struct backup_sink *sink)
{
    cipher_destroy(&sink->cipher);
}
