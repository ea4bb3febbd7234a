/* SPDX-License-Identifier: Apache-2.0 */
/* fetcher: see the header. A command's *items* are its keys and then its ranges. */
#include "oracle/kvd/replica/fetcher.h"

#include <sys/param.h>

#include "partition/command/footprint.h"
#include "partition/kv/kv_machine.h"

/* For the sampler, this many rows of a scan count as one key. */
#define ROWS_PER_KEY 4

/* A WEIGH needs the pages of a scan that counts. */
static bool is_scan(const struct wire_command *command)
{
    return command->op == WIRE_OP_SCAN || command->op == WIRE_OP_WEIGH;
}

static struct store_need need_of_scan(const struct wire_command *scan)
{
    const bool backward = (scan->number & WIRE_SCAN_REVERSE) != 0;
    const bool counts = scan->op == WIRE_OP_WEIGH || (scan->number & WIRE_SCAN_COUNT) != 0;
    const bool gives_values = !counts && (scan->number & WIRE_SCAN_KEYS) == 0;
    return (struct store_need){.from = scan->keys[backward],
                               .to = scan->keys[!backward],
                               .rows =
                                   (counts ? KV_COUNT_ROWS_MAX : scan->limit) + STORE_ROWS_BEYOND,
                               .bytes = gives_values ? KV_SCAN_BYTES_MAX : STORE_STEP_BYTES,
                               .backward = backward};
}

static struct store_need need_of_range(const struct wire_range_step *step)
{
    const uint32_t rows = step->limit != 0 ? step->limit : WIRE_RANGE_ROWS_MAX;
    return (struct store_need){.from = step->backward ? step->range.to : step->range.from,
                               .to = step->backward ? step->range.from : step->range.to,
                               .rows = rows + STORE_ROWS_BEYOND,
                               .bytes = UINT32_MAX,
                               .backward = step->backward};
}

static uint32_t count_items(const struct wire_command *command)
{
    if (is_scan(command)) {
        return 1;
    }
    const bool names_keys = wire_op_is_on_keys(command->op) || command->op == WIRE_OP_WHERE;
    return names_keys ? command->key_count + command->ranges.count : 0;
}

static bool is_here(const struct fetcher *fetcher, uint32_t key)
{
    const struct wire_command *command = fetcher->command;
    return command->owner_count == 0 || command->owners[key] == fetcher->group.value ||
           kv_group_equal(fetcher->group, KV_GROUP_ORACLE);
}

/* [Y6] A transaction counts as reading the values of all its keys, but not of its ranges. */
static bool skips_values(const struct wire_command *command, uint32_t item)
{
    if (command->op == WIRE_OP_SCAN) {
        return (command->number & (WIRE_SCAN_KEYS | WIRE_SCAN_COUNT)) != 0;
    }
    if (command->op == WIRE_OP_TXN || command->ranges.count > 0) {
        return item >= command->key_count;
    }
    const unsigned step = wire_op_row(command->op)->step;
    return step == WIRE_STEP_PUT || (step == 0 && command->op != WIRE_OP_MOVE);
}

/* Return whether pages of the item are missing. */
static bool fetch_item(struct fetcher *fetcher, uint32_t item, struct kv_fetch *fetch)
{
    const struct wire_command *command = fetcher->command;
    const struct machine *machine = &fetcher->machine;
    const uint32_t missing = fetch->missing;
    fetch->skips_values = skips_values(command, item);
    if (!is_scan(command) && item < command->key_count) {
        if (!is_here(fetcher, item)) {
            return false;
        }
        const bool write = wire_command_use(command, item) != WIRE_USE_READ;
        machine->ops->fetch_key(machine->state,
                                (struct machine_variable){command->keys[item], write}, fetch);
    } else if (machine->ops->fetch_range != NULL) {
        const struct store_need need =
            is_scan(command) ? need_of_scan(command)
                             : need_of_range(&command->ranges.of[item - command->key_count]);
        machine->ops->fetch_range(machine->state, &need, fetch);
    }
    store_sampler_note(&fetcher->sampler, fetch->missing > missing);
    return fetch->missing > missing;
}

bool fetcher_is_due(struct fetcher *fetcher, kv_slice body)
{
    if (fetcher->machine.ops->fetch_key == NULL) {
        return false;
    }
    uint32_t keys = wire_command_peek_keys(body);
    if (keys == 0 && wire_command_decode(body, fetcher->command) == STATUS_OK) {
        const struct wire_command *command = fetcher->command;
        keys = is_scan(command) ? need_of_scan(command).rows / ROWS_PER_KEY : command->key_count;
        keys += command->ranges.count * STORE_SAMPLE_KEYS;
    }
    return store_sampler_is_due(&fetcher->sampler, keys);
}

/* Return whether a sample of the command's items, from `first` on, is all in memory. */
static bool seems_cached(struct fetcher *fetcher, uint32_t first, uint32_t count)
{
    struct kv_fetch look = {.pages_max = 0};
    for (uint32_t item = first; item < count && look.missing == 0;) {
        (void)fetch_item(fetcher, item, &look);
        const uint32_t keys = fetcher->command->key_count;
        item = item < keys ? MIN(item + STORE_SAMPLE_KEYS, keys) : item + 1;
    }
    return look.missing == 0;
}

void fetcher_round(struct fetcher *fetcher, kv_slice body, struct kv_fetch_progress *progress,
                   struct kv_fetch *fetch)
{
    const bool decodes = wire_command_decode(body, fetcher->command) == STATUS_OK;
    const uint32_t count = decodes ? count_items(fetcher->command) : 0;
    const uint32_t before = progress->done;
    if (count == 0) { /* A replica that gets only such commands must not stay cold. */
        store_sampler_note(&fetcher->sampler, /* missed */ false);
    }
    if (fetcher->sampler.cold == 0 && seems_cached(fetcher, before, count)) {
        progress->done = count;
    }
    for (uint32_t item = progress->done; item < count && !kv_fetch_is_full(fetch); item++) {
        const bool missing = fetch_item(fetcher, item, fetch);
        progress->done += !missing && progress->done == item;
    }
    progress->rounds = progress->done > before ? 0 : progress->rounds + (fetch->pages_max > 0);
    progress->done = progress->done == count ? KV_FETCH_DONE : progress->done;
}
