/* SPDX-License-Identifier: Apache-2.0 */
/* meter: a node's event loop pays a fixed time for each instruction, frame and sync. It collects a
 * debt, and sleeps that off before anything can see the result of its work. */
#include <string.h>

#include "multicast/net/link.h"
#include "tests/support/node_layers.h"
#include "tests/sim/node/disk.h"
#include "tests/sim/scale/scale.h"

#if __has_include(<valgrind/callgrind.h>)
#include <valgrind/callgrind.h>
#else
#define CALLGRIND_TOGGLE_COLLECT        ((void)0)
#define CALLGRIND_START_INSTRUMENTATION ((void)0)
#endif

#define ITERATION_US        2
#define COPIED_BYTES_PER_US 4000

/* As in scaling.sh. The periods of two nodes begin at different times. */
#define PERIOD_US 33333
#define QUOTA_US  1000
#define SHIFT_US  7919

struct os_meter {
    double *sums; /* NULL: the machine has no event loop */
    double debt_us;
    uint64_t period, used_us; /* the quota's current period, and the time used in it */
};

struct meter_totals meter_totals;
uint64_t meter_instructions;

static struct os_meter meters[OS_MACHINES];
static struct os_meter *running; /* whose event loop runs the product's code; NULL: none */
static uint64_t resumed_at;      /* instructions */
static bool has_quota;

void meter_apply_quota(void)
{
    has_quota = true;
}

void meter_begin(void)
{
    memset(&meter_totals, 0, sizeof meter_totals);
    CALLGRIND_START_INSTRUMENTATION;
}

static void charge(struct os_meter *meter, enum meter_sum sum, double us)
{
    meter->debt_us += us;
    meter->sums[sum] += us;
}

static double *own_sums(void)
{
    return meter_totals.sums[os.self->machine->number];
}

struct os_meter *os_meter_pause(void)
{
    struct os_meter *meter = running;
    running = NULL;
    if (meter != NULL) {
        CALLGRIND_TOGGLE_COLLECT;
        charge(meter, METER_USER_US,
               (double)(meter_instructions - resumed_at) * (double)scale.ps / 1e6);
    }
    return meter;
}

void os_meter_resume(struct os_meter *meter)
{
    running = meter;
    if (meter != NULL) {
        resumed_at = meter_instructions;
        CALLGRIND_TOGGLE_COLLECT;
    }
}

/* Waits until the quota allows a part of `us`, and returns that part. */
static uint64_t take_quota(struct os_meter *meter, uint64_t us)
{
    const uint64_t shift_us = (uint64_t)(meter - meters) * SHIFT_US;
    if ((os.now + shift_us) / PERIOD_US == meter->period && meter->used_us == QUOTA_US) {
        os_sleep(PERIOD_US - (os.now + shift_us) % PERIOD_US);
    }
    if ((os.now + shift_us) / PERIOD_US != meter->period) {
        meter->period = (os.now + shift_us) / PERIOD_US;
        meter->used_us = 0;
    }
    const uint64_t allowed_us = us < QUOTA_US - meter->used_us ? us : QUOTA_US - meter->used_us;
    meter->used_us += allowed_us;
    return allowed_us;
}

static void pay(struct os_meter *meter, double kernel_us)
{
    if (meter == NULL) {
        return;
    }
    charge(meter, METER_KERNEL_US, kernel_us);
    while (meter->debt_us >= 1) {
        const uint64_t owed_us = (uint64_t)meter->debt_us;
        const uint64_t us = has_quota ? take_quota(meter, owed_us) : owed_us;
        meter->debt_us -= (double)us;
        os_sleep(us);
    }
}

static void note_progress(const struct node *node)
{
    static uint64_t terms[KV_GROUPS_MAX], executed[KV_GROUPS_MAX];
    for (uint32_t i = 0; i < node->member_count; i++) {
        const struct node_member *member = &node->members[i];
        const uint16_t g = member->group.value;
        const uint64_t term = raft_term(order_raft(member->order)).value;
        if (term > terms[g]) {
            meter_totals.elections += term - terms[g];
            terms[g] = term;
        }
        if (g != KV_GROUP_ORACLE.value && member->executed.value > executed[g]) {
            meter_totals.executed += member->executed.value - executed[g];
            executed[g] = member->executed.value;
        }
    }
}

OS_WRAP(node_turn, bool, (struct node * node), (node))
{
    struct os_meter *meter = &meters[os.self->machine->number];
    meter->sums = own_sums();
    meter->sums[METER_ITERATIONS]++;
    const uint64_t began = os.now;
    os_meter_resume(meter);
    const bool busy = __real_node_turn(node);
    pay(os_meter_pause(), ITERATION_US);
    if (os.now - began > meter_totals.longest_iteration_us) {
        meter_totals.longest_iteration_us = os.now - began;
    }
    note_progress(node);
    return busy;
}

OS_WRAP(link_set_wait, bool, (struct link_set * set, uint64_t us), (set, us))
{
    struct os_meter *meter = &meters[os.self->machine->number];
    const uint64_t before = os.now;
    const bool woken = __real_link_set_wait(set, us);
    if (meter->sums != NULL && os.now > before) {
        pay(meter, (double)scale.cold);
    }
    return woken;
}

OS_WRAP(link_send, bool, (struct link * link, enum net_priority priority, kv_slice bytes),
        (link, priority, bytes))
{
    struct os_meter *meter = os_meter_pause();
    pay(meter, (double)scale.send + (double)bytes.size / COPIED_BYTES_PER_US);
    const bool sent = __real_link_send(link, priority, bytes);
    if (meter != NULL) {
        meter->sums[METER_FRAMES]++;
        meter->sums[METER_BYTES] += (double)bytes.size;
    }
    os_meter_resume(meter);
    return sent;
}

/* As with epoll, an iteration takes only what had arrived when it began, so nothing is slept
 * here. */
OS_WRAP(link_set_receive, struct link *, (struct link_set * set, kv_slice *ret), (set, ret))
{
    struct os_meter *meter = os_meter_pause();
    struct link *link = __real_link_set_receive(set, ret);
    if (meter != NULL && link != NULL) {
        charge(meter, METER_KERNEL_US,
               (double)scale.receive + (double)ret->size / COPIED_BYTES_PER_US);
    }
    os_meter_resume(meter);
    return link;
}

OS_WRAP(disk_write, int, (struct disk_file * file, const void *data, size_t size, size_t offset),
        (file, data, size, offset))
{
    struct os_meter *meter = os_meter_pause();
    const int result = __real_disk_write(file, data, size, offset);
    os_meter_resume(meter);
    return result;
}

OS_WRAP(disk_sync, int, (struct disk_file * file, size_t from, size_t to), (file, from, to))
{
    struct os_meter *meter = os_meter_pause();
    pay(meter, (double)scale.write);
    own_sums()[METER_SYNCS]++;
    const int result = __real_disk_sync(file, from, to);
    os_meter_resume(meter);
    return result;
}

OS_WRAP(log_append, enum status, (struct log * log, const struct log_record *record), (log, record))
{
    own_sums()[METER_RECORDS]++;
    own_sums()[METER_LOG_BYTES] += (double)record->payload.size;
    return __real_log_append(log, record);
}

OS_WRAP(wire_frame_add, enum status,
        (struct wire_frame_writer * frame, const struct wire_message *message), (frame, message))
{
    meter_totals.messages[message->kind]++;
    return __real_wire_frame_add(frame, message);
}
