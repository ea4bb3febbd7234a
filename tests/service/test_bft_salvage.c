/* SPDX-License-Identifier: Apache-2.0 */
/* A salvage believes only what the certificates in a survivor's files prove [bft.md, rule 43]. */
/* Tests rule 43 of bft.md. */
#include "multicast/bft/core/bft_internal.h"
#include "multicast/bft/counter/counter_sodium.h"
#include "tests/support/cases.h"

enum { SPARE = 3, KEYS };

static bft_secret service, keys[KEYS];
static struct bft_trust trust;
static struct bft_list first, second; /* the spare replaces replica 0 */
static struct bft *salvaged;
static struct bft_findings findings;
static enum attestation_kind commit_kind;
static uint32_t signatures; /* in each certificate */

static struct bft *new_core(void)
{
    return bft_new(&(struct bft_settings){trust, BFT_WINDOW_MAX, BFT_CUT_ENTRIES}, &first,
                   &(struct counter_view){0}, NULL, (kv_instant){0});
}

static int set_up(void **unused)
{
    (void)unused;
    service = bft_secret_new();
    trust = (struct bft_trust){bft_sodium(), service.key};
    first = (struct bft_list){.epoch = 1, .faults = 1, .count = 3};
    for (uint32_t i = 0; i < first.count; i++) {
        keys[i] = bft_secret_new();
        first.replicas[i] = (struct bft_replica){.key = keys[i].key, .epoch = 1};
    }
    keys[SPARE] = bft_secret_new();
    second = first;
    second.epoch = 2;
    second.replicas[second.count] = first.replicas[0];
    second.replicas[0] = (struct bft_replica){.key = keys[SPARE].key, .epoch = 2};
    bft_list_sign(trust.crypto, &service, &first);
    bft_list_sign(trust.crypto, &service, &second);
    salvaged = new_core();
    commit_kind = ATTESTATION_ACCEPT;
    signatures = 2;
    findings = (struct bft_findings){0};
    return 0;
}

static int tear_down(void **unused)
{
    (void)unused;
    bft_destroy(&salvaged);
    return 0;
}

/* Replica 1 attests, and the key `signer` does so in the name of replica 0. */
static struct bft_quorum attest(enum attestation_kind kind, struct bft_position mark,
                                uint32_t signer)
{
    struct bft_quorum quorum = {.count = 2};
    for (uint32_t i = 0; i < quorum.count; i++) {
        struct attestation *one = &quorum.attestations[i];
        *one = (struct attestation){.kind = kind, .replica = i, .mark = mark};
        one->signature = trust.crypto->sign(&keys[i == 0 ? signer : 1],
                                            attestation_digest_of(trust.crypto, &service.key, one));
    }
    quorum.count = signatures;
    return quorum;
}

/* Show the records of an entry after `parent`, and of its certificate. Returns the commit index. */
static uint64_t show(struct bft_position parent, uint32_t epoch, kv_slice body, uint32_t signer)
{
    struct bft *survivor = new_core();
    const struct bft_block block = {parent.index + 1, parent.head, body};
    const struct bft_position mark = {bft_first_term(epoch), block.index,
                                      bft_head_of(survivor, &block)};
    (void)bft_plant(survivor, &block, mark.head);
    survivor->epoch.proof = attest(commit_kind, mark, signer);
    bft_write_chain(survivor, mark);
    bft_write_proof(survivor);
    kv_slice records = kv_buffer_slice(&survivor->effects.records);
    for (struct bft_item record; bft_next_item(&records, &record);) {
        bft_salvage_record(salvaged, record.bytes, &findings);
    }
    bft_destroy(&survivor);
    return salvaged->commit.index;
}

CASE(a_forged_certificate_commits_nothing_and_is_reported)
{
    assert_int_equal(show(salvaged->commit, 1, kv_slice_of_text("true"), 0), 1);
    assert_int_equal(findings.false_index, 0);
    assert_int_equal(show(salvaged->commit, 1, kv_slice_of_text("false"), 1), 1);
    assert_int_equal(findings.false_index, 2);
    assert_int_equal(findings.highest, 2);
    assert_int_equal(show(salvaged->commit, 1, kv_slice_of_text("true"), 0), 2);
}

CASE(a_log_with_another_entry_is_reported)
{
    const struct bft_position start = salvaged->commit;
    (void)show(start, 1, kv_slice_of_text("one"), 0);
    (void)show(start, 1, kv_slice_of_text("one"), 0);
    assert_int_equal(findings.false_index, 0);
    (void)show(start, 1, kv_slice_of_text("another"), 0);
    assert_int_equal(findings.false_index, 1);
}

CASE(after_a_membership_change_only_the_new_keys_count)
{
    struct kv_buffer config = {0};
    kv_buffer_append(&config, &(uint8_t){BFT_ENTRY_CONFIG}, 1);
    bft_code_list(CODER_TO(&config), &second);
    assert_int_equal(show(salvaged->commit, 1, kv_buffer_slice(&config), 0), 1);
    assert_int_equal(show(salvaged->commit, 1, kv_slice_of_text("next"), 0), 1);
    assert_int_equal(show(salvaged->commit, 2, kv_slice_of_text("next"), 0), 1);
    assert_int_equal(show(salvaged->commit, 2, kv_slice_of_text("next"), SPARE), 2);
    kv_buffer_close(&config);
}

static bool is_proven(const struct bft_list *list, uint32_t signer)
{
    struct bft_certificate certificate = {.at = {.term = bft_first_term(1), .index = 9},
                                          .list = *list};
    certificate.checks =
        attest(ATTESTATION_CHECK, bft_check_mark(trust.crypto, &certificate), signer);
    return bft_proves_itself(&trust, &certificate);
}

CASE(a_checkpoint_needs_the_members_of_its_epoch_and_the_operators_list)
{
    assert_true(is_proven(&first, 0));
    assert_false(is_proven(&first, 1));
    assert_true(is_proven(&second, 0));
    assert_false(is_proven(&second, SPARE));
    first.replicas[0].key = keys[SPARE].key;
    assert_false(is_proven(&first, SPARE));
}

CASE(too_few_signatures_prove_nothing)
{
    signatures = 1;
    assert_false(is_proven(&first, 0));
    assert_int_equal(show(salvaged->commit, 1, kv_slice_of_text("alone"), 0), 0);
    signatures = 2;
    salvaged->epoch.list.count = 4; /* a quorum is now more than f+1 */
    assert_int_equal(show(salvaged->commit, 1, kv_slice_of_text("two of four"), 0), 0);
}

CASE(a_certificate_after_a_gap_accuses_nobody)
{
    const struct bft_position far = {.index = 2 * BFT_WINDOW_MAX};
    assert_int_equal(show(far, 1, kv_slice_of_text("later"), 0), 0);
    assert_int_equal(show(salvaged->commit, 2, kv_slice_of_text("next epoch"), SPARE), 0);
    assert_int_equal(findings.false_index, 0);
}

CASE(notes_commit_nothing)
{
    commit_kind = ATTESTATION_OPEN;
    assert_int_equal(show(salvaged->commit, 1, kv_slice_of_text("noted"), 0), 0);
}

CASE(a_committed_list_that_the_operator_has_not_signed_changes_no_key)
{
    struct kv_buffer config = {0};
    bft_list_sign(trust.crypto, &keys[0], &second);
    kv_buffer_append(&config, &(uint8_t){BFT_ENTRY_CONFIG}, 1);
    bft_code_list(CODER_TO(&config), &second);
    assert_int_equal(show(salvaged->commit, 1, kv_buffer_slice(&config), 0), 1);
    assert_int_equal(show(salvaged->commit, 2, kv_slice_of_text("next"), SPARE), 1);
    kv_buffer_close(&config);
}

CASE(former_replicas_cannot_outbid_a_checkpoint_of_a_later_epoch)
{
    const struct bft_certificate forged = {.at = {.term = bft_first_term(1), .index = 99},
                                           .list = second};
    const struct bft_certificate older = {.at = {.term = bft_first_term(2), .index = 8},
                                          .list = second};
    const struct bft_certificate newer = {.at = {.term = bft_first_term(2), .index = 9},
                                          .list = second};
    assert_false(bft_supersedes(&forged, &older));
    assert_true(bft_supersedes(&older, &forged));
    assert_false(bft_supersedes(&older, &newer));
    assert_true(bft_supersedes(&newer, &older));
}

CASES_MAIN(set_up, tear_down)
