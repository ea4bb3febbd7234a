/* SPDX-License-Identifier: Apache-2.0 */
/* audit_entry: see the header. A DIRECTORY has the whole next map, so its entry names the parts
 * that differ from the present one. */
#include "oracle/kvd/replica/audit_entry.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "multicast/wire/programs.h"
#include "multicast/wire/zones.h"

/* Append a part after a comma. An entry that has no room for it ends with "...". */
__attribute__((format(printf, 2, 3))) static void add(char entry[NODE_AUDIT_ENTRY_BYTES],
                                                      const char *format, ...)
{
    char part[NODE_AUDIT_ENTRY_BYTES];
    const size_t at = strlen(entry);
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(part, sizeof part, format, arguments);
    va_end(arguments);
    kv_text_tame(part);
    if (at + strlen(part) + sizeof ", , ..." <= NODE_AUDIT_ENTRY_BYTES) {
        (void)stpcpy(stpcpy(entry + at, at == 0 ? "" : ", "), part);
    } else if (strstr(entry, ", ...") == NULL) {
        (void)stpcpy(entry + at, ", ...");
    }
}

static void add_program(struct wire_program program, char entry[NODE_AUDIT_ENTRY_BYTES])
{
    const kv_slice name =
        wire_program_is_name(program.name) ? program.name : kv_slice_of_text("(invalid name)");
    if (program.source.size == 0) {
        add(entry, "procedures drop %.*s", (int)name.size, (const char *)name.data);
    } else {
        add(entry, "procedures load %.*s: %016" PRIx64, (int)name.size, (const char *)name.data,
            wire_program_hash(program.source));
    }
}

static void add_user(kv_slice bytes, char entry[NODE_AUDIT_ENTRY_BYTES])
{
    enum wire_user_change change;
    struct wire_user user;
    if (!wire_user_change_decode(bytes, &change, &user)) {
        return;
    }
    if (change != WIRE_USER_SET) {
        const char *rotation = user.since_us == 0 ? "password" : "rotate";
        add(entry, "user %s %.*s", change == WIRE_USER_REMOVE ? "remove" : rotation,
            (int)user.name.size, (const char *)user.name.data);
        return;
    }
    if (user.is_gateway) {
        add(entry, "user add %.*s: gateway", (int)user.name.size, (const char *)user.name.data);
        if (user.anonymous.size > 0) {
            add(entry, "anonymous %.*s", (int)user.anonymous.size,
                (const char *)user.anonymous.data);
        }
        return;
    }
    add(entry, "user add %.*s: %s, %u prefixes%s", (int)user.name.size,
        (const char *)user.name.data, wire_user_role_name(user.role), user.prefix_count,
        user.hash.size > 0 ? ", a password" : "");
    if (user.grants.call_count > 0) {
        add(entry, "%u prefixes to borrow", user.grants.borrow_count);
    }
    for (uint32_t i = 0; i < user.grants.call_count; i++) {
        add(entry, "call %.*s", (int)user.grants.calls[i].size,
            (const char *)user.grants.calls[i].data);
    }
}

/* ---- Changes of the map ---- */

static void add_nodes(const struct wire_wanted *was, const struct wire_wanted *next,
                      char entry[NODE_AUDIT_ENTRY_BYTES])
{
    static const char *const verbs[] = {[WIRE_NODE_NONE] = "forget",
                                        [WIRE_NODE_IN] = "add",
                                        [WIRE_NODE_LEAVING] = "remove",
                                        [WIRE_NODE_OUT] = "remove",
                                        [WIRE_NODE_PARKED] = "shrink"};
    bool moves = false;
    for (unsigned id = 1; id <= KV_NODES_MAX; id++) {
        const struct wire_directory_node *a = &was->nodes[id], *b = &next->nodes[id];
        if (a->state != b->state) {
            add(entry, "node %s %u", verbs[b->state], id);
        } else if (strcmp(a->endpoint, b->endpoint) != 0) {
            add(entry, "address of node %u", id);
        } else if (strcmp(a->machine, b->machine) != 0 || strcmp(a->zone, b->zone) != 0) {
            add(entry, "node label %u", id);
        }
    }
    for (uint32_t group = 0; group < was->group_count; group++) {
        moves |= !wire_config_alike(&was->voters[group], &next->voters[group]);
    }
    if (moves) {
        add(entry, "replicas move");
    }
}

static bool has_module(const struct wire_procedures *all, const struct wire_module *module,
                       bool with_its_hash)
{
    bool has = false;
    for (uint32_t i = 0; i < all->module_count; i++) {
        has |= strcmp(all->modules[i].name, module->name) == 0 &&
               (!with_its_hash || all->modules[i].hash == module->hash);
    }
    return has;
}

static void add_procedures(const struct wire_procedures *was, const struct wire_procedures *next,
                           char entry[NODE_AUDIT_ENTRY_BYTES])
{
    bool modes_differ = was->mode_count != next->mode_count;
    for (const struct wire_module *at = next->modules; at < next->modules + next->module_count;
         at++) {
        if (!has_module(was, at, /* with_its_hash */ true)) {
            add(entry, "procedures use %s: %016" PRIx64, at->name, at->hash);
        }
    }
    for (const struct wire_module *at = was->modules; at < was->modules + was->module_count; at++) {
        if (!has_module(next, at, /* with_its_hash */ false)) {
            add(entry, "procedures drop %s", at->name);
        }
    }
    for (uint32_t i = 0; i < next->mode_count && !modes_differ; i++) {
        modes_differ = was->modes[i].mode != next->modes[i].mode ||
                       strcmp(was->modes[i].tag, next->modes[i].tag) != 0;
    }
    if (modes_differ) {
        add(entry, "procedures mode");
    }
}

static bool differ_in_placed(const struct wire_placed_tags *was,
                             const struct wire_placed_tags *next)
{
    bool differ = was->count != next->count;
    for (uint32_t i = 0; i < next->count && !differ; i++) {
        differ = was->of[i].partition != next->of[i].partition ||
                 !kv_slice_equal(wire_placed_slice(&was->of[i]), wire_placed_slice(&next->of[i]));
    }
    return differ;
}

static void add_settings(const struct wire_wanted *was, const struct wire_wanted *next,
                         char entry[NODE_AUDIT_ENTRY_BYTES])
{
    static const char *const rebalances[] = {[WIRE_REBALANCE_OFF] = "rebalance off",
                                             [WIRE_REBALANCE_KEYS_DRY] = "rebalance plan",
                                             [WIRE_REBALANCE_KEYS] = "rebalance keys",
                                             [WIRE_REBALANCE_BUCKETS_DRY] = "rebalance plan",
                                             [WIRE_REBALANCE_BUCKETS] = "rebalance on"};
    const bool freezes = was->freezes.revision != next->freezes.revision;
    const bool thaws = next->freezes.count < was->freezes.count;
    const bool holds = next->freezes.count == was->freezes.count &&
                       (next->freezes.hold_ms | was->freezes.hold_ms) != 0;
    const bool places = differ_in_placed(&was->placed, &next->placed);
    bool prefers = false;
    for (size_t i = 0; i <= WIRE_PREFERENCE_OF_ALL; i++) {
        prefers |= strcmp(was->preferences.of[i], next->preferences.of[i]) != 0;
    }
    const struct {
        bool has_changed;
        const char *name;
    } parts[] = {
        {next->group_count > was->group_count, "partition add"},
        {next->retired.bits != was->retired.bits, "partition retire"},
        {places, "move --tag"},
        {!places && memcmp(was->homes.of, next->homes.of, sizeof was->homes.of) != 0,
         "buckets move"},
        {was->rebalance != next->rebalance, rebalances[next->rebalance]},
        {was->splits != next->splits,
         next->splits == WIRE_SPLITS_ON ? "partition split on" : "partition split off"},
        {prefers, "leader prefer"},
        {was->kept.count != next->kept.count, "watch keep-previous"},
        {was->histories.revision != next->histories.revision, "keep-history"},
        {freezes, thaws   ? "thaw"
                  : holds ? "hold of tagged writes"
                          : "freeze"},
    };
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        if (parts[i].has_changed) {
            add(entry, "%s", parts[i].name);
        }
    }
}

/* At version 0 the oracle knows no nodes, so the first change seems to add them all. */
static void add_map(kv_slice bytes, const struct wire_directory *map,
                    char entry[NODE_AUDIT_ENTRY_BYTES])
{
    const struct wire_wanted *was = &map->wanted;
    struct wire_directory *next = kv_alloc(sizeof *next);
    if (wire_directory_decode(bytes, next) == STATUS_OK &&
        next->wanted.version == was->version + 1) {
        wire_wanted_inherit(&next->wanted, was);
        if (was->version > 0) {
            add_nodes(was, &next->wanted, entry);
        }
        add_procedures(&was->procedures, &next->wanted.procedures, entry);
        add_settings(was, &next->wanted, entry);
        if (entry[0] == '\0') {
            add(entry, was->version == 0 ? "first cluster map" : "cluster map, unchanged");
        }
    } else {
        add(entry, "outdated change of the cluster map");
    }
    kv_free(next);
}

void audit_entry_write(const struct wire_command *command, const struct wire_directory *map,
                       char ret[NODE_AUDIT_ENTRY_BYTES])
{
    static const char *const names[UINT8_MAX + 1] = {[WIRE_OP_MARK] = "backup",
                                                     [WIRE_OP_BACKED_UP] = "backup finished",
                                                     [WIRE_OP_SETTLE] = "procedures skip",
                                                     [WIRE_OP_TAGS] = "tags enable"};
    if (command->op == WIRE_OP_PROGRAM) {
        add_program((struct wire_program){command->keys[0], command->values[0]}, ret);
    } else if (command->op == WIRE_OP_USER) {
        add_user(command->values[0], ret);
    } else if (command->op == WIRE_OP_DIRECTORY && map != NULL) {
        add_map(command->values[0], map, ret);
    }
    if (ret[0] == '\0') {
        add(ret, "%s", names[command->op] != NULL ? names[command->op] : wire_op_name(command->op));
    }
}
