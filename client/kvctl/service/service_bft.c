/* SPDX-License-Identifier: Apache-2.0 */
/* service_bft: the operator's side of the Byzantine kinds [bft.md, rules 17, 21, AT3]. It trusts a
 * membership list once an answer is confirmed under it, and takes a replica for Byzantine when f+1
 * others accuse it. */
#include <sodium.h>
#include <time.h>
#include <unistd.h>

#include "client/kvctl/service/service_probe.h"

/* These are the timeout for an answer, including a change of leader; the timeout for reports; and
 * the first pause before asking again. */
#define ANSWER_US  5000000
#define REPORTS_US 2000000
#define GLANCE_US  20000

/* Entries that a replica may be behind and still serve: some seconds of a busy service. */
#define LAG_MAX           1024

#define CLIENTS_MARK_FILE "clients-named"

#define DAY_S             86400
#define LIST_DAYS         30

static void sign(const struct service *service, struct bft_list *list)
{
    list->ends_s = service->kind == SERVICE_MACHINE ? (uint64_t)time(NULL) + LIST_DAYS * DAY_S : 0;
    bft_list_sign(bft_sodium(), &service->secret, list);
}

static bool save_list(struct service *service)
{
    struct kv_buffer bytes = {0};
    bft_code_list(CODER_TO(&bytes), &service->list);
    const bool saved = service_write(service, "list", kv_buffer_slice(&bytes));
    kv_buffer_close(&bytes);
    return saved;
}

/* [AT3] Load the newest membership list that this machine has seen. There is none if its file is
 * lost. */
static void load_list(struct service *service, struct bft_verifier *verifier)
{
    struct kv_buffer bytes = {0};
    struct bft_list list = {0};
    (void)file_load(NULL, service_path(service, "list").text, BFT_BYTES_WANTED, &bytes, NULL);
    struct coder coder = {.rest = kv_buffer_slice(&bytes)};
    bft_code_list(&coder, &list);
    if (coder_is_done(&coder) && bft_list_is_signed(&verifier->trust, &list)) {
        verifier->list = list;
    }
    kv_buffer_close(&bytes);
}

static void meet_replicas(struct service_probe *probe)
{
    for (uint32_t i = 0; i < probe->verifier.list.count; i++) {
        service_probe_add(probe, probe->verifier.list.replicas[i].address);
    }
}

bool service_probe_as_operator(struct service *service, struct service_probe *probe)
{
    const struct file_path admin = service_path(service, KEYS_ADMIN_FILE);
    if (!service_probe_open(service, probe, service->secret.key,
                            service->secure ? admin.text : NULL)) {
        service_probe_close(probe);
        return false;
    }
    load_list(service, &probe->verifier);
    service_probe_add(probe, service->endpoints);
    meet_replicas(probe);
    return true;
}

bool service_probe_confirm(struct service *service, struct service_probe *probe)
{
    return service_probe_get(probe, &service->secret, kv_slice_of_text("kvctl service"),
                             kv_now_us() + ANSWER_US);
}

/* `index`: that the service has reached; `accused`: by each replica. */
static void take_report(struct service *service, const struct bft_report *report, uint64_t index,
                        uint32_t *accused)
{
    const struct bft_trust trust = {bft_sodium(), service->secret.key};
    const struct bft_position mark = bft_report_mark(trust.crypto, report);
    const uint32_t i = bft_list_find(&service->list, &report->key);
    if (i == BFT_NOBODY) {
        return;
    }
    struct service_replica *replica = &service->view.replicas[i];
    replica->answers = true;
    if (report->attestation.replica == i && BFT_SAME(mark, report->attestation.mark) &&
        bft_is_attested(&trust, &service->list, &report->attestation, ATTESTATION_REPORT)) {
        replica->term = (uint32_t)report->term;
        replica->lag = index > report->executed ? index - report->executed : 0;
        replica->serves = service->view.confirmed && report->ready && replica->lag <= LAG_MAX &&
                          replica->standing.hold <= BFT_HOLD_RUNNING;
        accused[i] = report->accused;
        if (report->list.ends_s < service->list_ends_s) {
            service->list_ends_s = report->list.ends_s;
        }
    }
}

static void take_standing(struct service *service, const struct bft_standing *standing)
{
    const struct bft_trust trust = {bft_sodium(), service->secret.key};
    const struct bft_position mark = bft_standing_mark(trust.crypto, service->list.epoch, standing);
    const uint32_t i = bft_list_find(&service->list, &standing->key);
    if (standing->attestation.replica == i && BFT_SAME(mark, standing->attestation.mark) &&
        bft_is_attested(&trust, &service->list, &standing->attestation, ATTESTATION_REPORT)) {
        service->view.replicas[i].standing = *standing;
    }
}

static bool is_fresh(const struct service_view *view, uint32_t i)
{
    return view->replicas[i].standing.version > 0 &&
           view->replicas[i].standing.executed >= view->index;
}

/* [bft.md, rule 22] One of f+1 replicas that state the same settings is correct. */
static void find_policy(struct service_view *view, uint32_t faults)
{
    for (uint32_t i = 0; view->confirmed && i < view->count; i++) {
        const struct bft_standing *own = &view->replicas[i].standing;
        uint32_t alike = 0;
        for (uint32_t k = 0; k < view->count; k++) {
            const struct bft_standing *other = &view->replicas[k].standing;
            if (is_fresh(view, k) && BFT_SAME(own->policy, other->policy) &&
                own->suspended == other->suspended) {
                alike++;
            }
        }
        if (alike > faults) {
            view->agreed = true;
            view->policy = own->policy;
            view->suspended = own->suspended;
        }
    }
}

/* A report without an attestation does not count, because anybody may have sent it. */
static bool all_have_reported(const struct service *service, const struct service_probe *probe)
{
    bool all = true;
    for (uint32_t i = 0; i < service->view.count; i++) {
        const struct service_replica *replica = &service->view.replicas[i];
        all = all && ((replica->serves && is_fresh(&service->view, i)) ||
                      service_probe_misses(probe, replica->address));
    }
    return all;
}

static void ask_replicas(struct service *service, struct service_probe *probe, uint64_t index)
{
    struct bft_message ask = {.kind = BFT_ASK};
    uint32_t accused[BFT_REPLICAS_MAX] = {0};
    randombytes_buf(&ask.nonce, sizeof ask.nonce);
    for (uint64_t glance_us = GLANCE_US;
         glance_us < REPORTS_US && !all_have_reported(service, probe); glance_us *= 2) {
        const uint64_t until_us = kv_now_us() + glance_us;
        /* The QUERY goes first, so that the STANDING is there when the REPORT ends the wait. */
        service_probe_send(probe, &(struct bft_message){.kind = BFT_QUERY, .nonce = ask.nonce});
        service_probe_send(probe, &ask);
        while (!all_have_reported(service, probe) && service_probe_hear(probe, until_us)) {
            if (probe->heard.kind == BFT_REPORT && BFT_SAME(ask.nonce, probe->heard.report.nonce)) {
                take_report(service, &probe->heard.report, index, accused);
            } else if (probe->heard.kind == BFT_STANDING &&
                       BFT_SAME(ask.nonce, probe->heard.standing.nonce)) {
                take_standing(service, &probe->heard.standing);
            }
        }
    }
    for (uint32_t i = 0; i < service->view.count; i++) {
        uint32_t accusers = 0;
        for (uint32_t k = 0; k < service->view.count; k++) {
            accusers += accused[k] >> i & 1;
        }
        service->view.replicas[i].lies = accusers > service->list.faults;
    }
    find_policy(&service->view, service->list.faults);
}

static bool look(struct service *service)
{
    struct service_view *view = &service->view;
    struct service_probe probe;
    *view = (struct service_view){0};
    if (!service_probe_as_operator(service, &probe)) {
        return false;
    }
    const uint32_t known = probe.verifier.list.epoch;
    view->confirmed = service_probe_confirm(service, &probe);
    service->list = probe.verifier.list;
    service->list_ends_s = service->list.ends_s;
    view->epoch = service->list.epoch;
    view->count = service->list.count;
    for (uint32_t i = 0; i < view->count; i++) {
        const struct bft_replica *replica = &service->list.replicas[i];
        view->replicas[i] =
            (struct service_replica){.place = service_place_named(service, replica->place),
                                     .id = replica->epoch,
                                     .born_s = replica->born_s};
        memcpy(view->replicas[i].name, replica->place, sizeof replica->place);
        memcpy(view->replicas[i].address, replica->address, sizeof replica->address);
    }
    meet_replicas(&probe);
    view->index = view->confirmed ? probe.heard.reply.attestations.attestations[0].mark.index : 0;
    ask_replicas(service, &probe, view->index);
    service_probe_close(&probe);
    if (!view->confirmed) {
        return service_fail(service, KVCTL_EXIT_UNAVAILABLE,
                            "%s gives no verified answer; 'kvctl service deploy' starts stopped "
                            "replicas; " SERVICE_LAST_RESORT,
                            service->name);
    }
    if (view->epoch != known && service->lock >= 0) {
        return save_list(service);
    }
    return true;
}

static bool make_counter(struct service *service, const struct service_replica *replica,
                         struct bft_replica *ret)
{
    struct kv_buffer script = {0};
    char key[SERVICE_TEXT_BYTES];
    *ret = (struct bft_replica){.epoch = replica->id, .born_s = replica->born_s};
    memcpy(ret->place, replica->name, sizeof ret->place);
    memcpy(ret->address, replica->address, sizeof ret->address);
    service_say(&script, "member %u\nmake_counter %s", replica->id, service->programs.text);
    if (!service_run(service, replica->place, &script, key)) {
        return false;
    }
    if (!bft_public_key_parse(kv_slice_of_text(key), &ret->key)) {
        return service_fail(service, KVCTL_EXIT_FAILURE,
                            "%s: its 'run' command must pass stdin to 'sh -s' and return the "
                            "output, but it printed '%s'",
                            replica->name, key);
    }
    return true;
}

static bool start(struct service *service, const struct service_replica *replica, uint32_t number,
                  const struct bft_replica *listed)
{
    const char *programs = service->programs.text;
    struct kv_buffer script = {0};
    service_say(&script, "member %u\nstop", replica->id);
    if (!service_put_file(service, &script, "data/list", service_path(service, "list").text) ||
        !service_certify(service, &script, number + 1, listed)) {
        return false;
    }
    service_say(&script, "command_of %s kvcounter run counter/state counter/socket", programs);
    service_say(&script, "command_of %s kvd member data '%s' counter/socket %s", programs,
                replica->address, service->secure ? "data/key.pem" : "");
    if (!service_stock(service, &script, replica)) {
        return false;
    }
    service_say(&script, "start");
    return service_run(service, replica->place, &script, NULL);
}

bool service_take_client_key(struct service *service, bool makes)
{
    const struct file_path path = service_path(service, SERVICE_CLIENT_KEY_FILE);
    const bool exists = access(path.text, F_OK) == 0;
    if (service->kind == SERVICE_CRASH || service->client_count > 0 || service->serves_anybody ||
        (!exists && !makes)) {
        return true;
    }
    bft_secret secret = bft_secret_new();
    if (!exists && !service_write_secret(service, path.text, &secret)) {
        return false;
    }
    const char *why = service_secret_read(path.text, &secret);
    if (why != NULL) {
        return service_fail(service, KVCTL_EXIT_AUTH, "%s: %s", path.text, why);
    }
    if (!exists) {
        kvctl_note(service->options,
                   "only clients with the key %s are served; copy it to each one, and set "
                   "KV_CLIENT_KEY there, or write 'clients: anybody' into the file",
                   path.text);
    }
    service->clients[service->client_count++] = secret.key;
    service->serves_own_key = true;
    return true;
}

static bool names_no_clients(const struct service *service)
{
    return service->client_count == 0 && !service->serves_anybody;
}

/* Remember whether the clients in force came from the service file. The membership list does not
 * tell a removed `clients` from a generated key that has been moved away. */
static bool keep_source_of_clients(struct service *service)
{
    const struct file_path mark = service_path(service, CLIENTS_MARK_FILE);
    const bool is_marked = access(mark.text, F_OK) == 0;
    if (names_no_clients(service)) {
        return !is_marked ||
               service_fail(service, KVCTL_EXIT_CONDITION,
                            "the file no longer has 'clients:', but %s; write the public keys to "
                            "serve, from 'kvctl service keygen', or 'clients: anybody'",
                            service->list.client_count == 0 ? "anybody is still served"
                                                            : "the earlier ones are still served");
    }
    if (service->serves_own_key) {
        (void)unlink(mark.text); /* A mark that stays only makes a later command ask. */
        return true;
    }
    return is_marked || service_write(service, CLIENTS_MARK_FILE, kv_slice_of_text("\n"));
}

/* With the same replicas, and the clients of the file. Only `clients: anybody` ends a list. */
static struct bft_list next_list(const struct service *service)
{
    struct bft_list list = service->list;
    list.epoch++;
    list.replicas[list.count] = (struct bft_replica){0};
    if (service->client_count > 0 || service->serves_anybody) {
        list.client_count = service->client_count;
        memcpy(list.clients, service->clients, sizeof list.clients);
    }
    return list;
}

static bool found(struct service *service)
{
    bool good = service_take_client_key(service, /* makes */ true);
    service->list = (struct bft_list){.faults = service->faults, .count = service->count};
    service->list = next_list(service);
    for (uint32_t i = 0; good && i < service->count; i++) {
        const struct service_replica replica = service_replica_at(&service->places[i], 0, 1);
        good = make_counter(service, &replica, &service->list.replicas[i]);
    }
    if (good) {
        sign(service, &service->list);
    }
    good = good && save_list(service) && keep_source_of_clients(service);
    for (uint32_t i = 0; good && i < service->count; i++) {
        const struct service_replica replica = service_replica_at(&service->places[i], 0, 1);
        good = start(service, &replica, i, &service->list.replicas[i]);
    }
    return good;
}

/* A new replica's last statement. */
struct learner {
    uint32_t version;
    bool is_stuck; /* the replica has a state, but needs another snapshot */
};

static bool has_learnt(struct service *service, struct service_probe *probe, bft_public_key key,
                       struct learner *ret)
{
    const struct bft_report *report = &probe->heard.report;
    if (!service_probe_confirm(service, probe)) {
        return false;
    }
    const uint64_t index = probe->heard.reply.attestations.attestations[0].mark.index,
                   until_us = kv_now_us() + REPORTS_US;
    uint32_t version = 0;
    bft_digest nonce; /* a learner also answers each request with a REPORT */
    randombytes_buf(&nonce, sizeof nonce);
    service_probe_send(probe, &(struct bft_message){.kind = BFT_QUERY, .nonce = nonce});
    service_probe_send(probe, &(struct bft_message){.kind = BFT_ASK, .nonce = nonce});
    while (service_probe_hear(probe, until_us)) {
        if (probe->heard.kind == BFT_STANDING && BFT_SAME(probe->heard.standing.key, key)) {
            version = probe->heard.standing.version;
        }
        if (probe->heard.kind == BFT_REPORT && BFT_SAME(report->key, key) &&
            BFT_SAME(report->nonce, nonce)) {
            *ret = (struct learner){version, !report->ready && report->executed > 0};
            return report->ready && report->executed > 0 && report->executed + LAG_MAX >= index;
        }
    }
    return false;
}

/* [bft.md, rule 18] Submit the list until the service is in its epoch, even if another list has
 * won. */
static bool order(struct service *service, struct service_probe *probe, struct bft_list *list)
{
    const uint64_t until_us = service_deadline(service, SERVICE_LEARN_MS);
    const struct bft_list *now = &probe->verifier.list;
    sign(service, list);
    do {
        service_probe_send(probe, &(struct bft_message){.kind = BFT_LIST, .list = *list});
    } while ((!service_probe_confirm(service, probe) || now->epoch < list->epoch) &&
             service_wait(service, until_us, service->name,
                          "has not reached its next configuration epoch"));
    if (now->epoch < list->epoch) {
        return false;
    }
    for (uint32_t i = 0; i < list->count; i++) {
        if (!BFT_SAME(now->replicas[i].key, list->replicas[i].key) ||
            !BFT_SAME(now->clients, list->clients)) {
            return service_fail(service, KVCTL_EXIT_CONDITION,
                                "another change came first (epoch %u); see 'kvctl service status'",
                                now->epoch);
        }
    }
    return true;
}

/* [bft.md, rules 22, 41] A new replica must support the settings and the version in force. */
static bool check_version(struct service *service, const struct service_replica *next,
                          uint32_t version)
{
    const struct bft_policy *policy = &service->view.policy;
    if (version <= BFT_VERSION_SETTINGS && policy->serial != 0 &&
        policy->issued_us == BFT_BEGINS_VERSION_3) {
        /* Otherwise that replica would fetch snapshots for ever. */
        (void)service_do(service, next->place, "member %u\nstop\nrm kvd.sh kvcounter.sh", next->id);
        return service_fail(service, KVCTL_EXIT_CONDITION,
                            "the new replica is too old to read the data of %s; use a newer kvd",
                            service->name);
    }
    return true;
}

static bool change(struct service *service, uint32_t slot, struct service_replica *next)
{
    const uint64_t until_us = service_deadline(service, SERVICE_LEARN_MS);
    struct bft_list list = next_list(service);
    struct service_probe probe;
    list.replicas[list.count] = list.replicas[slot];
    if (!service_await_policy(service) || !make_counter(service, next, &list.replicas[slot]) ||
        !start(service, next, slot, &list.replicas[slot]) ||
        !service_probe_as_operator(service, &probe)) {
        return false;
    }
    bool good = true;
    bool has_warned = false;
    struct learner learner = {.version = BFT_VERSION};
    while (good && !has_learnt(service, &probe, list.replicas[slot].key, &learner)) {
        if (learner.is_stuck && !has_warned) {
            kvctl_warn(service->options,
                       "the new replica at %s gets no entries, and asks for another "
                       "snapshot; if it does not catch up, reduce the writes",
                       next->name);
            has_warned = true;
        }
        good = (!service_probe_misses(&probe, next->address) ||
                service_do(service, next->place, "check %u", next->id)) &&
               service_wait(service, until_us, next->name, SERVICE_NOT_LEARNT) &&
               check_version(service, next, learner.version);
    }
    good = good && check_version(service, next, learner.version) && order(service, &probe, &list);
    service_probe_close(&probe);
    return good;
}

bool service_has_clients(const struct service *service)
{
    return names_no_clients(service) || BFT_SAME(service->clients, service->list.clients);
}

static bool is_list_young(const struct service *service)
{
    return service->list.ends_s == 0 ||
           service->list_ends_s > (uint64_t)time(NULL) + (LIST_DAYS - 1) * DAY_S;
}

/* [bft.md, rule 21] The first replica that is neither in the current epoch nor known to be
 * Byzantine. */
static const struct service_replica *find_absent(const struct service *service)
{
    for (uint32_t i = 0; i < service->view.count; i++) {
        if (!service->view.replicas[i].serves && !service->view.replicas[i].lies) {
            return &service->view.replicas[i];
        }
    }
    return NULL;
}

static bool keep_list(struct service *service)
{
    const bool changes = !service_has_clients(service) && find_absent(service) == NULL;
    if (changes || !is_list_young(service)) {
        struct bft_list list = changes ? next_list(service) : service->list;
        struct service_probe probe;
        if (!service_probe_as_operator(service, &probe)) {
            return false;
        }
        const bool ordered = order(service, &probe, &list);
        service_probe_close(&probe);
        if (!ordered || !look(service)) { /* which also remembers the new list */
            return false;
        }
    }
    const struct service_replica *absent = find_absent(service);
    if (!service_has_clients(service)) {
        return service_fail(
            service, KVCTL_EXIT_CONDITION,
            "'clients:' was not applied, because %s is not serving; start or replace it",
            absent != NULL ? absent->name : "a replica");
    }
    if (!is_list_young(service)) {
        return service_fail(service, KVCTL_EXIT_UNAVAILABLE,
                            "a replica has not taken the membership list "
                            "with its new expiry; run the command again");
    }
    return keep_source_of_clients(service);
}

/* Each part is tried, whatever has become of those before it. */
static bool keep(struct service *service)
{
    bool good = keep_list(service);
    if (!service->view.confirmed || !service_configure(service)) {
        good = false;
    }
    if (!service->view.confirmed || !service_equip(service)) {
        good = false;
    }
    return good;
}

static bool runs(struct service *service)
{
    struct service_probe probe;
    bool answers = false, reached = true;
    if (!service_probe_as_operator(service, &probe)) {
        return false;
    }
    for (uint64_t glance_us = GLANCE_US; glance_us < REPORTS_US && reached && !answers;
         glance_us *= 2) {
        const uint64_t until_us = kv_now_us() + glance_us;
        service_probe_send(&probe, &(struct bft_message){.kind = BFT_ASK});
        while (!answers && service_probe_hear(&probe, until_us)) {
            answers = probe.heard.kind == BFT_REPORT &&
                      bft_list_is_signed(&probe.verifier.trust, &probe.heard.report.list) &&
                      bft_list_find(&probe.verifier.list, &probe.heard.report.key) != BFT_NOBODY;
        }
        reached = false;
        for (uint32_t i = 0; i < probe.verifier.list.count; i++) {
            reached =
                reached || !service_probe_misses(&probe, probe.verifier.list.replicas[i].address);
        }
    }
    service_probe_close(&probe);
    return answers;
}

const struct service_way service_bft_way = {found, look, change, keep, runs};
