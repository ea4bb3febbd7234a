/* SPDX-License-Identifier: Apache-2.0 */
/* service_place: runs scripts at a place. The only access is its `run` setting: a prefix to
 * `sh -s`, which gets the script on stdin [DP1]. */
#include <dirent.h>
#include <signal.h>
#include <sodium.h>
#include <spawn.h>
#include <stdarg.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "client/kvctl/local/process.h"
#include "client/kvctl/service/service.h"
#include "multicast/base/address.h"
#include "multicast/net/names.h"

/* A script may wait a minute for another one, and its bytes may travel at 1 Mbit/s. */
#define SCRIPT_US          120000000
#define SCRIPT_US_PER_BYTE 8
#define LOOK_MS            2

/* This limit leaves room for a program with sanitizers and symbols. */
#define PROGRAM_BYTES_MAX ((size_t)256 * 1024 * 1024)

static const uint8_t functions[] = {
#embed "place.sh"
};

static void say(struct kv_buffer *script, const char *format, va_list arguments)
{
    char line[2 * FILE_PATH_BYTES];
    vsnprintf(line, sizeof line, format, arguments);
    kv_buffer_append(script, line, strlen(line));
    kv_buffer_append(script, "\n", 1);
}

void service_say(struct kv_buffer *script, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    say(script, format, arguments);
    va_end(arguments);
}

static void quote(struct kv_buffer *script, const char *before, const char *text)
{
    kv_buffer_append(script, before, strlen(before));
    kv_buffer_append(script, "'", 1);
    for (; *text != '\0'; text++) {
        if (*text == '\'') {
            kv_buffer_append(script, "'\\''", strlen("'\\''"));
        } else {
            kv_buffer_append(script, text, 1);
        }
    }
    kv_buffer_append(script, "'", 1);
}

void service_put(struct kv_buffer *script, const char *path, kv_slice bytes)
{
    quote(script, "put ", path);
    service_say(script, " <<'.'");
    format_encode(KVCTL_ENCODING_BASE64, kv_bytes_of(bytes.data, bytes.size), script);
    service_say(script, "\n.");
}

bool service_put_file(struct service *service, struct kv_buffer *script, const char *path,
                      const char *from)
{
    struct kv_buffer bytes = {0};
    struct file_error error;
    const enum status status = file_load(NULL, from, PROGRAM_BYTES_MAX, &bytes, &error);
    service_put(script, path, kv_buffer_slice(&bytes));
    kv_buffer_close(&bytes);
    if (status != STATUS_OK) {
        kv_buffer_close(script);
    }
    if (status != STATUS_OK) {
        return service_fail(service, KVCTL_EXIT_FAILURE, "%s", error.text);
    }
    return true;
}

/* A descriptor with the whole script. The script is in braces, so that none of it runs if it
 * arrives truncated. */
static int input_of(const struct service *service, const struct service_place *place,
                    struct kv_buffer *script)
{
    const bool here = place->run[0] == '\0';
    const struct file_path beside = service_path(service, "places");
    struct kv_buffer all = {0};
    quote(&all, "{\nbase=", here && place->directory[0] == '\0' ? beside.text : place->directory);
    service_say(&all, " service=%s place=%s key=%s units=%s", service->name, place->name,
                seal_text_of(service->secret.key.bytes).text, service->units && !here ? "yes" : "");
    kv_buffer_append(&all, functions, sizeof functions);
    kv_buffer_append(&all, script->data, script->size);
    service_say(&all, "} </dev/null 2>&1");
    int fd = memfd_create("script", MFD_CLOEXEC);
    if (fd >= 0 && pwrite(fd, all.data, all.size, 0) != (ssize_t)all.size) {
        close(fd);
        fd = -1;
    }
    kv_buffer_close(&all);
    kv_buffer_close(script);
    return fd;
}

/* The script's wait status; -1: it could not be started, or was killed after a timeout or an
 * interrupt. */
static int spawn_and_wait(const struct service_place *place, const int fds[3], uint64_t until_us)
{
    char command[2 * SERVICE_TEXT_BYTES];
    posix_spawn_file_actions_t actions;
    int status = -1;
    pid_t pid;
    snprintf(command, sizeof command, "exec %s sh -s", place->run);
    posix_spawn_file_actions_init(&actions);
    for (int i = 0; i <= STDERR_FILENO; i++) {
        posix_spawn_file_actions_adddup2(&actions, fds[i], i);
    }
    /* Replicas outlive this command, and must not keep its caller's pipes open. */
    posix_spawn_file_actions_addclosefrom_np(&actions, STDERR_FILENO + 1);
    const bool started = !kvctl_interrupted() && fds[0] >= 0 && fds[1] >= 0 && fds[2] >= 0 &&
                         posix_spawn(&pid, "/bin/sh", &actions, NULL,
                                     (char *[]){"sh", "-c", command, NULL}, environ) == 0;
    posix_spawn_file_actions_destroy(&actions);
    while (started && waitpid(pid, &status, WNOHANG) == 0) {
        if (kvctl_interrupted() || kv_now_us() > until_us) {
            kill(pid, SIGKILL);
            waitpid(pid, NULL, 0);
            return -1;
        }
        kvctl_pause(LOOK_MS);
    }
    return status;
}

static void last_line(int fd, char ret[SERVICE_TEXT_BYTES])
{
    const off_t end = lseek(fd, 0, SEEK_END), most = SERVICE_TEXT_BYTES - 1;
    ssize_t size = pread(fd, ret, (size_t)most, end > most ? end - most : 0);
    while (size > 0 && (ret[size - 1] == '\n' || ret[size - 1] == '\r')) {
        size--;
    }
    ret[size > 0 ? size : 0] = '\0';
    const char *before = strrchr(ret, '\n');
    if (before != NULL) {
        memmove(ret, before + 1, strlen(before));
    }
}

bool service_run(struct service *service, const struct service_place *place,
                 struct kv_buffer *script, char *ret)
{
    const uint64_t until_us = kv_now_us() + SCRIPT_US + script->size * SCRIPT_US_PER_BYTE;
    const int fds[] = {input_of(service, place, script), memfd_create("said", MFD_CLOEXEC),
                       memfd_create("said by run", MFD_CLOEXEC)};
    const int status = spawn_and_wait(place, fds, until_us);
    char said[SERVICE_TEXT_BYTES];
    last_line(fds[STDOUT_FILENO], said);
    if (ret != NULL) {
        memcpy(ret, said, sizeof said);
    }
    if (said[0] == '\0') {
        last_line(fds[STDERR_FILENO], said);
    }
    for (int i = 0; i <= STDERR_FILENO; i++) {
        close(fds[i]);
    }
    if (status == -1) {
        return service_fail(service, KVCTL_EXIT_UNAVAILABLE, "%s: its 'run' command timed out",
                            place->name);
    }
    if (status != 0) {
        return service_fail(service, KVCTL_EXIT_UNAVAILABLE, "%s: %s", place->name,
                            said[0] != '\0' ? said : "its 'run' command failed without a message");
    }
    return true;
}

bool service_do(struct service *service, const struct service_place *place, const char *format, ...)
{
    struct kv_buffer script = {0};
    va_list arguments;
    va_start(arguments, format);
    say(&script, format, arguments);
    va_end(arguments);
    return service_run(service, place, &script, NULL);
}

typedef bool file_act(struct service *service, struct kv_buffer *script, const char *path,
                      const char *from);

static struct seal_text sum_of(const struct kv_buffer *bytes)
{
    uint8_t sum[crypto_hash_sha256_BYTES];
    crypto_hash_sha256(sum, bytes->data, bytes->size);
    return seal_text_of(sum);
}

static bool compare_file(struct service *service, struct kv_buffer *script, const char *path,
                         const char *from)
{
    struct kv_buffer bytes = {0};
    struct file_error error;
    const enum status status = file_load(NULL, from, PROGRAM_BYTES_MAX, &bytes, &error);
    quote(script, "has ", path);
    service_say(script, " %s", sum_of(&bytes).text);
    kv_buffer_close(&bytes);
    if (status != STATUS_OK) {
        return service_fail(service, KVCTL_EXIT_FAILURE, "%s", error.text);
    }
    return true;
}

static int is_module(const struct dirent *entry)
{
    return entry->d_name[0] != '.' && entry->d_type != DT_DIR;
}

static bool for_procedures(struct service *service, struct kv_buffer *script, file_act *act)
{
    struct dirent **entries = NULL;
    const int count = service->procedures.text[0] == '\0'
                          ? 0
                          : scandir(service->procedures.text, &entries, is_module, alphasort);
    if (count < 0) {
        return service_fail(service, KVCTL_EXIT_USAGE, "procedures: %s: %m",
                            service->procedures.text);
    }
    bool good = true;
    for (int i = 0; i < count; i++) {
        struct file_path from = {""}, to = {""};
        (void)file_path_join(&from, service->procedures.text, entries[i]->d_name, NULL);
        (void)file_path_join(&to, "procedures", entries[i]->d_name, NULL);
        good = good && act(service, script, to.text, from.text);
        free(entries[i]);
    }
    free(entries);
    return good;
}

static bool for_programs(struct service *service, struct kv_buffer *script, file_act *act)
{
    struct kvctl_local local;
    char counter[sizeof local.kvd + sizeof "kvcounter"], error[SERVICE_TEXT_BYTES];
    if (!kvctl_find_kvd(&local, service->options->kvd, error, sizeof error)) {
        return service_fail(service, KVCTL_EXIT_FAILURE, "%s", error);
    }
    snprintf(counter, sizeof counter, "%.*skvcounter", (int)(basename(local.kvd) - local.kvd),
             local.kvd);
    return act(service, script, "kvd", local.kvd) &&
           (service->kind == SERVICE_CRASH ? for_procedures(service, script, act)
                                           : act(service, script, "kvcounter", counter));
}

static bool install(struct service *service, const struct service_place *place,
                    kv_slice comparisons, bool sends)
{
    struct kv_buffer script = {0};
    service_say(&script, "programs %s", service->programs.text);
    if (sends && !for_programs(service, &script, service_put_file)) {
        kv_buffer_close(&script);
        return false;
    }
    kv_buffer_append(&script, comparisons.data, comparisons.size);
    service_say(&script, "try_programs");
    return service_run(service, place, &script, NULL);
}

static struct names_endpoint endpoint_of(const struct service_place *place)
{
    struct names_endpoint endpoint = {.port = 0};
    char text[NAMES_ENDPOINT_BYTES];
    (void)kv_address_with_scheme(kv_slice_of_text(place->addresses[0]), text, sizeof text);
    (void)names_parse(text, &endpoint); /* the file's reader has checked it */
    return endpoint;
}

/* Debian maps a machine's own name to 127.0.1.1. That works only if all replicas are on this
 * one. */
static bool check_name(struct service *service, const struct service_place *place)
{
    const struct names_endpoint own = endpoint_of(place);
    struct names_addresses addresses;
    for (uint32_t i = 0; i < service->place_count && !names_numeric(&own, &addresses); i++) {
        const struct names_endpoint other = endpoint_of(&service->places[i]);
        if (names_to_bind(&other, &addresses) == NULL && !names_is_loopback(&addresses.at[0])) {
            return service_do(service, place, "check_name '%s'", own.host);
        }
    }
    return true;
}

/* [DP4] Installed programs are compared each time, because a compromised replica may have changed
 * them. */
bool service_install(struct service *service, const struct service_place *place)
{
    struct kv_buffer comparisons = {0};
    bool good = check_name(service, place) && for_programs(service, &comparisons, compare_file);
    service->programs = sum_of(&comparisons);
    good = good && (install(service, place, kv_buffer_slice(&comparisons), /* sends */ false) ||
                    install(service, place, kv_buffer_slice(&comparisons), /* sends */ true));
    kv_buffer_close(&comparisons);
    return good;
}
