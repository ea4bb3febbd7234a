/* SPDX-License-Identifier: Apache-2.0 */
/* target: from options and environment to an open client. */
#include "client/kvctl/cli/target.h"

#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/endpoints/scout.h"
#include "client/kvctl/cli/fence.h"
#include "client/lib/kv_read.h"
#include "client/lib/service_client_file.h"
#include "multicast/file/file_facts.h"
#include "multicast/net/keys.h"
#include "multicast/net/net.h"

/* How long an interrupt may wait to be seen. */
#define INTERRUPT_POLL_MS 100

/* Of the client that was opened last, and of its last operation. */
static uint64_t client_timeout_ms;
static struct request_reason last_reason;

/* Between kvctl_follow_begin and kvctl_follow_end. */
static struct kvctl_target followed;
static struct kv_scout *scout;

/* The rest of a target whose endpoints have been found, or the report that they have not. */
static enum kvctl_exit complete(const struct kvctl_options *options, enum status found,
                                const struct kv_endpoints_error *error, struct kvctl_target *target)
{
    if (found != STATUS_OK) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE, "%s", error->text);
    }
    if (target->endpoints.file == NULL) {
        return KVCTL_EXIT_OK;
    }
    struct node_config_error config_error;
    target->config = kv_alloc(sizeof(*target->config));
    if (node_config_read(target->endpoints.file, target->config, &config_error) != STATUS_OK) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE, "%s", config_error.text);
    }
    if (target->config->warning[0] != '\0') {
        kvctl_warn(options, "%s", target->config->warning);
    }
    return KVCTL_EXIT_OK;
}

enum kvctl_exit kvctl_target_find(const struct kvctl_options *options, struct kvctl_target *target)
{
    const struct kv_endpoints_options given = {.list = options->endpoints,
                                               .path = options->cluster};
    struct kv_endpoints_error error;
    memset(target, 0, sizeof(*target));
    if (given.list != NULL && given.path != NULL) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "--endpoints and --cluster cannot be combined; give one of them");
    }
    return complete(options, kv_endpoints_find(&given, &target->endpoints, &error), &error, target);
}

struct file_path kvctl_directory_of(const char *path)
{
    static const char file_name[] = "/" KVCTL_FILE_NAME;
    struct file_path directory;
    size_t length = strlen(path);
    if (length > sizeof(file_name) - 1 &&
        strcmp(path + length - (sizeof(file_name) - 1), file_name) == 0) {
        length -= sizeof(file_name) - 1;
    }
    snprintf(directory.text, sizeof directory.text, "%.*s", (int)length, path);
    return directory;
}

enum kvctl_exit kvctl_target_of_path(const struct kvctl_options *options, const char *path,
                                     struct kvctl_target *target)
{
    struct kv_endpoints_error error;
    memset(target, 0, sizeof(*target));
    return complete(options, kv_endpoints_from_file(path, &target->endpoints, &error), &error,
                    target);
}

void kvctl_target_close(struct kvctl_target *target)
{
    kv_endpoints_close(&target->endpoints);
    kv_free(target->config);
    memset(target, 0, sizeof(*target));
}

enum kvctl_exit kvctl_check_output(const struct kvctl_options *options, const char *command,
                                   const char *path)
{
    const struct kv_endpoints_options given = {.list = options->endpoints,
                                               .path = options->cluster};
    struct kv_endpoints found = {0};
    struct kv_endpoints_error error;
    struct file_path directory, admin = {""}, authority = {""};
    if (strcmp(path, "-") == 0) {
        return KVCTL_EXIT_OK;
    }
    if (kv_endpoints_find(&given, &found, &error) == STATUS_OK && found.file != NULL &&
        file_path_parent(&directory, found.file, NULL) == STATUS_OK) {
        (void)file_path_join(&admin, directory.text, KEYS_ADMIN_FILE, NULL);
        (void)file_path_join(&authority, directory.text, KEYS_DIRECTORY "/authority.pem", NULL);
    }
    const struct {
        const char *path, *name;
    } inputs[] = {
        {options->backup_key, "the backup key"},
        {getenv("KV_IDENTITY"), "the identity file"},
        {admin.text, "the admin's identity file"},
        {authority.text, "the cluster's certificate authority"},
        {getenv("KV_CLIENT_KEY"), "the client's key"},
        {found.file, "the cluster file"},
        {found.list != NULL && service_is_client_file(found.list) ? found.list : NULL,
         "the service's client file"},
    };
    enum kvctl_exit code = KVCTL_EXIT_OK;
    for (size_t i = 0; i < sizeof inputs / sizeof inputs[0] && code == KVCTL_EXIT_OK; i++) {
        if (inputs[i].path != NULL && file_is_same(inputs[i].path, path)) {
            code = kvctl_fail(options, KVCTL_EXIT_USAGE,
                              "%s: %s is %s, and would be overwritten; name another file", command,
                              path, inputs[i].name);
        }
    }
    kv_endpoints_close(&found);
    return code;
}

static kv_client_options client_options_of(const struct kvctl_options *options,
                                           const struct kvctl_target *target)
{
    return (kv_client_options){
        .struct_size = sizeof(kv_client_options),
        .timeout_ms = options->timeout_ms, /* the library has the same default */
        .cluster_name = target->endpoints.cluster,
        .cluster_path = target->endpoints.file,
    };
}

struct kv_scout *kvctl_follow_begin(const struct kvctl_options *options)
{
    const struct kv_endpoints_options given = {.list = options->endpoints,
                                               .path = options->cluster};
    struct kv_endpoints_error error;
    if (kv_endpoints_find(&given, &followed.endpoints, &error) == STATUS_OK) {
        const kv_client_options client_options = client_options_of(options, &followed);
        scout = kv_scout_new(followed.endpoints.list, &client_options);
    }
    return scout;
}

void kvctl_follow_end(void)
{
    kv_scout_destroy(&scout);
    kvctl_target_close(&followed);
}

enum kvctl_exit kvctl_connect(const struct kvctl_options *options,
                              const struct kvctl_target *target, kv_client **ret)
{
    kv_client_options client_options = client_options_of(options, target);
    client_options.is_interrupted = kvctl_ends_waits;
    client_timeout_ms = kvctl_timeout_ms(options, KVCTL_TIMEOUT_MS_DEFAULT);
    *ret = NULL;
    const kv_status status = kv_client_open(target->endpoints.list, &client_options, ret);
    if (status == KV_INVALID && !net_transport_named(NULL, &(enum net_transport){0})) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE, "KV_TRANSPORT must be direct or zeromq");
    }
    if (status == KV_INVALID) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "'%s' is not a list of endpoints; give HOST:PORT,HOST:PORT,...",
                          target->endpoints.list);
    }
    if (status == KV_OK && scout != NULL) {
        kv_scout_guide(scout, *ret);
    }
    const enum kvctl_exit code = status == KV_OK
                                     ? kvctl_check_lock(options, *ret)
                                     : kvctl_fail_status(options, NULL, status, "connect");
    if (code != KVCTL_EXIT_OK) {
        kv_client_close(ret);
    }
    return code;
}

enum kvctl_exit kvctl_check_lock(const struct kvctl_options *options, kv_client *client)
{
    struct request_caller caller = kvctl_caller_of(client);
    const kv_status status = kvctl_fence_check(&caller);
    if (status == KV_LOCK_LOST) {
        return kvctl_fail(
            options, KVCTL_EXIT_CONDITION,
            "%s: LOCK_LOST: the lock in $KV_LOCK_TOKEN has ended, so nothing was "
            "written; take the lock again, or unset that variable if this command needs no lock",
            options->arguments[0]);
    }
    return status == KV_OK ? KVCTL_EXIT_OK
                           : kvctl_fail_status(options, client, status, options->arguments[0]);
}

enum kvctl_exit kvctl_connect_any(const struct kvctl_options *options, kv_client **ret)
{
    struct kvctl_target target;
    *ret = NULL;
    enum kvctl_exit code = kvctl_target_find(options, &target);
    if (code == KVCTL_EXIT_OK) {
        code = kvctl_connect(options, &target, ret);
    }
    kvctl_target_close(&target);
    return code;
}

/* What the completion of the one operation of kvctl_execute leaves behind. */
struct completion {
    bool done;
    kv_status status;
    kv_result *result;
};

static void on_done(void *context, kv_status status, kv_result *result)
{
    struct completion *completion = context;
    completion->done = true;
    completion->status = status;
    completion->result = result == NULL ? NULL : kv_result_keep(result);
    if (result != NULL && completion->result == NULL) {
        completion->status = KV_IN_DOUBT; /* no memory: the answer is lost */
    }
}

static kv_status execute_once(struct request_caller *caller, const kv_op *op,
                              kv_result **ret_result)
{
    struct completion completion = {.status = KV_CLOSED};
    kv_status status = caller->client == NULL ? KV_CLOSED
                       : kvctl_interrupted() && op->code != KV_OP_UNLOCK
                           ? KV_INTERRUPTED
                           : kv_submit_read(caller->client, op, false, on_done, &completion);
    if (status == KV_OK) {
        kvctl_set_grace_ms(INTERRUPT_POLL_MS); /* A healthy cluster answers in that time. */
        while (!completion.done) { /* After the grace, the library ends the operation. */
            kv_client_run(caller->client, INTERRUPT_POLL_MS);
        }
        kvctl_set_grace_ms(0);
        status = completion.status;
    }
    *ret_result = completion.result;
    if (status != KV_OK) {
        request_caller_note(caller, caller->client);
    }
    return status;
}

static bool pause_once(struct request_caller *caller, uint64_t ms)
{
    kvctl_pause(ms);
    return caller->client != NULL && !kvctl_interrupted();
}

struct request_caller kvctl_caller_of(kv_client *client)
{
    return (struct request_caller){.front = REQUEST_KVCTL,
                                   .timeout_ms = client_timeout_ms,
                                   .execute = execute_once,
                                   .pause = pause_once,
                                   .client = client};
}

kv_status kvctl_execute(kv_client *client, const kv_op *op, kv_result **ret_result)
{
    struct request_caller caller = kvctl_caller_of(client);
    kv_result *result = NULL;
    kv_status status = request_fence_execute(kvctl_fence(), &caller, op, &result);
    /* A client that has not heard yet how many partitions there are cannot say what is wrong. Now it
     * has, and a partition that does not exist is not valid. Nothing was executed. */
    if (status == KV_REFUSED && op->partition != 0) {
        kv_result_free(result);
        status = execute_once(&caller, op, &result);
    }
    if (ret_result != NULL) {
        *ret_result = result;
    } else {
        kv_result_free(result);
    }
    last_reason = caller.reason;
    return status;
}

void kvctl_keep_reason(const struct request_caller *caller)
{
    last_reason = caller->reason;
}

void kvctl_find_holder(kv_client *client, const kv_op *op, kv_status status)
{
    struct request_caller caller = kvctl_caller_of(client);
    request_caller_note(&caller, client);
    if (request_may_be_locked(op, status, caller.reason.error)) {
        (void)request_find_holder(&caller, op);
    }
    last_reason = caller.reason;
}

const char *kvctl_locked_text(kv_status status)
{
    static char text[2 * REQUEST_LOCK_BYTES];
    if ((status == KV_LOCK_LOST || status == KV_LOCKED) && last_reason.is_whole) {
        return last_reason.error;
    }
    if (last_reason.held[0] == '\0' ||
        (status != KV_LOCKED && status != KV_IN_DOUBT && status != KV_UNAVAILABLE)) {
        return "";
    }
    snprintf(text, sizeof text, "%s; %s", last_reason.held,
             request_outcome_text(status == KV_IN_DOUBT));
    return text;
}

const char *kvctl_waiter_text(kv_status status)
{
    return status == KV_UNAVAILABLE || status == KV_IN_DOUBT ? last_reason.reserved : "";
}

enum kvctl_exit kvctl_fail_status(const struct kvctl_options *options, const kv_client *client,
                                  kv_status status, const char *what)
{
    if (status == KV_IN_DOUBT && kvctl_interrupted()) {
        return kvctl_fail(options, KVCTL_EXIT_INTERRUPTED,
                          "%s: IN_DOUBT: interrupted; it may have been executed, or may still be",
                          what);
    }
    if (status == KV_CLOSED && kvctl_interrupted()) {
        return kvctl_fail(options, KVCTL_EXIT_INTERRUPTED, "%s: CLOSED: interrupted; not executed",
                          what);
    }
    const char *locked = kvctl_locked_text(status);
    const char *specific = locked[0] != '\0' || client == NULL ? locked : kv_client_error(client);
    const char *hint = format_hint_after(status, specific);
    const bool has_hint = hint[0] != '\0';
    /* Only what changes something is in doubt; an answer that cannot be understood says nothing of that. */
    return kvctl_fail(options, format_exit_of(status, status == KV_IN_DOUBT), "%s: %s: %s%s%s%s",
                      what, kv_status_name(status),
                      specific[0] == '\0' ? kv_status_text(status) : specific,
                      kvctl_waiter_text(status), has_hint ? "; " : "", hint);
}

void kvctl_pause(uint64_t ms)
{
    const uint64_t end_us = kv_now_us() + ms * 1000;
    while (!kvctl_interrupted()) {
        const uint64_t now_us = kv_now_us();
        if (now_us >= end_us) {
            return;
        }
        const uint64_t left_ms = (end_us - now_us + 999) / 1000;
        poll(NULL, 0, (int)(left_ms > INTERRUPT_POLL_MS ? INTERRUPT_POLL_MS : left_ms));
    }
}
