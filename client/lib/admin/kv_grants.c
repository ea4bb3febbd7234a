/* SPDX-License-Identifier: Apache-2.0 */
/* kv_grants: finds the procedures that a grant opens. The nodes' notes list those in C. Only
 * compiling a Lua program tells its functions, so a node compiles each one that a grant names.
 *
 * Tests. tests/gate/test_ledger.py */
#include "client/lib/admin/kv_grants.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/lib/admin/kv_directory.h"
#include "client/lib/admin/kv_inspect.h"
#include "client/lib/admin/kv_program_table.h"
#include "client/lib/admin/kv_users.h"
#include "client/lib/kv_internal.h"
#include "multicast/base/assert.h"
#include "multicast/base/note.h"

/* A nearby node that is silent for this long counts as down. */
#define SILENT_MS 1000

/* A list of procedures that is this long may have been cut off. */
#define WHOLE_LIST_BYTES (KV_PROGRAM_NAMES_BYTES - 2 * WIRE_NAME_BYTES_MAX)

struct catalog {
    kv_client *client;
    kv_cluster_status *nodes;
    struct wire_directory map;
    struct wire_programs programs;
    struct functions {
        bool is_asked, is_known;
        char names[KV_PROGRAM_NAMES_BYTES];
    } functions[WIRE_PROGRAMS_MAX];
    char opened[KV_PROGRAM_NAMES_BYTES]; /* the result of `resolve` */
};

static void destroy(struct catalog **catalog)
{
    if (*catalog != NULL) {
        kv_cluster_status_free((*catalog)->nodes);
        wire_programs_close(&(*catalog)->programs);
        kv_free(*catalog);
        *catalog = NULL;
    }
}

/* The caller destroys *ret in any case. */
static kv_status fetch(kv_client *client, struct catalog **ret)
{
    struct catalog *catalog = *ret = kv_try_alloc(client, sizeof *catalog);
    if (catalog == NULL) {
        return KV_CLOSED;
    }
    catalog->client = client;
    kv_status status = kv_programs_fetch(client, &catalog->programs);
    if (status == KV_OK) {
        status = kv_directory_get(client, &catalog->map);
    }
    if (status == KV_OK) {
        status = kv_cluster_status_patiently(client, /* all */ 0, SILENT_MS, &catalog->nodes);
    }
    return status;
}

/* Return the names of a program's functions, or NULL if no node has compiled it. */
static const char *functions_of(struct catalog *catalog, const struct wire_program *program)
{
    KV_ASSERT(program >= catalog->programs.of &&
              program < catalog->programs.of + catalog->programs.count);
    struct functions *functions = &catalog->functions[program - catalog->programs.of];
    if (!functions->is_asked) {
        functions->is_asked = true;
        functions->is_known = kv_program_compile(catalog->client, catalog->nodes, *program,
                                                 functions->names) == KV_OK;
    }
    return functions->is_known ? functions->names : NULL;
}

/* Return the names of a C file's procedures, or NULL if no node that answers has that version. */
static const char *procedures_of(const struct catalog *catalog, const struct wire_module *module)
{
    char note[sizeof NOTE_MODULE + sizeof module->name];
    (void)snprintf(note, sizeof note, NOTE_MODULE "%s", module->name);
    for (uint32_t i = 0; i < kv_cluster_status_nodes(catalog->nodes); i++) {
        char *names = NULL;
        if (strtoull(kv_cluster_status_node_note(catalog->nodes, i, note), &names, 10) ==
            module->hash) {
            return names;
        }
    }
    return NULL;
}

/* Add those of the `names` that the grant covers to `opened`. They are the program's, unless that
 * is empty. Return false if there may be more. */
static bool add_covered(struct catalog *catalog, kv_slice grant, kv_slice program,
                        const char *names)
{
    const struct wire_grants grants = {.call_count = 1, .calls = {grant}};
    if (names == NULL) {
        return false;
    }
    for (const char *at = names + strspn(names, " "); *at != '\0'; at += strspn(at, " ")) {
        char name[WIRE_PROGRAM_NAME_BYTES_MAX + 1 + WIRE_NAME_BYTES_MAX + 1];
        const int size = (int)strcspn(at, " ");
        const size_t used = strlen(catalog->opened);
        (void)snprintf(name, sizeof name, "%.*s%s%.*s", (int)program.size,
                       (const char *)program.data, program.size > 0 ? "." : "", size, at);
        if (wire_grants_cover(&grants, kv_slice_of_text(name)) &&
            used + 1 + strlen(name) < sizeof catalog->opened) {
            (void)snprintf(catalog->opened + used, sizeof catalog->opened - used, "%s%s",
                           used > 0 ? " " : "", name);
        }
        at += size;
    }
    return strlen(names) < WHOLE_LIST_BYTES;
}

/* Return the procedures that the grant opens, or NULL if the nodes cannot tell. The text lasts
 * until the next call. */
static const char *resolve(struct catalog *catalog, kv_slice grant)
{
    const struct wire_procedures *files = &catalog->map.wanted.procedures;
    const struct wire_program *program =
        wire_programs_find(&catalog->programs, wire_program_of(grant));
    bool is_whole = true;
    KV_ASSERT(wire_grant_is_name(grant)); /* Readers of options and of the table have checked it. */
    catalog->opened[0] = '\0';
    if (program != NULL) {
        is_whole = add_covered(catalog, grant, program->name, functions_of(catalog, program));
    }
    for (uint32_t i = 0; program == NULL && i < files->module_count; i++) {
        is_whole &= add_covered(catalog, grant, /* program */ kv_slice_of_text(""),
                                procedures_of(catalog, &files->modules[i]));
    }
    return is_whole || catalog->opened[0] != '\0' ? catalog->opened : NULL;
}

static bool has(const struct wire_grants *grants, kv_slice name)
{
    for (uint32_t i = 0; i < grants->call_count; i++) {
        if (kv_slice_equal(grants->calls[i], name)) {
            return true;
        }
    }
    return false;
}

/* A grant for a program that is not loaded yet stays possible. In place of one that works, it is
 * taken for a mistyped name. */
static kv_status check_replaced(struct catalog *catalog, kv_slice grant,
                                const struct wire_grants *wanted, const struct wire_grants *old)
{
    KV_ASSERT(has(wanted, grant) && !has(old, grant));
    for (const kv_slice *lost = old->calls; lost < old->calls + old->call_count; lost++) {
        const char *opened = has(wanted, *lost) ? NULL : resolve(catalog, *lost);
        if (opened != NULL && opened[0] != '\0') {
            kv_set_error(catalog->client,
                         "nothing was changed, because '%.*s' opens nothing, and would replace the "
                         "working grant '%.*s'; correct the name%s, load that program first, or "
                         "repeat the working grant",
                         (int)grant.size, (const char *)grant.data, (int)lost->size,
                         (const char *)lost->data,
                         wire_program_of(grant).size == 0 ? " (in Lua, PROGRAM.FUNCTION)" : "");
            return KV_INVALID;
        }
    }
    return KV_OK;
}

static kv_status check_one(struct catalog *catalog, kv_slice grant,
                           const struct wire_grants *wanted, const struct wire_grants *old)
{
    const struct wire_program *program =
        wire_programs_find(&catalog->programs, wire_program_of(grant));
    const char *opened = resolve(catalog, grant);
    if (opened == NULL || opened[0] != '\0') {
        return KV_OK;
    }
    if (program == NULL) {
        return check_replaced(catalog, grant, wanted, old);
    }
    KV_ASSERT(functions_of(catalog, program) != NULL); /* Otherwise `resolve` could not tell. */
    kv_set_error(catalog->client,
                 "nothing was changed, because there is no procedure '%.*s'; correct the name, or "
                 "first load a version of '%.*s' that has it. The loaded one has: %s",
                 (int)grant.size, (const char *)grant.data, (int)program->name.size,
                 (const char *)program->name.data, functions_of(catalog, program));
    return KV_INVALID;
}

kv_status kv_grants_check(kv_client *client, const struct wire_grants *wanted,
                          const struct wire_grants *old)
{
    struct catalog *catalog = NULL;
    kv_status status = KV_OK;
    KV_ASSERT(wanted->call_count <= WIRE_USER_GRANTS_MAX &&
              old->call_count <= WIRE_USER_GRANTS_MAX);
    for (uint32_t i = 0; i < wanted->call_count && status == KV_OK; i++) {
        /* A grant that names no program can only be wrong in place of another one. */
        if (has(old, wanted->calls[i]) ||
            (wire_program_of(wanted->calls[i]).size == 0 && old->call_count == 0)) {
            continue;
        }
        if (catalog == NULL) {
            status = fetch(client, &catalog);
        }
        if (status == KV_OK) {
            status = check_one(catalog, wanted->calls[i], wanted, old);
        }
    }
    destroy(&catalog);
    return status;
}

static void list_grants(struct catalog *catalog, const struct wire_user *user, kv_grant_cb each,
                        void *context)
{
    char name[WIRE_USER_NAME_BYTES_MAX + 1] = "";
    KV_ASSERT(user->name.size < sizeof name);
    memcpy(name, user->name.data, user->name.size);
    for (uint32_t i = 0; i < user->grants.call_count; i++) {
        char grant[WIRE_NAME_BYTES_MAX + 1] = "";
        KV_ASSERT(user->grants.calls[i].size < sizeof grant);
        memcpy(grant, user->grants.calls[i].data, user->grants.calls[i].size);
        each(context, name, grant, resolve(catalog, user->grants.calls[i]));
    }
}

kv_status kv_grant_list(kv_client *client, const char *name, kv_grant_cb each, void *context)
{
    KV_CLAIM(claim, client);
    if (!claim.is_held || !kv_may_block(client) ||
        !kv_require(client, each != NULL, "the callback is NULL")) {
        return KV_INVALID;
    }
    struct wire_users users = {0};
    struct catalog *catalog = NULL;
    const struct wire_user *user = NULL;
    kv_status status = kv_users_fetch(client, &users);
    for (uint32_t i = 1; status == KV_OK && (user = wire_users_at(&users, i)) != NULL; i++) {
        if (user->grants.call_count == 0 ||
            (name != NULL && !kv_slice_equal(user->name, kv_slice_of_text(name)))) {
            continue;
        }
        if (catalog == NULL) {
            status = fetch(client, &catalog);
        }
        if (status == KV_OK) {
            list_grants(catalog, user, each, context);
        }
    }
    destroy(&catalog);
    wire_users_close(&users);
    return status;
}
