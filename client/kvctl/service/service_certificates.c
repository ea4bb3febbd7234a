/* SPDX-License-Identifier: Apache-2.0 */
/* service_certificates: the TLS certificates of the operator and the replicas [DP7; bft.md, rule
 * 24].
 *
 * NAME.service/keys keeps a copy of each one that a host has received, so that its expiry is known
 * even when the service can no longer be reached. */
#include <sys/stat.h>
#include <time.h>

#include "client/kvctl/service/service.h"
#include "multicast/net/keys.h"

#define DAY_S 86400

/* A certificate lasts CERTIFICATE_DAYS. It is reissued with REISSUE_DAYS left, and `status` warns
 * with WARN_DAYS left. */
#define CERTIFICATE_DAYS 730
#define REISSUE_DAYS     180
#define WARN_DAYS        60

static_assert(BFT_URI_BYTES <= KEYS_URI_BYTES, "a replica's URI fits a certificate");

static struct file_path authority_of(const struct service *service)
{
    return service_path(service, KEYS_DIRECTORY "/authority.pem");
}

static struct file_path copy_of(const struct service *service, uint32_t node)
{
    return service_path(service, KEYS_DIRECTORY "/node-%u.pem", node);
}

static bool issue(struct service *service, const char *path, const struct keys_who *who)
{
    struct keys_error error;
    if (keys_make(path, authority_of(service).text, who, &error) != STATUS_OK) {
        return service_fail(service, KVCTL_EXIT_FAILURE, "cannot issue a certificate: %s",
                            error.text);
    }
    return true;
}

static struct keys_who who_of(uint32_t node, const struct bft_replica *replica)
{
    char name[KEYS_NAME_BYTES];
    snprintf(name, sizeof name, "%u", node);
    struct keys_who who = keys_who_new(KEYS_NODE, name, CERTIFICATE_DAYS);
    if (replica != NULL) {
        bft_uri_format(replica->epoch, &replica->key, who.uri);
    }
    return who;
}

static bool issue_admin(struct service *service)
{
    const struct keys_who who = keys_who_new(KEYS_USER, "admin", CERTIFICATE_DAYS);
    return issue(service, service_path(service, KEYS_ADMIN_FILE).text, &who);
}

bool service_make_authority(struct service *service)
{
    struct keys_error error;
    if (!service->secure) {
        return true;
    }
    struct file_error failure;
    if (file_create_directory(service_path(service, KEYS_DIRECTORY).text, S_IRWXU, &failure) !=
        STATUS_OK) {
        return service_fail(service, KVCTL_EXIT_FAILURE, "%s", failure.text);
    }
    const enum status status =
        keys_make_authority(authority_of(service).text, service->name, &error);
    if (status != STATUS_OK && status != STATUS_EXISTS) {
        return service_fail(service, KVCTL_EXIT_FAILURE, "%s", error.text);
    }
    return issue_admin(service);
}

bool service_certify(struct service *service, struct kv_buffer *script, uint32_t node,
                     const struct bft_replica *replica)
{
    const struct keys_who who = who_of(node, replica);
    const struct file_path path = copy_of(service, node);
    if (service->secure && !issue(service, path.text, &who)) {
        kv_buffer_close(script);
        return false;
    }
    return !service->secure || service_put_file(service, script, "data/key.pem", path.text);
}

/* The result is all zeros if the file is missing, damaged or expired. */
static struct keys_who read_who(const char *path)
{
    struct keys *keys = NULL;
    struct keys_error error;
    const struct keys_who who =
        keys_load(path, &keys, &error) == STATUS_OK ? *keys_who(keys) : (struct keys_who){0};
    keys_drop(&keys);
    return who;
}

static int64_t days_left(const struct keys_who *who)
{
    return who->ends_s == 0 ? 0 : (who->ends_s - time(NULL) + DAY_S - 1) / DAY_S;
}

/* A copy that names another replica is that of a learner which never joined. */
static bool is_due(const char *path, const char *uri)
{
    const struct keys_who who = read_who(path);
    return (days_left(&who) < REISSUE_DAYS && !who.ends_with_authority) ||
           (who.uri[0] != '\0' && strcmp(who.uri, uri) != 0);
}

bool service_refresh_admin(struct service *service)
{
    return !service->secure || !is_due(service_path(service, KEYS_ADMIN_FILE).text, "") ||
           issue_admin(service);
}

/* `before` and `after` are lines of the script. The copy changes only when the host has its
 * file. */
static bool reissue(struct service *service, const struct service_place *place, uint32_t node,
                    const struct keys_who *who, const char *before, const char *after)
{
    const struct file_path next = service_path(service, KEYS_DIRECTORY "/next.pem");
    struct kv_buffer script = {0};
    struct file_error error;
    if (!issue(service, next.text, who)) {
        return false;
    }
    service_say(&script, "%s", before);
    if (!service_put_file(service, &script, "given", next.text)) {
        return false;
    }
    service_say(&script, "hand data/key.pem\n%s", after);
    if (!service_run(service, place, &script, NULL)) {
        return service_fail(service, service->code, "%s; its certificate was not reissued",
                            service->error);
    }
    if (file_rename(NULL, next.text, copy_of(service, node).text, &error) != STATUS_OK ||
        file_persist_name(copy_of(service, node).text, &error) != STATUS_OK) {
        return service_fail(service, KVCTL_EXIT_FAILURE, "%s", error.text);
    }
    return true;
}

static uint32_t node_of(const struct service *service, uint32_t i)
{
    return service->kind == SERVICE_CRASH ? service->view.replicas[i].id : i + 1;
}

static bool refresh_replica(struct service *service, uint32_t i)
{
    const struct service_replica replica = service->view.replicas[i];
    const bool is_bft = service->kind != SERVICE_CRASH;
    const struct keys_who who =
        who_of(node_of(service, i), is_bft ? &service->list.replicas[i] : NULL);
    char enter[sizeof "running_member 4294967295"];
    if (replica.place == NULL || !is_due(copy_of(service, node_of(service, i)).text, who.uri)) {
        return true;
    }
    snprintf(enter, sizeof enter, "running_member %u", replica.id);
    return reissue(service, replica.place, node_of(service, i), &who, enter, "start");
}

/* A service of kind crash that does not answer cannot name its nodes, so each one that was ever
 * started is tried. */
static bool refresh_node(struct service *service, uint32_t node)
{
    const struct keys_who who = who_of(node, NULL);
    struct kv_buffer name = {0};
    char enter[SERVICE_TEXT_BYTES];
    (void)file_load(NULL, service_path(service, "node-%u", node).text, BFT_NAME_BYTES, &name, NULL);
    kv_buffer_append(&name, "", 1);
    const struct service_place *place = service_place_named(service, (const char *)name.data);
    kv_buffer_close(&name);
    snprintf(enter, sizeof enter, "enter\n[ -d member-%u ] || exit 0\ncd member-%u", node, node);
    return place == NULL || !is_due(copy_of(service, node).text, "") ||
           reissue(service, place, node, &who, enter, "start");
}

bool service_refresh_replicas(struct service *service)
{
    const bool blind = service->kind == SERVICE_CRASH && !service->view.confirmed;
    bool good = true;
    for (uint32_t i = 0; service->secure && i < (blind ? KV_NODES_MAX : service->view.count); i++) {
        const bool refreshed = blind ? refresh_node(service, i + 1) : refresh_replica(service, i);
        good = good && refreshed;
    }
    return good;
}

static bool check(struct service *service, const char *path, const char *whose)
{
    const struct keys_who who = read_who(path);
    const int64_t days = days_left(&who);
    const char *remedy =
        who.ends_with_authority
            ? "its CA expires then, so move the data to a new service with a backup"
            : "'kvctl service deploy' or 'tend' reissues it";
    if (who.ends_s == 0) {
        kvctl_warn(service->options, "the certificate of %s has expired, or %s is unusable; %s",
                   whose, path, remedy);
    } else if (days <= WARN_DAYS) {
        kvctl_warn(service->options, "the certificate of %s expires within %d days; %s", whose,
                   (int)days, remedy);
    }
    if (days <= KEYS_WARN_DAYS) {
        return service_fail(service, KVCTL_EXIT_UNHEALTHY,
                            "the certificate of %s has at most %d days left; %s", whose,
                            KEYS_WARN_DAYS, remedy);
    }
    return true;
}

bool service_check_certificates(struct service *service)
{
    bool good = !service->secure ||
                check(service, service_path(service, KEYS_ADMIN_FILE).text, "the admin");
    for (uint32_t i = 0; service->secure && i < service->view.count; i++) {
        if (!check(service, copy_of(service, node_of(service, i)).text,
                   service->view.replicas[i].name)) {
            good = false;
        }
    }
    return good;
}
