/* SPDX-License-Identifier: Apache-2.0 */
/* service_change: brings a service to its plan: the bootstrap, and the replacement of a replica
 * [DP1 to DP4; bft.md, rules 17, 21].
 *
 * While the file `founding` exists, no client knows the service, so an interrupted deployment
 * starts over. */
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/kvctl/local/cluster_file.h"
#include "client/kvctl/service/service_backup.h"
#include "client/lib/kv_backup.h"
#include "multicast/base/address.h"

bool service_await(struct service *service, uint32_t id, uint64_t until_us)
{
    for (;;) {
        const bool confirmed = service->way->look(service);
        const struct service_replica *late = NULL;
        for (uint32_t i = 0; i < service->view.count; i++) {
            const struct service_replica *replica = &service->view.replicas[i];
            if (replica->serves || (id != 0 && id != replica->id)) {
                continue;
            }
            if (late == NULL || !replica->answers) {
                late = replica;
            }
            if (replica->standing.hold == BFT_HOLD_CRASHED) {
                return service_fail(service, KVCTL_EXIT_UNAVAILABLE, "%s %s", replica->name,
                                    SERVICE_STALLED);
            }
            if (replica->place != NULL && !replica->answers &&
                !service_do(service, replica->place, "check %u", replica->id)) {
                return false;
            }
        }
        if (confirmed && late == NULL) {
            return true;
        }
        if (late != NULL && late->standing.hold == BFT_HOLD_LACKING && !service_equip(service)) {
            return false;
        }
        if (!service_wait(
                service, until_us, late != NULL ? late->name : service->name,
                late != NULL && !late->answers
                    ? "is running, but is not reachable at its address; check 'address' and "
                      "the firewalls"
                    : "is not serving yet; check that the hosts can reach each other")) {
            return false;
        }
    }
}

static const struct service_replica *replica_at(const struct service *service,
                                                const struct service_place *place)
{
    for (uint32_t i = 0; i < service->view.count; i++) {
        if (service->view.replicas[i].place == place) {
            return &service->view.replicas[i];
        }
    }
    return NULL;
}

static bool tidy_place(struct service *service, const struct service_place *place)
{
    const struct service_replica *replica = replica_at(service, place);
    struct kv_buffer script = {0};
    service_say(&script, "tidy %u \\", service->view.epoch);
    for (uint32_t i = 0; i < service->view.kept_count; i++) {
        service_say(&script, "%u \\", service->view.kept[i]);
    }
    service_say(&script, "%u", replica != NULL ? replica->id : 0);
    return service_run(service, place, &script, NULL);
}

/* A machine that is gone for good must not hold up its own replacement. */
void service_tidy(struct service *service)
{
    for (uint32_t i = 0; i < service->place_count && !kvctl_interrupted(); i++) {
        if (!tidy_place(service, &service->places[i])) {
            kvctl_note(service->options,
                       "warning: %s; the keys of former replicas there are erased once "
                       "'deploy' or 'tend' reaches it",
                       service->error);
        }
    }
}

static bool write_client_file(struct service *service, const char *path)
{
    struct kv_buffer text = {0};
    struct file_error error;
    service_say(&text, "service: %s\nkind: %s\nsecurity: %s\nendpoints: %s", service->name,
                service_kind_names[service->kind], service->secure ? "keys" : "none",
                service->endpoints);
    if (service->kind != SERVICE_CRASH) {
        service_say(&text, "key: %s", seal_text_of(service->secret.key.bytes).text);
    }
    const enum status status = file_publish(path, kv_buffer_slice(&text), &error);
    kv_buffer_close(&text);
    if (status != STATUS_OK) {
        return service_fail(service, KVCTL_EXIT_FAILURE, "%s", error.text);
    }
    return true;
}

/* For the nodes of kind crash; and for `kvctl keygen`, whatever the kind. */
static bool write_cluster(struct service *service)
{
    struct node_config *config = kv_alloc_zero(1, sizeof *config);
    char error[SERVICE_TEXT_BYTES] = "";
    memcpy(config->name, service->name, sizeof service->name);
    config->security = service->secure ? NODE_SECURITY_KEYS : NODE_SECURITY_NONE;
    config->partitions = service->partitions;
    config->group_count = service->partitions + 1;
    config->node_count = service->count;
    for (uint32_t i = 0; i < service->count; i++) {
        config->nodes[i].node.value = (uint16_t)(i + 1);
        (void)kv_address_with_scheme(kv_slice_of_text(service->places[i].addresses[0]),
                                     config->nodes[i].endpoint, sizeof config->nodes[i].endpoint);
    }
    kvctl_cluster_file_place(config, service->count);
    const bool good =
        kvctl_cluster_file_write(config, /* write_groups */ true,
                                 service_path(service, KVCTL_FILE_NAME).text, error, sizeof error);
    kv_free(config);
    if (!good) {
        return service_fail(service, KVCTL_EXIT_FAILURE, "%s", error);
    }
    return service_make_authority(service);
}

/* [DP1] Write, read and delete a key, before any other client exists. */
static bool try_it(struct service *service)
{
    const kv_bytes key = kv_bytes_of("kvctl service", strlen("kvctl service"));
    const kv_op_code codes[] = {KV_OP_PUT, KV_OP_GET, KV_OP_DELETE};
    kv_client *client = NULL;
    setenv("KV_CLIENT_KEY", service_path(service, "service.key").text, 1);
    bool good = service_connect(service, &client);
    for (size_t i = 0; good && i < sizeof codes / sizeof *codes; i++) {
        const kv_op op = {.code = codes[i],
                          .key = key,
                          .deadline_us = service_deadline(service, SERVICE_START_MS)};
        kv_result *result = NULL;
        const kv_status status = kvctl_execute(client, &op, &result);
        kv_result_free(result);
        if (status != KV_OK) {
            good = service_fail(service, KVCTL_EXIT_UNAVAILABLE, "the test command failed: %s",
                                !kvctl_interrupted() ? kv_client_error(client)
                                                     : kv_status_text(status));
        }
    }
    kv_client_close(&client);
    return good;
}

/* [bft.md, rule 36] A restored service has new keys, and gets its rows by ordinary writes. */
static bool load(struct service *service, const struct service_backup *backup)
{
    kv_client *client = NULL;
    if (!service_connect(service, &client)) {
        return false;
    }
    const char *why = service_backup_load(backup, &client, service->options,
                                          kvctl_timeout_ms(service->options, SERVICE_START_MS));
    if (why != NULL) {
        (void)service_fail(service, KVCTL_EXIT_UNAVAILABLE, "loading the backup has failed: %s",
                           why);
    } else if (service->kind != SERVICE_CRASH) {
        service_record_backup(service, backup->created_us);
    } else {
        (void)kv_backup_record(client, backup->created_us); /* the first backup records one too */
    }
    kv_client_close(&client);
    return why == NULL;
}

static bool prepare_home(struct service *service)
{
    const struct file_path key = service_path(service, "service.key");

    service->secret = bft_secret_new();
    if (!service_write(service, "founding", kv_slice_of_text("\n")) ||
        (access(key.text, F_OK) != 0 &&
         !service_write_secret(service, key.text, &service->secret))) {
        return false;
    }
    const char *why = service_secret_read(key.text, &service->secret);
    if (why != NULL) {
        return service_fail(service, KVCTL_EXIT_AUTH, "%s: %s", key.text, why);
    }
    return true;
}

/* A service that is to hold a backup must never be published without it. */
static bool check_restore(struct service *service, const struct service_backup *backup)
{
    if (backup == NULL) {
        if (service_written_s(service, "restoring") != 0) {
            return service_fail(
                service, KVCTL_EXIT_CONDITION,
                "'deploy --from' was interrupted; run it again, or remove %s to start empty",
                service_path(service, "restoring").text);
        }
        return true;
    }
    if (BFT_SAME(backup->key, service->secret.key)) {
        return service_fail(service, KVCTL_EXIT_CONDITION,
                            "a restored service needs new keys; move %s away", service->home.text);
    }
    return service_write(service, "restoring", kv_slice_of_text("\n"));
}

/* `backup` may be NULL. */
static bool found(struct service *service, const struct service_backup *backup)
{
    if (!prepare_home(service) || !check_restore(service, backup)) {
        return false;
    }
    for (uint32_t i = 0; i < service->count; i++) {
        if (!service_do(service, &service->places[i], "may_found")) {
            return service_fail(service, service->code,
                                "%s; nothing was changed there; fix that, and deploy again",
                                service->error);
        }
    }
    char promise[SERVICE_TEXT_BYTES];
    bool good = service_write(service, "promise", service_promise(service, promise)) &&
                write_cluster(service) &&
                write_client_file(service, service_path(service, SERVICE_OWN_CLIENT_FILE).text);
    for (uint32_t i = 0; good && i < service->place_count; i++) {
        const bool is_spare = i >= service->count; /* which may be unreachable */
        const bool cleared = service_do(service, &service->places[i], "may_found; each retire");
        good = cleared || is_spare;
    }
    for (uint32_t i = 0; good && i < service->count; i++) {
        good = service_install(service, &service->places[i]);
    }
    if (!good || !service->way->found(service) ||
        !service_await(service, 0, service_deadline(service, SERVICE_START_MS)) ||
        !service->way->keep(service) || !try_it(service) ||
        (backup != NULL && !load(service, backup))) {
        return service_fail(service, service->code, "%s; fix that, and deploy again",
                            service->error);
    }
    const struct file_path mark = service_path(service, "founding");
    struct file_error error;
    if (file_unlink(NULL, mark.text, &error) != STATUS_OK ||
        file_sync_name(NULL, mark.text, &error) != STATUS_OK) {
        return service_fail(service, KVCTL_EXIT_FAILURE, "%s", error.text);
    }
    service_tidy(service);
    return true;
}

/* Fail if the file has changed in a way that only a new replica would follow. */
static bool check_places(struct service *service)
{
    for (uint32_t i = 0; i < service->view.count; i++) {
        const struct service_replica *replica = &service->view.replicas[i];
        if (replica->place == NULL) {
            return service_fail(
                service, KVCTL_EXIT_CONDITION,
                "%s hosts a replica but is not in the file; put it back until 'kvctl "
                "service replace' has moved the replica",
                replica->name);
        }
        if (strcmp(replica->address, replica->place->addresses[0]) != 0 &&
            strcmp(replica->address, replica->place->addresses[1]) != 0) {
            return service_fail(
                service, KVCTL_EXIT_CONDITION,
                "%s still serves at %s; 'kvctl service renew' moves it to the address in the file",
                replica->name, replica->address);
        }
    }
    return true;
}

static uint32_t count_answering(const struct service *service)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < service->view.count; i++) {
        count += service->view.replicas[i].answers;
    }
    return count;
}

static bool resume(struct service *service)
{
    if (!service_open(service) || !service_refresh_admin(service) ||
        !write_client_file(service, service_path(service, SERVICE_OWN_CLIENT_FILE).text)) {
        return false;
    }
    if (service->options->kvd != NULL) {
        kvctl_note(service->options,
                   "note: existing replicas keep their kvd until 'kvctl service renew'");
    }
    for (uint32_t i = 0; i < service->place_count; i++) {
        if (!service_do(service, &service->places[i], "each rotate; each start")) {
            kvctl_note(service->options, "warning: %s", service->error);
        }
    }
    if (service->secure) {
        (void)service->way->look(service);
        (void)service_refresh_replicas(service); /* Failures are retried below. */
    }
    if (!service_await(service, 0, service_deadline(service, SERVICE_START_MS))) {
        const enum kvctl_exit code = service->code;
        char first[sizeof service->error];
        memcpy(first, service->error, sizeof first);
        /* A list must not expire because a replica is down. */
        if (service->view.confirmed && !service->way->keep(service)) {
            kvctl_note(service->options, "warning: %s", service->error);
        }
        const bool lacks_quorum = service->kind != SERVICE_CRASH && !kvctl_interrupted() &&
                                  count_answering(service) < service->count - service->faults;
        return service_fail(service, code, "%s%s", first,
                            lacks_quorum ? "; " SERVICE_LAST_RESORT : "");
    }
    if (!check_places(service)) {
        return false;
    }
    service_tidy(service);
    return service->way->keep(service) && service_refresh_replicas(service);
}

static bool is_founded(const struct service *service)
{
    return service_written_s(service, "founding") == 0 &&
           (service_written_s(service, "service.key") != 0 ||
            service_written_s(service, "promise") != 0);
}

/* [bft.md, rule 36] The old service's key is in the client file of --cluster, or else in that
 * beside the file. */
static bool open_backup(struct service *service, const char *path, struct service_backup *ret)
{
    const char *trusted =
        service->options->cluster != NULL ? service->options->cluster : service->client_file.text;
    struct service_client_file client_file;
    const char *why = service_backup_open(path, ret);
    if (why != NULL) {
        return service_fail(service, KVCTL_EXIT_FAILURE, "%s: %s", path, why);
    }
    if (is_founded(service)) {
        return service_fail(
            service, KVCTL_EXIT_CONDITION,
            "%s is already deployed, and --from needs a new service; use another name, or "
            "keep a copy of %s and destroy it first",
            service->name, service->client_file.text);
    }
    why = service_client_file_read(trusted, &client_file);
    if (why != NULL) {
        return service_fail(
            service, KVCTL_EXIT_USAGE,
            "%s: %s; give the old service's client file with --cluster, to verify the backup",
            trusted, why);
    }
    if (!BFT_SAME(client_file.key, ret->key)) {
        return service_fail(service, KVCTL_EXIT_CONDITION, "%s is not signed by the service of %s",
                            path, trusted);
    }
    if (ret->image.module_count > 0 && service->procedures.text[0] == '\0' &&
        !kvctl_given(service->options, KVCTL_OPTION_ANYWAY)) {
        return service_fail(service, KVCTL_EXIT_CONDITION,
                            "the old service had procedures, which a backup does not hold; add "
                            "'procedures:' to the file, or use --anyway");
    }
    return true;
}

static bool deploy(struct service *service, const struct service_backup *backup)
{
    const char *zone = service_crowded_zone(service);
    if (!is_founded(service) && zone != NULL &&
        !kvctl_given(service->options, KVCTL_OPTION_ANYWAY)) {
        return service_fail(
            service, KVCTL_EXIT_CONDITION,
            "the loss of one zone (%s) would stop %s; add places in other zones, or use --anyway",
            zone, service->name);
    }
    struct file_error error;
    if (file_create_directory(service->home.text, S_IRWXU, &error) != STATUS_OK) {
        return service_fail(service, KVCTL_EXIT_FAILURE, "%s", error.text);
    }
    if (!service_lock(service)) {
        return false;
    }
    (void)unlink(service_path(service, "stopped").text);
    if (backup != NULL && is_founded(service)) {
        return service_fail(service, KVCTL_EXIT_CONDITION,
                            "another command has deployed %s meanwhile", service->name);
    }
    const bool serves = is_founded(service) ? resume(service) : found(service, backup);
    return serves && write_client_file(service, service->client_file.text);
}

bool service_deploy(struct service *service)
{
    const char *from = service->options->from;
    struct service_backup backup = {0};
    const bool good = from == NULL
                          ? deploy(service, NULL)
                          : open_backup(service, from, &backup) && deploy(service, &backup);
    service_backup_close(&backup);
    return good;
}

/* [DP2] Return true if the place's zone has room for the replica, or is the zone that the replica
 * is in now. */
static bool fits_zone(const struct service *service, const struct service_replica *replica,
                      const struct service_place *place)
{
    uint32_t others = 0;
    for (uint32_t i = 0; i < service->view.count; i++) {
        const struct service_replica *other = &service->view.replicas[i];
        if (other != replica && other->place != NULL &&
            strcmp(other->place->zone, place->zone) == 0) {
            others++;
        }
    }
    return others == 0 || others < service->faults ||
           (replica->place != NULL && strcmp(replica->place->zone, place->zone) == 0) ||
           kvctl_given(service->options, KVCTL_OPTION_ANYWAY);
}

/* [DP3] A place whose replica was Byzantine is used again only when the operator says so. */
const struct service_place *service_find_spare(struct service *service,
                                               const struct service_replica *replica)
{
    (void)service_fail(service, KVCTL_EXIT_CONDITION,
                       "there is no spare for %s; add a place to the file", replica->name);
    for (const struct service_place *place = service->places;
         place < service->places + service->place_count; place++) {
        const struct file_path mark = service_path(service, "lied-%s", place->name);
        if (replica_at(service, place) != NULL) {
            continue;
        }
        if (access(mark.text, F_OK) == 0) {
            (void)service_fail(
                service, KVCTL_EXIT_CONDITION,
                "the spare %s has shown Byzantine behaviour; reinstall that machine, "
                "then remove %s",
                place->name, mark.text);
        } else if (!fits_zone(service, replica, place)) {
            (void)service_fail(
                service, KVCTL_EXIT_CONDITION,
                "with the spare %s, the loss of one zone (%s) would stop the service; "
                "add another place, or use --anyway",
                place->name, place->zone);
        } else if (service_do(service, place, "reach")) {
            return place;
        }
    }
    return NULL;
}

/* [DP3; bft.md, rule 21] One replica changes at a time, while the others serve. */
static bool may_change(struct service *service, const struct service_replica *replica)
{
    const bool failed = !replica->serves || replica->lies;
    for (uint32_t i = 0; i < service->view.count; i++) {
        const struct service_replica *other = &service->view.replicas[i];
        if (other != replica && (!other->serves || other->lies) &&
            !(failed && service_serving(service) >= service->count - service->faults)) {
            return service_fail(
                service, KVCTL_EXIT_CONDITION,
                "%s is not serving; %s will not be changed until it is, or has been replaced",
                other->name, replica->name);
        }
    }
    return true;
}

/* A replica that is catching up will serve soon, which is no reason to refuse a change. */
static bool await_others(struct service *service, uint32_t slot)
{
    const uint64_t until_us = service_deadline(service, SERVICE_START_MS);
    for (uint32_t i = 0; i < service->view.count; i++) {
        const struct service_replica *other = &service->view.replicas[i];
        while (i != slot && other->recovers) {
            if (!service_wait(service, until_us, other->name, "is still catching up")) {
                return false;
            }
            (void)service->way->look(service);
        }
    }
    return true;
}

bool service_change(struct service *service, uint32_t slot, const struct service_place *place)
{
    const struct service_replica *old = &service->view.replicas[slot];
    if (!await_others(service, slot) || !may_change(service, old)) {
        return false;
    }
    if (old->lies && place != old->place) {
        const struct file_path mark = service_path(service, "lied-%s", old->name);
        if (!service_write(service, basename(mark.text), kv_slice_of_text("\n"))) {
            return false;
        }
    }
    const uint32_t free_port = strcmp(old->address, place->addresses[0]) == 0 ? 1 : 0;
    struct service_replica next = service_replica_at(place, free_port, service->view.epoch + 1);
    service_tidy(service);
    if (!service_install(service, place) ||
        !write_client_file(service, service_path(service, SERVICE_OWN_CLIENT_FILE).text) ||
        !write_client_file(service, service->client_file.text) ||
        !service->way->change(service, slot, &next) ||
        !service_await(service, next.id, service_deadline(service, SERVICE_START_MS))) {
        return false;
    }
    kvctl_note(service->options, "%s: a new replica is serving at %s", next.name, next.address);
    if (service_serving(service) >= service->count - service->faults) {
        service_tidy(service);
    }
    /* Receipts need the new epoch's shares at once. The caller's `keep` reports a failure. */
    if (service->view.policy.serial > 0) {
        (void)service_equip(service);
    }
    return true;
}
