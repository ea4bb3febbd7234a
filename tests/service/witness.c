/* SPDX-License-Identifier: Apache-2.0 */
/* witness: clients that read, write and count on the same keys until a file appears; then their
 * history is checked.
 *
 * usage: witness ENDPOINTS STOP_FILE     prints a line for each key that it is done with
 * Exit status 0: no operation has failed, and the history of each key is linearizable. */
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <unistd.h>

#include "client/lib/kv.h"
#include "multicast/base/prng.h"
#include "tests/sim/check_wgl.h"

#define CLIENTS        4
#define KEY_OPERATIONS 60

/* No test depends on how fast its machine is. */
#define TIMEOUT_MS 120000

static struct model model;
static struct wgl_operation history[KEY_OPERATIONS];
static uint32_t begun, ended, failures;
static uint64_t moment;

static void on_done(void *context, kv_status status, kv_result *result)
{
    struct wgl_operation *operation = context;
    ended++;
    operation->answered = ++moment;
    operation->result.verdict = status == KV_OK ? WIRE_VERDICT_OK : WIRE_VERDICT_NOT_FOUND;
    if (status != KV_OK && status != KV_NOT_FOUND) {
        failures++;
        printf("an operation has failed: %s\n", kv_status_text(status));
    } else if (operation->step.op == WIRE_OP_INCR) {
        operation->result.number = kv_result_number(result);
    } else if (operation->step.op == WIRE_OP_GET && status == KV_OK) {
        const kv_bytes value = kv_result_value(result, 0);
        operation->result.value = model_intern(&model.values, kv_slice_of(value.data, value.size));
    }
}

static void begin(kv_client *client, kv_bytes key, struct kv_prng *prng)
{
    static const struct {
        kv_op_code code;
        enum wire_op op;
    } kinds[] = {{KV_OP_GET, WIRE_OP_GET}, {KV_OP_PUT, WIRE_OP_PUT}, {KV_OP_INCR, WIRE_OP_INCR}};
    const uint64_t kind = kv_prng_below(prng, sizeof kinds / sizeof *kinds);
    struct wgl_operation *operation = &history[begun++];
    kv_op op = {.code = kinds[kind].code, .key = key, .number = kinds[kind].code == KV_OP_INCR};
    char value[32];
    *operation = (struct wgl_operation){.asked = ++moment,
                                        .step = {.op = kinds[kind].op, .number = op.number}};
    if (op.code == KV_OP_PUT) {
        op.value = kv_bytes_of(value, (size_t)snprintf(value, sizeof value, "%u000", begun));
        operation->step.values[0] = model_intern(&model.values, kv_slice_of_text(value));
    }
    failures += kv_submit(client, &op, on_done, operation) != KV_OK;
}

static void use_key(kv_client **clients, kv_bytes key, struct kv_prng *prng)
{
    for (begun = ended = 0; ended < KEY_OPERATIONS && failures == 0;) {
        struct pollfd fds[CLIENTS];
        int timeout_ms = 100;
        for (uint32_t i = 0; i < CLIENTS; i++) {
            (void)kv_client_run(clients[i], 0);
            if (begun < KEY_OPERATIONS && kv_client_outstanding(clients[i]) == 0) {
                begin(clients[i], key, prng);
            }
            const int wanted_ms = kv_client_timeout_ms(clients[i]);
            timeout_ms = wanted_ms >= 0 && wanted_ms < timeout_ms ? wanted_ms : timeout_ms;
            fds[i] = (struct pollfd){.fd = kv_client_fd(clients[i]), .events = POLLIN};
        }
        (void)poll(fds, CLIENTS, ended < KEY_OPERATIONS ? timeout_ms : 0);
    }
}

int main(int argc, char **argv)
{
    const kv_client_options options = {.struct_size = sizeof options, .timeout_ms = TIMEOUT_MS};
    kv_client *clients[CLIENTS] = {0};
    struct kv_prng prng;
    char key[64];
    kv_prng_init(&prng, 1);
    setlinebuf(stdout);
    for (uint32_t i = 0; i < CLIENTS; i++) {
        failures += argc != 3 || kv_client_open(argv[1], &options, &clients[i]) != KV_OK;
    }
    while (failures == 0 && access(argv[2], F_OK) != 0) {
        use_key(
            clients,
            kv_bytes_of(key, (size_t)snprintf(key, sizeof key, "witness/%" PRIu64, kv_now_us())),
            &prng);
        failures += failures == 0 &&
                    wgl_check(&model, history, KEY_OPERATIONS, WGL_STATES_MAX) != WGL_LINEARIZABLE;
        printf("%s is %slinearizable\n", key, failures == 0 ? "" : "NOT known to be ");
    }
    for (uint32_t i = 0; i < CLIENTS; i++) {
        kv_client_close(&clients[i]);
    }
    model_close(&model);
    return failures > 0;
}
