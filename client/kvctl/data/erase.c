/* SPDX-License-Identifier: Apache-2.0 */
/* erase: what `kvctl delete --prefix` still has to do when it erases a tenant. */
#include <inttypes.h>

#include "client/format/reserved.h"
#include "client/kvctl/cli/report.h"
#include "client/kvctl/cli/target.h"
#include "client/kvctl/data/data_commands.h"
#include "client/lib/admin/kv_users.h"
#include "client/lib/admin/kv_inspect.h"
#include "client/request/request_answers.h"

struct search {
    kv_bytes prefix;
    bool is_erased;
};

static void find_freeze(void *context, kv_bytes prefix, kv_freeze_kind kind)
{
    struct search *search = context;
    if (kind == KV_FROZEN_BUT_DELETES &&
        kv_slice_equal(format_slice(prefix), format_slice(search->prefix))) {
        search->is_erased = true;
    }
}

/* A tenant that is over its quota deletes keys of its frozen prefix too. */
static kv_status check_admin(kv_client *client, bool *ret)
{
    struct wire_users users = {0};
    const kv_status status = kv_users_fetch(client, &users);
    wire_users_close(&users);
    *ret = status == KV_OK;
    return status == KV_REFUSED ? KV_OK : status;
}

static void tell_of_wait(const void *options)
{
    kvctl_note(options, "delete: the keys are gone; waiting up to 90 s for the partitions to drop "
                        "stored results, which a client with a waiting call can delay");
}

enum kvctl_exit kvctl_finish_erasure(const struct kvctl_options *options, kv_client *client,
                                     kv_bytes prefix)
{
    struct search search = {.prefix = prefix};
    uint64_t count = 0;
    kv_status status =
        kv_client_is_bft(client) ? KV_OK : kv_freeze_list(client, find_freeze, &search);
    if (status == KV_OK && search.is_erased) {
        status = check_admin(client, &search.is_erased);
    }
    if (status == KV_OK && search.is_erased) {
        status = request_drop_answers(client, tell_of_wait, options, &count);
    }
    if (status != KV_OK && search.is_erased) {
        return kvctl_fail(options, format_exit_of(status, /* is_write */ false),
                          "delete: the keys are gone, but stored answers may still show them: %s; "
                          "repeat the command",
                          kv_client_error(client)[0] != '\0' ? kv_client_error(client)
                                                             : kv_status_text(status));
    }
    if (count > 0) {
        kvctl_note(options, "note: %" PRIu64 " receipts have lost their stored answers", count);
    }
    return status == KV_OK ? KVCTL_EXIT_OK : kvctl_fail_status(options, client, status, "delete");
}
