/* SPDX-License-Identifier: Apache-2.0 */
/* service_tell: plan and status, for a person or as JSON. */
#include <time.h>

#include "client/kvctl/service/service.h"
#include "client/survey/health.h"

struct span {
    char text[32];
};

static struct span span_of(uint64_t seconds)
{
    static const struct {
        uint64_t seconds;
        char unit;
    } units[] = {{86400, 'd'}, {3600, 'h'}, {60, 'm'}, {1, 's'}};
    struct span span;
    size_t i = 0;
    while (units[i].seconds > 1 && seconds < 2 * units[i].seconds) {
        i++;
    }
    snprintf(span.text, sizeof span.text, "%" PRIu64 "%c", seconds / units[i].seconds,
             units[i].unit);
    return span;
}

static uint64_t since(uint64_t then_s)
{
    const uint64_t now_s = (uint64_t)time(NULL);
    return now_s > then_s ? now_s - then_s : 0;
}

static void tell_promise(const struct service *service, struct kv_buffer *text)
{
    switch (service->kind) {
    case SERVICE_CRASH:
        service_say(text,
                    service->faults == 0
                        ? "It tolerates no faults: its single replica holds the only copy of the "
                          "data."
                        : "It tolerates the crash of %u of them. It does not tolerate Byzantine "
                          "faults.",
                    service->faults);
        return;
    case SERVICE_PROCESS:
        service_say(text,
                    "It tolerates %u crashed or Byzantine kvd processes.\n"
                    "It does not tolerate a compromised trusted counter: root access to a "
                    "machine, or an old copy of one.\n"
                    "Unless 'run' provides root and systemd, a compromised kvd can read its "
                    "counter's key.",
                    service->faults);
        break;
    case SERVICE_MACHINE:
        service_say(text,
                    "It tolerates 1 crashed or Byzantine machine, including everything on it.\n"
                    "Clients trust its membership list for 30 days after 'deploy' or 'tend' "
                    "last ran.");
        break;
    }
    service_say(text, "Every replica can read all data. Locks and watches are not available.");
    const bool is_new = service_written_s(service, "promise") == 0;
    if (service->serves_anybody) {
        service_say(text, "Anyone who can connect may write, including a Byzantine replica.");
    } else if (service->client_count > 0 || is_new) {
        service_say(text, "Only the clients listed under 'clients:' are served, or without that "
                          "list those with the key that the first 'deploy' makes.");
    } else {
        service_say(
            text,
            "The clients stay as they are. If the service was deployed without a list or a key, "
            "anyone who "
            "can connect may write, including a Byzantine replica; restrict that with 'clients:'.");
    }
}

bool service_plan(struct service *service)
{
    const char *zone = service_crowded_zone(service);
    struct kv_buffer text = {0};
    service_say(&text, "%s starts with %u replica%s:", service->name, service->count,
                service->count == 1 ? "" : "s");
    for (uint32_t i = 0; i < service->place_count; i++) {
        const struct service_place *place = &service->places[i];
        service_say(&text, "  %s%s at %s (and the next port), zone %s, %s%s", place->name,
                    i < service->count ? "" : ", a spare,", place->addresses[0], place->zone,
                    place->run[0] == '\0' ? "run from here" : "by ", place->run);
    }
    tell_promise(service, &text);
    if (zone != NULL) {
        service_say(
            &text, "The loss of one zone (%s) would stop it, so 'deploy' requires --anyway.", zone);
    }
    service_say(&text, service->secure
                           ? "Connections use mutual TLS, so clients need a certificate."
                           : "Connections are neither encrypted nor authenticated.");
    service_say(&text,
                service->place_count > service->count && service->away_ms > 0
                    ? "'tend' moves a replica that is down for %s to a spare."
                    : "A replica whose machine is lost is not replaced automatically.",
                span_of(service->away_ms / 1000).text);
    service_say(&text,
                service->renew_ms > 0 ? "'tend' renews each replica after %s."
                                      : "Replicas are not renewed on a schedule.",
                span_of(service->renew_ms / 1000).text);
    if (service->renew_ms > 0 && service->kind == SERVICE_CRASH) {
        service_say(&text,
                    "Each renewal uses a node id; scheduled renewals stop at id %d, keeping "
                    "the rest for failures.",
                    SERVICE_RENEWED_ID_MAX);
    }
    if (service->options->output == KVCTL_OUTPUT_JSON) {
        kvctl_print_json(stdout, json_pack("{ss ss si si si ss%}", "service", service->name, "kind",
                                           service_kind_names[service->kind], "faults",
                                           service->faults, "members", service->count, "spares",
                                           service->place_count - service->count, "text", text.data,
                                           text.size));
    } else {
        fwrite(text.data, 1, text.size, stdout);
    }
    kv_buffer_close(&text);
    return true;
}

static const char *state_of(const struct service_replica *replica)
{
    if (replica->lies) {
        return "lies";
    }
    if (replica->serves) {
        return "serves";
    }
    return replica->answers ? "waits" : "away";
}

/* The place that leads the term which f+1 serving BFT replicas report, or NULL. */
static const char *leader_of(const struct service *service)
{
    const struct service_view *view = &service->view;
    for (uint32_t i = 0; service->kind != SERVICE_CRASH && i < view->count; i++) {
        const uint64_t term = view->replicas[i].term;
        uint32_t alike = 0;
        for (uint32_t k = 0; k < view->count; k++) {
            alike += view->replicas[k].serves && view->replicas[k].term == term;
        }
        if (alike > service->faults) {
            return view->replicas[bft_leader_of(&service->list, term)].name;
        }
    }
    return NULL;
}

static void print_json(const struct service *service, uint64_t tended_s)
{
    json_t *replicas = json_array();
    for (uint32_t i = 0; i < service->view.count; i++) {
        const struct service_replica *replica = &service->view.replicas[i];
        json_array_append_new(
            replicas, json_pack("{ss ss ss si sI sI sI}", "place", replica->name, "address",
                                replica->address, "state", state_of(replica), "id", replica->id,
                                "term", (json_int_t)replica->term, "lag", (json_int_t)replica->lag,
                                "age_s", (json_int_t)since(replica->born_s)));
    }
    const uint64_t backup_us = service_backup_us(service);
    kvctl_print_json(
        stdout, json_pack("{ss ss si sb so so so ss?}", "service", service->name, "kind",
                          service_kind_names[service->kind], "era", service->view.epoch, "answers",
                          service->view.confirmed, "tended_s_ago",
                          tended_s == 0 ? json_null() : json_integer((json_int_t)since(tended_s)),
                          "members", replicas, "last_backup_us",
                          backup_us == 0 ? json_null() : json_integer((json_int_t)backup_us),
                          "leader", leader_of(service)));
}

static void print_table(const struct service *service, uint64_t tended_s)
{
    static const char *const heads[] = {"PLACE", "ADDRESS", "STATE", "ID", "TERM", "LAG", "AGE"};
    struct kvctl_table table = {.columns = sizeof heads / sizeof *heads};
    printf("%s, kind %s, era %u; ", service->name, service_kind_names[service->kind],
           service->view.epoch);
    printf(tended_s == 0 ? "never tended from here" : "last tended %s ago",
           span_of(since(tended_s)).text);
    if (leader_of(service) != NULL) {
        printf("; the leader is %s", leader_of(service));
    }
    putchar('\n');
    for (uint32_t i = 0; i < table.columns; i++) {
        kvctl_table_add(&table, "%s", heads[i]);
    }
    for (uint32_t i = 0; i < service->view.count; i++) {
        const struct service_replica *replica = &service->view.replicas[i];
        kvctl_table_add(&table, "%s", replica->name);
        kvctl_table_add(&table, "%s", replica->address);
        kvctl_table_add(&table, "%s", state_of(replica));
        kvctl_table_add(&table, "%u", replica->id);
        kvctl_table_add(&table, replica->answers ? "%" PRIu64 : "-", replica->term);
        kvctl_table_add(&table, replica->answers ? "%" PRIu64 : "-", replica->lag);
        kvctl_table_add(&table, "%s", span_of(since(replica->born_s)).text);
    }
    kvctl_table_print(&table, stdout);
    if (service_backup_us(service) != 0) {
        puts(health_backup_text(service_backup_us(service)).text);
    }
}

bool service_status(struct service *service)
{
    if (!service_open(service)) {
        return false;
    }
    const bool confirmed = service->way->look(service);
    const uint64_t tended_s = service_written_s(service, "tended");
    if (service->options->output == KVCTL_OUTPUT_JSON) {
        print_json(service, tended_s);
    } else {
        print_table(service, tended_s);
    }
    fflush(stdout);
    const uint64_t backup_us = service_backup_us(service);
    if (backup_us != 0 && health_backup_is_old(backup_us)) {
        kvctl_warn(service->options, "%s; " HEALTH_BACKUP_ADVICE,
                   health_backup_text(backup_us).text);
    }
    char why[sizeof service->error];
    memcpy(why, service->error, sizeof why);
    const bool certified = service_check_certificates(service);
    if (confirmed && service->kind != SERVICE_CRASH && !service_has_clients(service)) {
        kvctl_warn(service->options,
                   "'clients:' in the file is not in force; run 'kvctl service deploy'");
    }
    if (service_may_upgrade(service)) {
        kvctl_warn(service->options,
                   "the settings are those of an earlier release; run 'kvctl service deploy'");
    }
    for (uint32_t i = 0; i < service->view.count; i++) {
        const struct service_replica *replica = &service->view.replicas[i];
        if (replica->standing.hold > BFT_HOLD_RUNNING) {
            return service_fail(service, KVCTL_EXIT_UNHEALTHY, "%s %s", replica->name,
                                replica->standing.hold == BFT_HOLD_CRASHED
                                    ? SERVICE_STALLED
                                    : "lacks a procedure file; 'kvctl service deploy' copies it");
        }
    }
    for (uint32_t i = 0; confirmed && i < service->view.count; i++) {
        const struct service_replica *replica = &service->view.replicas[i];
        if (replica->lies || !replica->serves) {
            return service_fail(
                service, KVCTL_EXIT_UNHEALTHY,
                "%s answers, but tolerates fewer faults than configured: %s %s", service->name,
                replica->name,
                replica->lies
                    ? "is Byzantine; replace or renew it"
                    : "is not serving; 'kvctl service deploy' starts it or reports why it "
                      "cannot, and 'replace' moves it");
        }
    }
    if (confirmed && service->list.ends_s != 0 && since(service->list.ends_s) > 0) {
        return service_fail(service, KVCTL_EXIT_UNHEALTHY,
                            "its membership list has expired; sign it again with 'kvctl service "
                            "deploy'");
    }
    return confirmed ? certified : service_fail(service, KVCTL_EXIT_UNHEALTHY, "%s", why);
}
