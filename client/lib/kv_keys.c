/* SPDX-License-Identifier: Apache-2.0 */
/* kv_keys: see the header. */
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/core/client_parts.h"
#include "client/lib/kv_internal.h"
#include "multicast/file/file_stamp.h"

/* Between two looks at the key file and at links that are not believed. */
#define LOOK_US 100000

/* Between two tries of a file that was not taken: it may have become valid. */
#define RETRY_US 1000000

/* Local clusters that may be ours: the caller's, $KV_CLUSTER, ./kv-cluster. */
#define PLACES 3

struct place {
    char file[PATH_MAX], key[PATH_MAX];
};

static bool find_place(const struct kv_keys *keys, size_t i, struct place *ret)
{
    const char *const paths[PLACES] = {keys->cluster_path, keys->default_paths[0],
                                       keys->default_paths[1]};
    char path[PATH_MAX];
    struct stat found;
    if (paths[i][0] == '\0' || realpath(paths[i], path) == NULL || stat(path, &found) != 0 ||
        snprintf(ret->file, PATH_MAX, "%s%s", path,
                 S_ISDIR(found.st_mode) ? "/cluster.yaml" : "") >= PATH_MAX) {
        return false;
    }
    const int directory = (int)(strrchr(ret->file, '/') - ret->file);
    return snprintf(ret->key, PATH_MAX, "%.*s/" KEYS_ADMIN_FILE, directory, ret->file) < PATH_MAX;
}

/* As kvctl writes it; the library has no reader of YAML, and any other form only costs the way of
 * 2. */
static bool says_closed(const char *path, const char *endpoint)
{
    static const char closed_line[] = "security: keys";
    char line[2 * WIRE_ENDPOINT_BYTES_MAX];
    bool closed = false;
    bool ours = false;
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return false;
    }
    while (fgets(line, sizeof line, file) != NULL) {
        const char *at = strstr(line, endpoint);
        ours = ours || (at != NULL && !isdigit((unsigned char)at[strlen(endpoint)]));
        closed = closed || strncmp(line, closed_line, strlen(closed_line)) == 0;
    }
    (void)fclose(file);
    return closed && ours;
}

static bool distrusts_any(const kv_client *client)
{
    bool any = false;
    for (uint32_t slot = 0; slot < CLIENT_SLOTS_MAX && !any; slot++) {
        any = net_client_distrusts(client->net, slot);
    }
    return any;
}

/* Go on with this file, if it is good and of this authority (0: any). */
static bool try_file(kv_client *client, const char *path, uint64_t authority)
{
    struct kv_keys *keys = &client->keys;
    struct keys_error error;
    keys_drop(&keys->tried);
    (void)keys_have_changed(path, &keys->stamp);
    const enum status status = keys_load(path, &keys->tried, &error);
    if (status != STATUS_OK && (status != STATUS_NOT_FOUND || path == keys->path)) {
        keys->error = error;
    }
    if (status != STATUS_OK || (authority != 0 && keys_who(keys->tried)->authority != authority)) {
        return false;
    }
    if (keys->loaded != NULL && !keys_may_replace(keys->loaded, keys->tried) &&
        !distrusts_any(client)) {
        return false;
    }
    if (!net_client_secure(client->net, keys->tried)) {
        (void)snprintf(keys->error.text, sizeof keys->error.text,
                       "the zeromq transport does not support TLS; use the direct transport");
        return false;
    }
    client_parts_expect_rights(client->core);
    keys_drop(&keys->loaded);
    keys->loaded = keys_keep(keys->tried);
    memmove(keys->path, path, strlen(path) + 1);
    return true;
}

static void read_path(kv_client *client, void *unused)
{
    (void)unused;
    client->keys.retry_at = try_file(client, client->keys.path, 0)
                                ? (kv_instant){0}
                                : kv_instant_add(kv_now(), RETRY_US);
}

/* Keep a path, which may be NULL, for use from any directory. Links are not resolved, because a
 * renewal may replace them. The path stays relative if the user may not pass the directories above
 * the present one, as after `sudo -u`. */
static void keep_path(char ret[PATH_MAX], const char *path)
{
    char here[PATH_MAX];
    path = path == NULL ? "" : path;
    if (path[0] == '\0' || path[0] == '/' || getcwd(here, sizeof here) == NULL ||
        access(here, X_OK) != 0 || snprintf(ret, PATH_MAX, "%s/%s", here, path) >= PATH_MAX) {
        (void)snprintf(ret, PATH_MAX, "%s", path);
    }
}

bool kv_keys_open(kv_client *client, const kv_client_options *options, const char *endpoint)
{
    struct kv_keys *keys = &client->keys;
    const char *named =
        options->identity != NULL ? options->identity : secure_getenv("KV_IDENTITY");
    struct place place;
    if (options->login_of != NULL) {
        memcpy(keys->login, options->login_of->keys.login, sizeof keys->login);
        keys->generation = options->login_of->keys.generation;
        keys->proven_user = options->login_of->keys.proven_user;
        keys->proof = options->login_of->keys.proof;
        client_parts_expect_rights(client->core);
    }
    keep_path(keys->cluster_path, options->cluster_path);
    keep_path(keys->default_paths[0], secure_getenv("KV_CLUSTER"));
    keep_path(keys->default_paths[1], "kv-cluster");
    keys->keyless = options->keyless;
    if (keys->keyless) {
        return true;
    }
    keep_path(keys->path, named);
    for (size_t i = 0; i < PLACES && keys->path[0] == '\0'; i++) {
        if (find_place(keys, i, &place) && file_has_changed(place.key, &(uint64_t){0}) &&
            says_closed(place.file, endpoint)) {
            memcpy(keys->path, place.key, strlen(place.key) + 1);
        }
    }
    return keys->path[0] == '\0' || kv_try(client, read_path, NULL);
}

void kv_keys_close(struct kv_keys *keys)
{
    keys_drop(&keys->loaded);
    keys_drop(&keys->tried);
    explicit_bzero(&keys->proof, sizeof keys->proof);
}

static void on_refusal(kv_client *client, uint32_t slot, enum wire_refusal_reason reason,
                       const char *text)
{
    const struct wire_message message = {
        .kind = WIRE_MESSAGE_REFUSAL,
        .as.refusal = {.reason = reason, .text = kv_slice_of_text(text)}};
    client->keys.turned_away = client->keys.turned_away || reason == WIRE_REFUSAL_USER;
    kv_feed(client,
            &(struct client_event){
                .kind = CLIENT_EVENT_MESSAGE, .now = kv_now(), .slot = slot, .message = &message});
    if (reason != WIRE_REFUSAL_KEY) {
        kv_set_error(client, "%s", text);
        client->refused = true;
    }
}

/* `numbers`: what follows WIRE_CLOSED_TEXT. */
static void on_closed(kv_client *client, uint32_t slot, const char *numbers)
{
    struct kv_keys *keys = &client->keys;
    char *rest = NULL;
    const unsigned long long id = strtoull(numbers, &rest, 16);
    const unsigned long long authority = strtoull(rest, NULL, 16);
    struct place place;
    bool found = false;
    if (keys->keyless) {
        on_refusal(client, slot, WIRE_REFUSAL_USER,
                   "the cluster requires a user name and password");
        return;
    }
    if (keys->path[0] != '\0') {
        return;
    }
    (void)snprintf(keys->error.text, sizeof keys->error.text,
                   "the cluster requires a client certificate, and none was found; give an "
                   "identity file with --identity or $KV_IDENTITY, or put it at "
                   "~/.config/kv/%016llx.pem",
                   id);
    for (size_t i = 0; i < PLACES && !found; i++) {
        found = find_place(keys, i, &place) && try_file(client, place.key, authority);
    }
    if (found || (keys_path_of_id(id, place.key, PATH_MAX) && try_file(client, place.key, 0))) {
        kv_send(client, slot,
                &(struct wire_message){.kind = WIRE_MESSAGE_HELLO,
                                       .as.hello = {WIRE_VERSION_MIN, WIRE_VERSION}});
    } else {
        on_refusal(client, slot, WIRE_REFUSAL_KEY, keys->error.text);
    }
}

/* A node keeps a proof only with its connection, and drops the frames of a connection without one.
 * A connection may have been replaced unnoticed, so frames repeat the proof after this time. */
#define PROVEN_US 250000

struct wire_message kv_keys_proof_message(const struct kv_keys *keys)
{
    return (struct wire_message){
        .kind = WIRE_MESSAGE_ACCESS_REQUEST,
        .as.access_request = {WIRE_ACCESS_PROOF, keys->proven_user,
                              .proof = kv_slice_of(keys->proof.bytes, sizeof keys->proof.bytes)}};
}

static bool is_about_proof(const struct wire_message *message)
{
    return message->kind == WIRE_MESSAGE_ACCESS_REPLY &&
           message->as.access_reply.what == WIRE_ACCESS_PROOF;
}

bool kv_keys_answers_proof(const struct kv_keys *keys, const struct wire_message *message)
{
    const kv_slice *echo = &message->as.access_reply.bytes;
    return is_about_proof(message) && echo->size > 0 && echo->size <= sizeof keys->proof.bytes &&
           memcmp(echo->data, keys->proof.bytes, echo->size) == 0;
}

static void on_proof(kv_client *client, uint32_t slot, const struct wire_message *message)
{
    struct kv_keys *keys = &client->keys;
    const uint64_t verdict = message->as.access_reply.version;
    if (verdict == WIRE_PROOF_GOOD && kv_keys_answers_proof(keys, message)) {
        keys->proven_until[slot] = kv_instant_add(kv_now(), PROVEN_US);
    } else if (verdict == WIRE_PROOF_MISSING && keys->proven_user != 0) {
        keys->proven_until[slot] = (kv_instant){0};
    } else if (verdict == WIRE_PROOF_MISSING) {
        on_refusal(client, slot, WIRE_REFUSAL_USER,
                   "a gateway needs this user's password; log in again");
    }
}

bool kv_keys_on_message(kv_client *client, uint32_t slot, const struct wire_message *message)
{
    char text[WIRE_REFUSAL_TEXT_BYTES_MAX + 1];
    if (is_about_proof(message)) {
        on_proof(client, slot, message);
        return false;
    }
    if (message->kind != WIRE_MESSAGE_REFUSAL) {
        client->keys.turned_away = client->keys.turned_away && client->refused;
        return false;
    }
    const struct wire_refusal *refusal = &message->as.refusal;
    (void)snprintf(text, sizeof text, "%.*s", (int)refusal->text.size,
                   refusal->text.size > 0 ? (const char *)refusal->text.data : "");
    if (strncmp(text, WIRE_CLOSED_TEXT, strlen(WIRE_CLOSED_TEXT)) == 0) {
        on_closed(client, slot, text + strlen(WIRE_CLOSED_TEXT));
        return true;
    }
    if (refusal->reason >= WIRE_REFUSAL_KEY) {
        on_refusal(client, slot, refusal->reason, text);
    }
    return refusal->reason >= WIRE_REFUSAL_KEY;
}

bool kv_keys_may_send(const kv_client *client)
{
    const bool has_session = client->fork.parent == 0; /* kv_fork.h says why this matters. */
    return has_session && (client->keys.path[0] == '\0' || client->keys.loaded != NULL);
}

static void tell_distrust(kv_client *client)
{
    char text[WIRE_REFUSAL_TEXT_BYTES_MAX];
    for (uint32_t slot = 0; slot < CLIENT_SLOTS_MAX; slot++) {
        if (net_client_distrusts(client->net, slot)) {
            (void)snprintf(text, sizeof text, "%s %s", net_client_endpoint(client->net, slot),
                           net_client_why(client->net, slot));
            on_refusal(client, slot, WIRE_REFUSAL_KEY, text);
        }
    }
}

void kv_keys_turn(kv_client *client, kv_instant now)
{
    struct kv_keys *keys = &client->keys;
    if (keys->path[0] == '\0' ||
        (client_partitions(client->core) > 0 && !kv_instant_reached(keys->look_at, now))) {
        return;
    }
    keys->look_at = kv_instant_add(now, LOOK_US);
    if (keys_have_changed(keys->path, &keys->stamp) ||
        (keys->retry_at.us != 0 &&
         (kv_instant_reached(keys->retry_at, now) || distrusts_any(client)))) {
        read_path(client, NULL);
    }
    if (keys->loaded != NULL) {
        if (client->sealed == NULL) { /* there one member refuses nothing */
            tell_distrust(client);
        }
    } else if (client->dirty_count > 0 || client_outstanding(client->core) > 0) {
        on_refusal(client, CLIENT_ENDPOINTS_MAX /* as by a node */, WIRE_REFUSAL_USER,
                   keys->error.text);
    }
}

void kv_keys_begin_frame(const kv_client *client, uint32_t slot, struct wire_frame_writer *frame)
{
    const struct kv_keys *keys = &client->keys;
    if (keys->proven_user != 0 && keys->login[0] != '\0' &&
        kv_instant_reached(keys->proven_until[slot], kv_now())) {
        const struct wire_message proof = kv_keys_proof_message(keys);
        (void)!wire_frame_add(frame, &proof);
    }
    if (keys->login[0] != '\0') {
        (void)!wire_frame_add(
            frame,
            &(struct wire_message){.kind = WIRE_MESSAGE_ACCESS_REQUEST,
                                   .as.access_request = {WIRE_ACCESS_AS, keys->generation,
                                                         .name = kv_slice_of_text(keys->login)}});
    }
}

bool kv_client_is_turned_away(const kv_client *client)
{
    return client->keys.turned_away;
}

int64_t kv_client_key_ends(const kv_client *client)
{
    return client->keys.loaded == NULL ? 0 : keys_who(client->keys.loaded)->ends_s;
}
