/* SPDX-License-Identifier: Apache-2.0 */
/* A counter gives no place away twice: not by its rules, not behind a crash at any call, not behind
 * damage to any byte. */
/* Tests rules 15 and 16 of bft.md. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "multicast/bft/counter/counter_file.h"
#include "multicast/bft/counter/counter_sodium.h"
#include "tests/support/file_io_fault.h"

#define PATH         "/d/state"
#define TERM(number) (bft_first_term(1) + (number))

static void only_what_the_rules_allow_is_signed(void **unused)
{
    const struct {
        enum attestation_kind kind;
        uint64_t term, index;
        bool signs;
    } steps[] = {
        {ATTESTATION_CHECK, 0, 0, false},         {ATTESTATION_LEAD, TERM(1), 0, false},
        {ATTESTATION_PROMISE, TERM(1), 0, true},  {ATTESTATION_PROMISE, TERM(0), 0, false},
        {ATTESTATION_APPEND, TERM(1), 0, false},  {ATTESTATION_LEAD, TERM(1), 5, true},
        {ATTESTATION_LEAD, TERM(1), 6, false},    {ATTESTATION_ACCEPT, TERM(1), 9, false},
        {ATTESTATION_APPEND, TERM(1), 0, true},   {ATTESTATION_PROMISE, TERM(2), 0, true},
        {ATTESTATION_APPEND, TERM(1), 0, false},  {ATTESTATION_APPEND, TERM(2), 0, false},
        {ATTESTATION_ACCEPT, TERM(2), 3, true},   {ATTESTATION_ACCEPT, TERM(2), 3, false},
        {ATTESTATION_APPEND, TERM(2), 0, false},  {ATTESTATION_LEAD, TERM(2), 4, false},
        {ATTESTATION_ANSWERS, TERM(0), 1, true},  {ATTESTATION_PROMISE, bft_first_term(2), 0, true},
        {ATTESTATION_ANSWERS, TERM(0), 1, false}, {ATTESTATION_ACCEPT, TERM(2), 4, false}};
    const struct bft_crypto *crypto = bft_sodium();
    struct counter counter = {.secret = bft_secret_new()};
    (void)unused;
    for (size_t i = 0; i < sizeof steps / sizeof *steps; i++) {
        struct attestation attestation = {0};
        assert_int_equal(
            counter_sign(&counter, crypto,
                         &(struct counter_request){
                             steps[i].kind, {.term = steps[i].term, .index = steps[i].index}},
                         &attestation),
            steps[i].signs);
        assert_int_equal(
            crypto->verify(&counter.secret.key,
                           attestation_digest_of(crypto, &counter.view.service, &attestation),
                           &attestation.signature),
            steps[i].signs);
        assert_false(
            crypto->verify(&counter.secret.key,
                           attestation_digest_of(crypto, &(bft_public_key){{1}}, &attestation),
                           &attestation.signature));
    }
}

static struct file_io_fault *new_disk(uint64_t seed)
{
    struct file_io_fault *disk = file_io_fault_new(seed);
    struct file_io *io = file_io_fault_io(disk);
    assert_int_equal(file_make_directory(io, "/d", NULL), STATUS_OK);
    assert_int_equal(file_sync_name(io, "/d", NULL), STATUS_OK);
    assert_int_equal(counter_file_make(io, PATH, (bft_public_key){{1}}, NULL), STATUS_OK);
    return disk;
}

/* Promises one term after the other; returns the last one whose attestation has left. */
static uint64_t promise_some(struct file_io_fault *disk)
{
    struct counter_file file;
    uint64_t promised = 0;
    enum status status = counter_file_open(file_io_fault_io(disk), PATH, &file, NULL);
    for (uint64_t term = TERM(0); term < TERM(4) && status == STATUS_OK; term++) {
        struct kv_buffer question = {0}, answer = {0};
        counter_code_request(CODER_TO(&question),
                             &(struct counter_request){ATTESTATION_PROMISE, {.term = term}});
        status = counter_file_serve(&file, kv_buffer_slice(&question), &answer, NULL);
        promised = answer.size > 0 ? term : promised;
        kv_buffer_close(&question);
        kv_buffer_close(&answer);
    }
    counter_file_close(&file);
    return promised;
}

static void an_attestation_that_has_left_is_known_after_any_failure(void **unused)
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
        cmocka_unit_test(an_attestation_that_has_left_is_known_after_any_failure),
        cmocka_unit_test(damage_never_brings_an_older_state_back)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
