/* SPDX-License-Identifier: Apache-2.0 */
/* service: the operator's directory, and waiting. */
#include "client/kvctl/service/service.h"

#include <fcntl.h>
#include <stdarg.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define PAUSE_MS 50

const char *const service_kind_names[] = {"crash", "process", "machine", NULL};

bool service_fail(struct service *service, enum kvctl_exit code, const char *format, ...)
{
    char text[sizeof service->error]; /* the new sentence may quote the old one */
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    memcpy(service->error, text, sizeof text);
    service->code = kvctl_interrupted() ? KVCTL_EXIT_INTERRUPTED : code;
    return false;
}

struct file_path service_path(const struct service *service, const char *format, ...)
{
    struct file_path path = {""};
    char name[SERVICE_TEXT_BYTES];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(name, sizeof name, format, arguments);
    va_end(arguments);
    (void)file_path_join(&path, service->home.text, name, NULL);
    return path;
}

bool service_write(struct service *service, const char *name, kv_slice bytes)
{
    struct file_error error;
    if (file_replace(NULL, service_path(service, "%s", name).text, bytes, &error) != STATUS_OK) {
        return service_fail(service, KVCTL_EXIT_FAILURE, "%s", error.text);
    }
    return true;
}

uint64_t service_written_s(const struct service *service, const char *name)
{
    struct stat about;
    return stat(service_path(service, "%s", name).text, &about) == 0 ? (uint64_t)about.st_mtime : 0;
}

void service_record_backup(struct service *service, uint64_t created_us)
{
    char text[sizeof "18446744073709551615"];
    snprintf(text, sizeof text, "%" PRIu64, created_us);
    if (!service_write(service, "backed-up", kv_slice_of_text(text))) {
        kvctl_warn(service->options, "the time of the backup was not recorded: %s", service->error);
    }
}

uint64_t service_backup_us(const struct service *service)
{
    struct kv_buffer text = {0};
    (void)file_load(NULL, service_path(service, "backed-up").text, SERVICE_TEXT_BYTES, &text, NULL);
    kv_buffer_append(&text, "", 1);
    const uint64_t created_us = strtoull((const char *)text.data, NULL, 10);
    kv_buffer_close(&text);
    return created_us;
}

bool service_lock(struct service *service)
{
    service->lock = open(service->home.text, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (service->lock < 0) {
        return service_fail(service, KVCTL_EXIT_CONDITION,
                            "%s: %m; 'kvctl service deploy' creates it", service->home.text);
    }
    for (const uint64_t until_us = service_deadline(service, KVCTL_TIME_MS_MAX);
         flock(service->lock, LOCK_EX | LOCK_NB) != 0;) {
        if (!service_wait(service, until_us, service->name,
                          "is being changed by another command")) {
            return false;
        }
    }
    return true;
}

void service_unlock(struct service *service)
{
    if (service->lock >= 0) {
        close(service->lock);
    }
    service->lock = -1;
}

kv_slice service_promise(const struct service *service, char ret[SERVICE_TEXT_BYTES])
{
    snprintf(ret, SERVICE_TEXT_BYTES, "kind: %s, faults: %u, security: %s",
             service_kind_names[service->kind], service->faults, service->secure ? "keys" : "none");
    return kv_slice_of_text(ret);
}

bool service_open(struct service *service)
{
    const struct file_path path = service_path(service, "service.key");
    const char *why = service_secret_read(path.text, &service->secret);
    char wanted[SERVICE_TEXT_BYTES];
    struct kv_buffer kept = {0};
    if (service_written_s(service, "founding") != 0 ||
        file_load(NULL, service_path(service, "promise").text, sizeof wanted, &kept, NULL) !=
            STATUS_OK) {
        return service_fail(service, KVCTL_EXIT_CONDITION,
                            "%s is not deployed, according to %s; run 'kvctl service deploy'",
                            service->name, service->home.text);
    }
    bool good = true;
    if (!kv_slice_equal(kv_buffer_slice(&kept), service_promise(service, wanted))) {
        good = service_fail(service, KVCTL_EXIT_CONDITION,
                            "%s was deployed with '%.*s', which cannot be changed; restore those "
                            "settings, or use another service name",
                            service->name, (int)kept.size, kept.data);
    } else if (why != NULL) {
        good = service_fail(service, KVCTL_EXIT_AUTH, "%s: %s", path.text, why);
    }
    kv_buffer_close(&kept);
    return good;
}

bool service_write_secret(struct service *service, const char *path, const bft_secret *secret)
{
    char text[SERVICE_TEXT_BYTES];
    struct file_error error;
    snprintf(text, sizeof text, "secret: %s\npublic: %s\n", seal_text_of(secret->seed).text,
             seal_text_of(secret->key.bytes).text);
    if (file_replace(NULL, path, kv_slice_of_text(text), &error) != STATUS_OK) {
        return service_fail(service, KVCTL_EXIT_FAILURE, "%s", error.text);
    }
    return true;
}

uint64_t service_deadline(const struct service *service, uint64_t otherwise_ms)
{
    return kv_now_us() + 1000 * kvctl_timeout_ms(service->options, otherwise_ms);
}

bool service_wait(struct service *service, uint64_t until_us, const char *name, const char *what)
{
    kvctl_pause(PAUSE_MS);
    if (kvctl_interrupted() || kv_now_us() >= until_us) {
        return service_fail(service, KVCTL_EXIT_UNAVAILABLE,
                            "%s %s; run the same command to continue", name, what);
    }
    return true;
}

struct service_replica service_replica_at(const struct service_place *place, uint32_t port,
                                          uint32_t id)
{
    struct service_replica replica = {.place = place, .id = id, .born_s = (uint64_t)time(NULL)};
    memcpy(replica.name, place->name, sizeof replica.name);
    memcpy(replica.address, place->addresses[port], sizeof replica.address);
    return replica;
}

uint32_t service_serving(const struct service *service)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < service->view.count; i++) {
        if (service->view.replicas[i].serves && !service->view.replicas[i].lies) {
            count++;
        }
    }
    return count;
}

bool service_find_client_file(struct service *service, struct service_client_file *ret,
                              struct file_path *ret_path)
{
    const struct kv_endpoints_options given = {service->options->endpoints,
                                               service->options->cluster};
    struct kv_endpoints endpoints = {0};
    struct kv_endpoints_error error;
    if (kv_endpoints_find(&given, &endpoints, &error) != STATUS_OK) {
        return service_fail(service, KVCTL_EXIT_USAGE, "%s", error.text);
    }
    const bool is_bft = service_is_client_file(endpoints.list) &&
                        service_client_file_read(endpoints.list, ret) == NULL && ret->sealed;
    if (ret_path != NULL) {
        snprintf(ret_path->text, sizeof ret_path->text, "%s", endpoints.list);
    }
    kv_endpoints_close(&endpoints);
    if (!is_bft) {
        return service_fail(service, KVCTL_EXIT_USAGE,
                            "only services of kind process or machine sign their answers; "
                            "give --cluster NAME.kvs");
    }
    return true;
}

bool service_connect(struct service *service, kv_client **ret)
{
    const struct file_path client_file = service_path(service, SERVICE_OWN_CLIENT_FILE);
    const struct file_path admin = service_path(service, "keys/user-admin.pem");
    const kv_client_options options = {
        .struct_size = sizeof options, .identity = admin.text, .is_interrupted = kvctl_ends_waits};
    const kv_status status = kv_client_open(client_file.text, &options, ret);
    if (status != KV_OK) {
        return service_fail(service, KVCTL_EXIT_FAILURE,
                            "%s: %s; 'kvctl service deploy' writes it again", client_file.text,
                            kv_status_text(status));
    }
    (void)kv_client_keep_order(*ret, false); /* A load stands for unrelated callers. */
    return true;
}
