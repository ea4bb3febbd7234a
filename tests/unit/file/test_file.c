/* SPDX-License-Identifier: Apache-2.0 */
/* The file layer: a file that is replaced has the old bytes or the new ones, whole, whatever fails
 * and whenever the power goes (FI2); a failure is told as what it means. */
/* Tests FI1 and FI2 of file.h. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "multicast/file/file.h"
#include "multicast/file/file_writer.h"
#include "tests/support/cases.h"
#include "tests/support/file_io_fault.h"
#include "tests/unit/file/fail_each.h"

#define OLD "what was there before"
#define NEW "what is there from now on, and a little longer"

static const char *const every_change[] = {"file.open",   "file.write",      "file.sync",
                                           "file.rename", "file.sync_names", NULL};

CASE(test_a_full_disk_and_a_quota_are_no_broken_disk)
{
    assert_int_equal(file_status(0), STATUS_OK);
    assert_int_equal(file_status(ENOSPC), STATUS_NO_SPACE);
    assert_int_equal(file_status(EDQUOT), STATUS_NO_SPACE);
    assert_int_equal(file_status(EFBIG), STATUS_NO_SPACE);
    assert_int_equal(file_status(EROFS), STATUS_IO);
    assert_int_equal(file_status(EIO), STATUS_IO);
}

/* ---- In memory: the power goes at every call ---- */

static bool has(struct file_io *io, const char *path, const char *text)
{
    struct kv_buffer found = {0};
    const bool same = file_load(io, path, 4096, &found, NULL) == STATUS_OK &&
                      kv_slice_equal(kv_buffer_slice(&found), kv_slice_of_text(text));
    kv_buffer_close(&found);
    return same;
}

CASE(test_a_power_cut_leaves_the_old_file_or_the_new_one)
{
    uint32_t old = 0, new = 0;
    bool hit = true;
    for (uint64_t nth = 1; hit; nth++) {
        for (uint64_t seed = 1; seed <= 20; seed++) {
            struct file_io_fault *fault = file_io_fault_new(seed);
            struct file_io *io = file_io_fault_io(fault);
            assert_int_equal(file_make_directory(io, "/d", NULL), STATUS_OK);
            assert_int_equal(file_sync_name(io, "/d", NULL), STATUS_OK);
            assert_int_equal(file_replace(io, "/d/f", kv_slice_of_text(OLD), NULL), STATUS_OK);
            file_io_fault_arm(fault, FILE_IO_FAULT_CRASH, nth);
            const enum status status = file_replace(io, "/d/f", kv_slice_of_text(NEW), NULL);
            hit = file_io_fault_hit(fault);
            file_io_fault_kill(fault);
            file_io_fault_power_cut(fault, FILE_IO_FAULT_RANDOM);
            const bool is_new = has(io, "/d/f", NEW);
            assert_true(is_new || (status != STATUS_OK && has(io, "/d/f", OLD)));
            old += !is_new;
            new += is_new;
            file_io_fault_destroy(&fault);
        }
    }
    assert_true(old > 20 && new > 20);
}

/* ---- On disk ---- */

struct place {
    char directory[64];
    char path[96];
};

static int make_place(void **state)
{
    struct place *place = calloc(1, sizeof *place);
    strcpy(place->directory, "/tmp/kv-file-XXXXXX");
    assert_non_null(mkdtemp(place->directory));
    snprintf(place->path, sizeof place->path, "%s/file", place->directory);
    *state = place;
    return 0;
}

static int remove_place(void **state)
{
    struct place *place = *state;
    file_remove_tree(place->directory);
    free(place);
    return 0;
}

/* Without the file layer, whose calls may be about to fail. */
static bool has_text(const char *path, const char *text)
{
    char found[sizeof OLD + sizeof NEW] = "";
    FILE *file = fopen(path, "r");
    const size_t size = file == NULL ? 0 : fread(found, 1, sizeof found - 1, file);
    if (file != NULL) {
        fclose(file);
    }
    return size == strlen(text) && strcmp(found, text) == 0;
}

/* Nothing else is in the directory. */
static void check_alone(const struct place *place)
{
    struct kv_buffer names = {0};
    assert_int_equal(file_io_system()->list(NULL, place->directory, &names), 0);
    assert_true(kv_slice_equal(kv_buffer_slice(&names), kv_slice_of("file", 5)));
    kv_buffer_close(&names);
}

static void check_old_or_new(const struct place *place, enum status status)
{
    assert_true(has_text(place->path, NEW) || (status != STATUS_OK && has_text(place->path, OLD)));
    check_alone(place);
}

static void put_old(const struct place *place)
{
    FILE *file = fopen(place->path, "w");
    assert_non_null(file);
    fputs(OLD, file);
    fclose(file);
}

static enum status replace(void *context)
{
    const struct place *place = context;
    struct file_error error = {{0}};
    put_old(place);
    const enum status status = file_replace(NULL, place->path, kv_slice_of_text(NEW), &error);
    check_old_or_new(place, status);
    assert_true(status == STATUS_OK || strncmp(error.text, place->directory, 10) == 0);
    return status;
}

static enum status write_in_pieces(void *context)
{
    const struct place *place = context;
    struct file_writer *writer = NULL;
    struct file_error error = {{0}};
    put_old(place);
    enum status status = file_writer_new(place->path, FILE_WRITER_REPLACE, &writer, &error);
    if (status == STATUS_OK) {
        file_writer_put(writer, NEW, 10);
        file_writer_put(writer, &NEW[10], strlen(NEW) - 10);
        status = file_writer_commit(&writer, &error);
    }
    check_old_or_new(place, status);
    assert_true(status == STATUS_OK || strncmp(error.text, place->directory, 10) == 0);
    return status;
}

CASE_WITH(test_any_call_that_fails_leaves_the_old_file_or_the_new_one, make_place, remove_place)
{
    assert_int_equal(fail_each(every_change, "error", STATUS_IO, replace, *state), 5);
    assert_int_equal(fail_each(every_change, "nospace", STATUS_NO_SPACE, replace, *state), 5);
    assert_int_equal(fail_each(every_change, "error", STATUS_IO, write_in_pieces, *state), 5);
    assert_int_equal(fail_each(every_change, "quota", STATUS_NO_SPACE, write_in_pieces, *state), 5);
}

CASE_WITH(test_what_is_given_up_leaves_nothing, make_place, remove_place)
{
    const struct place *place = *state;
    struct file_writer *writer = NULL;
    put_old(place);
    assert_int_equal(file_writer_new(place->path, FILE_WRITER_REPLACE, &writer, NULL), STATUS_OK);
    file_writer_put(writer, NEW, strlen(NEW));
    file_writer_abort(&writer, NULL);
    assert_null(writer);
    file_writer_abort(&writer, NULL);
    assert_true(has_text(place->path, OLD));
    check_alone(place);
}

CASE_WITH(test_files_are_for_their_owner_and_his_group, make_place, remove_place)
{
    const struct place *place = *state;
    struct stat found;
    const mode_t before = umask(0);
    assert_int_equal(write_in_pieces(*state), STATUS_OK);
    assert_int_equal(unlink(place->path), 0);
    assert_int_equal(file_replace(NULL, place->path, kv_slice_of_text(NEW), NULL), STATUS_OK);
    umask(before);
    assert_int_equal(stat(place->path, &found), 0);
    assert_int_equal(found.st_mode & 0777, 0640);
}

/* The bytes that come out of it are those that were written, and it is still what it was. */
CASE_WITH(test_a_pipe_gets_the_bytes_and_stays, make_place, remove_place)
{
    const struct place *place = *state;
    struct file_writer *writer = NULL;
    struct stat found;
    char got[sizeof NEW] = "";
    assert_int_equal(mkfifo(place->path, 0600), 0);
    const int reader = open(place->path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    assert_int_equal(file_writer_new(place->path, FILE_WRITER_REPLACE, &writer, NULL), STATUS_OK);
    file_writer_put(writer, NEW, strlen(NEW));
    assert_int_equal(file_writer_commit(&writer, NULL), STATUS_OK);
    assert_int_equal(read(reader, got, sizeof got), strlen(NEW));
    assert_string_equal(got, NEW);
    close(reader);
    assert_int_equal(stat(place->path, &found), 0);
    assert_true(S_ISFIFO(found.st_mode));
    check_alone(place);
}

CASE_WITH(test_a_link_stays_and_what_it_leads_to_is_replaced, make_place, remove_place)
{
    const struct place *place = *state;
    struct file_writer *writer = NULL;
    struct stat found;
    char link[128];
    snprintf(link, sizeof link, "%s-link", place->path);
    put_old(place);
    assert_int_equal(symlink(place->path, link), 0);
    assert_int_equal(file_writer_new(link, FILE_WRITER_REPLACE, &writer, NULL), STATUS_OK);
    file_writer_put(writer, NEW, strlen(NEW));
    assert_int_equal(file_writer_commit(&writer, NULL), STATUS_OK);
    assert_true(has_text(place->path, NEW));
    assert_int_equal(lstat(link, &found), 0);
    assert_true(S_ISLNK(found.st_mode));
}

CASES_MAIN(NULL, NULL)
