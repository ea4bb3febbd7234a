/* SPDX-License-Identifier: Apache-2.0 */
/* service_commands: dispatches the subcommands of `kvctl service`, and implements the short
 * ones. */
#include "client/kvctl/service/service_commands.h"

#include <unistd.h>

#include "client/kvctl/service/service_backup.h"
#include "multicast/file/file_facts.h"

/* The service is polled up to this many times until all replicas serve. One may lag briefly after
 * the last change, or be choosing a leader. */
#define LOOKS_MAX     10
#define LOOK_PAUSE_MS 200

static bool done(const struct service *service, const char *state)
{
    if (service->options->output == KVCTL_OUTPUT_JSON) {
        kvctl_print_json(stdout, json_pack("{ss ss}", "service", service->name, "state", state));
    } else if (!kvctl_given(service->options, KVCTL_OPTION_QUIET)) {
        printf("%s is %s\n", service->name, state);
    }
    return true;
}

static bool look_settled(struct service *service)
{
    for (uint32_t looks = 1;; looks++) {
        const bool confirmed = service->way->look(service);
        bool waits = service->view.changing;
        for (uint32_t i = 0; i < service->view.count; i++) {
            waits =
                waits || (service->view.replicas[i].answers && !service->view.replicas[i].serves);
        }
        if (!waits || looks == LOOKS_MAX) {
            return confirmed;
        }
        kvctl_pause(LOOK_PAUSE_MS);
    }
}

static bool change(struct service *service, const char *name, bool moves)
{
    uint32_t i = 0;
    if (!look_settled(service)) {
        return false;
    }
    while (i < service->view.count && strcmp(service->view.replicas[i].name, name) != 0) {
        i++;
    }
    if (i == service->view.count || (!moves && service->view.replicas[i].place == NULL)) {
        return service_fail(
            service, KVCTL_EXIT_CONDITION,
            "'%s' is not a place in the file that hosts a replica; see 'kvctl service status'",
            name);
    }
    const struct service_place *place =
        moves ? service_find_spare(service, &service->view.replicas[i])
              : service->view.replicas[i].place;
    return place != NULL && service_change(service, i, place);
}

static bool renew_all(struct service *service)
{
    bool good = look_settled(service);
    const struct service_view before = service->view;
    for (uint32_t i = 0; good && i < before.count; i++) {
        good = change(service, before.replicas[i].name, /* moves */ false);
    }
    return good;
}

/* Run a script at all places. This also works if the deployment never finished, or if the file has
 * changed since. */
static bool everywhere(struct service *service, const char *what)
{
    const struct file_path key = service_path(service, "service.key");
    char reached[SERVICE_TEXT_BYTES] = "", missed[SERVICE_TEXT_BYTES] = "";
    const char *why = service_secret_read(key.text, &service->secret);
    if (why != NULL) {
        return service_fail(service, KVCTL_EXIT_AUTH, "%s: %s", key.text, why);
    }
    if (!service_write(service, "stopped", kv_slice_of_text("\n"))) {
        return false;
    }
    for (uint32_t i = 0; i < service->place_count; i++) {
        char *list = service_do(service, &service->places[i], "%s", what) ? reached : missed;
        const size_t size = strlen(list);
        snprintf(list + size, SERVICE_TEXT_BYTES - size, "%s%s", size > 0 ? ", " : "",
                 service->places[i].name);
    }
    if (missed[0] != '\0') {
        return service_fail(service, service->code,
                            "the replicas have stopped at %s, but perhaps not at %s: %s; run the "
                            "command again when it is reachable, or remove it from the file",
                            reached[0] != '\0' ? reached : "no place", missed, service->error);
    }
    return true;
}

/* A script finds nothing to stop if the file's 'dir' or 'run' has changed, or its place is gone. */
static bool stop(struct service *service)
{
    if (!service_lock(service) || !everywhere(service, "each stop")) {
        return false;
    }
    if (service_written_s(service, "founding") == 0 && service->way->runs(service)) {
        return service_fail(
            service, KVCTL_EXIT_CONDITION,
            "a replica of %s still answers; the file must have its place, with the 'run' and "
            "'dir' that it was deployed with",
            service->name);
    }
    /* An interrupted look finds no replica, even if one runs. */
    return !kvctl_interrupted() || service_fail(service, KVCTL_EXIT_INTERRUPTED, "interrupted");
}

static bool destroy(struct service *service)
{
    if (!kvctl_given(service->options, KVCTL_OPTION_YES)) {
        return service_fail(service, KVCTL_EXIT_USAGE,
                            "this removes all data and keys of %s on all hosts; confirm with --yes",
                            service->name);
    }
    if (!stop(service) || !everywhere(service, "destroy")) {
        return false;
    }
    (void)unlink(service->client_file.text);
    file_remove_tree(service->home.text);
    const char *const removed[] = {service->home.text, service->client_file.text};
    for (size_t i = 0; i < sizeof removed / sizeof removed[0]; i++) {
        if (access(removed[i], F_OK) == 0) {
            return service_fail(service, KVCTL_EXIT_FAILURE,
                                "the replicas are gone, but %s cannot be removed", removed[i]);
        }
    }
    return done(service, "destroyed");
}

static bool keygen(struct service *service, const char *path)
{
    bft_secret secret = bft_secret_new();
    if (access(path, F_OK) != 0 && !service_write_secret(service, path, &secret)) {
        return false;
    }
    const char *why = service_secret_read(path, &secret);
    if (why != NULL) {
        return service_fail(service, KVCTL_EXIT_CONDITION, "%s already exists, and %s", path, why);
    }
    printf(service->options->output == KVCTL_OUTPUT_JSON ? "{\"public\":\"%s\"}\n" : "%s\n",
           seal_text_of(secret.key.bytes).text);
    return true;
}

static bool open_locked(struct service *service)
{
    return service_lock(service) && service_open(service);
}

static bool renew_or_replace(struct service *service, struct kvctl_arguments arguments, bool moves)
{
    if (!open_locked(service) || !service_refresh_admin(service)) {
        return false;
    }
    const bool changed =
        arguments.count == 1 ? renew_all(service) : change(service, arguments.words[1], moves);
    if (!changed || (service->kind != SERVICE_CRASH && !service->way->keep(service))) {
        return false;
    }
    return done(service, "serving");
}

static bool act(struct service *service, enum kvctl_service_act what,
                struct kvctl_arguments arguments)
{
    const char *path = arguments.words[0];
    switch (what) {
    case KVCTL_SERVICE_PLAN:
        return service_read(service, path) && service_plan(service);
    case KVCTL_SERVICE_DEPLOY:
        if (!service_read(service, path) || !service_deploy(service)) {
            return false;
        }
        kvctl_note(service->options, "clients connect with --cluster %s",
                   service->client_file.text);
        return done(service, "serving");
    case KVCTL_SERVICE_STATUS:
        return service_read(service, path) && service_status(service);
    case KVCTL_SERVICE_REPLACE:
    case KVCTL_SERVICE_RENEW:
        return service_read(service, path) &&
               renew_or_replace(service, arguments, what == KVCTL_SERVICE_REPLACE);
    case KVCTL_SERVICE_TEND:
        return service_read(service, path) && service_tend(service);
    case KVCTL_SERVICE_STOP:
        return service_read(service, path) && stop(service) && done(service, "stopped");
    case KVCTL_SERVICE_DESTROY:
        return service_read(service, path) && destroy(service);
    case KVCTL_SERVICE_KEYGEN:
        return keygen(service, path);
    case KVCTL_SERVICE_VERIFY:
        return service_verify(service, path);
    case KVCTL_SERVICE_BACKUP:
        if (file_is_same(path, arguments.words[1])) {
            return service_fail(
                service, KVCTL_EXIT_USAGE,
                "%s is the service's file, and would be overwritten; name another file", path);
        }
        return service_read(service, path) && open_locked(service) &&
               service_backup_write(service, arguments.words[1]);
    case KVCTL_SERVICE_SKIP:
        return service_read(service, path) && open_locked(service) && service_skip(service) &&
               done(service, "serving");
    case KVCTL_SERVICE_RECEIPT:
        return service_sign_receipt(service, arguments.words[0], arguments.words[1]);
    }
    return false;
}

enum kvctl_exit kvctl_run_service(const struct kvctl_command *command,
                                  const struct kvctl_options *options)
{
    const struct kvctl_arguments arguments = kvctl_arguments_of(command, options);
    if (kvctl_given(options, KVCTL_OPTION_RAW) || kvctl_given(options, KVCTL_OPTION_STALE) ||
        kvctl_given(options, KVCTL_OPTION_TOKEN)) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "--receipt cannot be combined with --raw, --stale or --token");
    }
    struct service *service = kv_alloc_zero(1, sizeof *service);
    service->options = options;
    service->lock = -1;
    kvctl_catch_signals();
    const bool good = kvctl_given(options, KVCTL_OPTION_RECEIPT)
                          ? service_get_receipt(service, arguments.words[0])
                          : act(service, (enum kvctl_service_act)command->detail, arguments);
    const enum kvctl_exit code =
        good ? KVCTL_EXIT_OK
             : kvctl_fail(options, service->code, "%s: %s", command->name, service->error);
    service_unlock(service);
    kv_free(service);
    return kvctl_flush(options, code);
}

#define WITH_CHANGE KVCTL_WITH(TIMEOUT), KVCTL_WITH(KVD), KVCTL_WITH(ANYWAY)

/* name, arguments, least and most of them, options, detail, function, summary, text */
static const struct kvctl_command commands[] = {
    {"service plan", "FILE", 1, 1, KVCTL_SET(0), KVCTL_SERVICE_PLAN, kvctl_run_service,
     "show where replicas would run, and which faults the service tolerates",
     "Changes nothing. Other settings: renew, away, security, units, clients, partitions, "
     "procedures, mode, threads, delay; per place (host): zone, dir, monitor. See "
     "docs/operations/services.md.\n"
     "\n"
     "  service: vault\n"
     "  kind: process      # the fault model: crash, process or machine\n"
     "  faults: 1\n"
     "  places:\n"
     "    - {name: berlin, address: 10.0.0.1, run: ssh root@10.0.0.1}\n"
     "    - {name: paris, address: 10.0.0.2, run: ssh root@10.0.0.2}\n"
     "    - {name: rome, address: 10.0.0.3, run: ssh root@10.0.0.3}\n"
     "\n"
     "  kvctl service plan vault.yaml\n"},
    {"service deploy", "FILE", 1, 1, KVCTL_SET(WITH_CHANGE, KVCTL_WITH(FROM), KVCTL_WITH(CLUSTER)),
     KVCTL_SERVICE_DEPLOY, kvctl_run_service, "create a service, or start its missing parts",
     "Safe to repeat after any failure. Beside FILE, it writes NAME.kvs for clients and the "
     "service's keys in NAME.service. Replicas have --timeout (60s) to start. With --from, a new "
     "service is loaded from the backup of a BFT service, which is verified with the old client "
     "file: that of --cluster, or else NAME.kvs.\n"
     "\n"
     "  kvctl service deploy vault.yaml\n"
     "  kvctl --cluster vault.kvs put a 1\n"
     "  kvctl service deploy vault2.yaml --from monday.kvb --cluster vault.kvs\n",
     KVCTL_TEXTS({KVCTL_OPTION_FROM, "FILE", "deploy from this backup"},
                 KVCTL_TIMEOUT_TEXT("60s"))},
    {"service status", "FILE", 1, 1, KVCTL_SET(0), KVCTL_SERVICE_STATUS, kvctl_run_service,
     "show the state of a service's replicas",
     "Exit code 9 if the service currently tolerates fewer faults than configured.\n"
     "\n"
     "  kvctl service status vault.yaml\n",
     .has_table = true},
    {"service replace", "FILE PLACE", 2, 2, KVCTL_SET(WITH_CHANGE), KVCTL_SERVICE_REPLACE,
     kvctl_run_service, "move a replica from its host to a spare",
     "The new replica has --timeout (1h) to catch up.\n"
     "\n"
     "  kvctl service replace vault.yaml rome\n",
     KVCTL_TEXTS(KVCTL_TIMEOUT_TEXT("1h"))},
    {"service renew", "FILE [PLACE]", 1, 2, KVCTL_SET(WITH_CHANGE), KVCTL_SERVICE_RENEW,
     kvctl_run_service, "rebuild a replica with fresh programs, data and keys",
     "Without PLACE, renews all replicas one by one, which also upgrades them.\n"
     "\n"
     "  kvctl service renew vault.yaml\n",
     KVCTL_TEXTS(KVCTL_TIMEOUT_TEXT("depends on the step"))},
    {"service tend", "FILE", 1, 1, KVCTL_SET(WITH_CHANGE, KVCTL_WITH(INTERVAL), KVCTL_WITH(UNIT)),
     KVCTL_SERVICE_TEND, kvctl_run_service,
     "supervise a service: restart, replace and renew its replicas",
     "Checks every 5s, and is safe to stop at any time. Run it on a machine that hosts no "
     "replica.\n"
     "\n"
     "  kvctl service tend vault.yaml --unit >/etc/systemd/system/tend-vault.service\n",
     KVCTL_TEXTS({KVCTL_OPTION_INTERVAL, NULL, "time between checks; default: 5s"},
                 KVCTL_TIMEOUT_TEXT("depends on the step"))},
    {"service backup", "FILE BACKUP", 2, 2, KVCTL_SET(KVCTL_WITH(TIMEOUT)), KVCTL_SERVICE_BACKUP,
     kvctl_run_service, "write a verified backup of a BFT service",
     "The data is checked against the signatures of the replicas, and the file is signed with the "
     "service's key. 'service deploy --from' and 'restore' read it.\n"
     "\n"
     "  kvctl service backup vault.yaml monday.kvb\n",
     KVCTL_TEXTS(KVCTL_TIMEOUT_TEXT("depends on the step"))},
    {"service skip", "FILE", 1, 1, KVCTL_SET(KVCTL_WITH(TIMEOUT), KVCTL_WITH(ANYWAY)),
     KVCTL_SERVICE_SKIP, kvctl_run_service,
     "resume a BFT service that a crashing procedure has stopped",
     "Fix the procedure file first. The calls since the crash fail, and the file's procedures are "
     "put in force. All replicas must have stopped at the same entry; with --anyway a quorum is "
     "enough, which may undo an answered call.\n"
     "\n"
     "  kvctl service skip vault.yaml\n",
     KVCTL_TEXTS(KVCTL_TIMEOUT_TEXT("depends on the step"))},
    {"service stop", "FILE", 1, 1, KVCTL_SET(0), KVCTL_SERVICE_STOP, kvctl_run_service,
     "stop all replicas of a service",
     "The data is kept; 'deploy' starts them again.\n"
     "\n"
     "  kvctl service stop vault.yaml\n"},
    {"service destroy", "FILE", 1, 1, KVCTL_SET(KVCTL_WITH(YES)), KVCTL_SERVICE_DESTROY,
     kvctl_run_service, "remove a service with its data and keys",
     "Does nothing without --yes.\n\n  kvctl service destroy vault.yaml --yes\n"},
    {"service keygen", "FILE", 1, 1, KVCTL_SET(0), KVCTL_SERVICE_KEYGEN, kvctl_run_service,
     "create a signing key for a client of a service",
     "Prints the public key to list under 'clients:'. The client sets $KV_CLIENT_KEY to FILE. "
     "An existing FILE is kept.\n"
     "\n"
     "  kvctl service keygen shop.key\n"},
    {"service receipt", "KEY NAME", 2, 2, KVCTL_SET(KVCTL_WITH_CLIENT, KVCTL_WITH(ENCODING)),
     KVCTL_SERVICE_RECEIPT, kvctl_run_service,
     "read a key, and get a receipt with one Ed25519 signature",
     "Writes NAME.txt, which has the SHA-256 of key and value, and its signature NAME.sig. The "
     "public key is in the .pem file beside the client file, and survives all renewals.\n"
     "\n"
     "  kvctl --cluster vault.kvs service receipt a proof\n"
     "  openssl pkeyutl -verify -pubin -inkey vault.pem -rawin -in proof.txt -sigfile proof.sig\n"},
    {"service verify", "RECEIPT", 1, 1,
     KVCTL_SET(KVCTL_WITH(ENDPOINTS), KVCTL_WITH(CLUSTER), KVCTL_WITH(ENCODING)),
     KVCTL_SERVICE_VERIFY, kvctl_run_service, "verify a receipt from 'get --receipt'",
     "Works offline. Exit code 4 if the receipt cannot be verified with the service's key. It does "
     "not check the threshold receipts of 'service receipt'; openssl does.\n"
     "\n"
     "  kvctl --cluster vault.kvs service verify a.receipt\n"},
};

const struct kvctl_command_group kvctl_service_commands = {"Managed services", commands,
                                                           sizeof commands / sizeof commands[0]};
