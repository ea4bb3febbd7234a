/* SPDX-License-Identifier: Apache-2.0 */
/* gauge_work: the work of each iteration of a node's loop, and the bytes on links and in
 * checkpoints. The loop sleeps for its work before anything can see the result. */
#include <lmdb.h>
#include <xxhash.h>

#include "multicast/net/link.h"
#include "multicast/node/node_loop.h"
#include "tests/sim/bounds/gauges.h"
#include "tests/sim/node/disk.h"

/* The machine is fast, so that a violation here is one on any machine. */
#define INSTRUCTIONS_PER_NS 3
#define BYTES_PER_NS        10
#define ROW_NS              100
#define DISK_BYTES_PER_US   500

/* In virtual time, an allocation stands for the instructions around it. */
#define ALLOCATION_NS 200
#define ITERATION_US  2

/* Compilers differ in which of the smaller copies they inline. */
#define COPY_BYTES_MIN 1024

/* An iteration beyond this would only waste the test's time. */
#define HOPELESS_MIB 4096

/* The work of the present iteration. */
struct os_meter {
    uint64_t instructions, copied_bytes, hashed_bytes, rows, allocations;
    uint64_t slept_us;
};

struct figures *figures;
struct gauge_totals gauge_totals;
const struct os_machine *gauge_stalled_machine;
uint64_t gauge_disk_bytes_per_us = DISK_BYTES_PER_US;
bool gauge_is_in_disk;
uint64_t meter_instructions; /* tests/sim/scale/count.sh makes the product's objects add to it */

static struct os_meter *running; /* NULL: no event loop runs the product's code */
static uint64_t counted_instructions;
static bool has_begun;

void gauges_begin(void)
{
    *figures = (struct figures){0};
    gauge_totals = (struct gauge_totals){0};
    has_begun = true;
}

bool gauge_raise(enum gauge gauge, double value)
{
    if (!has_begun || value <= figures->of[gauge]) {
        return false;
    }
    figures->of[gauge] = value;
    return true;
}

void gauges_cut_short(void)
{
    figures->is_cut_short = true;
    os_finish();
}

bool gauge_counts_instructions(void)
{
    return meter_instructions > 0;
}

/* ---- One iteration ---- */

static void read_meter(struct os_meter *meter)
{
    meter->instructions += meter_instructions - counted_instructions;
    counted_instructions = meter_instructions;
    const uint64_t bytes = meter->copied_bytes + meter->hashed_bytes;
    const uint64_t ns = meter->instructions / INSTRUCTIONS_PER_NS + meter->rows * ROW_NS;
    (void)gauge_raise(GAUGE_STEP, (double)ns / 1e6);
    (void)gauge_raise(GAUGE_TOUCHED, (double)bytes / MIB);
    if (has_begun && bytes >= (uint64_t)HOPELESS_MIB * MIB) {
        gauges_cut_short();
    }
}

struct os_meter *os_meter_pause(void)
{
    struct os_meter *meter = running;
    running = NULL;
    if (meter != NULL) {
        read_meter(meter);
    }
    return meter;
}

void os_meter_resume(struct os_meter *meter)
{
    running = meter;
    counted_instructions = meter_instructions;
}

static void sleep_for_work(struct os_meter *meter)
{
    const uint64_t ns = meter->hashed_bytes / BYTES_PER_NS + meter->rows * ROW_NS +
                        meter->allocations * ALLOCATION_NS;
    const uint64_t owed_us = ITERATION_US + ns / 1000 - meter->slept_us;
    if (owed_us > 0) {
        meter->slept_us += owed_us;
        os_sleep(owed_us);
    }
}

OS_WRAP(node_turn, bool, (struct node * node), (node))
{
    struct os_meter meter = {0};
    os_meter_resume(&meter);
    const bool is_busy = __real_node_turn(node);
    (void)os_meter_pause();
    sleep_for_work(&meter);
    return is_busy;
}

void gauge_count_allocation(void)
{
    if (running != NULL) {
        running->allocations++;
    }
}

static void count_copy(size_t size)
{
    if (running != NULL && size >= COPY_BYTES_MIN) {
        running->copied_bytes += size;
        read_meter(running);
    }
}

OS_WRAP(memcpy, void *, (void *to, const void *from, size_t size), (to, from, size))
{
    count_copy(size);
    return __real_memcpy(to, from, size);
}

OS_WRAP(memmove, void *, (void *to, const void *from, size_t size), (to, from, size))
{
    count_copy(size);
    return __real_memmove(to, from, size);
}

/* kv_checksum calls this for all but small inputs. Not every libxxhash has the real one. */
uint64_t __real_XXH3_64bits_withSeed_dispatch(const void *data, size_t size, uint64_t seed)
    __attribute__((weak));
uint64_t __wrap_XXH3_64bits_withSeed_dispatch(const void *data, size_t size, uint64_t seed);
uint64_t __wrap_XXH3_64bits_withSeed_dispatch(const void *data, size_t size, uint64_t seed)
{
    if (running != NULL) {
        running->hashed_bytes += size;
        read_meter(running);
    }
    return __real_XXH3_64bits_withSeed_dispatch != NULL
               ? __real_XXH3_64bits_withSeed_dispatch(data, size, seed)
               : XXH3_64bits_withSeed(data, size, seed);
}

OS_WRAP(mdb_cursor_get, int, (MDB_cursor * cursor, MDB_val *key, MDB_val *data, MDB_cursor_op op),
        (cursor, key, data, op))
{
    if (running != NULL) {
        running->rows++;
    }
    return __real_mdb_cursor_get(cursor, key, data, op);
}

/* ---- Links and disks ---- */

OS_WRAP(link_send, bool, (struct link * link, enum net_priority priority, kv_slice bytes),
        (link, priority, bytes))
{
    struct os_meter *meter = os_meter_pause();
    if (meter != NULL) {
        sleep_for_work(meter);
    }
    const bool is_sent = __real_link_send(link, priority, bytes);
    gauge_totals.link_bytes += is_sent ? bytes.size : 0;
    os_meter_resume(meter);
    return is_sent;
}

/* Only checkpoints are mapped. */
OS_WRAP(disk_write, int, (struct disk_file * file, const void *data, size_t size, size_t offset),
        (file, data, size, offset))
{
    struct os_meter *meter = os_meter_pause();
    if (file->is_mapped && data != NULL) {
        gauge_totals.checkpoint_bytes[os.self->machine->number] += size;
        do {
            os_sleep(os.self->machine == gauge_stalled_machine ? OS_SECOND
                                                               : size / gauge_disk_bytes_per_us);
        } while (os.self->machine == gauge_stalled_machine);
    }
    gauge_is_in_disk = true;
    const int result = __real_disk_write(file, data, size, offset);
    gauge_is_in_disk = false;
    os_meter_resume(meter);
    return result;
}

OS_WRAP(disk_resize, int, (struct disk_file * file, size_t size), (file, size))
{
    struct os_meter *meter = os_meter_pause();
    gauge_is_in_disk = true;
    const int result = __real_disk_resize(file, size);
    gauge_is_in_disk = false;
    os_meter_resume(meter);
    return result;
}
