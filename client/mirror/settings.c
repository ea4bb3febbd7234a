/* SPDX-License-Identifier: Apache-2.0 */
/* settings: collects a cluster's users and settings as sorted rows, compares the source's rows with
 * the target's, and words the kvctl command that removes each difference. */
#include "client/mirror/settings.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <xxhash.h>

#include "client/mirror/position.h"
#include "multicast/base/assert.h"
#include "multicast/turns/turns_choice.h"

/* A quoted tag or frozen prefix fits into this size, even if each byte is escaped. */
#define NAME_BYTES (4 * WIRE_TAG_BYTES_MAX + sizeof "$''")

/* Longer rights are replaced by their hash, so that all users fit into one value (MR5). */
#define STATE_BYTES 256

#define LINE_BYTES  (NAME_BYTES + 2 * STATE_BYTES + 256)
#define FIELDS      6

/* Rights that exceed STATE_BYTES have this text in place of their prefixes. */
#define TOO_LONG " (too long to record)"

#define GATEWAY  "--role gateway"

/* The kinds are in the order in which their commands must run: a rotation removes the password, and
 * a mode needs tags. The last three are never reported. OWN_PASSWORD is a password that only the
 * target had at the last comparison, and OWN_USER describes a user of the target at that time.
 * OUTSIDE holds a user's rights beyond the mirror's prefix, and is never written. */
enum kind {
    USER,
    REVOCATION,
    PASSWORD,
    TAGS,
    PROCEDURES,
    MODE,
    PLACED_TAG,
    FREEZE,
    HISTORY,
    OWN_PASSWORD,
    OWN_USER,
    OUTSIDE,
    KINDS
};

static const char *const kind_names[KINDS] = {
    "user",       "revocation", "password", "tags",         "procedures", "mode",
    "placed-tag", "freeze",     "history",  "own-password", "own-user",   "outside"};

/* One user or setting. `number`, `seen` and `needed` are generations of the user in a row for a
 * password, and times in a row for a revocation. An OWN_USER row has the time of the last
 * revocation in `number`, the generation of the password in `seen`, and a hash of the rights as
 * its state. The HISTORY row has the ids of the source's and the target's histories in `number` and
 * `seen`; only a record has it. */
struct row {
    enum kind kind;
    char name[NAME_BYTES];
    char state[STATE_BYTES]; /* OUTSIDE: empty if the rights cannot be divided at the prefix */
    uint64_t number;         /* PLACED_TAG: the partition */
    /* For a password, the target's generation at the last comparison. For a revocation, the time at
     * which the target repeated it, or 0 if it has not yet. */
    uint64_t seen;
    uint64_t needed; /* The target is out of date while its `number` is below this. */
    uint64_t secret; /* PASSWORD: a digest of the hash, to compare; never written (MR5) */
};

static size_t count_of(const struct mirror_settings *settings)
{
    return settings->rows.size / sizeof(struct row);
}

static struct row *row_at(const struct mirror_settings *settings, size_t i)
{
    KV_ASSERT(i < count_of(settings));
    return (struct row *)(void *)settings->rows.data + i;
}

static int compare_rows(const void *left, const void *right)
{
    const struct row *a = left, *b = right;
    return a->kind != b->kind ? (int)a->kind - (int)b->kind : strcmp(a->name, b->name);
}

static const struct row *find(const struct mirror_settings *settings, enum kind kind,
                              const char *name)
{
    struct row key = {.kind = kind};
    (void)snprintf(key.name, sizeof key.name, "%s", name);
    return count_of(settings) == 0
               ? NULL
               : bsearch(&key, settings->rows.data, count_of(settings), sizeof key, compare_rows);
}

/* MR4: sort the rows, and drop repeated ones, which only malformed input has. */
static void settle(struct mirror_settings *settings)
{
    size_t kept = 0;
    if (count_of(settings) > 0) {
        qsort(settings->rows.data, count_of(settings), sizeof(struct row), compare_rows);
    }
    for (size_t i = 0; i < count_of(settings); i++) {
        if (kept == 0 || compare_rows(row_at(settings, kept - 1), row_at(settings, i)) != 0) {
            memmove(row_at(settings, kept++), row_at(settings, i), sizeof(struct row));
        }
    }
    settings->rows.size = kept * sizeof(struct row);
}

void mirror_settings_close(struct mirror_settings *settings)
{
    kv_buffer_close(&settings->rows);
}

/* ---- Collecting ---- */

static void append_text(struct kv_buffer *ret, const char *text)
{
    kv_buffer_append(ret, text, strlen(text));
}

/* The result is valid until the next row is added. */
static struct row *add(struct mirror_settings *settings, enum kind kind, kv_slice name,
                       const char *state)
{
    struct row row = {.kind = kind};
    struct kv_buffer word = {0};
    mirror_append_word(&word, name);
    KV_ASSERT(word.size < sizeof row.name && strlen(state) < sizeof row.state);
    memcpy(row.name, word.data, word.size);
    memcpy(row.state, state, strlen(state));
    kv_buffer_close(&word);
    kv_buffer_append(&settings->rows, &row, sizeof row);
    return row_at(settings, count_of(settings) - 1);
}

static int compare_slices(const void *left, const void *right)
{
    return kv_slice_compare(*(const kv_slice *)left, *(const kv_slice *)right);
}

/* Write the rights as options of `user add`, and close `prefixes`. Return whether they fit. */
static bool describe_rights(enum wire_user_role role, struct kv_buffer *prefixes,
                            char ret[STATE_BYTES])
{
    const char *name = wire_user_role_name(role);
    kv_buffer_append(prefixes, "", 1);
    const bool fits =
        snprintf(ret, STATE_BYTES, "--role %s%s", name, (const char *)prefixes->data) < STATE_BYTES;
    if (!fits) {
        (void)snprintf(ret, STATE_BYTES, "--role %s" TOO_LONG " %016" PRIx64, name,
                       (uint64_t)XXH3_64bits(prefixes->data, prefixes->size));
    }
    kv_buffer_close(prefixes);
    return fits;
}

static void append_prefix(struct kv_buffer *ret, kv_slice prefix)
{
    append_text(ret, " --prefix ");
    mirror_append_word(ret, prefix);
}

static void append_grants(struct kv_buffer *ret, struct wire_grants grants)
{
    qsort(grants.calls, grants.call_count, sizeof *grants.calls, compare_slices);
    qsort(grants.borrows, grants.borrow_count, sizeof *grants.borrows, compare_slices);
    for (uint32_t i = 0; i < grants.call_count + grants.borrow_count; i++) {
        append_text(ret, i < grants.call_count ? " --call " : " --borrow ");
        mirror_append_word(ret, i < grants.call_count ? grants.calls[i]
                                                      : grants.borrows[i - grants.call_count]);
    }
}

/* A gateway reaches no tenant's keys by itself. */
static bool collect_gateway(struct mirror_settings *settings, const struct wire_user *user,
                            kv_slice prefix)
{
    char rights[STATE_BYTES] = GATEWAY;
    if (user->anonymous.size > 0) { /* A user's name has nothing to escape. */
        (void)snprintf(rights, sizeof rights, GATEWAY " --anonymous '%.*s'",
                       (int)user->anonymous.size, (const char *)user->anonymous.data);
    }
    (void)add(settings, prefix.size == 0 ? USER : OUTSIDE, user->name,
              prefix.size == 0 ? rights : "");
    return prefix.size == 0;
}

/* Add a USER row for the user's rights within the mirror's prefix, and an OUTSIDE row for any
 * others. Return whether there is a USER row. A user without prefixes gets one only if the whole
 * cluster is mirrored. */
static bool collect_rights(struct mirror_settings *settings, struct wire_user user, kv_slice prefix)
{
    struct kv_buffer inside = {0}, outside = {0};
    char rights[STATE_BYTES];
    bool is_wider = false;
    qsort(user.prefixes, user.prefix_count, sizeof *user.prefixes, compare_slices);
    for (uint32_t i = 0; i < user.prefix_count; i++) {
        const bool meets = mirror_prefixes_meet(user.prefixes[i], prefix);
        is_wider = is_wider || (meets && user.prefixes[i].size < prefix.size);
        append_prefix(meets ? &inside : &outside, user.prefixes[i]);
    }
    if (is_wider) { /* At the target, the shorter prefix may cover other tenants. */
        kv_buffer_clear(&inside);
        append_prefix(&inside, prefix);
    }
    const bool belongs = prefix.size == 0 || inside.size > 0;
    const bool is_whole = is_wider || (prefix.size > 0 && user.prefix_count == 0);
    const bool is_shared = is_whole || outside.size > 0;
    const bool is_divided =
        describe_rights(user.role, &outside, rights) && !is_whole && user.grants.call_count == 0;
    if (is_shared) {
        (void)add(settings, OUTSIDE, user.name, is_divided ? rights : "");
    }
    append_grants(&inside, user.grants);
    (void)describe_rights(user.role, &inside, rights);
    if (belongs) {
        (void)add(settings, USER, user.name, rights);
    }
    return belongs;
}

static void collect_users(struct mirror_settings *settings, kv_slice prefix,
                          const struct wire_users *users)
{
    const struct wire_user *user = NULL;
    for (uint32_t number = 1; (user = wire_users_at(users, number)) != NULL; number++) {
        if (user->role == WIRE_USER_NONE ||
            !(user->is_gateway ? collect_gateway(settings, user, prefix)
                               : collect_rights(settings, *user, prefix))) {
            continue;
        }
        if (user->since_us != 0) {
            add(settings, REVOCATION, user->name, "")->number = user->since_us;
        }
        if (user->hash.size > 0) {
            struct row *row = add(settings, PASSWORD, user->name, "");
            row->number = user->generation;
            row->secret = XXH3_64bits(user->hash.data, user->hash.size);
        }
    }
}

static void collect_tags(struct mirror_settings *settings, kv_slice prefix,
                         const struct wire_directory *map)
{
    const struct wire_procedures *procedures = &map->wanted.procedures;
    const struct wire_placed_tags *placed = &map->wanted.placed;
    if (map->homes.tags) {
        (void)add(settings, TAGS, kv_slice_of_text(""), "");
    }
    for (uint32_t i = 0; i < procedures->module_count; i++) {
        char hash[sizeof "0123456789abcdef"];
        (void)snprintf(hash, sizeof hash, "%016" PRIx64, procedures->modules[i].hash);
        (void)add(settings, PROCEDURES, kv_slice_of_text(procedures->modules[i].name), hash);
    }
    for (uint32_t i = 0; i < procedures->mode_count; i++) {
        const kv_slice tag = kv_slice_of_text(procedures->modes[i].tag);
        if (mirror_prefixes_meet(tag, prefix)) {
            (void)add(settings, MODE, tag, turns_mode_name(procedures->modes[i].mode));
        }
    }
    /* The target may have other partitions, so a tag differs only if one side has not placed it. */
    for (uint32_t i = 0; i < placed->count; i++) {
        const kv_slice tag = wire_placed_slice(&placed->of[i]);
        if (mirror_prefixes_meet(tag, prefix)) {
            add(settings, PLACED_TAG, tag, "")->number = placed->of[i].partition;
        }
    }
}

/* A freeze of the whole prefix is a step of a planned switch, which the target must not copy. */
bool mirror_copies_freeze(kv_slice prefix, const struct wire_freeze *freeze)
{
    return freeze->size > prefix.size && freeze->kind != WIRE_FREEZE_BUT_MIRROR &&
           mirror_prefixes_meet(wire_freeze_prefix(freeze), prefix);
}

void mirror_settings_collect(struct mirror_settings *settings, kv_slice prefix,
                             const struct wire_users *users, const struct wire_directory *map)
{
    KV_ASSERT(count_of(settings) == 0);
    collect_users(settings, prefix, users);
    for (uint32_t partition = 1; partition <= map->partitions; partition++) {
        settings->serving.bits |= (UINT64_C(1) << partition) & ~map->wanted.retired.bits;
    }
    if (mirror_prefixes_meet(prefix, kv_slice_of_text("{"))) {
        collect_tags(settings, prefix, map);
    }
    const struct wire_history *history = wire_history_find(&map->wanted.histories, prefix);
    settings->history = history != NULL ? *history : (struct wire_history){0};
    for (uint32_t i = 0; i < map->wanted.freezes.count; i++) {
        const struct wire_freeze *freeze = &map->wanted.freezes.of[i];
        if (mirror_copies_freeze(prefix, freeze)) {
            (void)add(settings, FREEZE, wire_freeze_prefix(freeze),
                      freeze->kind == WIRE_FREEZE_BUT_DELETES ? " --allow-deletes" : "");
        }
    }
    settle(settings);
}

/* ---- Passwords and revocations ---- */

static uint64_t rise(uint64_t from, uint64_t to)
{
    return to > from ? to - from : 0;
}

/* Decide whether the target's password (`own`) is older than the source's (`row`). The generations
 * of two clusters are unrelated, so this counts each side's changes since the last comparison. The
 * target needs one change for each of the source's, and one more if it was already out of date. */
static void follow_password(struct row *row, const struct row *own,
                            const struct mirror_settings *earlier, bool is_first)
{
    const struct row *last = find(earlier, PASSWORD, row->name);
    const struct row *lone = find(earlier, OWN_PASSWORD, row->name);
    bool is_old = false;
    if (is_first && last == NULL) { /* A user's very first password has replaced none. */
        is_old = row->number > 1 || own->number > 1;
    } else if (is_first) {
        is_old = last->number != row->number || last->seen != own->number;
    } else if (last != NULL) {
        const uint64_t owed = (last->seen < last->needed) + rise(last->number, row->number);
        is_old = owed > rise(last->seen, own->number);
    } else {
        is_old = lone != NULL && lone->seen == own->number;
    }
    row->seen = own->number;
    row->needed = is_old && own->secret != row->secret ? own->number + 1 : 0;
}

/* Note whether the target (`own`) has repeated the source's revocation (`row`). A later revocation
 * that a first comparison finds at the target may have had its own cause, so its time is not
 * recorded as that of a repetition. */
static void follow_revocation(struct row *row, const struct row *own,
                              const struct mirror_settings *earlier, bool is_first)
{
    const struct row *last = find(earlier, REVOCATION, row->name);
    const bool is_known = last != NULL && last->number == row->number;
    row->needed = is_known ? last->needed : row->number;
    row->seen = is_known ? last->seen : 0;
    if (row->seen == 0 && own != NULL && own->number >= row->needed) {
        row->seen = is_first ? row->number : own->number;
    }
}

static uint64_t number_of(const struct mirror_settings *settings, enum kind kind, const char *name)
{
    const struct row *row = find(settings, kind, name);
    return row != NULL ? row->number : 0;
}

static struct row describe_own_user(const struct mirror_settings *target, const struct row *user)
{
    struct row row = {.kind = OWN_USER,
                      .number = number_of(target, REVOCATION, user->name),
                      .seen = number_of(target, PASSWORD, user->name)};
    KV_ASSERT(user->kind == USER);
    memcpy(row.name, user->name, sizeof row.name);
    (void)snprintf(row.state, sizeof row.state, "%016" PRIx64,
                   (uint64_t)XXH3_64bits(user->state, strlen(user->state)));
    return row;
}

void mirror_settings_follow(struct mirror_settings *source, const struct mirror_settings *target,
                            const struct mirror_settings *earlier, bool is_first)
{
    struct kv_buffer lone = {0};
    for (size_t i = 0; i < count_of(source); i++) {
        struct row *row = row_at(source, i);
        const struct row *own = find(target, row->kind, row->name);
        if (row->kind == PASSWORD && own != NULL) {
            follow_password(row, own, earlier, is_first);
        } else if (row->kind == REVOCATION) {
            follow_revocation(row, own, earlier, is_first);
        }
    }
    for (size_t i = 0; i < count_of(target); i++) {
        const struct row *own = row_at(target, i);
        if (own->kind == PASSWORD && find(source, PASSWORD, own->name) == NULL) {
            struct row row = {.kind = OWN_PASSWORD, .seen = own->number};
            memcpy(row.name, own->name, sizeof row.name);
            kv_buffer_append(&lone, &row, sizeof row);
        } else if (own->kind == USER) {
            const struct row row = describe_own_user(target, own);
            kv_buffer_append(&lone, &row, sizeof row);
        }
    }
    kv_buffer_append(&source->rows, lone.data, lone.size);
    kv_buffer_close(&lone);
    settle(source);
}

/* Swap the two sides of each row. If the target was out of date, the row gets the number 0, which
 * matches no password or revocation. */
void mirror_settings_reverse(struct mirror_settings *settings)
{
    for (size_t i = 0; i < count_of(settings); i++) {
        struct row *row = row_at(settings, i);
        const struct row was = *row;
        row->number = was.seen >= was.needed ? was.seen : 0;
        row->seen = was.number;
        row->needed = MIN(was.number, was.seen);
    }
}

static const struct row *find_word(const struct mirror_settings *settings, enum kind kind,
                                   kv_slice name)
{
    struct kv_buffer word = {0};
    mirror_append_word(&word, name);
    kv_buffer_append(&word, "", 1);
    const struct row *row = find(settings, kind, (const char *)word.data);
    kv_buffer_close(&word);
    return row;
}

bool mirror_settings_has_replaced(const struct mirror_settings *source, const struct wire_user *own)
{
    const struct row *row = find_word(source, PASSWORD, own->name);
    /* A first password has replaced none, and differs only because the target has. */
    return own->hash.size > 0 && row != NULL && row->number > 1 && own->generation < row->needed;
}

bool mirror_settings_has_user(const struct mirror_settings *settings, kv_slice name)
{
    return find_word(settings, USER, name) != NULL;
}

bool mirror_settings_must_revoke(const struct mirror_settings *source,
                                 const struct mirror_settings *target, const struct wire_user *user)
{
    char name[NAME_BYTES]; /* A user's name has nothing to escape. */
    (void)snprintf(name, sizeof name, "'%.*s'", (int)user->name.size,
                   (const char *)user->name.data);
    if (find(target, USER, name) == NULL || find(target, OUTSIDE, name) != NULL) {
        return false;
    }
    const uint64_t revoked_us = number_of(target, REVOCATION, name);
    if (user->role == WIRE_USER_NONE) {
        return revoked_us < user->since_us;
    }
    const struct row *wanted = find(source, REVOCATION, name);
    return wanted != NULL && revoked_us < MIN(wanted->needed, user->since_us);
}

void mirror_settings_dismiss(struct mirror_settings *settings)
{
    size_t kept = 0;
    /* [MR4] The rows ascend by kind and name. */
    while (kept < count_of(settings) && row_at(settings, kept)->kind < OWN_USER) {
        kept++;
    }
    settings->rows.size = kept * sizeof(struct row);
}

/* ---- Freezes and histories ---- */

enum wire_freeze_kind mirror_settings_freeze_of(const struct mirror_settings *settings,
                                                kv_slice prefix)
{
    const struct row *row = find_word(settings, FREEZE, prefix);
    return row == NULL             ? WIRE_FREEZE_NONE
           : row->state[0] == '\0' ? WIRE_FREEZE_ALL
                                   : WIRE_FREEZE_BUT_DELETES;
}

uint64_t mirror_settings_history_id(const struct mirror_settings *record)
{
    return number_of(record, HISTORY, "''");
}

/* Ids count all of a cluster's histories, so one id alone says nothing about an erasure. */
bool mirror_settings_must_forget(const struct mirror_settings *earlier, uint64_t id)
{
    const uint64_t known = mirror_settings_history_id(earlier);
    return known != 0 && id != 0 && id != known;
}

void mirror_settings_recall_history(struct mirror_settings *earlier, uint64_t id)
{
    if (id != 0 && find(earlier, HISTORY, "''") == NULL) {
        add(earlier, HISTORY, kv_slice_of_text(""), "")->number = id;
        settle(earlier);
    }
}

void mirror_settings_note_history(struct mirror_settings *source,
                                  const struct mirror_settings *target,
                                  const struct mirror_settings *earlier, uint64_t id,
                                  kv_slice prefix)
{
    const struct row *last = find(earlier, HISTORY, "''");
    const bool is_shared = target->history.id != 0 && target->history.prefix.size < prefix.size;
    struct row *row = add(source, HISTORY, kv_slice_of_text(""), "");
    row->number = id;
    row->seen = target->history.id;
    if (is_shared && last != NULL) {
        row->needed = mirror_settings_must_forget(earlier, id) ? row->seen + 1 : last->needed;
    }
    settle(source);
}

/* ---- The stored form ---- */

void mirror_settings_write(const struct mirror_settings *settings, struct kv_buffer *ret)
{
    const size_t before = ret->size;
    for (size_t i = 0; i < count_of(settings); i++) {
        const struct row *row = row_at(settings, i);
        char line[LINE_BYTES];
        /* [MR4] The rows ascend by kind and name. */
        KV_ASSERT(i == 0 || compare_rows(row - 1, row) < 0);
        /* MR5: the other kinds fit even at all their limits, but not always with OWN_USER. */
        const bool has_room = ret->size + sizeof line < KV_VALUE_BYTES_MAX;
        if (row->kind == OUTSIDE || (row->kind == OWN_USER && !has_room)) {
            continue;
        }
        (void)snprintf(line, sizeof line, "%s\t%s\t%s\t%" PRIu64 "\t%" PRIu64 "\t%" PRIu64 "\n",
                       kind_names[row->kind], row->name, row->state, row->number, row->seen,
                       row->needed);
        append_text(ret, line);
    }
    KV_ASSERT(ret->size - before < KV_VALUE_BYTES_MAX); /* [MR5] the settings fit into one value */
}

static void read_line(struct mirror_settings *settings, char *line)
{
    const char *fields[FIELDS];
    struct row row = {0};
    for (uint32_t i = 0; i < FIELDS; i++) {
        fields[i] = strsep(&line, "\t");
    }
    while (row.kind < KINDS && strcmp(fields[0], kind_names[row.kind]) != 0) {
        row.kind++;
    }
    if (row.kind == KINDS || fields[FIELDS - 1] == NULL) {
        return;
    }
    (void)snprintf(row.name, sizeof row.name, "%s", fields[1]);
    (void)snprintf(row.state, sizeof row.state, "%s", fields[2]);
    kv_text_tame(row.name);
    kv_text_tame(row.state);
    row.number = strtoull(fields[3], NULL, 10);
    row.seen = strtoull(fields[4], NULL, 10);
    row.needed = strtoull(fields[5], NULL, 10);
    kv_buffer_append(&settings->rows, &row, sizeof row);
}

void mirror_settings_read(struct mirror_settings *settings, kv_slice text)
{
    struct kv_buffer copy = {0};
    KV_ASSERT(count_of(settings) == 0);
    kv_buffer_append(&copy, text.data, text.size);
    kv_buffer_append(&copy, "", 1);
    for (char *rest = (char *)copy.data; rest != NULL;) {
        read_line(settings, strsep(&rest, "\n"));
    }
    kv_buffer_close(&copy);
    settle(settings);
}

/* ---- Comparing ---- */

struct comparison {
    const struct mirror_settings *source, *target;
    bool is_partial; /* The mirror has one prefix, and the target may have other tenants. */
    const char *why;
    char command[LINE_BYTES]; /* empty: there is none */
};

#define MEND(comparison, reason, ...)                                                              \
    ((void)snprintf((comparison)->command, LINE_BYTES, "kvctl " __VA_ARGS__),                      \
     (void)((comparison)->why = (reason)))

/* `user add` with the present password changes nothing, and so cannot end the difference. */
#define NEWER_PASSWORD                                                                             \
    "the source's password may be newer; if it is the same, first set another one"

#define SHARED_USER "this user differs, but also has other keys here; change it by hand"

/* Return the options that follow the role in a user's rights. */
static const char *prefixes_of(const char *rights)
{
    const char *prefixes = strstr(rights, " --prefix ");
    return prefixes != NULL ? prefixes : "";
}

/* `user add` replaces all of a user's rights, so the command also lists the prefixes that the user
 * has outside the mirror. */
static void add_user(struct comparison *comparison, const struct row *user, const char *why,
                     const char *option)
{
    const struct row *outside = find(comparison->target, OUTSIDE, user->name);
    const char *others = outside != NULL ? prefixes_of(outside->state) : "";
    if (strstr(user->state, TOO_LONG) != NULL) {
        comparison->why =
            "this user differs, and has too many prefixes to record; change it by hand";
    } else if (comparison->is_partial && strstr(user->state, " --borrow ") != NULL) {
        comparison->why = "this user differs, and may borrow keys that could be another tenant's "
                          "here; change it by hand";
    } else if (outside != NULL &&
               (others[0] == '\0' || strstr(user->state, " --call ") != NULL ||
                strncmp(user->state, outside->state, (size_t)(others - outside->state)) != 0)) {
        comparison->why = SHARED_USER;
    } else {
        const struct row *own = find(comparison->target, USER, user->name);
        const bool widens =
            prefixes_of(user->state)[0] == '\0' && strstr(user->state, GATEWAY) == NULL &&
            own != NULL &&
            (prefixes_of(own->state)[0] != '\0' || strstr(own->state, TOO_LONG) != NULL ||
             strstr(own->state, GATEWAY) != NULL);
        MEND(comparison, why, "user add %s %s%s%s", user->name, user->state,
             widens ? " --all-keys" : others, option);
    }
}

static void remove_user(struct comparison *comparison, const struct row *own)
{
    const struct row *outside = find(comparison->target, OUTSIDE, own->name);
    if (outside == NULL) {
        MEND(comparison, "the source has no such user", "user remove %s", own->name);
    } else if (outside->state[0] == '\0') {
        comparison->why = SHARED_USER;
    } else {
        MEND(comparison, "at the source, this user has no rights to the prefix", "user add %s %s",
             own->name, outside->state);
    }
}

/* The target may have fewer partitions. Tags that share one at the source share one there too. */
static uint64_t partition_for(kv_group_set serving, uint64_t wanted)
{
    if (serving.bits == 0 || (wanted < KV_GROUPS_MAX && (serving.bits >> wanted & 1) != 0)) {
        return wanted;
    }
    for (uint64_t skips = (wanted - 1) % (uint64_t)__builtin_popcountll(serving.bits); skips > 0;
         skips--) {
        (void)kv_group_set_take(&serving);
    }
    return kv_group_set_take(&serving).value;
}

static void judge_history(struct comparison *comparison, const struct row *row)
{
    const struct wire_history *own = &comparison->target->history;
    struct kv_buffer word = {0};
    if (own->id != 0 && own->id < row->needed) {
        mirror_append_word(&word, wire_kept_slice(&own->prefix));
        MEND(comparison,
             "the source has discarded its history, but this one also has other keys' changes",
             "keep-history --forget -- %.*s", (int)word.size, (const char *)word.data);
    }
    kv_buffer_close(&word);
}

/* Find what the target must do to match a row of the source. `own` is the target's row of the same
 * kind and name, or NULL. */
static void judge_wanted(struct comparison *comparison, const struct row *row,
                         const struct row *own)
{
    const bool differs = own == NULL || strcmp(row->state, own->state) != 0;
    const struct row *user = find(comparison->source, USER, row->name);
    if (row->kind <= PASSWORD && find(comparison->target, USER, row->name) == NULL &&
        find(comparison->target, OUTSIDE, row->name) != NULL) {
        comparison->why =
            row->kind != USER
                ? NULL
                : "a user of other keys has this name here; give one of the two a new name";
    } else if (row->kind == REVOCATION && (own == NULL || own->number < row->needed)) {
        MEND(comparison, "the source has revoked this user's certificates and password",
             "user rotate %s", row->name);
    } else if (row->kind == PASSWORD && user != NULL && (differs || own->number < row->needed)) {
        add_user(comparison, user, NEWER_PASSWORD, " --password");
    } else if (row->kind == HISTORY) {
        judge_history(comparison, row);
    } else if (!differs) {
        return;
    } else if (row->kind == USER) {
        add_user(comparison, row,
                 own == NULL ? "only the source has this user" : "the rights differ", "");
    } else if (row->kind == TAGS) {
        MEND(comparison, "the source has hash tags", "tags enable --yes");
    } else if (row->kind == PROCEDURES) {
        MEND(comparison, "first copy the source's version of this file to each node",
             "procedures use %s", row->name);
    } else if (row->kind == MODE) {
        MEND(comparison, "the source has this mode", "procedures mode %s %s", row->name,
             row->state);
    } else if (row->kind == PLACED_TAG) {
        MEND(comparison, "the source has placed this tag", "move --tag %s --to %" PRIu64, row->name,
             partition_for(comparison->target->serving, row->number));
    } else if (row->kind == FREEZE) {
        MEND(comparison, "the source has this freeze", "freeze%s -- %s", row->state, row->name);
    }
}

/* Find the command that removes a row which only the target has. There is none for hash tags, which
 * cannot be disabled, or for a revocation, which grants nothing. */
static void judge_surplus(struct comparison *comparison, const struct row *own)
{
    if (own->kind == USER) {
        remove_user(comparison, own);
    } else if (own->kind == PASSWORD && find(comparison->source, USER, own->name) != NULL) {
        if (find(comparison->target, OUTSIDE, own->name) != NULL) {
            comparison->why = SHARED_USER;
        } else {
            MEND(comparison, "this user has no password at the source", "user rotate %s",
                 own->name);
        }
    } else if (own->kind == PROCEDURES && !comparison->is_partial) {
        MEND(comparison, "the source does not use this file", "procedures drop %s", own->name);
    } else if (own->kind == MODE) {
        MEND(comparison, "the source has no mode for this tag", "procedures mode %s auto",
             own->name);
    } else if (own->kind == PLACED_TAG) {
        MEND(comparison, "the source has not placed this tag", "move --tag %s --home", own->name);
    } else if (own->kind == FREEZE) {
        MEND(comparison, "the source has no such freeze", "freeze --off -- %s", own->name);
    }
}

/* Return whether the row is a password that the target will lose when it repeats a revocation. */
static bool is_rotated_anyway(const struct mirror_settings *source,
                              const struct mirror_settings *target, const struct row *row)
{
    const struct row *wanted = find(source, REVOCATION, row->name);
    const struct row *own = find(target, REVOCATION, row->name);
    return row->kind == PASSWORD && wanted != NULL && (own == NULL || own->number < wanted->needed);
}

/* [MI13] Return whether the row is about a user of the target that, in this respect, is still as
 * the mirror last saw it. */
static bool is_leftover(const struct mirror_settings *source, const struct mirror_settings *target,
                        const struct row *row)
{
    const struct row *then = find(source, OWN_USER, row->name);
    const struct row *user = find(target, USER, row->name);
    if (row->kind > PASSWORD || then == NULL || user == NULL) {
        return false;
    }
    const struct row now = describe_own_user(target, user);
    if (row->kind == PASSWORD) {
        return now.seen == then->seen;
    }
    if (row->kind == USER && find(source, USER, row->name) != NULL) {
        return strcmp(now.state, then->state) == 0;
    }
    return now.number == then->number;
}

uint32_t mirror_settings_compare(const struct mirror_settings *source,
                                 const struct mirror_settings *target, kv_slice prefix,
                                 enum mirror_scope scope, mirror_difference_visitor *each,
                                 void *context)
{
    uint32_t count = 0;
    for (size_t s = 0, t = 0; s < count_of(source) || t < count_of(target);) {
        struct comparison comparison = {
            .source = source, .target = target, .is_partial = prefix.size > 0};
        const int order = s == count_of(source) ? 1
                          : t == count_of(target)
                              ? -1
                              : compare_rows(row_at(source, s), row_at(target, t));
        const struct row *row = order <= 0 ? row_at(source, s) : row_at(target, t);
        const bool is_rotated = is_rotated_anyway(source, target, row);
        if (order <= 0) {
            judge_wanted(&comparison, row, order == 0 && !is_rotated ? row_at(target, t) : NULL);
        } else if (!is_rotated) {
            judge_surplus(&comparison, row);
        }
        s += order <= 0;
        t += order >= 0;
        if (scope == MIRROR_LEFTOVERS && !is_leftover(source, target, row)) {
            continue;
        }
        count += comparison.why != NULL;
        if (comparison.why != NULL && each != NULL) {
            const char *command = comparison.command[0] != '\0' ? comparison.command : NULL;
            each(context, &(struct mirror_difference){kind_names[row->kind], row->name,
                                                      comparison.why, command});
        }
    }
    return count;
}
