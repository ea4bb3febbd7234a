/* SPDX-License-Identifier: Apache-2.0 */
/* counter_share: see the header. */
#include "multicast/bft/counter/counter_share.h"

#include <sodium.h>
#include <stdio.h>

#include "multicast/file/file.h"

/* A replica that is still a member has never missed more epochs than this [bft.md, rule 19]. */
#define EPOCHS_ERASED 16

static struct file_path path_of(const struct counter_shares *shares, uint32_t epoch)
{
    struct file_path path;
    snprintf(path.text, sizeof path.text, "%s.share-%u", shares->path, epoch);
    return path;
}

void counter_shares_follow(struct counter_shares *shares, uint32_t epoch, uint64_t now_us)
{
    for (uint32_t i = 0; i < COUNTER_NONCES_MAX; i++) {
        struct counter_nonce *slot = &shares->slots[i];
        if (slot->until_us != 0 && (epoch != shares->epoch || slot->until_us <= now_us)) {
            explicit_bzero(slot, sizeof *slot);
        }
    }
    for (uint32_t back = 1; epoch != shares->epoch && back < epoch && back <= EPOCHS_ERASED;
         back++) {
        if (file_unlink(NULL, path_of(shares, epoch - back).text, NULL) == STATUS_OK) {
            (void)file_sync_name(NULL, shares->path, NULL);
        }
    }
    shares->epoch = epoch;
}

static bool load(const struct counter_shares *shares, struct frost_share *ret)
{
    struct kv_buffer bytes = {0};
    (void)file_load(NULL, path_of(shares, shares->epoch).text, sizeof *ret, &bytes, NULL);
    struct coder coder = {.rest = kv_buffer_slice(&bytes)};
    frost_code_share(&coder, ret);
    if (bytes.size > 0) {
        explicit_bzero(bytes.data, bytes.size);
    }
    kv_buffer_close(&bytes);
    return coder_is_done(&coder) && ret->epoch == shares->epoch;
}

static struct frost_answer commit(struct counter_shares *shares, const struct frost_share *share,
                                  uint64_t now_us)
{
    struct counter_nonce *slot = &shares->slots[shares->next++ % COUNTER_NONCES_MAX];
    uint8_t random[64];
    randombytes_buf(random, sizeof random);
    slot->commitment = frost_commit(share, random, &slot->nonces);
    slot->until_us = now_us + COUNTER_NONCE_US;
    explicit_bzero(random, sizeof random);
    return (struct frost_answer){.commitment = slot->commitment};
}

static struct frost_answer sign(struct counter_shares *shares, const struct frost_share *share,
                                const struct frost_round *round, kv_slice message, uint64_t now_us)
{
    struct frost_answer answer = {0};
    for (uint32_t i = 0; i < COUNTER_NONCES_MAX * round->count; i++) {
        struct counter_nonce *slot = &shares->slots[i / round->count];
        if (slot->until_us > now_us && BFT_SAME(slot->commitment, round->at[i % round->count])) {
            if (frost_sign(share, &slot->nonces, round, message, &answer.part)) {
                answer.commitment = slot->commitment;
            }
            explicit_bzero(slot, sizeof *slot); /* [bft.md, rule 39] before the part leaves */
            break;
        }
    }
    return answer;
}

struct frost_answer counter_shares_answer(struct counter_shares *shares,
                                          const struct frost_round *round, kv_slice message,
                                          uint64_t now_us)
{
    struct frost_share share;
    struct frost_answer answer = {0};
    if (load(shares, &share)) {
        answer = round->count == 0 ? commit(shares, &share, now_us)
                                   : sign(shares, &share, round, message, now_us);
    }
    explicit_bzero(&share, sizeof share);
    return answer;
}
