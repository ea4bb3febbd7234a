/* SPDX-License-Identifier: Apache-2.0 */
/* isolation: see the header. A crowd sends commands that need the stopped partition, and leaves.
 * All of them begin after the stop, so no key is stuck. The keys are not those of the model. */
#include "tests/sim/gate/isolation.h"

#include <string.h>

#include "tests/sim/gate/gateways.h"
#include "tests/sim/gate/model.h"
#include "tests/sim/node/outage.h"

#define STOPPED 1

/* More than a gateway has batches, and more than it has threads. */
#define CROWD_COMMANDS 800
#define CROWD_JOBS     24

/* A command that waits for the stopped partition takes the timeout, far above the bound. */
#define TIMEOUT_MS 60000
#define BOUND_US   (5 * OS_SECOND)
#define NOTICE_US  (2 * OS_SECOND)

static kv_client *client;

static struct world_text draw_key(bool stopped)
{
    static uint32_t number;
    struct world_text key;
    do {
        key = world_format("apart%u", number++);
    } while ((kv_client_partition_of(client, kv_bytes_of(key.of, strlen(key.of))) == STOPPED) !=
             stopped);
    return key;
}

static struct stream *send_line(uint32_t gateway, const char *line)
{
    struct stream *stream = gateways_connect(gateway);
    streams_send(stream, kv_slice_of_text(line));
    streams_send(stream, kv_slice_of_text("\r\n"));
    return stream;
}

static void expect_served(uint32_t gateway, const char *line)
{
    struct stream *stream = send_line(gateway, line);
    const uint64_t until = os.now + BOUND_US;
    while (stream->replies.size == 0 && os.now < until) {
        (void)os_wait(stream, until);
    }
    if (stream->replies.size == 0 || stream->replies.data[0] == '-') {
        os_fail("isolation", "\"%.40s\" names no stopped partition, but gets %s", line,
                stream->replies.size == 0 ? "no reply" : "an error");
    }
    streams_close(stream);
}

/* Some of them also name a healthy key, in the same command or later in their pipeline. */
static void abandon_command(const char *healthy)
{
    const struct world_text key = draw_key(true);
    const struct world_text lines[] = {
        world_format("GET %s", key.of),
        world_format("SET %s 1", key.of),
        world_format("LPUSH %s 1", key.of),
        world_format("RENAME %s %s", key.of, healthy),
        world_format("SET %s 1\r\nSET %s 1", key.of, healthy),
        world_format("SET %s 1\r\nSET %s 1", draw_key(false).of, key.of)};
    streams_close(send_line(0, lines[os_between(0, sizeof lines / sizeof *lines - 1)].of));
}

static void check_collection(void)
{
    const struct world_text key = draw_key(false);
    struct kv_buffer line = {0};
    redis_model_print(&line, "RPUSH %s", key.of);
    for (int i = 0; i < 600; i++) {
        redis_model_print(&line, " %050d", i);
    }
    expect_served(0, (const char *)line.data);
    expect_served(1, world_format("LRANGE %s 0 -1", key.of).of);
    kv_buffer_close(&line);
}

void gate_check_isolation(void)
{
    client = clients_open(TIMEOUT_MS);
    (void)kv_get(client, kv_bytes_of("map", strlen("map")), NULL);
    const struct world_text healthy = draw_key(false);
    gateways_restart(TIMEOUT_MS);
    expect_served(0, world_format("SET %s 1", healthy.of).of);
    (void)outage_begin(outage_machines_of((kv_group_id){STOPPED}));
    abandon_command(healthy.of);
    os_sleep(NOTICE_US);
    for (uint32_t i = 0; i < CROWD_JOBS; i++) {
        streams_close(send_line(0, "SCAN 0"));
    }
    for (uint32_t i = os_one_in(2) ? CROWD_COMMANDS : 0; i > 0; i--) {
        streams_close(send_line(0, world_format("LPUSH %s 1", draw_key(true).of).of));
    }
    const struct world_text lines[] = {
        world_format("HELLO 3"),
        world_format("AUTH default any"),
        world_format("INFO"),
        world_format("GET %s", healthy.of),
        world_format("SET %s 1", healthy.of),
        world_format("APPEND %s 1", healthy.of),
        world_format("MSET %s 1 %s 1", healthy.of, draw_key(false).of)};
    for (size_t i = 0; i < sizeof lines / sizeof *lines; i++) {
        for (uint64_t count = os_between(1, 4); count > 0; count--) {
            abandon_command(healthy.of);
        }
        expect_served(0, lines[i].of);
    }
    check_collection();
    kv_client_close(&client);
    os_count(COUNT_GATE_ISOLATED);
}
