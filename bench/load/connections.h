/* SPDX-License-Identifier: Apache-2.0 */
/* connections: the connections of one worker, whatever the driver, served by one thread. */
#ifndef KV_BENCH_CONNECTIONS_H
#define KV_BENCH_CONNECTIONS_H

#include "bench/load/driver.h"
#include "bench/load/options.h"

struct bench_connections {
    const struct bench_driver *driver;
    uint32_t count;
    void **of;
    struct pollfd *waits;
    uint64_t all_at_us; /* when every one is run next, for its timers */
};

/* The share of settings.connections of worker `index`. Close it also after a failure. */
kv_status bench_connections_open(struct bench_connections *connections,
                                 const struct bench_settings *settings, uint32_t index,
                                 struct bench_target target);
void bench_connections_close(struct bench_connections *connections);

/* The driver's connect and run, for all of them. */
kv_status bench_connections_connect(struct bench_connections *connections);
void bench_connections_run(struct bench_connections *connections, uint64_t timeout_us);

#endif
