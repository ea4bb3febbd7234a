/* SPDX-License-Identifier: Apache-2.0 */
/* bft_fact: see the header. */
#include "partition/bft/bft_fact.h"

#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>

#include "multicast/bft/counter/counter_sodium.h"
#include "partition/command/command.h"

void bft_encode_get(kv_slice key, struct kv_buffer *ret)
{
    struct wire_command *command = kv_alloc(sizeof *command);
    command->room = (struct wire_room){0};
    wire_command_begin(command, WIRE_OP_GET);
    command->keys[command->key_count++] = key;
    wire_command_encode(command, ret);
    kv_free(command);
}

const char *bft_fact_of(struct bft_verifier *verifier, kv_slice key, kv_slice frame,
                        struct bft_fact *ret)
{
    struct bft_message message;
    struct bft_answer attested;
    struct kv_buffer body = {0};
    if (key.size == 0 || !bft_decode(frame, &message) || message.kind != BFT_REPLY) {
        return "the receipt is incomplete";
    }
    const char *doubt = bft_doubt(verifier, &message.reply, /* now_s */ 0);
    if (doubt != NULL) {
        return doubt;
    }
    bft_code_answer(&(struct coder){.rest = message.reply.answers}, &attested);
    bft_encode_get(key, &body);
    const bft_digest request =
        verifier->trust.crypto->hash(BFT_HASH_OF_REQUEST, (kv_slice){0}, kv_buffer_slice(&body));
    struct wire_answer *answer = kv_alloc(sizeof *answer);
    answer->room = (struct wire_room){0};
    /* In a session a client could have got the recorded answer of another command under this one's
     * digest. */
    const bool holds = BFT_SAME(request, attested.request) &&
                       kv_session_is_none(attested.id.session) &&
                       wire_answer_decode(attested.body, answer) == STATUS_OK &&
                       (answer->verdict == WIRE_VERDICT_NOT_FOUND ||
                        (answer->verdict == WIRE_VERDICT_OK && answer->row_count == 1));
    if (holds) {
        const bool present = answer->verdict == WIRE_VERDICT_OK;
        *ret = (struct bft_fact){key, present ? answer->rows[0].value : (kv_slice){0}, present,
                                 verifier->list.epoch,
                                 message.reply.attestations.attestations[0].mark.index};
    }
    kv_free(answer);
    kv_buffer_close(&body);
    return holds ? NULL : "it answers a different request";
}

static struct seal_text sha256_of(kv_slice bytes)
{
    uint8_t sum[crypto_hash_sha256_BYTES];
    crypto_hash_sha256(sum, bytes.data, bytes.size);
    return seal_text_of(sum);
}

void bft_fact_text(const bft_public_key *service, const struct bft_fact *fact,
                   struct kv_buffer *ret)
{
    char text[FROST_MESSAGE_BYTES_MAX];
    const struct seal_text value =
        fact->present ? sha256_of(fact->value) : (struct seal_text){"absent"};
    snprintf(text, sizeof text,
             "kv-receipt-2\nservice: %s\nepoch: %u\nindex: %" PRIu64 "\nkey: %s\nvalue: %s\n",
             seal_text_of(service->bytes).text, fact->epoch, fact->index, sha256_of(fact->key).text,
             value.text);
    kv_buffer_append(ret, text, strlen(text));
}
