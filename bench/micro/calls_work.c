/* SPDX-License-Identifier: Apache-2.0 */
/* calls_work: the procedure of kvcalls. It moves money between its rows, and takes its time while
 * it holds them; the clock decides nothing else. */
#include <sys/prctl.h>
#include <time.h>

#include "bench/micro/calls.h"
#include "multicast/base/clock.h"
#include "partition/calls/kv_procedure.h"

static int64_t used_us(void)
{
    return (int64_t)kv_time_us(CLOCK_THREAD_CPUTIME_ID);
}

static void take_time(const struct calls_order *order)
{
    if (order->sleeps) {
        (void)prctl(PR_SET_TIMERSLACK, 1);
        nanosleep(&(struct timespec){.tv_nsec = 1000L * order->us}, NULL);
        return;
    }
    for (const int64_t end = used_us() + order->us; used_us() < end;) {
        for (volatile int spin = 0; spin < 500; spin++) { /* between two system calls */
        }
    }
}

static void work(kv_call *call)
{
    struct calls_order order;
    int64_t money[CALLS_ROWS_MAX] = {0};
    if (kv_call_argument(call).size != sizeof order) {
        kv_call_refuse(call, "no order");
    }
    memcpy(&order, kv_call_argument(call).data, sizeof order);
    for (int i = 0; i < order.taken && i < CALLS_ROWS_MAX; i++) {
        money[i] =
            kv_call_number(call, order.shape == CALLS_UPGRADE ? kv_call_look(call, order.rows[i])
                                                              : kv_call_get(call, order.rows[i]));
    }
    if (order.us > 0) {
        take_time(&order);
    }
    for (int i = 0; i < order.taken && i < CALLS_ROWS_MAX; i++) {
        kv_call_put(call, order.rows[i], kv_call_decimal(call, money[i] + (i % 2 == 0 ? -1 : 1)));
    }
    if (order.shape == CALLS_CART) {
        const int64_t number = kv_call_number(call, kv_call_get(call, CALLS_COUNTER)) + 1;
        kv_call_put(call, CALLS_COUNTER, kv_call_decimal(call, number));
        kv_call_put(call, kv_call_decimal(call, -number).data, kv_text_of(order.rows[0]));
    }
}

KV_ALLOW_IMPORTS; /* The clock decides only how long a call takes. */
KV_PROCEDURES({"work", work});
