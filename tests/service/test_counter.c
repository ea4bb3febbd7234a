/* SPDX-License-Identifier: Apache-2.0 */
/* A counter gives no place away twice: not by its rules, not behind a crash at any call, not behind damage to any byte. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "multicast/bft/counter/counter_file.h"
#include "multicast/bft/counter/counter_sodium.h"
#include "tests/support/file_io_fault.h"

#define PATH         "/d/state"
#define TERM(number) (seal_first_term(1) + (number))

static void only_what_the_rules_allow_is_signed(void **unused)
{
    const struct {
        enum seal_kind kind;
        uint64_t term, index;
        bool signs;
    } steps[] = {{SEAL_CHECK, 0, 0, false},         {SEAL_LEAD, TERM(1), 0, false},
                 {SEAL_PROMISE, TERM(1), 0, true},  {SEAL_PROMISE, TERM(0), 0, false},
                 {SEAL_APPEND, TERM(1), 0, false},  {SEAL_LEAD, TERM(1), 5, true},
                 {SEAL_LEAD, TERM(1), 6, false},    {SEAL_ACCEPT, TERM(1), 9, false},
                 {SEAL_APPEND, TERM(1), 0, true},   {SEAL_PROMISE, TERM(2), 0, true},
                 {SEAL_APPEND, TERM(1), 0, false},  {SEAL_APPEND, TERM(2), 0, false},
                 {SEAL_ACCEPT, TERM(2), 3, true},   {SEAL_ACCEPT, TERM(2), 3, false},
                 {SEAL_APPEND, TERM(2), 0, false},  {SEAL_LEAD, TERM(2), 4, false},
                 {SEAL_ANSWERS, TERM(0), 1, true},  {SEAL_PROMISE, seal_first_term(2), 0, true},
                 {SEAL_ANSWERS, TERM(0), 1, false}, {SEAL_ACCEPT, TERM(2), 4, false}};
    const struct seal_crypto *crypto = seal_sodium();
    struct counter counter = {.secret = seal_secret_new()};
    (void)unused;
    for (size_t i = 0; i < sizeof steps / sizeof *steps; i++) {
        struct seal seal = {0};
        assert_int_equal(
            counter_sign(&counter, crypto,
                         &(struct counter_request){
                             steps[i].kind, {.term = steps[i].term, .index = steps[i].index}},
                         &seal),
            steps[i].signs);
        assert_int_equal(crypto->verify(&counter.secret.key,
                                        seal_digest_of(crypto, &counter.view.service, &seal),
                                        &seal.signature),
                         steps[i].signs);
        assert_false(crypto->verify(
            &counter.secret.key, seal_digest_of(crypto, &(seal_key){{1}}, &seal), &seal.signature));
    }
}

static struct file_io_fault *new_disk(uint64_t seed)
{
    struct file_io_fault *disk = file_io_fault_new(seed);
    struct file_io *io = file_io_fault_io(disk);
    assert_int_equal(file_make_directory(io, "/d", NULL), STATUS_OK);
    assert_int_equal(file_sync_name(io, "/d", NULL), STATUS_OK);
    assert_int_equal(counter_file_make(io, PATH, (seal_key){{1}}, NULL), STATUS_OK);
    return disk;
}

/* Promises one term after the other; returns the last one whose seal has left. */
static uint64_t promise_some(struct file_io_fault *disk)
{
    struct counter_file file;
    uint64_t promised = 0;
    enum status status = counter_file_open(file_io_fault_io(disk), PATH, &file, NULL);
    for (uint64_t term = TERM(0); term < TERM(4) && status == STATUS_OK; term++) {
        struct kv_buffer question = {0}, answer = {0};
        counter_code_request(CODER_TO(&question),
                             &(struct counter_request){SEAL_PROMISE, {.term = term}});
        status = counter_file_serve(&file, kv_buffer_slice(&question), &answer, NULL);
        promised = answer.size > 0 ? term : promised;
        kv_buffer_close(&question);
        kv_buffer_close(&answer);
    }
    counter_file_close(&file);
    return promised;
}

static void a_seal_that_has_left_is_known_behind_any_failure(void **unused)
{
    (void)unused;
    for (uint64_t seed = 0; seed < 40; seed++) {
        for (uint64_t call = 1, hit = true; hit; call++) {
            struct file_io_fault *disk = new_disk(seed);
            struct counter_file file;
            file_io_fault_arm(disk, (enum file_io_fault_kind)(1 + seed % FILE_IO_FAULT_CRASH),
                              call);
            const uint64_t promised = promise_some(disk);
            hit = file_io_fault_hit(disk);
            file_io_fault_power_cut(disk, FILE_IO_FAULT_RANDOM);
            file_io_fault_arm(disk, FILE_IO_FAULT_NONE, 0);
            assert_int_equal(counter_file_read(file_io_fault_io(disk), PATH, &file, NULL),
                             STATUS_OK);
            assert_true(file.counter.view.promised >= promised);
            file_io_fault_destroy(&disk);
        }
    }
}

static void damage_never_brings_an_older_state_back(void **unused)
{
    struct file_io_fault *disk = new_disk(1);
    const uint64_t promised = promise_some(disk);
    struct counter_file file;
    (void)unused;
    for (size_t at = 0, size = 1; at < size; at++) {
        file_io_fault_bytes(disk, PATH, &size)[at] ^= 1;
        file_io_fault_changed(disk, PATH);
        assert_int_equal(counter_file_read(file_io_fault_io(disk), PATH, &file, NULL),
                         at < size / 2 ? STATUS_OK : STATUS_CORRUPT);
        assert_int_equal(file.counter.view.promised, at < size / 2 ? promised : 0);
    }
    file_io_fault_destroy(&disk);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_what_the_rules_allow_is_signed),
        cmocka_unit_test(a_seal_that_has_left_is_known_behind_any_failure),
        cmocka_unit_test(damage_never_brings_an_older_state_back)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
