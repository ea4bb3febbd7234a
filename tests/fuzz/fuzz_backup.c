/* SPDX-License-Identifier: Apache-2.0 */
/* Backup files. The input is read as a key, and as a full, incremental or encrypted backup whose
 * parent may be the file "parent". It is then encrypted, which takes it past the authentication,
 * and must read back exactly until one byte of the file is changed. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <xxhash.h>

#include "multicast/base/assert.h"
#include "partition/backup/backup_chain.h"
#include "partition/backup/backup_file.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const struct backup_key key = {{0}};
static char directory[] = "/dev/shm/kv-fuzz-backup-XXXXXX"; /* syncs cost nothing there */
static struct file_path input;

static void remove_directory(void)
{
    file_remove_tree(directory);
}

static void write_file(const char *path, const struct backup_key *with, kv_slice bytes)
{
    struct file_writer *file = NULL;
    struct backup_sink sink;
    KV_ASSERT(file_writer_new(path, FILE_WRITER_SCRATCH, &file, NULL) == STATUS_OK);
    backup_sink_init(&sink, file, with);
    backup_sink_put(&sink, bytes.data, bytes.size);
    backup_sink_end(&sink);
    backup_sink_close(&sink);
    KV_ASSERT(file_writer_commit(&file, NULL) == STATUS_OK);
}

static void make_directory(void)
{
    static const uint8_t zeros[2 * BACKUP_CIPHER_BLOCK_BYTES];
    struct file_path parent;
    KV_ASSERT(mkdtemp(directory) != NULL);
    (void)atexit(remove_directory);
    (void)file_path_join(&input, directory, "input", NULL);
    (void)file_path_join(&parent, directory, "parent", NULL);
    write_file(parent.text, &key, kv_slice_of(zeros, sizeof zeros));
}

static void read_as_backup(void)
{
    struct backup_head head;
    struct backup_part parts[KV_GROUPS_MAX];
    struct backup_error error = {""};
    kv_epoch id;
    const enum status status = backup_file_check(input.text, &key, NULL, &head, parts, &error);
    KV_ASSERT(status == STATUS_OK || error.text[0] != '\0');
    (void)!backup_file_peek(input.text, &key, &head, &id, &error);
}

static bool decrypts_to(kv_slice bytes)
{
    struct backup_source source;
    uint8_t *plain = kv_alloc(bytes.size + 1);
    const bool read = backup_source_open(&source, input.text, &key, NULL) == STATUS_OK &&
                      source.cipher != NULL &&
                      backup_source_read(&source, 0, plain, bytes.size, NULL) == STATUS_OK;
    KV_ASSERT(!read || kv_slice_equal(kv_slice_of(plain, source.bytes), bytes));
    backup_source_close(&source);
    kv_free(plain);
    return read;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const kv_slice bytes = kv_slice_of(data, size);
    struct backup_key *parsed = NULL;
    struct kv_buffer stored = {0};
    if (input.text[0] == '\0') {
        make_directory();
    }
    write_file(input.text, NULL, bytes);
    (void)!backup_key_read(input.text, &parsed, NULL);
    backup_key_destroy(&parsed);
    read_as_backup();

    write_file(input.text, &key, bytes);
    read_as_backup();
    KV_ASSERT(decrypts_to(bytes));
    KV_ASSERT(file_load(NULL, input.text, size + BACKUP_CIPHER_BLOCK_BYTES, &stored, NULL) ==
              STATUS_OK);
    stored.data[XXH3_64bits(data, size) % stored.size] ^= 1;
    write_file(input.text, NULL, kv_buffer_slice(&stored));
    KV_ASSERT(!decrypts_to(bytes));
    kv_buffer_close(&stored);
    return 0;
}
