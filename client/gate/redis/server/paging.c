/* SPDX-License-Identifier: Apache-2.0 */
/* paging: whether a gateway without --paging converts large collections. [gate.md, R42]
 *
 * The cluster's setting is a reserved key, so upgrades and backups keep it. The first gateway that
 * finds the cluster without any keys stores it. */
#include "client/gate/redis/server/paging.h"

#include <unistd.h>

#include "client/gate/redis/server/door_internal.h"
#include "multicast/file/file.h"

/* Of one try. The first one delays the start of a gateway whose cluster is down by this much. */
#define TRY_US  2000000
#define PAUSE_S 0.1

/* `kvctl cluster start` leaves this file beside the cluster file of a cluster that it has
 * created. */
static bool is_new_local_cluster(const struct gate *gate)
{
    struct file_path directory, path;
    return gate->cluster_path != NULL &&
           file_path_parent(&directory, gate->cluster_path, NULL) == STATUS_OK &&
           file_path_join(&path, directory.text, "gate/paging", NULL) == STATUS_OK &&
           access(path.text, F_OK) == 0;
}

/* The keys are listed before the setting is read. Another gateway stores it before its clients
 * write, so their keys cannot make a new cluster look old. KV_OK: paging is on; KV_NOT_FOUND: it is
 * off. */
static kv_status settle(const struct gate *gate, bool is_new)
{
    const uint64_t deadline_us = kv_now_us() + TRY_US;
    const kv_op list = {.code = KV_OP_KEYS, .limit = 1, .deadline_us = deadline_us};
    kv_op op = {.code = KV_OP_GET, .key = gate_bytes(REDIS_PAGING_KEY), .deadline_us = deadline_us};
    kv_result *page = NULL;
    kv_status status = is_new ? KV_OK : door_execute_as_gate(gate, &list, &page);
    const bool is_empty = kv_result_count(page) == 0;
    kv_result_free(page);
    if (status != KV_OK) {
        return status;
    }
    status = door_execute_as_gate(gate, &op, NULL);
    if (status != KV_NOT_FOUND || !is_empty) {
        return status;
    }
    op.code = KV_OP_PUT;
    op.value = gate_bytes(kv_slice_of_text("on"));
    return door_execute_as_gate(gate, &op, NULL);
}

static void try_to_settle(struct door_errand *errand)
{
    struct door_paging *paging = &((struct door *)errand->context)->paging;
    paging->status = settle(errand->gate, /* is_new */ paging->converts);
}

static void conclude(struct door *door)
{
    struct door_paging *paging = &door->paging;
    const bool known = paging->status == KV_OK || paging->status == KV_NOT_FOUND;
    paging->converts = paging->converts || paging->status == KV_OK;
    paging->phase = known ? DOOR_PAGING_SETTLED : DOOR_PAGING_DUE;
    paging->due_at = ev_now(door->loop) + PAUSE_S;
}

static void on_tried(struct door_errand *errand)
{
    conclude(errand->context);
}

void door_paging_open(struct door *door)
{
    struct door_paging *paging = &door->paging;
    if (door->gate->paging != GATE_PAGING_OF_CLUSTER) {
        paging->converts = door->gate->paging == GATE_PAGING_ON;
        paging->phase = DOOR_PAGING_SETTLED;
    } else if (is_new_local_cluster(door->gate)) {
        paging->converts = true;
        paging->phase = DOOR_PAGING_UNUSED;
    } else {
        paging->status = settle(door->gate, /* is_new */ false);
        conclude(door);
    }
}

void door_paging_turn(struct door *door)
{
    struct door_paging *paging = &door->paging;
    if ((paging->phase == DOOR_PAGING_UNUSED && door->accepted > 0) ||
        (paging->phase == DOOR_PAGING_DUE && ev_now(door->loop) >= paging->due_at)) {
        paging->phase = DOOR_PAGING_TRYING;
        door_errands_start(
            door->errands,
            (struct door_errand){.work = try_to_settle, .finish = on_tried, .context = door});
    }
}
