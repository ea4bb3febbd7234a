/* SPDX-License-Identifier: Apache-2.0 */
/* paging: whether a gateway without --paging converts large collections. [gate.md]
 *
 * The cluster's setting is a reserved key, so upgrades and backups keep it.
 *
 * R42 Without `--paging`, a gateway pages if the key `~paging` exists. At its start it lists one
 *     key, and then reads `~paging`. It writes that key if the cluster's id says that the cluster
 *     is new (multicast/wire/founding.h), or if there are no keys, because no program of an earlier
 *     release can then depend on the collections. It tries until the cluster answers, and does not
 *     page meanwhile. In a local cluster with the file `gate/paging` it pages at once, and writes
 *     the key when its first Redis client connects.
 *
 * Tests. tests/gate/test_paging_default.py */
#include "client/gate/redis/server/paging.h"

#include <unistd.h>

#include "client/gate/redis/server/server_internal.h"
#include "client/lib/admin/kv_inspect.h"
#include "multicast/file/file.h"
#include "multicast/wire/founding.h"

/* Each operation has this timeout. The first one delays the start of a gateway whose cluster is
 * down by this much. */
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

static kv_status try_once(const struct gate *gate, kv_op op)
{
    op.deadline_us = kv_now_us() + TRY_US;
    return server_execute_as_gate(gate, &op, /* ret */ NULL);
}

/* Find out whether no program of an earlier release can depend on the cluster's collections. */
static kv_status ask_if_new(const struct gate *gate, bool *ret)
{
    const kv_op list = {.code = KV_OP_KEYS, .limit = 1, .deadline_us = kv_now_us() + TRY_US};
    kv_client *client = NULL;
    kv_result *page = NULL;
    kv_status status = gate->stopping ? KV_CLOSED : gate_account_take(gate->own, &client);
    if (status == KV_OK) {
        status = kv_execute(client, &list, &page);
    }
    if (status == KV_OK) {
        const kv_epoch id = {kv_client_cluster_id(client)};
        *ret = wire_founding_is_marked(id) || kv_result_count(page) == 0;
        status = *ret || id.value != 0 ? KV_OK : KV_UNAVAILABLE;
    }
    kv_result_free(page);
    gate_account_give(gate->own, &client);
    return status;
}

/* The keys are listed before the setting is read. Another gateway stores it before its clients
 * write, so their keys cannot make a new cluster look old. KV_OK: paging is on; KV_NOT_FOUND: it is
 * off. */
static kv_status settle(const struct gate *gate, bool is_new)
{
    kv_op op = {.code = KV_OP_GET, .key = gate_bytes(REDIS_PAGING_KEY)};
    kv_status status = is_new ? KV_OK : ask_if_new(gate, &is_new);
    if (status != KV_OK) {
        return status;
    }
    status = try_once(gate, op);
    if (status != KV_NOT_FOUND || !is_new) {
        return status;
    }
    op.code = KV_OP_PUT;
    op.value = gate_bytes(kv_slice_of_text("on"));
    return try_once(gate, op);
}

static void try_to_settle(struct server_job *job)
{
    struct server_paging *paging = &((struct server *)job->context)->paging;
    paging->status = settle(job->gate, /* is_new */ paging->converts);
}

static void conclude(struct server *server)
{
    struct server_paging *paging = &server->paging;
    const bool known = paging->status == KV_OK || paging->status == KV_NOT_FOUND;
    paging->converts = paging->converts || paging->status == KV_OK;
    paging->phase = known ? SERVER_PAGING_SETTLED : SERVER_PAGING_DUE;
    paging->due_at = ev_now(server->loop) + PAUSE_S;
}

static void on_tried(struct server_job *job)
{
    conclude(job->context);
}

void server_paging_open(struct server *server)
{
    struct server_paging *paging = &server->paging;
    if (server->gate->paging != GATE_PAGING_OF_CLUSTER) {
        paging->converts = server->gate->paging == GATE_PAGING_ON;
        paging->phase = SERVER_PAGING_SETTLED;
    } else if (is_new_local_cluster(server->gate)) {
        paging->converts = true;
        paging->phase = SERVER_PAGING_UNUSED;
    } else {
        paging->status = settle(server->gate, /* is_new */ false);
        conclude(server);
    }
}

void server_paging_turn(struct server *server)
{
    struct server_paging *paging = &server->paging;
    if ((paging->phase == SERVER_PAGING_UNUSED && server->accepted > 0) ||
        (paging->phase == SERVER_PAGING_DUE && ev_now(server->loop) >= paging->due_at)) {
        paging->phase = SERVER_PAGING_TRYING;
        server_jobs_start(
            server->jobs,
            (struct server_job){.work = try_to_settle, .finish = on_tried, .context = server});
    }
}
