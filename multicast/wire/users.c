/* SPDX-License-Identifier: Apache-2.0 */
/* users: the table as msgpack, which is also how it is held; a change makes all of it anew.
 *
 *   table    [version, [user ...]], or no bytes for version 0; then the grants of each user; then
 *            each gateway
 *   change   [kind, user], then its grants; or [SET_GATEWAY, user], then `anonymous`
 *   user     [name, role, since, generation, hash, [prefix ...]]
 *   grants   [call ...] [borrow ...]; they are left out unless a user has a call or is a gateway
 *   gateway  [the user's number, anonymous] */
#include "multicast/wire/users.h"

#include <string.h>

#include "multicast/wire/directory.h"
#include "multicast/wire/fields.h"

#define USER_FIELDS 6

/* The kind of an encoded WIRE_USER_SET whose user is a gateway. */
#define SET_GATEWAY    4

#define GATE_KEY(name) {(const uint8_t *)WIRE_GATE_PREFIX name, sizeof(WIRE_GATE_PREFIX name) - 1}
#define CURSOR_KEY(letter) GATE_KEY("cursor\0" letter)

/* A gateway reads and writes these in its own name: loaded scripts, lists of subscriptions,
 * published messages, probes and SCAN cursors. A mirror's record lies among the cursors. */
static const kv_slice gateway_prefixes[] = {
    GATE_KEY("S"),   GATE_KEY("U"),   GATE_KEY("messages"), GATE_KEY("probe"), CURSOR_KEY("s"),
    CURSOR_KEY("0"), CURSOR_KEY("1"), CURSOR_KEY("2"),      CURSOR_KEY("3"),   CURSOR_KEY("4"),
    CURSOR_KEY("5"), CURSOR_KEY("6"), CURSOR_KEY("7"),      CURSOR_KEY("8"),   CURSOR_KEY("9")};
static_assert(sizeof gateway_prefixes <= WIRE_USER_PREFIXES_MAX * sizeof(kv_slice), "they fit");

/* A full table may still grow by this much, so that removing and rotating always have room. */
#define GROWTH_BYTES_MAX (WIRE_USERS_MAX * (32 + WIRE_USER_HASH_BYTES_MAX))

static const struct wire_user first_admin = {.name = {(const uint8_t *)"admin", sizeof "admin" - 1},
                                             .role = WIRE_USER_ADMIN};

bool wire_user_is_name(kv_slice name)
{
    bool good = name.size >= 1 && name.size <= WIRE_USER_NAME_BYTES_MAX;
    for (size_t i = 0; i < name.size && good; i++) {
        const uint8_t c = name.data[i];
        good = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
               (i > 0 && c != 0 && strchr("._@-", c) != NULL);
    }
    return good;
}

const char *wire_user_role_name(enum wire_user_role role)
{
    static const char *const names[] = {"none", "reader", "writer", "admin", "node"};
    return names[role];
}

const char *wire_user_shown_role(const struct wire_user *user)
{
    return user->is_gateway ? "gateway" : wire_user_role_name(user->role);
}

bool wire_prefixes_reach(const kv_slice *prefixes, uint32_t count, kv_slice key)
{
    bool reach = count == 0;
    for (uint32_t i = 0; i < count && !reach; i++) {
        reach = key.size >= prefixes[i].size &&
                kv_slice_equal(kv_slice_of(key.data, prefixes[i].size), prefixes[i]);
    }
    return reach;
}

static bool are_equal(const kv_slice *a, const kv_slice *b, uint32_t count)
{
    bool equal = true;
    for (uint32_t i = 0; i < count && equal; i++) {
        equal = kv_slice_equal(a[i], b[i]);
    }
    return equal;
}

bool wire_user_has_same_rights(const struct wire_user *a, const struct wire_user *b)
{
    return a->role == b->role && a->prefix_count == b->prefix_count &&
           a->is_gateway == b->is_gateway && kv_slice_equal(a->anonymous, b->anonymous) &&
           a->grants.call_count == b->grants.call_count &&
           a->grants.borrow_count == b->grants.borrow_count &&
           are_equal(a->prefixes, b->prefixes, a->prefix_count) &&
           are_equal(a->grants.calls, b->grants.calls, a->grants.call_count) &&
           are_equal(a->grants.borrows, b->grants.borrows, a->grants.borrow_count);
}

static bool is_whole_program(kv_slice name)
{
    return name.size > 2 && memcmp(name.data + name.size - 2, ".*", 2) == 0;
}

bool wire_grant_is_name(kv_slice name)
{
    bool good = name.size >= 1 && name.size <= WIRE_NAME_BYTES_MAX;
    for (size_t i = 0; i < name.size - is_whole_program(name) && good; i++) {
        const uint8_t c = name.data[i];
        good = c > ' ' && c != 0x7f && strchr("*?,", c) == NULL;
    }
    return good;
}

bool wire_grants_cover(const struct wire_grants *grants, kv_slice procedure)
{
    bool covers = false;
    for (const kv_slice *name = grants->calls; name < grants->calls + grants->call_count; name++) {
        const kv_slice program = kv_slice_of(name->data, name->size - 1);
        covers |= is_whole_program(*name) ? wire_prefixes_reach(&program, 1, procedure)
                                          : kv_slice_equal(*name, procedure);
    }
    return covers && procedure.data[procedure.size - 1] != '?';
}

static void pack_list(struct kv_buffer *packer, const kv_slice *list, uint32_t count)
{
    wire_pack_array(packer, count);
    for (uint32_t i = 0; i < count; i++) {
        wire_pack_bytes(packer, list[i]);
    }
}

static void pack_grants(struct kv_buffer *packer, const struct wire_grants *grants)
{
    pack_list(packer, grants->calls, grants->call_count);
    pack_list(packer, grants->borrows, grants->borrow_count);
}

static void read_grants(struct wire_reader *reader, struct wire_grants *ret)
{
    ret->call_count = wire_read_array(reader, WIRE_USER_GRANTS_MAX);
    for (uint32_t i = 0; i < ret->call_count; i++) {
        ret->calls[i] = wire_read_bytes(reader, WIRE_NAME_BYTES_MAX);
        wire_reader_require(reader, wire_grant_is_name(ret->calls[i]));
    }
    ret->borrow_count = wire_read_array(reader, WIRE_USER_GRANTS_MAX);
    for (uint32_t i = 0; i < ret->borrow_count; i++) {
        ret->borrows[i] = wire_read_bytes(reader, KV_KEY_BYTES_MAX);
        wire_reader_require(reader, ret->borrows[i].size > 0 && ret->call_count > 0);
    }
}

static void pack_user(struct kv_buffer *packer, const struct wire_user *user)
{
    wire_pack_array(packer, USER_FIELDS);
    wire_pack_bytes(packer, user->name);
    wire_pack_uint(packer, user->role);
    wire_pack_uint(packer, user->since_us);
    wire_pack_uint(packer, user->generation);
    wire_pack_bytes(packer, user->hash);
    pack_list(packer, user->prefixes, user->prefix_count);
}

static void read_user(struct wire_reader *reader, struct wire_user *ret)
{
    wire_read_arity(reader, USER_FIELDS);
    ret->name = wire_read_bytes(reader, WIRE_USER_NAME_BYTES_MAX);
    ret->role = wire_read_choice(reader, WIRE_USER_NONE, WIRE_USER_ADMIN);
    ret->since_us = wire_read_u64(reader);
    ret->generation = wire_read_u64(reader);
    ret->hash = wire_read_bytes(reader, WIRE_USER_HASH_BYTES_MAX);
    ret->prefix_count = wire_read_array(reader, WIRE_USER_PREFIXES_MAX);
    for (uint32_t i = 0; i < ret->prefix_count; i++) {
        ret->prefixes[i] = wire_read_bytes(reader, KV_KEY_BYTES_MAX);
        wire_reader_require(reader, ret->prefixes[i].size > 0 && ret->role != WIRE_USER_ADMIN);
    }
    ret->grants.call_count = ret->grants.borrow_count = 0;
    ret->is_gateway = false;
    ret->anonymous = (kv_slice){0};
    wire_reader_require(reader, wire_user_is_name(ret->name));
}

/* The rights come from this program, so that a later one can move the gateways' keys. */
static void read_gateway(struct wire_reader *reader, struct wire_user *user)
{
    user->is_gateway = true;
    user->anonymous = wire_read_bytes(reader, WIRE_USER_NAME_BYTES_MAX);
    user->prefix_count = sizeof gateway_prefixes / sizeof *gateway_prefixes;
    memcpy(user->prefixes, gateway_prefixes, sizeof gateway_prefixes);
    wire_reader_require(reader, user->anonymous.size == 0 || wire_user_is_name(user->anonymous));
}

void wire_users_close(struct wire_users *users)
{
    kv_free(users->at);
    kv_buffer_close(&users->bytes);
    *users = (struct wire_users){0};
}

/* Into users->at, if that is there. */
static bool read_table(kv_slice bytes, struct wire_users *users)
{
    struct wire_reader reader = wire_reader_of(bytes);
    struct wire_user unused;
    wire_read_arity(&reader, 2);
    users->version = wire_read_uint(&reader, INT64_MAX);
    users->count = wire_read_array(&reader, WIRE_USERS_MAX);
    for (uint32_t i = 0; i < users->count; i++) {
        read_user(&reader, users->at == NULL ? &unused : &users->at[i]);
    }
    users->grant_bytes = wire_reader_rest(&reader);
    for (uint32_t i = 0; i < users->count && users->grant_bytes > 0; i++) {
        read_grants(&reader, users->at == NULL ? &unused.grants : &users->at[i].grants);
    }
    users->gateway_bytes = wire_reader_rest(&reader);
    users->grant_bytes -= users->gateway_bytes;
    for (uint64_t last = 0; last < users->count && wire_reader_rest(&reader) > 0;) {
        wire_read_arity(&reader, 2);
        const uint64_t number = wire_read_uint(&reader, users->count);
        wire_reader_require(&reader, number > last);
        last = number > last ? number : users->count;
        read_gateway(&reader, users->at == NULL ? &unused : &users->at[last - 1]);
    }
    return wire_reader_finish(&reader) == STATUS_OK && users->version > 0 &&
           bytes.size <= WIRE_USERS_BYTES_MAX;
}

bool wire_users_load(struct wire_users *users, kv_slice bytes)
{
    struct wire_users tried = {0};
    if (bytes.size > 0 && !read_table(bytes, &tried)) {
        return false;
    }
    wire_users_close(users);
    if (bytes.size == 0) {
        return true;
    }
    kv_buffer_append(&users->bytes, bytes.data, bytes.size);
    users->at = kv_alloc_zero(tried.count, sizeof *users->at);
    return read_table(kv_buffer_slice(&users->bytes), users);
}

static uint32_t count_of(const struct wire_users *users)
{
    return users->version == 0 ? 1 : users->count;
}

static const struct wire_user *rows_of(const struct wire_users *users)
{
    return users->version == 0 ? &first_admin : users->at;
}

const struct wire_user *wire_users_at(const struct wire_users *users, uint32_t number)
{
    return number >= 1 && number <= count_of(users) ? &rows_of(users)[number - 1] : NULL;
}

uint32_t wire_users_find(const struct wire_users *users, kv_slice name)
{
    for (uint32_t i = 0; i < count_of(users); i++) {
        if (kv_slice_equal(rows_of(users)[i].name, name)) {
            return i + 1;
        }
    }
    return 0;
}

void wire_user_change_encode(enum wire_user_change change, const struct wire_user *user,
                             struct kv_buffer *ret)
{
    wire_pack_array(ret, 2);
    const bool sets_gateway = change == WIRE_USER_SET && user->is_gateway;
    wire_pack_uint(ret, sets_gateway ? SET_GATEWAY : change);
    pack_user(ret, user);
    if (sets_gateway) {
        wire_pack_bytes(ret, user->anonymous);
    } else if (user->grants.call_count > 0) {
        pack_grants(ret, &user->grants);
    }
}

bool wire_user_change_decode(kv_slice bytes, enum wire_user_change *ret_change,
                             struct wire_user *ret)
{
    struct wire_reader reader = wire_reader_of(bytes);
    wire_read_arity(&reader, 2);
    const uint32_t kind = wire_read_choice(&reader, WIRE_USER_SET, SET_GATEWAY);
    *ret_change = kind == SET_GATEWAY ? WIRE_USER_SET : (enum wire_user_change)kind;
    read_user(&reader, ret);
    if (kind == SET_GATEWAY) {
        read_gateway(&reader, ret);
        wire_reader_require(&reader, ret->role == WIRE_USER_WRITER && ret->hash.size == 0);
    } else if (wire_reader_rest(&reader) > 0) {
        read_grants(&reader, &ret->grants);
        wire_reader_require(&reader, ret->grants.call_count > 0);
    }
    return wire_reader_finish(&reader) == STATUS_OK &&
           (*ret_change == WIRE_USER_SET) == (ret->role != WIRE_USER_NONE);
}

static struct wire_user changed(struct wire_user user, enum wire_user_change change,
                                struct wire_user wanted)
{
    const uint64_t since_us = wanted.since_us > user.since_us ? wanted.since_us : user.since_us;
    switch (change) {
    case WIRE_USER_SET:
        wanted.since_us = user.since_us;
        wanted.generation =
            user.generation + (wanted.hash.size > 0 || (wanted.is_gateway && !user.is_gateway));
        wanted.hash = wanted.hash.size > 0 || wanted.is_gateway ? wanted.hash : user.hash;
        return wanted;
    case WIRE_USER_REMOVE:
        return (struct wire_user){
            .name = user.name, .since_us = since_us, .generation = user.generation + 1};
    case WIRE_USER_ROTATE: /* With a since_us of 0, this changes only the password. */
        user.since_us = since_us;
        user.generation++;
        user.hash = wanted.hash;
        return user;
    }
    KV_UNREACHABLE();
}

/* Append a table of these rows. */
static void pack_table(uint64_t version, const struct wire_user *rows, uint32_t count,
                       struct kv_buffer *ret)
{
    bool has_tail = false;
    wire_pack_array(ret, 2);
    wire_pack_uint(ret, version);
    wire_pack_array(ret, count);
    for (uint32_t i = 0; i < count; i++) {
        has_tail |= rows[i].grants.call_count > 0 || rows[i].is_gateway;
        pack_user(ret, &rows[i]);
    }
    for (uint32_t i = 0; i < count && has_tail; i++) {
        pack_grants(ret, &rows[i].grants);
    }
    for (uint32_t i = 0; i < count; i++) {
        if (rows[i].is_gateway) {
            wire_pack_array(ret, 2);
            wire_pack_uint(ret, i + 1);
            wire_pack_bytes(ret, rows[i].anonymous);
        }
    }
}

/* The copy has room for one more row. The caller frees it. */
static struct wire_user *copy_rows(const struct wire_users *users)
{
    const size_t size = count_of(users) * sizeof(struct wire_user);
    return memcpy(kv_alloc(size + sizeof(struct wire_user)), rows_of(users), size);
}

kv_slice wire_users_in_form(const struct wire_users *users, enum wire_users_form form)
{
    kv_slice table = kv_buffer_slice(&users->bytes);
    table.size -= form < WIRE_USERS_WITH_GATEWAYS ? users->gateway_bytes : 0;
    table.size -= form < WIRE_USERS_WITH_GRANTS ? users->grant_bytes : 0;
    return table;
}

void wire_users_encode_salts(const struct wire_users *users, struct kv_buffer *ret)
{
    struct wire_user *rows = copy_rows(users);
    for (struct wire_user *user = rows; user < rows + count_of(users); user++) {
        while (user->hash.size > 0 && user->hash.data[user->hash.size - 1] != '$') {
            user->hash.size--;
        }
    }
    if (users->version > 0) {
        pack_table(users->version, rows, users->count, ret);
    }
    kv_free(rows);
}

uint32_t wire_users_percent_full(const struct wire_users *users)
{
    const size_t names = 100 * (size_t)count_of(users) / WIRE_USERS_MAX;
    const size_t bytes = 100 * users->bytes.size / (WIRE_USERS_BYTES_MAX - GROWTH_BYTES_MAX);
    return (uint32_t)(names > bytes ? names : bytes);
}

enum status wire_users_change(struct wire_users *users, kv_slice change)
{
    enum wire_user_change kind;
    struct wire_user wanted;
    if (!wire_user_change_decode(change, &kind, &wanted)) {
        return STATUS_CORRUPT;
    }
    const uint32_t found = wire_users_find(users, wanted.name);
    const struct wire_user before = found == 0 ? (struct wire_user){0} : rows_of(users)[found - 1];
    if (kind != WIRE_USER_SET && before.role == WIRE_USER_NONE) {
        return STATUS_NOT_FOUND;
    }
    if (kind == WIRE_USER_ROTATE && before.is_gateway && wanted.hash.size > 0) {
        return STATUS_CORRUPT;
    }

    const uint32_t count = count_of(users) + (found == 0);
    struct wire_user *rows = copy_rows(users);
    struct kv_buffer bytes = {0};
    bool has_admin = false;
    rows[(found == 0 ? count : found) - 1] = changed(before, kind, wanted);
    for (uint32_t i = 0; i < count; i++) {
        has_admin |= rows[i].role == WIRE_USER_ADMIN;
        if (kind == WIRE_USER_REMOVE && kv_slice_equal(rows[i].anonymous, wanted.name)) {
            rows[i].anonymous = (kv_slice){0}; /* The name's next user is somebody else. */
        }
    }
    pack_table(users->version + 1, rows, count, &bytes);
    kv_free(rows);
    const bool room =
        kind != WIRE_USER_SET || bytes.size <= WIRE_USERS_BYTES_MAX - GROWTH_BYTES_MAX;
    const enum status status = !has_admin ? STATUS_INVALID
                               : room && wire_users_load(users, kv_buffer_slice(&bytes))
                                   ? STATUS_OK
                                   : STATUS_FULL;
    kv_buffer_close(&bytes);
    return status;
}

enum wire_user_role wire_message_needs(enum wire_message_kind kind)
{
    switch (kind) {
    case WIRE_MESSAGE_HELLO:
    case WIRE_MESSAGE_REQUEST:
    case WIRE_MESSAGE_STATUS_REQUEST:
    case WIRE_MESSAGE_TERM_REQUEST:
    case WIRE_MESSAGE_WATCH_REQUEST:
        return WIRE_USER_READER;
    case WIRE_MESSAGE_TRANSFER_REQUEST:
    case WIRE_MESSAGE_CHECKPOINT_REQUEST:
    case WIRE_MESSAGE_BACKUP_REQUEST:
    case WIRE_MESSAGE_WORKERS_REQUEST:
    case WIRE_MESSAGE_INSPECT_REQUEST:
    case WIRE_MESSAGE_ACCESS_REQUEST:
        return WIRE_USER_ADMIN;
        WIRE_CASES_OF(RAFT)
        WIRE_CASES_OF(ORDER)
        WIRE_CASES_OF(APPLICATION)
        WIRE_CASES_OF(NODE)
        WIRE_CASES_OF(ANSWERED)
        break;
    }
    return WIRE_USER_NODE;
}
