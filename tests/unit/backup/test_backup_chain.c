/* SPDX-License-Identifier: Apache-2.0 */
/* An increment stands for exactly the whole backup, or is refused. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <xxhash.h>

#include <cmocka.h>

#include "partition/backup/backup_blocks.h"
#include "partition/backup/backup_chain.h"
#include "partition/backup/backup_file.h"

#define IMAGE_BYTES ((size_t)200 * 1000)

static char directory[] = "/tmp/kv-chain-XXXXXX";
static uint8_t image[IMAGE_BYTES];
static const struct backup_key *key;

static uint64_t any(void)
{
    static uint64_t count;
    count++;
    return XXH3_64bits(&count, sizeof count);
}

static enum status write_backup(const char *path, const char *parent)
{
    const struct backup_head head = {.partitions = 1, .cluster = "test"};
    struct backup_increment *increment = NULL;
    struct backup_writer *writer = NULL;
    const enum status status =
        parent == NULL ? STATUS_OK : backup_increment_new(parent, path, key, &increment, NULL);
    if (status != STATUS_OK) {
        return status;
    }
    assert_int_equal(backup_writer_new_since(increment, path, key, &head, &writer, NULL),
                     STATUS_OK);
    for (const uint8_t *half = image; half < image + IMAGE_BYTES; half += IMAGE_BYTES / 2) {
        assert_int_equal(
            backup_writer_begin(writer, IMAGE_BYTES / 2, XXH3_64bits(half, IMAGE_BYTES / 2)),
            STATUS_OK);
        assert_int_equal(backup_writer_piece(writer, kv_slice_of(half, IMAGE_BYTES / 2)),
                         STATUS_OK);
    }
    assert_int_equal(backup_writer_finish(&writer, NULL), STATUS_OK);
    backup_increment_destroy(&increment);
    return STATUS_OK;
}

static bool is_sound(const char *path)
{
    struct backup_part parts[KV_GROUPS_MAX];
    return backup_file_check(path, key, NULL, &(struct backup_head){0}, parts,
                             &(struct backup_error){""}) == STATUS_OK;
}

static struct kv_buffer load(const char *path)
{
    struct kv_buffer bytes = {0};
    assert_int_equal(file_load(NULL, path, 2 * IMAGE_BYTES, &bytes, NULL), STATUS_OK);
    return bytes;
}

static void the_longest_chain_of_insertions_is_small_and_exact(void **state)
{
    (void)state;
    char path[16] = "full";
    char parent[16];
    assert_int_equal(write_backup(path, NULL), STATUS_OK);
    for (int i = 1; i < BACKUP_CHAIN_FILES_MAX; i++) {
        const size_t at = any() % (IMAGE_BYTES - 7);
        memmove(image + at + 7, image + at, IMAGE_BYTES - at - 7);
        memcpy(parent, path, sizeof path);
        snprintf(path, sizeof path, "%d", i);
        assert_int_equal(write_backup(path, parent), STATUS_OK);
        struct kv_buffer bytes = load(path);
        assert_true(is_sound(path) && bytes.size < IMAGE_BYTES / 10);
        kv_buffer_close(&bytes);
    }
    assert_int_equal(write_backup("more", path), STATUS_FULL);
    assert_int_equal(write_backup("2", "5"), STATUS_INVALID);
    assert_int_equal(write_backup("whole", NULL), STATUS_OK);
    assert_int_equal(backup_chain_expand(path, key, "expanded", NULL), STATUS_OK);
    struct kv_buffer whole = load("whole");
    struct kv_buffer expanded = load("expanded");
    assert_true(kv_slice_equal(kv_buffer_slice(&whole), kv_buffer_slice(&expanded)));
    kv_buffer_close(&whole);
    kv_buffer_close(&expanded);
}

static bool is_sound_with(const struct kv_buffer *bytes, size_t size)
{
    (void)unlink("changed");
    FILE *file = fopen("changed", "wb");
    assert_int_equal(fwrite(bytes->data, 1, size, file), size);
    assert_int_equal(fclose(file), 0);
    return is_sound("changed");
}

static void any_damage_and_any_other_parent_are_noticed(void **state)
{
    (void)state;
    assert_int_equal(write_backup("parent", NULL), STATUS_OK);
    image[0]++;
    assert_int_equal(write_backup("child", "parent"), STATUS_OK);
    struct kv_buffer bytes = load("child");
    assert_true(is_sound_with(&bytes, bytes.size));
    for (size_t at = 0; at < bytes.size; at++) {
        assert_false(is_sound_with(&bytes, at));
        bytes.data[at] ^= 0x81;
        assert_false(is_sound_with(&bytes, bytes.size));
        bytes.data[at] ^= 0x81;
    }
    kv_buffer_close(&bytes);
    assert_int_equal(write_backup("parent", NULL), STATUS_OK);
    assert_false(is_sound("child"));
    assert_int_equal(rename("child", "parent"), 0);
    assert_false(is_sound("parent")); /* The backup is now its own parent. */
}

static void all_unchanged_blocks_are_found_at_any_shift(void **state)
{
    (void)state;
    enum { BLOCK = WIRE_BACKUP_BLOCK_BYTES, BLOCKS = 150, CHANGED = 70, SHIFT_MAX = 17 };
    static uint8_t before[BLOCKS * BLOCK + SHIFT_MAX];
    static uint8_t after[BLOCKS * BLOCK];
    struct backup_chain *parent = NULL;
    for (size_t i = 0; i < sizeof before; i++) {
        before[i] = i / BLOCK % 10 > 6 ? 0 : (uint8_t)any(); /* some blocks are equal */
    }
    assert_int_equal(file_replace(NULL, "blocks", kv_slice_of(before, sizeof before), NULL),
                     STATUS_OK);
    assert_int_equal(backup_chain_open("blocks", key, &parent, NULL), STATUS_OK);
    for (size_t shift = 0; shift <= SHIFT_MAX; shift++) {
        const uint64_t seed = any();
        struct kv_buffer hashes = {0};
        uint64_t offsets[BLOCKS];
        memcpy(after, before + shift, sizeof after);
        after[(size_t)CHANGED * BLOCK + shift] ^= 0x80;
        backup_blocks_hash(seed, kv_slice_of(after, sizeof after), &hashes);
        hashes.data[BACKUP_BLOCK_HASH_BYTES - 1]++; /* block 0 now collides in its rolling hash */
        assert_int_equal(backup_blocks_find(seed, kv_buffer_slice(&hashes), parent,
                                            (struct backup_part){.bytes = sizeof before}, offsets,
                                            NULL),
                         STATUS_OK);
        for (size_t block = 0; block < BLOCKS; block++) {
            assert_int_equal(offsets[block] == BACKUP_BLOCK_MISSING,
                             block == 0 || block == CHANGED);
            if (offsets[block] != BACKUP_BLOCK_MISSING) {
                assert_memory_equal(before + offsets[block], after + block * BLOCK, BLOCK);
            }
        }
        kv_buffer_close(&hashes);
    }
    backup_chain_close(&parent);
}

static int set_key(void **state)
{
    static const struct backup_key secret = {{1, 2, 3}};
    (void)state;
    key = &secret;
    return 0;
}

static int unset_key(void **state)
{
    (void)state;
    key = NULL;
    return 0;
}

/* Below the checksums of a backup, which anybody can compute. */
static bool decrypts(const struct kv_buffer *bytes, size_t size)
{
    static uint8_t plain[2 * IMAGE_BYTES];
    struct backup_source source;
    (void)is_sound_with(bytes, size);
    const bool good = backup_source_open(&source, "changed", key, NULL) == STATUS_OK &&
                      source.cipher != NULL &&
                      backup_source_read(&source, 0, plain, source.bytes, NULL) == STATUS_OK;
    backup_source_close(&source);
    return good;
}

static void changed_truncated_moved_and_foreign_blocks_do_not_decrypt(void **state)
{
    (void)state;
    enum {
        HEADER = BACKUP_CIPHER_HEADER_BYTES,
        STORED = BACKUP_CIPHER_BLOCK_BYTES + BACKUP_CIPHER_TAG_BYTES
    };
    assert_int_equal(write_backup("one", NULL), STATUS_OK);
    assert_int_equal(write_backup("twin", NULL), STATUS_OK);
    struct kv_buffer bytes = load("one");
    struct kv_buffer twin = load("twin");
    assert_true(decrypts(&bytes, bytes.size));
    assert_null(memmem(bytes.data, bytes.size, image, 16));
    for (size_t block = 0; block * STORED < bytes.size; block++) {
        for (size_t at = block * STORED; at <= block * STORED + HEADER + BACKUP_CIPHER_TAG_BYTES;
             at++) {
            assert_false(decrypts(&bytes, at));
            bytes.data[at] ^= 1;
            assert_false(decrypts(&bytes, bytes.size));
            bytes.data[at] ^= 1;
        }
    }
    memcpy(twin.data + HEADER, bytes.data + HEADER, STORED);
    assert_false(decrypts(&twin, twin.size));
    memcpy(bytes.data + HEADER, bytes.data + HEADER + STORED, STORED);
    assert_false(decrypts(&bytes, bytes.size));
    kv_buffer_close(&bytes);
    kv_buffer_close(&twin);
}

static void an_encrypted_increment_has_only_an_encrypted_parent(void **state)
{
    (void)state;
    assert_int_equal(write_backup("parent", NULL), STATUS_OK);
    image[0]++;
    assert_int_equal(write_backup("child", "parent"), STATUS_OK);
    assert_true(is_sound("child"));
    assert_int_equal(backup_chain_expand("parent", key, "parent", NULL), STATUS_OK);
    assert_true(is_sound("parent"));
    assert_false(is_sound("child"));
    assert_int_equal(write_backup("child", "parent"), STATUS_INVALID);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_longest_chain_of_insertions_is_small_and_exact),
        cmocka_unit_test(any_damage_and_any_other_parent_are_noticed),
        cmocka_unit_test(all_unchanged_blocks_are_found_at_any_shift),
        cmocka_unit_test_setup_teardown(changed_truncated_moved_and_foreign_blocks_do_not_decrypt,
                                        set_key, unset_key),
        cmocka_unit_test_setup_teardown(an_encrypted_increment_has_only_an_encrypted_parent,
                                        set_key, unset_key),
    };
    if (mkdtemp(directory) == NULL || chdir(directory) != 0) {
        return 1;
    }
    for (size_t i = 0; i < IMAGE_BYTES; i++) {
        image[i] = (uint8_t)any();
    }
    const int failed = cmocka_run_group_tests(tests, NULL, NULL);
    file_remove_tree(directory);
    return failed;
}
