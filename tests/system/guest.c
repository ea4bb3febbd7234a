/* SPDX-License-Identifier: Apache-2.0 */
/* guest: clients of users.sh that kvctl is not. They use $KV_IDENTITY, and print what they are
 * told.
 *
 *   guest login ENDPOINT NAME PASSWORD   log in, then put each key that is a line of stdin
 *   guest daemon ENDPOINT                as a daemon, put each key that is a line of stdin
 *   guest node ENDPOINT ID               send a frame as this node
 *   guest session ENDPOINT CLOCK         ask partition 1 again for the first command of that
 *                                        session */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/lib/kv.h"
#include "multicast/net/net.h"
#include "multicast/wire/codec.h"
#include "partition/command/command.h"

#define PATIENCE_US 10000000

static void put_lines(kv_client *client, FILE *input, FILE *output)
{
    char key[64];
    while (fgets(key, sizeof key, input) != NULL) {
        const kv_status put =
            kv_put(client, kv_bytes_of(key, strlen(key) - 1), kv_bytes_of("v", 1));
        fprintf(output, "%s\n", put == KV_OK ? "OK" : kv_client_error(client));
        fflush(output);
    }
}

static int log_in(const char *endpoint, const char *name, const char *password)
{
    kv_client *client;
    kv_status status = kv_client_open(endpoint, NULL, &client);
    status = status == KV_OK ? kv_client_login(client, name, password) : status;
    if (status == KV_OK) {
        put_lines(client, stdin, stdout);
    }
    kv_client_close(&client);
    return status != KV_OK;
}

/* Close the standard streams, use a client, and then leave the directory. */
static int run_as_daemon(const char *endpoint)
{
    FILE *input = fdopen(dup(STDIN_FILENO), "r");
    FILE *output = fdopen(dup(STDOUT_FILENO), "w");
    kv_client *client = NULL;
    for (int fd = 0; fd <= STDERR_FILENO; fd++) {
        close(fd);
    }
    bool is_good = kv_client_open(endpoint, NULL, &client) == KV_OK &&
                   kv_put(client, kv_bytes_of("a/0", 3), kv_bytes_of("v", 1)) == KV_OK &&
                   chdir("/") == 0;
    for (int fd = 0; fd <= STDERR_FILENO; fd++) {
        is_good = is_good && fcntl(fd, F_GETFD) < 0;
    }
    if (is_good) {
        put_lines(client, input, output);
    }
    kv_client_close(&client);
    fclose(input);
    fclose(output);
    return !is_good;
}

static bool print_answer(struct net_client *net)
{
    struct wire_frame_reader reader = {0};
    struct wire_message message;
    kv_slice frame = {NULL, 0};
    uint32_t slot;
    for (const uint64_t until_us = kv_now_us() + PATIENCE_US;
         net_client_receive(net, &slot, &frame) != STATUS_OK && kv_now_us() < until_us;) {
        net_client_wait(net, PATIENCE_US);
    }
    const bool sound = wire_frame_open(&reader, frame) == STATUS_OK &&
                       wire_frame_next(&reader, &message) == STATUS_OK;
    if (sound && message.kind == WIRE_MESSAGE_REFUSAL) {
        printf("%.*s\n", (int)message.as.refusal.text.size,
               (const char *)message.as.refusal.text.data);
    } else if (sound) {
        printf("outcome %d\n", message.as.reply.outcome);
    }
    wire_frame_reader_close(&reader);
    return sound;
}

static int ask(const char *endpoint, kv_node_id from, uint64_t session)
{
    static struct wire_command command;
    struct wire_frame_writer frame = {0};
    struct kv_buffer body = {0};
    struct keys_error error;
    struct keys *keys = NULL;
    struct net_client *net = NULL;
    wire_command_begin(&command, WIRE_OP_INCR);
    command.keys[command.key_count++] = kv_slice_of_text("a/n");
    wire_command_encode(&command, &body);
    const struct wire_message message = {
        .kind = WIRE_MESSAGE_REQUEST,
        .group = {1},
        .as.request = {.id = {.session.registered.clock = {session}, .sequence = 1},
                       .mode = WIRE_REQUEST_ORDERED,
                       .destinations = kv_group_set_of((kv_group_id){1}),
                       .body = kv_buffer_slice(&body)}};
    wire_frame_begin(&frame, wire_cluster_id(kv_slice_of_text("demo")), from, KV_NODE_NONE);
    const bool answered =
        wire_frame_add(&frame, &message) == STATUS_OK &&
        keys_load(getenv("KV_IDENTITY"), &keys, &error) == STATUS_OK &&
        net_client_open(NET_TRANSPORT_DIRECT, &net) == STATUS_OK && net_client_secure(net, keys) &&
        net_client_connect(net, 0, endpoint) == STATUS_OK &&
        net_client_send(net, 0, wire_frame_finish(&frame)) == STATUS_OK && print_answer(net);
    net_client_close(&net);
    keys_drop(&keys);
    wire_frame_writer_close(&frame);
    kv_buffer_close(&body);
    return !answered;
}

int main(int argc, char **argv)
{
    if (argc == 3) {
        return run_as_daemon(argv[2]);
    }
    if (argc != 4) {
        return argc == 5 ? log_in(argv[2], argv[3], argv[4]) : 2;
    }
    const uint64_t number = strtoull(argv[3], NULL, 10);
    return strcmp(argv[1], "node") == 0 ? ask(argv[2], (kv_node_id){(uint16_t)number}, 0)
                                        : ask(argv[2], KV_NODE_NONE, number);
}
