/* SPDX-License-Identifier: Apache-2.0 */
/* service_settings: what a BFT service gets beside its membership: settings, procedure files,
 * monitor addresses and shares; and the way out of a procedure that crashes [bft.md, rules 22, 31,
 * 34].
 *
 * NAME.service/procedures keeps each procedure file under its hash, for replicas that join
 * later. */
#include <dirent.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "client/kvctl/service/service_probe.h"
#include "multicast/base/clock.h"
#include "partition/calls/calls_imports.h"

/* A replica loads no larger module. */
#define MODULE_BYTES_MAX ((size_t)64 * 1024 * 1024)

/* A replica has this long to notice a file that it was given. */
#define NOTICE_MS 10000

/* The settings that the file asks for. */
struct wanted {
    struct bft_policy policy;
    char names[BFT_MODULES_MAX][NAME_MAX + 1];
};

static struct file_path module_path(const struct service *service, bft_digest digest)
{
    return service_path(service, "procedures/%s.so", seal_text_of(digest.bytes).text);
}

static int is_module(const struct dirent *entry)
{
    const char *ending = strrchr(entry->d_name, '.');
    return entry->d_name[0] != '.' && ending != NULL && strcmp(ending, ".so") == 0;
}

static bool check_imports(struct service *service, const char *name, kv_slice file)
{
    char imports[CALLS_IMPORTS_BYTES];
    char text[CALLS_IMPORTS_REFUSAL_BYTES];
    calls_imports_find(file, imports);
    if (calls_imports_refuse(imports, text)) {
        return service_fail(service, KVCTL_EXIT_CONDITION, "procedures: %s %s", name, text);
    }
    for (const char *names = imports; calls_imports_next_warning(&names, text);) {
        kvctl_warn(service->options, "procedures: %s %s", name, text);
    }
    return true;
}

static bool keep_module(struct service *service, const char *name, bft_digest *ret)
{
    struct kv_buffer bytes = {0};
    struct file_path from;
    struct file_error error;
    enum status status = file_path_join(&from, service->procedures.text, name, &error);
    if (status == STATUS_OK) {
        status = file_load(NULL, from.text, MODULE_BYTES_MAX, &bytes, &error);
    }
    *ret = bft_sodium()->hash(BFT_HASH_OF_MODULE, (kv_slice){0}, kv_buffer_slice(&bytes));
    const struct file_path to = module_path(service, *ret);
    if (status == STATUS_OK && stat(to.text, &(struct stat){0}) != 0) {
        if (!check_imports(service, name, kv_buffer_slice(&bytes))) {
            kv_buffer_close(&bytes);
            return false;
        }
        status = file_create_directory(service_path(service, "procedures").text, S_IRWXU, &error);
        status = status == STATUS_OK ? file_replace(NULL, to.text, kv_buffer_slice(&bytes), &error)
                                     : status;
    }
    kv_buffer_close(&bytes);
    if (status != STATUS_OK) {
        return service_fail(service, KVCTL_EXIT_FAILURE, "%s", error.text);
    }
    return true;
}

static bool read_wanted(struct service *service, struct wanted *ret)
{
    const char *directory = service->procedures.text;
    struct dirent **entries = NULL;
    const int count = directory[0] == '\0' ? 0 : scandir(directory, &entries, is_module, alphasort);
    if (count < 0) {
        return service_fail(service, KVCTL_EXIT_USAGE, "procedures: %s: %m", directory);
    }
    bool good = true;
    if (directory[0] != '\0' && (count == 0 || count > BFT_MODULES_MAX)) {
        good = service_fail(service, KVCTL_EXIT_USAGE,
                            "procedures: %s must hold 1 to %d files named *.so", directory,
                            BFT_MODULES_MAX);
    }
    ret->policy = (struct bft_policy){
        .delay_ms = service->delay_ms, .mode = service->mode, .threads = service->threads};
    for (int i = 0; i < count; i++) {
        if (good) {
            snprintf(ret->names[i], sizeof ret->names[i], "%s", entries[i]->d_name);
            good = keep_module(service, ret->names[i],
                               &ret->policy.modules[ret->policy.module_count++]);
        }
        free(entries[i]);
    }
    free(entries);
    return good;
}

/* A failure frees the script. */
static bool put_module(struct service *service, struct kv_buffer *script, bft_digest digest)
{
    if (!service_put_file(service, script, "given", module_path(service, digest).text)) {
        return false;
    }
    service_say(script, "try_module\nhand data/%s.so", seal_text_of(digest.bytes).text);
    return true;
}

/* A file that any replica cannot load would stop that replica at the first call. So all that serve
 * must load it. The others get it when they report that they lack it. */
static bool send_modules(struct service *service, const struct wanted *wanted)
{
    for (uint32_t k = 0; k < wanted->policy.module_count; k++) {
        for (uint32_t i = 0; i < service->view.count; i++) {
            const struct service_replica *replica = &service->view.replicas[i];
            struct kv_buffer script = {0};
            if (replica->place == NULL || !replica->serves || replica->lies) {
                continue;
            }
            service_say(&script, "running_member %u", replica->id);
            if (!put_module(service, &script, wanted->policy.modules[k]) ||
                !service_run(service, replica->place, &script, NULL)) {
                return service_fail(service, service->code, "%s: %s; the settings were not changed",
                                    wanted->names[k], service->error);
            }
        }
    }
    return true;
}

/* [bft.md, rules 29, 41] This machine's clock may be wrong. Before version 3 it must still start
 * the procedures' clock, which the replicas keep current from then on. */
static uint64_t issued_us_of(const struct bft_policy *current, const struct bft_policy *next)
{
    if (current->issued_us == BFT_BEGINS_VERSION_3 || next->issued_us == BFT_BEGINS_VERSION_3) {
        return BFT_BEGINS_VERSION_3;
    }
    return current->module_count == 0 && next->module_count > 0 ? kv_unix_us() : 0;
}

bool service_order_policy(struct service *service, struct bft_policy policy)
{
    const uint64_t until_us = service_deadline(service, SERVICE_START_MS);
    const struct service_view *view = &service->view;
    struct service_probe probe;
    bool ordered = false;
    policy.serial = view->policy.serial + 1;
    policy.issued_us = issued_us_of(&view->policy, &policy);
    bft_policy_sign(bft_sodium(), &service->secret, &policy);
    if (!service_probe_as_operator(service, &probe)) {
        return false;
    }
    do {
        const bool confirmed = service_probe_confirm(service, &probe); /* so its links are up */
        service_probe_send(&probe, &(struct bft_message){.kind = BFT_POLICY, .policy = policy});
        ordered = confirmed && service_probe_confirm(service, &probe) &&
                  service->way->look(service) && view->agreed &&
                  view->policy.serial >= policy.serial;
    } while (!ordered &&
             service_wait(service, until_us, service->name, "has not confirmed its new settings"));
    service_probe_close(&probe);
    if (ordered && !bft_policy_is_like(&view->policy, &policy)) {
        return service_fail(service, KVCTL_EXIT_CONDITION,
                            "another change of the settings came first; run the command again");
    }
    return ordered;
}

/* The first replica that has not stated at least this version, or NULL. */
static const struct service_replica *find_below(const struct service_view *view, uint32_t version)
{
    for (uint32_t i = 0; i < view->count; i++) {
        if (view->replicas[i].standing.version < version) {
            return &view->replicas[i];
        }
    }
    return NULL;
}

/* Return true if some replica states settings that the operator has signed. */
static bool may_have_settings(const struct service *service)
{
    const struct bft_trust trust = {bft_sodium(), service->secret.key};
    bool may = false;
    for (uint32_t i = 0; i < service->view.count; i++) {
        may = may || bft_policy_is_signed(&trust, &service->view.replicas[i].standing.policy);
    }
    return may;
}

bool service_await_policy(struct service *service)
{
    const uint64_t until_us = service_deadline(service, SERVICE_START_MS);
    const struct service_view *view = &service->view;
    while (!view->confirmed || (!view->agreed && (find_below(view, BFT_VERSION_SETTINGS) == NULL ||
                                                  may_have_settings(service)))) {
        if (!service_wait(service, until_us, service->name,
                          "has too few replicas that state their settings")) {
            return false;
        }
        (void)service->way->look(service);
    }
    return true;
}

/* The first settings need the version of every replica, and one may answer late. */
static bool await_versions(struct service *service)
{
    const uint64_t until_us = service_deadline(service, SERVICE_START_MS);
    const struct service_view *view = &service->view;
    while (service_await_policy(service)) {
        const struct service_replica *unknown = find_below(view, BFT_VERSION_SETTINGS);
        if (view->policy.serial > 0 || unknown == NULL) {
            return true;
        }
        if (!service_wait(service, until_us, unknown->name, "does not report its version")) {
            kvctl_warn(service->options, "TTLs, leases and procedures are still off, because %s",
                       service->error);
            return !kvctl_interrupted();
        }
        (void)service->way->look(service);
    }
    return false;
}

/* The first replica that is neither known to be Byzantine nor has answered, or NULL. */
static const struct service_replica *find_silent(const struct service_view *view)
{
    for (uint32_t i = 0; i < view->count; i++) {
        if (!view->replicas[i].answers && !view->replicas[i].lies) {
            return &view->replicas[i];
        }
    }
    return NULL;
}

/* The first settings make the shares of the receipt key due, and only a replica that answers is
 * given one. All have just stated their version, so one that is silent now is probably busy. */
static bool await_answers(struct service *service)
{
    const uint64_t until_us = service_deadline(service, NOTICE_MS);
    const struct service_view *view = &service->view;
    for (const struct service_replica *silent; (silent = find_silent(view)) != NULL;) {
        if (!service_wait(service, until_us, silent->name, "does not answer")) {
            kvctl_warn(service->options, "a share of the receipt key was not dealt, because %s",
                       service->error);
            return !kvctl_interrupted();
        }
        (void)service->way->look(service);
        if (!service_await_policy(service)) {
            return false;
        }
    }
    return true;
}

bool service_may_upgrade(const struct service *service)
{
    const struct service_view *view = &service->view;
    return view->agreed && view->policy.issued_us != BFT_BEGINS_VERSION_3 &&
           find_below(view, BFT_VERSION) == NULL;
}

bool service_configure(struct service *service)
{
    static const struct bft_policy plain = {.delay_ms = BFT_DELAY_MS_DEFAULT,
                                            .mode = BFT_MODE_AUTO};
    const struct service_view *view = &service->view;
    struct wanted wanted;
    if (!read_wanted(service, &wanted) || !await_versions(service)) {
        return false;
    }
    const struct service_replica *outdated = find_below(view, BFT_VERSION_SETTINGS);
    if (view->policy.serial == 0 && outdated != NULL) {
        if (!bft_policy_is_like(&wanted.policy, &plain)) {
            return service_fail(
                service, KVCTL_EXIT_CONDITION,
                "'procedures', 'mode', 'threads' and 'delay' were not applied, because %s is "
                "down; start it, and deploy again",
                outdated->name);
        }
        return true;
    }
    const bool upgrades = service_may_upgrade(service);
    if (upgrades) {
        wanted.policy.issued_us = BFT_BEGINS_VERSION_3;
    }
    if (view->policy.serial > 0 && !view->suspended && !upgrades &&
        bft_policy_is_like(&wanted.policy, &view->policy)) {
        return true;
    }
    const bool is_first = view->policy.serial == 0;
    if (!send_modules(service, &wanted) || !service_order_policy(service, wanted.policy)) {
        return false;
    }
    return !is_first || await_answers(service);
}

static const char *monitor_of(const struct service_replica *replica)
{
    return replica->place->monitors[strcmp(replica->address, replica->place->addresses[1]) == 0];
}

static void put_monitor(struct kv_buffer *script, const struct service_replica *replica)
{
    service_put(script, "given", kv_slice_of_text(monitor_of(replica)));
    service_say(script, "hand data/monitor");
}

bool service_stock(struct service *service, struct kv_buffer *script,
                   const struct service_replica *replica)
{
    const struct bft_policy *policy = &service->view.policy;
    bool good = true;
    put_monitor(script, replica);
    for (uint32_t i = 0; good && i < policy->module_count; i++) {
        good = put_module(service, script, policy->modules[i]);
    }
    return good;
}

static bool lacks_share(const struct service *service, const struct service_replica *replica)
{
    return service->view.policy.serial > 0 && !replica->standing.dealt;
}

/* Describe what a replica has yet to do, or return NULL. A Byzantine one is given nothing. */
static const char *lack_of(const struct service *service, const struct service_replica *replica)
{
    if (replica->place == NULL || replica->lies || !replica->answers) {
        return NULL;
    }
    if (strcmp(replica->standing.monitor, monitor_of(replica)) != 0) {
        return "does not serve HTTP as 'monitor' says; see its kvd.log";
    }
    if (replica->standing.hold == BFT_HOLD_LACKING) {
        return "cannot load a procedure file; see its kvd.log";
    }
    return lacks_share(service, replica) ? "has not taken its share of the receipt key" : NULL;
}

static bool equip(struct service *service, uint32_t i)
{
    const struct service_replica *replica = &service->view.replicas[i];
    const struct bft_policy *policy = &replica->standing.policy;
    const struct bft_trust trust = {bft_sodium(), service->secret.key};
    struct kv_buffer script = {0};
    service_say(&script, "running_member %u", replica->id);
    put_monitor(&script, replica);
    /* Send the files that the replica's own settings name, because it may lag, or the whole service
     * may have stopped. */
    const bool lacks =
        replica->standing.hold == BFT_HOLD_LACKING && bft_policy_is_signed(&trust, policy);
    for (uint32_t k = 0; lacks && k < policy->module_count; k++) {
        if (!put_module(service, &script, policy->modules[k])) {
            return false;
        }
    }
    if (lacks_share(service, replica)) {
        service_deal(service, &script, i);
    }
    return service_run(service, replica->place, &script, NULL);
}

bool service_equip(struct service *service)
{
    const struct service_view *view = &service->view;
    bool good = view->policy.serial == 0 || service_publish_receipt_key(service);
    uint32_t given = 0;
    for (uint32_t i = 0; i < view->count; i++) {
        if (lack_of(service, &view->replicas[i]) != NULL) {
            if (equip(service, i)) {
                given |= 1U << i;
            } else {
                good = false;
            }
        }
    }
    for (const uint64_t until_us = service_deadline(service, NOTICE_MS); given != 0;) {
        const struct service_replica *replica = &view->replicas[__builtin_ctz(given)];
        const char *lack = lack_of(service, replica);
        if (lack == NULL) {
            given &= given - 1;
        } else if (service_wait(service, until_us, replica->name, lack)) {
            (void)service->way->look(service);
        } else {
            return false;
        }
    }
    return good;
}

/* The entry at which most replicas have stopped, and how many they are. */
static uint32_t find_stalled(const struct service_view *view, uint64_t *ret_index)
{
    uint32_t most = 0;
    for (uint32_t i = 0; i < view->count; i++) {
        uint32_t alike = 0;
        for (uint32_t k = 0; k < view->count; k++) {
            const struct bft_standing *other = &view->replicas[k].standing;
            if (other->hold == BFT_HOLD_CRASHED &&
                other->executed == view->replicas[i].standing.executed) {
                alike++;
            }
        }
        if (alike > most) {
            *ret_index = view->replicas[i].standing.executed + 1;
            most = alike;
        }
    }
    return most;
}

/* [bft.md, rule 34] If f+1 replicas have not stopped, a client may have an answer from those
 * calls. */
static bool may_skip(struct service *service, uint32_t stalled, const char *name)
{
    const bool anyway = kvctl_given(service->options, KVCTL_OPTION_ANYWAY);
    if (stalled == 0) {
        return service_fail(
            service, KVCTL_EXIT_CONDITION,
            "no replica has stopped at a crashing procedure; a replica does so after its "
            "second crash, and 'deploy' starts it again");
    }
    if (service_written_s(service, name) != 0) {
        return true; /* an earlier command has decided it, and was interrupted */
    }
    if (stalled < service->count - (anyway ? service->faults : 0)) {
        return service_fail(
            service, KVCTL_EXIT_CONDITION,
            "only %u of %u replicas have stopped at that entry; start the others with "
            "'deploy', or renew those that have stopped; --anyway needs %u, and may undo "
            "a call that was answered",
            stalled, service->count, service->count - service->faults);
    }
    return service_write(service, name, kv_slice_of_text("\n"));
}

bool service_skip(struct service *service)
{
    char name[sizeof "skip-18446744073709551615"];
    uint64_t index = 0;
    if (service->kind == SERVICE_CRASH) {
        return service_fail(service, KVCTL_EXIT_USAGE,
                            "with kind crash, use 'kvctl procedures skip'");
    }
    (void)service->way->look(service);
    const uint32_t stalled = find_stalled(&service->view, &index);
    snprintf(name, sizeof name, "skip-%" PRIu64, index);
    if (!may_skip(service, stalled, name)) {
        return false;
    }
    for (uint32_t i = 0; i < service->view.count; i++) {
        const struct service_replica *replica = &service->view.replicas[i];
        if (replica->place != NULL &&
            !service_do(service, replica->place, "running_member %u\n: >given\nhand data/%s\nstart",
                        replica->id, name)) {
            kvctl_note(service->options,
                       "warning: %s; run the command again when it is back, or renew it",
                       service->error);
        }
    }
    const uint64_t until_us = service_deadline(service, SERVICE_START_MS);
    while (!service->way->look(service) || !service->view.agreed) {
        if (!service_wait(service, until_us, service->name, "does not answer yet")) {
            return false;
        }
    }
    return service_configure(service);
}
