/* SPDX-License-Identifier: Apache-2.0 */
/* service_receipt: an answer that anybody can check with the service's key: one line, with the key that was read and the REPLY. */
#include <time.h>

#include "client/format/input.h"
#include "client/format/shown.h"
#include "client/kvctl/service/service_probe.h"
#include "partition/command/command.h"

#define PREFIX "kv-receipt-1:"

/* The largest value in base64 and UTF-16. */
#define RECEIPT_BYTES_MAX (4 * KV_VALUE_BYTES_MAX)

static bool read_card(struct service *service, struct service_card *ret)
{
    const struct kv_endpoints_options given = {service->options->endpoints,
                                               service->options->cluster};
    struct kv_endpoints endpoints = {0};
    struct kv_endpoints_error error;
    if (kv_endpoints_find(&given, &endpoints, &error) != STATUS_OK) {
        return service_fail(service, KVCTL_EXIT_USAGE, "%s", error.text);
    }
    const bool sealed = service_is_card(endpoints.list) &&
                        service_card_read(endpoints.list, ret) == NULL && ret->sealed;
    kv_endpoints_close(&endpoints);
    return sealed || service_fail(service, KVCTL_EXIT_USAGE,
                                  "only services of kind process or machine sign their answers; "
                                  "give --cluster NAME.kvs");
}

static void print_receipt(const struct kvctl_options *options, kv_slice key, kv_slice frame)
{
    struct kv_buffer bytes = {0}, text = {0};
    coder_slice(CODER_TO(&bytes), &key, KV_KEY_BYTES_MAX);
    kv_buffer_append(&bytes, frame.data, frame.size);
    kvctl_encode(KVCTL_ENCODING_BASE64, kv_bytes_of(bytes.data, bytes.size), &text);
    printf(options->output == KVCTL_OUTPUT_JSON ? "{\"receipt\":\"" PREFIX "%.*s\"}\n"
                                                : PREFIX "%.*s\n",
           (int)text.size, text.data);
    kv_buffer_close(&bytes);
    kv_buffer_close(&text);
}

bool service_get_receipt(struct service *service, const char *word)
{
    struct service_card card = {0};
    struct service_probe probe = {0};
    struct kv_buffer key = {0};
    const char *why = service_client_secret(&service->secret);
    if (why != NULL) {
        return service_fail(service, KVCTL_EXIT_AUTH, "the file of KV_CLIENT_KEY: %s", why);
    }
    bool good =
        (kvctl_decode(service->options->encoding, kv_bytes_of(word, strlen(word)), &key, &why) &&
         key.size >= 1 && key.size <= KV_KEY_BYTES_MAX) ||
        service_fail(service, KVCTL_EXIT_USAGE,
                     "a key must have 1 to %d bytes, in the selected encoding", KV_KEY_BYTES_MAX);
    good = good && read_card(service, &card) &&
           service_probe_open(service, &probe, card.key, service_card_identity(&card, NULL));
    if (good) {
        probe.now_s = (uint64_t)time(NULL);
        service_probe_add(&probe, card.endpoints);
        good = service_probe_get(&probe, &service->secret, kv_buffer_slice(&key),
                                 service_deadline(service, KVCTL_TIMEOUT_MS_DEFAULT)) ||
               service_fail(service, KVCTL_EXIT_UNAVAILABLE,
                            "no verified answer before the timeout: %s",
                            probe.doubt != NULL ? probe.doubt : "see 'kvctl service status'");
    }
    if (good) {
        print_receipt(service->options, kv_buffer_slice(&key), probe.frame);
    }
    service_probe_close(&probe);
    kv_buffer_close(&key);
    return good;
}

static void print_fact(const struct kvctl_options *options, kv_bytes key,
                       const struct wire_answer *answer, struct seal_mark mark)
{
    const bool present = answer->verdict == WIRE_VERDICT_OK;
    const kv_bytes value = present
                               ? kv_bytes_of(answer->rows[0].value.data, answer->rows[0].value.size)
                               : (kv_bytes){0};
    struct kv_buffer text = {0};
    if (options->output == KVCTL_OUTPUT_JSON) {
        kvctl_print_json(
            stdout,
            json_pack("{so so si sI}", "key", kvctl_bytes_json(options->encoding, key), "value",
                      present ? kvctl_bytes_json(options->encoding, value) : json_null(), "era",
                      seal_era(mark.term), "index", (json_int_t)mark.index));
        return;
    }
    kvctl_show_encoded(options->encoding, key, &text);
    printf("confirmed at index %" PRIu64 " of era %u\nkey: %.*s\n%s", mark.index,
           seal_era(mark.term), (int)text.size, text.data, present ? "value: " : "no value");
    kv_buffer_clear(&text);
    kvctl_show_encoded(options->encoding, value, &text);
    kv_buffer_append(&text, "\n", 1);
    fwrite(text.data, 1, text.size, stdout);
    kv_buffer_close(&text);
}

/* NULL: it holds, and is printed. */
static const char *check(const struct kvctl_options *options, seal_key service, kv_slice bytes)
{
    struct sealed_belief belief = {.trust = {seal_sodium(), service}};
    struct coder coder = {.rest = bytes};
    struct sealed_message message;
    struct sealed_answer sealed;
    struct kv_buffer body = {0};
    kv_slice key;
    coder_slice(&coder, &key, KV_KEY_BYTES_MAX);
    if (key.size == 0 || !sealed_decode(coder.rest, &message) || message.kind != SEALED_REPLY) {
        return "the receipt is incomplete";
    }
    const char *doubt = sealed_doubt(&belief, &message.reply, /* now_s */ 0);
    if (doubt != NULL) {
        return doubt;
    }
    sealed_code_answer(&(struct coder){.rest = message.reply.answers}, &sealed);
    service_encode_get(key, &body);
    const seal_digest request =
        belief.trust.crypto->hash(SEAL_OF_REQUEST, (kv_slice){0}, kv_buffer_slice(&body));
    struct wire_answer *answer = kv_alloc(sizeof *answer);
    /* In a session a client could have got the recorded answer of another command under this one's digest. */
    const bool holds = SEAL_SAME(request, sealed.request) &&
                       kv_session_is_none(sealed.id.session) &&
                       wire_answer_decode(sealed.body, answer) == STATUS_OK &&
                       (answer->verdict == WIRE_VERDICT_NOT_FOUND ||
                        (answer->verdict == WIRE_VERDICT_OK && answer->row_count == 1));
    if (holds) {
        print_fact(options, kv_bytes_of(key.data, key.size), answer,
                   message.reply.seals.seals[0].mark);
    }
    kv_free(answer);
    kv_buffer_close(&body);
    return holds ? NULL : "it answers a different request";
}

bool service_verify(struct service *service, const char *path)
{
    struct service_card card = {0};
    struct kv_buffer text = {0}, bytes = {0};
    struct file_error error;
    bool good = read_card(service, &card) &&
                (file_load(NULL, path, RECEIPT_BYTES_MAX, &text, &error) == STATUS_OK ||
                 service_fail(service, KVCTL_EXIT_USAGE, "%s", error.text));
    if (good) {
        (void)kvctl_input_whole(&text);
        kv_buffer_append(&text, "", 1);
        const char *at = strstr((const char *)text.data, PREFIX), *why = NULL;
        at = at != NULL ? at + strlen(PREFIX) : "";
        if (kvctl_decode(KVCTL_ENCODING_BASE64, kv_bytes_of(at, strcspn(at, "\" \t\r\n")), &bytes,
                         &why)) {
            why = check(service->options, card.key, kv_buffer_slice(&bytes));
        }
        good = why == NULL ||
               service_fail(service, KVCTL_EXIT_CONDITION, "%s is not a valid receipt of %s: %s",
                            path, card.name, why);
    }
    kv_buffer_close(&text);
    kv_buffer_close(&bytes);
    return good;
}
