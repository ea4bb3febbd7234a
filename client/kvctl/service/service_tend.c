/* SPDX-License-Identifier: Apache-2.0 */
/* service_tend: supervises a service, and repairs one thing at a time [DP3 to DP5]. It keeps only
 * timers and retry counts in memory, so it may be restarted at any time. */
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "client/kvctl/service/service.h"

#define INTERVAL_MS 5000

/* Places are tidied so often even if nothing has changed: one may have come back, and old
 * directories expire. */
#define TIDY_US UINT64_C(3600000000)

/* Rounds to wait after a change that failed, because each attempt visits all places. */
#define REST_ROUNDS 12

struct memory {
    struct {
        uint32_t id;
        uint64_t served_us;
        uint32_t tries; /* to replace it */
    } replicas[BFT_REPLICAS_MAX];
    uint64_t backup_us; /* that the replicas of `backup_epoch` have been given */
    uint32_t backup_epoch;
    uint32_t tidied; /* in this epoch */
    uint64_t tidy_us, rotate_us;
    uint32_t rest;
    char said[SERVICE_TEXT_BYTES];
};

/* Logs are rotated on all hosts now and then, whatever the state of the service. */
static void start_missing(struct service *service, bool rotates)
{
    for (const struct service_place *place = service->places;
         place < service->places + service->place_count; place++) {
        bool missing = !service->view.confirmed;
        for (uint32_t i = 0; i < service->view.count; i++) {
            missing = missing || (service->view.replicas[i].place == place &&
                                  !service->view.replicas[i].answers);
        }
        if (missing || rotates) {
            (void)service_do(service, place, missing ? "each rotate; each start" : "each rotate");
        }
    }
}

/* Move a replica to a spare. Without one, renew it in place, which repairs a lost disk or a
 * compromised program. */
static bool replace(struct service *service, uint32_t i, const char *why)
{
    const struct service_replica *replica = &service->view.replicas[i];
    const struct service_place *spare = service_find_spare(service, replica);
    kvctl_note(service->options, "%s %s: %s it", replica->name, why,
               spare != NULL ? "replacing" : "there is no spare; renewing");
    return (spare != NULL || replica->place != NULL) &&
           service_change(service, i, spare != NULL ? spare : replica->place);
}

/* [DP3] Byzantine replicas come first, then those that are down, then the oldest. After a failed
 * replacement the others get their turn. */
static bool mend(struct service *service, struct memory *memory)
{
    const struct service_view *view = &service->view;
    uint32_t oldest = 0, failed = BFT_NOBODY, least = UINT32_MAX;
    for (uint32_t i = 0; i < view->count; i++) {
        const bool lies = view->replicas[i].lies;
        const bool away = !view->replicas[i].serves && service->away_ms > 0 &&
                          kv_now_us() - memory->replicas[i].served_us >= service->away_ms * 1000;
        const uint32_t rank = 2 * memory->replicas[i].tries + !lies;
        if ((lies || away) && rank < least) {
            failed = i;
            least = rank;
        }
        if (view->replicas[i].id < view->replicas[oldest].id) {
            oldest = i;
        }
    }
    if (failed != BFT_NOBODY) {
        memory->replicas[failed].tries++;
        return replace(service, failed,
                       view->replicas[failed].lies ? "has signed a false statement"
                                                   : "has been down for too long");
    }
    const struct service_replica *replica = &view->replicas[oldest];
    if (service->renew_ms == 0 ||
        replica->born_s + service->renew_ms / 1000 > (uint64_t)time(NULL) ||
        service_serving(service) < view->count || view->changing || replica->place == NULL) {
        return true;
    }
    if (service->kind == SERVICE_CRASH && view->epoch >= SERVICE_RENEWED_ID_MAX) {
        return service_fail(service, KVCTL_EXIT_LIMIT,
                            "scheduled renewals have stopped: the remaining node ids are kept for "
                            "failures");
    }
    return service_change(service, oldest, replica->place);
}

/* The replicas serve the time of the last backup as a metric. The alert takes the latest of them,
 * so one that misses a time needs no second attempt. */
static void hand_backup_time(struct service *service, struct memory *memory)
{
    const uint64_t backup_us = service_backup_us(service);
    if (backup_us == 0 ||
        (backup_us == memory->backup_us && service->view.epoch == memory->backup_epoch)) {
        return;
    }
    for (uint32_t i = 0; i < service->view.count; i++) {
        const struct service_replica *replica = &service->view.replicas[i];
        if (replica->place != NULL && replica->serves && !replica->lies &&
            service_do(service, replica->place,
                       "running_member %u\necho %" PRIu64 " >given\nhand data/backed-up",
                       replica->id, backup_us)) {
            memory->backup_us = backup_us;
            memory->backup_epoch = service->view.epoch;
        }
    }
}

static bool tend_once(struct service *service, struct memory *memory)
{
    const struct service_view *view = &service->view;
    if (service_written_s(service, "stopped") != 0) {
        memset(memory->replicas, 0, sizeof memory->replicas);
        return service_fail(service, KVCTL_EXIT_CONDITION,
                            "%s was stopped; 'kvctl service deploy' starts it", service->name);
    }
    const bool admitted = service_refresh_admin(service);
    const bool confirmed = admitted && service->way->look(service);
    for (uint32_t i = 0; i < view->count; i++) {
        const bool same = view->replicas[i].id == memory->replicas[i].id;
        if (!confirmed || view->replicas[i].serves || !same) {
            memory->replicas[i].id = view->replicas[i].id;
            memory->replicas[i].served_us = kv_now_us();
            if (!view->replicas[i].lies || !same) {
                memory->replicas[i].tries = 0;
            }
        }
    }
    const bool rotates = kv_now_us() >= memory->rotate_us;
    if (rotates) {
        memory->rotate_us = kv_now_us() + TIDY_US;
    }
    start_missing(service, rotates);
    /* An expired service gives no answer, so this comes first. */
    const bool certified = admitted && service_refresh_replicas(service);
    if (!service_write(service, "tended", kv_slice_of_text("\n")) || !confirmed ||
        !view->confirmed) {
        if (view->count > 0 && service->kind != SERVICE_CRASH) {
            (void)service_equip(service); /* all replicas may lack a procedure file */
        }
        return false;
    }
    if (service_serving(service) == view->count && !view->changing &&
        (memory->tidied != view->epoch || kv_now_us() > memory->tidy_us)) {
        service_tidy(service);
        memory->tidied = view->epoch;
        memory->tidy_us = kv_now_us() + TIDY_US;
    }
    if (memory->rest > 0) {
        memory->rest--;
        return certified;
    }
    const bool mended = mend(service, memory);
    memory->rest = mended ? 0 : REST_ROUNDS;
    /* A node that has failed to join is kept for the next try: ids are few. */
    if ((!mended && service->kind == SERVICE_CRASH) || !view->confirmed) {
        return false;
    }
    if (mended && certified) { /* a failure here would replace their message */
        hand_backup_time(service, memory);
    }
    const bool kept = service->way->keep(service);
    return kept && mended && certified;
}

static void print_word(const char *word)
{
    putchar('"');
    for (const unsigned char *at = (const unsigned char *)word; *at != '\0'; at++) {
        if (*at == '%' || *at == '$') {
            printf("%c%c", *at, *at);
        } else if (*at < ' ' || *at == '"' || *at == '\\') {
            printf("\\x%02x", *at);
        } else {
            putchar(*at);
        }
    }
    putchar('"');
}

static void print_options(const struct kvctl_options *options)
{
    char kvd[PATH_MAX];
    if (options->kvd != NULL) {
        fputs(" --kvd ", stdout);
        print_word(realpath(options->kvd, kvd) != NULL ? kvd : options->kvd);
    }
    if (options->interval_ms != 0) {
        printf(" --interval %" PRIu64 "ms", options->interval_ms);
    }
    if (options->timeout_ms != 0) {
        printf(" --timeout %" PRIu64 "ms", options->timeout_ms);
    }
    fputs(kvctl_given(options, KVCTL_OPTION_ANYWAY) ? " --anyway" : "", stdout);
}

static bool print_unit(struct service *service)
{
    char self[PATH_MAX];
    if (realpath("/proc/self/exe", self) == NULL) {
        return service_fail(service, KVCTL_EXIT_FAILURE, "/proc/self/exe: %m");
    }
    printf("[Unit]\n"
           "Description=Supervisor of the service %s\n"
           "Wants=network-online.target\n"
           "After=network-online.target\n"
           "\n"
           "[Service]\n"
           "User=%u\n"
           "ExecStart=",
           service->name, getuid());
    print_word(self);
    fputs(" service tend ", stdout);
    print_word(service->file.text);
    print_options(service->options);
    puts("\n"
         "LimitNOFILE=65536\n"
         "Restart=always\n"
         "RestartSec=5\n"
         "# Replicas that it starts on this machine outlive it.\n"
         "KillMode=process\n"
         "\n"
         "[Install]\n"
         "WantedBy=multi-user.target");
    return true;
}

bool service_tend(struct service *service)
{
    const struct kvctl_options *options = service->options;
    const struct file_path file = service->file;
    struct memory memory = {0};
    if (kvctl_given(options, KVCTL_OPTION_UNIT)) {
        return print_unit(service);
    }
    if (!service_open(service)) {
        return false;
    }
    while (!kvctl_interrupted()) {
        const bool well = service_read(service, file.text) && service_lock(service) &&
                          service_open(service) && tend_once(service, &memory);
        service_unlock(service);
        if (!well && !kvctl_interrupted() && strcmp(memory.said, service->error) != 0) {
            (void)kvctl_fail(options, service->code, "service tend: %s", service->error);
        }
        snprintf(memory.said, sizeof memory.said, "%s", well ? "" : service->error);
        kvctl_pause(options->interval_ms != 0 ? options->interval_ms : INTERVAL_MS);
    }
    return true;
}
