/* SPDX-License-Identifier: Apache-2.0 */
/* import_redis: a Redis client of both ends. It scans each database, reads each key in parts with
 * the commands of its type, and pipelines the commands that build the key anew. */
#include "client/kvctl/transfer/import_redis.h"

#include <hiredis/hiredis.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "client/collections/names.h"
#include "client/kvctl/cli/target.h"
#include "client/kvctl/transfer/redis_socket.h"
#include "client/kvctl/transfer/transfer.h"

#define TIMEOUT_MS_DEFAULT 60000

/* These limit one read from the source. */
#define PAGE_KEYS  500
#define PART_ITEMS 1000

/* These limit one command to the gateway, and the number of unanswered commands. Large commands
 * rewrite each page of a collection less often. */
#define COMMAND_WORDS_MAX 120000
#define COMMAND_BYTES_MAX (2 * 1024 * 1024)
#define PENDING_MAX       1000

/* A collection whose key exists at the gateway is built under that key and this suffix, so that a
 * failure leaves the old value alone. A longer name could not have pages. */
#define STAGING_SUFFIX       ".kvctl-import"
#define STAGED_KEY_BYTES_MAX (KV_KEY_BYTES_MAX - REDIS_PAGE_FRONT - strlen(STAGING_SUFFIX))

/* An entry that XNACK has released has no consumer in Redis, but needs one at the gateway. */
#define RELEASED_OWNER "kvctl-released"

/* Failed keys that are named. */
#define NAMED_MAX 20

struct key {
    kv_slice name;
    char type[16];
    int64_t ttl_ms;
    uint64_t read_us;    /* when ttl_ms was read; the clocks of the two ends may differ */
    bool staged;         /* the value is built under another name */
    bool begun;          /* that name, or else the key, has been deleted at the gateway */
    bool absent, failed; /* absent: it has expired or was deleted meanwhile */
};

struct copy {
    const struct kvctl_options *options;
    struct redis_end source, gateway; /* with --dry-run the latter has no context */
    enum kvctl_exit code;             /* not OK: it has stopped, and said why */
    bool is_connecting;
    long database;
    uint64_t copied, failed;
    struct kvctl_transfer progress;
    struct kv_buffer words; /* the next command's words, as RESP */
    size_t word_count;
    struct kv_buffer target;
    bool ignores_field_expiry; /* the source does not know HPTTL, or refuses it */
    struct key *pending[PENDING_MAX];
    size_t pending_count, pending_bytes;
};

/* ---- Connections ---- */

static kv_slice slice_of(const redisReply *reply)
{
    return kv_slice_of(reply->str, reply->str == NULL ? 0 : reply->len);
}

/* Return true if the reply, which may be NULL, is an error that begins with this text. */
static bool is_error(const redisReply *reply, const char *front)
{
    return reply != NULL && reply->type == REDIS_REPLY_ERROR &&
           strncmp(reply->str, front, strlen(front)) == 0;
}

static void stop(struct copy *copy, const struct redis_end *end, enum kvctl_exit code,
                 const char *why)
{
    if (copy->code == KVCTL_EXIT_OK) {
        kvctl_transfer_clear(&copy->progress);
        copy->code = kvctl_fail(copy->options, code, "import: %s at %s:%ld: %s", end->role,
                                end->host, end->port, why);
    }
}

/* NULL: the import has stopped. */
static redisReply *receive(struct copy *copy, const struct redis_end *end)
{
    void *reply = NULL;
    const char *why = copy->code == KVCTL_EXIT_OK ? redis_socket_receive(end, &reply) : NULL;
    if (why != NULL) {
        const bool may_have_tls = copy->is_connecting && !end->has_tls;
        char text[256];
        snprintf(text, sizeof text, "%s%s", why,
                 may_have_tls ? "; if that port has TLS, write rediss://" : "");
        stop(copy, end, KVCTL_EXIT_FAILURE,
             kvctl_interrupted() ? "interrupted; run the import again" : text);
    }
    return reply;
}

/* With the format of hiredis. No other reply of that end may be outstanding. */
static redisReply *ask(struct copy *copy, const struct redis_end *end, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    (void)redisvAppendCommand(end->context, format, arguments);
    va_end(arguments);
    return receive(copy, end);
}

/* Stop unless the reply has this type. It is freed then. */
static redisReply *require(struct copy *copy, const struct redis_end *end, redisReply *reply,
                           int type)
{
    if (reply == NULL || reply->type == type) {
        return reply;
    }
    stop(copy, end, KVCTL_EXIT_FAILURE,
         reply->type == REDIS_REPLY_ERROR ? reply->str : "it does not answer like Redis");
    freeReplyObject(reply);
    return NULL;
}

/* A field of XINFO or HELLO. NULL: this version of Redis has none. */
static const redisReply *field_of(const redisReply *info, const char *name)
{
    for (size_t i = 0; i + 1 < info->elements; i += 2) {
        if (kv_slice_equal(slice_of(info->element[i]), kv_slice_of_text(name))) {
            return info->element[i + 1];
        }
    }
    return NULL;
}

/* A server that does not know AUTH repeats the password in its error. */
static void log_in(struct copy *copy, const struct redis_end *end)
{
    redisReply *reply = end->user == NULL ? ask(copy, end, "AUTH %s", end->password)
                                          : ask(copy, end, "AUTH %s %s", end->user, end->password);
    if (is_error(reply, "ERR unknown command")) {
        stop(copy, end, KVCTL_EXIT_FAILURE, "it does not know AUTH; give no password");
    }
    freeReplyObject(require(copy, end, reply, REDIS_REPLY_STATUS));
}

/* For a user who may not run INFO. HELLO needs no permission, but came only with Redis 6. */
static bool hello_says_cluster(struct copy *copy)
{
    redisReply *hello = ask(copy, &copy->source, "HELLO 2");
    const redisReply *mode = hello == NULL ? NULL : field_of(hello, "mode");
    const bool cluster =
        mode != NULL && kv_slice_equal(slice_of(mode), kv_slice_of_text("cluster"));
    freeReplyObject(hello);
    return cluster;
}

/* Keys are replaced at the gateway, so the two ends must not be one store. A kvgate answers INFO to
 * every user, so a source that refuses it is none. */
static void check_kind(struct copy *copy, const struct redis_end *end)
{
    const bool is_source = end == &copy->source;
    redisReply *info = ask(copy, end, "INFO server");
    bool cluster = false;
    if (is_source && (is_error(info, "NOPERM") || is_error(info, "ERR"))) {
        cluster = hello_says_cluster(copy);
    } else {
        info = require(copy, end, info, REDIS_REPLY_STRING);
        const char *text = info == NULL ? "" : info->str;
        if (info != NULL && (strstr(text, "kvgate_version:") != NULL) == is_source) {
            stop(copy, end, KVCTL_EXIT_USAGE,
                 is_source ? "it is a kvgate; copy a cluster with 'kvctl backup'"
                           : "it is not a kvgate");
        }
        /* Valkey has renamed the field. */
        cluster = strstr(text, "redis_mode:cluster") != NULL ||
                  strstr(text, "server_mode:cluster") != NULL;
    }
    if (cluster && copy->code == KVCTL_EXIT_OK) {
        kvctl_warn(
            copy->options,
            "import: %s:%ld is one node of a Redis Cluster, and has only a part of its keys; "
            "import each master",
            end->host, end->port);
    }
    freeReplyObject(info);
}

static void connect_to(struct copy *copy, struct redis_end *end)
{
    const uint64_t ms = kvctl_timeout_ms(copy->options, TIMEOUT_MS_DEFAULT);
    const char *why = redis_socket_open(end, ms, copy->options->ca_file);
    if (why != NULL) {
        stop(copy, end, KVCTL_EXIT_FAILURE, why);
        return;
    }
    copy->is_connecting = true;
    if (end->password != NULL) {
        log_in(copy, end);
    }
    check_kind(copy, end);
    copy->is_connecting = false;
}

/* ---- Writing ---- */

static void fail_key(struct copy *copy, struct key *key, const char *why)
{
    char name[128];
    if (!key->failed && ++copy->failed <= NAMED_MAX) {
        snprintf(name, sizeof name, "%.*s", (int)key->name.size, (const char *)key->name.data);
        kv_text_tame(name);
        kvctl_transfer_clear(&copy->progress);
        kvctl_warn(copy->options, "import: database %ld, key '%s': %s", copy->database, name, why);
    }
    key->failed = true;
}

static void drain(struct copy *copy)
{
    for (size_t i = 0; i < copy->pending_count; i++) {
        redisReply *reply = receive(copy, &copy->gateway);
        if (reply != NULL && reply->type == REDIS_REPLY_ERROR) {
            fail_key(copy, copy->pending[i], reply->str);
        }
        freeReplyObject(reply);
    }
    copy->pending_count = copy->pending_bytes = 0;
}

static void add_head(struct kv_buffer *bytes, char type, size_t number)
{
    char text[32];
    kv_buffer_append(bytes, text, (size_t)snprintf(text, sizeof text, "%c%zu\r\n", type, number));
}

static void add_bulk(struct kv_buffer *bytes, kv_slice word)
{
    add_head(bytes, '$', word.size);
    kv_buffer_append(bytes, word.data, word.size);
    kv_buffer_append(bytes, "\r\n", 2);
}

static void add_word(struct copy *copy, kv_slice word)
{
    add_bulk(&copy->words, word);
    copy->word_count++;
}

static void add_text(struct copy *copy, const char *text)
{
    add_word(copy, kv_slice_of_text(text));
}

static void add_number(struct copy *copy, long long number)
{
    char text[32];
    snprintf(text, sizeof text, "%lld", number);
    add_text(copy, text);
}

/* The name under which the key is being built. It lasts until the next call. */
static kv_slice target_of(struct copy *copy, const struct key *key)
{
    kv_buffer_clear(&copy->target);
    kv_buffer_append(&copy->target, key->name.data, key->name.size);
    kv_buffer_append(&copy->target, STAGING_SUFFIX, key->staged ? strlen(STAGING_SUFFIX) : 0);
    return kv_buffer_slice(&copy->target);
}

/* Send a command on a key, with the words that were added if it takes them. */
static void append(struct copy *copy, struct key *key, const char *name, bool takes_words)
{
    struct kv_buffer bytes = {0};
    const char *space = strchr(name, ' '); /* before a subcommand */
    add_head(&bytes, '*', (space != NULL ? 3 : 2) + (takes_words ? copy->word_count : 0));
    add_bulk(&bytes, kv_slice_of(name, strcspn(name, " ")));
    if (space != NULL) {
        add_bulk(&bytes, kv_slice_of_text(space + 1));
    }
    add_bulk(&bytes, target_of(copy, key));
    if (takes_words) {
        kv_buffer_append(&bytes, copy->words.data, copy->words.size);
        copy->words.size = copy->word_count = 0;
    }
    if (copy->gateway.context != NULL) {
        (void)redisAppendFormattedCommand(copy->gateway.context, (char *)bytes.data, bytes.size);
        copy->pending[copy->pending_count++] = key;
        copy->pending_bytes += bytes.size;
    }
    if (copy->pending_count == PENDING_MAX || copy->pending_bytes > COMMAND_BYTES_MAX) {
        drain(copy);
    }
    kv_buffer_close(&bytes);
}

/* The first one replaces what the gateway has under that key. */
static void write_part(struct copy *copy, struct key *key, const char *name)
{
    if (!key->begun && strcmp(name, "SET") != 0) {
        append(copy, key, "DEL", /* takes_words */ false);
    }
    key->begun = true;
    append(copy, key, name, /* takes_words */ true);
}

/* ---- Reading ---- */

/* Return true if the reply is an array. Otherwise the key has failed, or the import has stopped. */
static bool is_array(struct copy *copy, struct key *key, const redisReply *reply, size_t least)
{
    if (reply != NULL && (reply->type != REDIS_REPLY_ARRAY || reply->elements < least)) {
        fail_key(copy, key, reply->type == REDIS_REPLY_ERROR ? reply->str : "unexpected reply");
    }
    key->failed |= reply == NULL || kvctl_interrupted(); /* The import says why it stops. */
    return !key->failed;
}

struct type {
    const char *name, *scan, *add; /* scan NULL: it is read by position */
    size_t width;                  /* words per item */
    bool swapped;                  /* the command that adds an item takes its second word first */
};

/* Since Redis 7.4 and Valkey 9, a field of a hash may expire. `items` has fields and values. */
static void check_field_expiry(struct copy *copy, struct key *key, const redisReply *items)
{
    const size_t count = items->elements / 2;
    struct kv_buffer command = {0};
    char digits[32];
    if (count == 0 || copy->ignores_field_expiry) {
        return;
    }
    (void)snprintf(digits, sizeof digits, "%zu", count);
    add_head(&command, '*', 4 + count);
    add_bulk(&command, kv_slice_of_text("HPTTL"));
    add_bulk(&command, key->name);
    add_bulk(&command, kv_slice_of_text("FIELDS"));
    add_bulk(&command, kv_slice_of_text(digits));
    for (size_t i = 0; i < count; i++) {
        add_bulk(&command, slice_of(items->element[2 * i]));
    }
    (void)redisAppendFormattedCommand(copy->source.context, (char *)command.data, command.size);
    kv_buffer_close(&command);
    redisReply *reply = receive(copy, &copy->source);
    const bool is_refused = is_error(reply, "ERR") || is_error(reply, "NOPERM");
    copy->ignores_field_expiry = is_error(reply, "ERR unknown") ||
                                 (is_refused && kvctl_given(copy->options, KVCTL_OPTION_ANYWAY));
    if (is_refused && !copy->ignores_field_expiry) {
        fail_key(copy, key,
                 "the source refuses HPTTL, so fields of the hash might lose their expiry; allow "
                 "that command, or add --anyway");
    }
    if (!is_refused && is_array(copy, key, reply, 0)) {
        for (size_t i = 0; i < reply->elements; i++) {
            if (reply->element[i]->integer >= 0) {
                fail_key(copy, key,
                         "fields of the hash expire, which is not supported; remove their expiry "
                         "with HPERSIST, or let the whole key expire");
            }
        }
    }
    freeReplyObject(reply);
}

static void copy_collection(struct copy *copy, struct key *key, const struct type *type)
{
    char cursor[32] = "0";
    bool more = true;
    for (long long at = 0; more; at += PART_ITEMS) {
        redisReply *reply = type->scan == NULL
                                ? ask(copy, &copy->source, "LRANGE %b %lld %lld", key->name.data,
                                      key->name.size, at, at + PART_ITEMS - 1)
                                : ask(copy, &copy->source, "%s %b %s COUNT %d", type->scan,
                                      key->name.data, key->name.size, cursor, PART_ITEMS);
        more = is_array(copy, key, reply, type->scan == NULL ? 0 : 2);
        const redisReply *items = !more || type->scan == NULL ? reply : reply->element[1];
        if (more && strcmp(type->name, "hash") == 0) {
            check_field_expiry(copy, key, items);
            more = !key->failed;
        }
        for (size_t i = 0; more && i + type->width <= items->elements; i += type->width) {
            for (size_t word = 0; word < type->width; word++) {
                add_word(copy, slice_of(items->element[i + (type->swapped ? 1 - word : word)]));
            }
            if (copy->word_count >= COMMAND_WORDS_MAX || copy->words.size >= COMMAND_BYTES_MAX) {
                write_part(copy, key, type->add);
            }
        }
        if (more && type->scan != NULL) {
            const char *next = reply->element[0]->str;
            snprintf(cursor, sizeof cursor, "%s", next == NULL ? "0" : next);
        }
        more =
            more && (type->scan == NULL ? items->elements == PART_ITEMS : strcmp(cursor, "0") != 0);
        freeReplyObject(reply);
    }
    if (copy->word_count > 0 && !key->failed) {
        write_part(copy, key, type->add);
    }
    copy->words.size = copy->word_count = 0;
}

static void copy_counters(struct copy *copy, struct key *key)
{
    redisReply *info = ask(copy, &copy->source, "XINFO STREAM %b", key->name.data, key->name.size);
    const redisReply *last =
        is_array(copy, key, info, 0) ? field_of(info, "last-generated-id") : NULL;
    if (last != NULL) {
        const redisReply *added = field_of(info, "entries-added");
        const redisReply *deleted = field_of(info, "max-deleted-entry-id");
        if (!key->begun) { /* the only way to make an empty stream */
            for (const char *const *word =
                     (const char *const[]){"MAXLEN", "0", "0-1", "", "", NULL};
                 *word != NULL; word++) {
                add_text(copy, *word);
            }
            write_part(copy, key, "XADD");
        }
        add_word(copy, slice_of(last));
        if (added != NULL && deleted != NULL) {
            add_text(copy, "ENTRIESADDED");
            add_number(copy, added->integer);
            add_text(copy, "MAXDELETEDID");
            add_word(copy, slice_of(deleted));
        }
        write_part(copy, key, "XSETID");
    }
    freeReplyObject(info);
}

/* Each part after the first starts with the last entry of the one before. */
static void copy_pending(struct copy *copy, struct key *key, kv_slice group)
{
    char from[64] = "-";
    for (bool more = !key->failed; more;) {
        redisReply *reply = ask(copy, &copy->source, "XPENDING %b %b %s + %d", key->name.data,
                                key->name.size, group.data, group.size, from, PART_ITEMS);
        more = is_array(copy, key, reply, 0);
        for (size_t i = 0; more && i < reply->elements; i++) {
            redisReply *const *fields = reply->element[i]->element;
            more = is_array(copy, key, reply->element[i], 4) && fields[0]->str != NULL;
            if (more && strcmp(fields[0]->str, from) != 0) {
                char rest[256], *at = rest;
                snprintf(from, sizeof from, "%s", fields[0]->str);
                const bool is_released = fields[2]->integer < 0; /* Anyone may claim it at once. */
                snprintf(rest, sizeof rest, "0 %s %s %lld RETRYCOUNT %lld FORCE JUSTID", from,
                         is_released ? "TIME" : "IDLE", is_released ? 0 : fields[2]->integer,
                         fields[3]->integer);
                add_word(copy, group);
                add_word(copy,
                         is_released ? kv_slice_of_text(RELEASED_OWNER) : slice_of(fields[1]));
                while (at != NULL) {
                    add_text(copy, strsep(&at, " "));
                }
                write_part(copy, key, "XCLAIM");
            }
        }
        more = more && reply->elements == PART_ITEMS;
        freeReplyObject(reply);
    }
}

/* Add a field of XINFO's reply as a word, and return it. */
static kv_slice add_field(struct copy *copy, const redisReply *info, const char *name)
{
    const redisReply *field = field_of(info, name);
    const kv_slice word = field == NULL ? (kv_slice){0} : slice_of(field);
    add_word(copy, word);
    return word;
}

static void copy_groups(struct copy *copy, struct key *key)
{
    const kv_slice name = key->name;
    redisReply *groups = ask(copy, &copy->source, "XINFO GROUPS %b", name.data, name.size);
    for (size_t i = 0; is_array(copy, key, groups, 0) && i < groups->elements; i++) {
        const kv_slice group = add_field(copy, groups->element[i], "name");
        (void)add_field(copy, groups->element[i], "last-delivered-id");
        write_part(copy, key, "XGROUP CREATE");
        redisReply *consumers = ask(copy, &copy->source, "XINFO CONSUMERS %b %b", name.data,
                                    name.size, group.data, group.size);
        for (size_t j = 0; is_array(copy, key, consumers, 0) && j < consumers->elements; j++) {
            add_word(copy, group);
            (void)add_field(copy, consumers->element[j], "name");
            write_part(copy, key, "XGROUP CREATECONSUMER");
        }
        freeReplyObject(consumers);
        copy_pending(copy, key, group);
    }
    freeReplyObject(groups);
}

static void copy_stream(struct copy *copy, struct key *key)
{
    char from[64] = "-";
    for (bool more = true; more;) {
        redisReply *reply = ask(copy, &copy->source, "XRANGE %b %s + COUNT %d", key->name.data,
                                key->name.size, from, PART_ITEMS);
        more = is_array(copy, key, reply, 0);
        for (size_t i = 0; more && i < reply->elements; i++) {
            const redisReply *entry = reply->element[i];
            more = is_array(copy, key, entry, 2) && entry->element[0]->str != NULL;
            if (!more || strcmp(entry->element[0]->str, from) == 0) {
                continue;
            }
            snprintf(from, sizeof from, "%s", entry->element[0]->str);
            add_text(copy, from);
            for (size_t word = 0; word < entry->element[1]->elements; word++) {
                add_word(copy, slice_of(entry->element[1]->element[word]));
            }
            write_part(copy, key, "XADD");
        }
        more = more && reply->elements == PART_ITEMS;
        freeReplyObject(reply);
    }
    if (!key->failed) {
        copy_counters(copy, key);
        copy_groups(copy, key);
    }
}

/* At least 1, because SET refuses less. */
static int64_t ttl_left_ms(const struct key *key)
{
    const int64_t left_ms = key->ttl_ms - (int64_t)(kv_now_us() - key->read_us) / 1000;
    return left_ms > 0 ? left_ms : 1;
}

/* One command sets value and expiry, so a string that is refused changes neither. */
static void copy_string(struct copy *copy, struct key *key)
{
    redisReply *reply = ask(copy, &copy->source, "GET %b", key->name.data, key->name.size);
    if (reply != NULL && reply->type == REDIS_REPLY_STRING) {
        add_word(copy, slice_of(reply));
        if (key->ttl_ms >= 0) {
            add_text(copy, "PX");
            add_number(copy, ttl_left_ms(key));
        }
        write_part(copy, key, "SET");
    } else if (reply != NULL && reply->type == REDIS_REPLY_ERROR) {
        fail_key(copy, key, reply->str);
    }
    freeReplyObject(reply);
}

static bool is_string(const struct key *key)
{
    return strcmp(key->type, "string") == 0;
}

static void copy_key(struct copy *copy, struct key *key)
{
    static const struct type types[] = {{"hash", "HSCAN", "HSET", 2, false},
                                        {"set", "SSCAN", "SADD", 1, false},
                                        {"zset", "ZSCAN", "ZADD", 2, true},
                                        {"list", NULL, "RPUSH", 1, false},
                                        {0}};
    const struct type *type = types;
    while (type->name != NULL && strcmp(type->name, key->type) != 0) {
        type++;
    }
    if (type->name != NULL) {
        copy_collection(copy, key, type);
    } else if (is_string(key)) {
        copy_string(copy, key);
    } else if (strcmp(key->type, "stream") == 0) {
        copy_stream(copy, key);
    } else if (strcmp(key->type, "none") != 0) {
        char why[sizeof key->type + sizeof "the gateway does not have its type, ''"];
        snprintf(why, sizeof why, "the gateway does not have its type, '%s'", key->type);
        fail_key(copy, key, why);
    }
    key->absent = !key->begun;
    if (key->ttl_ms >= 0 && key->begun && !is_string(key)) {
        add_number(copy, ttl_left_ms(key));
        append(copy, key, "PEXPIRE", /* takes_words */ true);
    }
}

static bool can_stage(const struct copy *copy, const struct key *key)
{
    return copy->gateway.context != NULL && !is_string(key) &&
           key->name.size <= STAGED_KEY_BYTES_MAX;
}

/* Stage the collections whose keys exist at the gateway. */
static void choose_staged(struct copy *copy, struct key *keys, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (can_stage(copy, &keys[i])) {
            (void)redisAppendCommand(copy->gateway.context, "EXISTS %b", keys[i].name.data,
                                     keys[i].name.size);
        }
    }
    for (size_t i = 0; i < count; i++) {
        if (can_stage(copy, &keys[i])) {
            redisReply *reply = receive(copy, &copy->gateway);
            keys[i].staged = reply != NULL && reply->integer > 0;
            freeReplyObject(reply);
        }
    }
}

static bool awaits_rename(const struct key *key)
{
    return key->staged && key->begun && !key->failed;
}

/* Give the staged collections their names. One may be too large for RENAME. Since the gateway has
 * just accepted all of it, it is then copied again, directly over the old value. */
static void rename_staged(struct copy *copy, struct key *keys, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (awaits_rename(&keys[i])) {
            const kv_slice target = target_of(copy, &keys[i]);
            (void)redisAppendCommand(copy->gateway.context, "RENAME %b %b", target.data,
                                     target.size, keys[i].name.data, keys[i].name.size);
        }
    }
    for (size_t i = 0; i < count; i++) {
        if (awaits_rename(&keys[i])) {
            redisReply *reply = receive(copy, &copy->gateway);
            keys[i].staged = is_error(reply, "");
            freeReplyObject(reply);
        }
    }
    for (size_t i = 0; i < count; i++) {
        if (awaits_rename(&keys[i])) {
            append(copy, &keys[i], "DEL", /* takes_words */ false);
            keys[i].staged = false;
            keys[i].begun = false;
            copy_key(copy, &keys[i]);
        }
    }
    drain(copy);
}

/* A partly copied collection is deleted after a failure, because it would pass for the whole. */
static void copy_page(struct copy *copy, const redisReply *names)
{
    struct key *keys = kv_alloc_zero(names->elements + 1, sizeof *keys);
    struct key *const end = keys + names->elements;
    for (struct key *key = keys; key < end; key++) {
        key->name = slice_of(names->element[key - keys]);
        (void)redisAppendCommand(copy->source.context, "TYPE %b", key->name.data, key->name.size);
        (void)redisAppendCommand(copy->source.context, "PTTL %b", key->name.data, key->name.size);
    }
    for (struct key *key = keys; key < end; key++) {
        redisReply *type =
            require(copy, &copy->source, receive(copy, &copy->source), REDIS_REPLY_STATUS);
        redisReply *ttl =
            require(copy, &copy->source, receive(copy, &copy->source), REDIS_REPLY_INTEGER);
        snprintf(key->type, sizeof key->type, "%s", type == NULL ? "none" : type->str);
        key->ttl_ms = ttl == NULL ? -1 : ttl->integer;
        key->read_us = kv_now_us();
        freeReplyObject(type);
        freeReplyObject(ttl);
    }
    choose_staged(copy, keys, names->elements);
    for (struct key *key = keys; key < end && copy->code == KVCTL_EXIT_OK; key++) {
        copy_key(copy, key);
    }
    drain(copy);
    rename_staged(copy, keys, names->elements);
    for (struct key *key = keys; key < end; key++) {
        copy->copied += !key->absent && !key->failed;
        if (key->failed && key->begun && !is_string(key)) {
            append(copy, key, "DEL", /* takes_words */ false);
        }
    }
    drain(copy);
    kv_free(keys);
}

/* The gateway selects it only when there is a key: it has fewer databases than Redis may have. */
static void copy_database(struct copy *copy)
{
    const long target = copy->gateway.database >= 0 ? copy->gateway.database : copy->database;
    char cursor[32] = "0";
    bool selected = copy->gateway.context == NULL;
    do {
        redisReply *page = require(copy, &copy->source,
                                   ask(copy, &copy->source, "SCAN %s COUNT %d", cursor, PAGE_KEYS),
                                   REDIS_REPLY_ARRAY);
        if (page == NULL || page->elements != 2 || page->element[0]->str == NULL) {
            stop(copy, &copy->source, KVCTL_EXIT_FAILURE, "it does not answer like Redis");
            freeReplyObject(page);
            return;
        }
        if (!selected && page->element[1]->elements > 0) {
            freeReplyObject(require(copy, &copy->gateway,
                                    ask(copy, &copy->gateway, "SELECT %ld", target),
                                    REDIS_REPLY_STATUS));
            selected = true;
        }
        copy_page(copy, page->element[1]);
        snprintf(cursor, sizeof cursor, "%s", page->element[0]->str);
        freeReplyObject(page);
        kvctl_transfer_tell(&copy->progress, copy->copied, 0);
        if (kvctl_interrupted()) {
            stop(copy, &copy->source, KVCTL_EXIT_FAILURE, "interrupted; run the import again");
        }
    } while (copy->code == KVCTL_EXIT_OK && strcmp(cursor, "0") != 0);
}

static void copy_databases(struct copy *copy)
{
    const long given = copy->source.database;
    for (copy->database = given < 0 ? 0 : given;
         copy->code == KVCTL_EXIT_OK &&
         copy->database <= (given < 0 ? REDIS_SOURCE_DATABASES_MAX : given);
         copy->database++) {
        if (copy->database > 0) {
            redisReply *reply = ask(copy, &copy->source, "SELECT %ld", copy->database);
            /* After NOPERM, BUSY or LOADING there may well be more databases. */
            const bool ends = given < 0 && is_error(reply, "ERR");
            freeReplyObject(ends ? reply : require(copy, &copy->source, reply, REDIS_REPLY_STATUS));
            if (ends) {
                return;
            }
        }
        copy_database(copy);
    }
}

static enum kvctl_exit report(const struct copy *copy)
{
    const struct kvctl_options *options = copy->options;
    if (options->output == KVCTL_OUTPUT_JSON) {
        kvctl_print_json(stdout,
                         json_pack("{ss ss sI sI}", "op", "import", "status",
                                   copy->failed == 0 ? "ok" : "failed", "stored",
                                   (json_int_t)copy->copied, "failed", (json_int_t)copy->failed));
    } else if (!kvctl_given(options, KVCTL_OPTION_QUIET)) {
        printf("%s %" PRIu64 " key%s\n", copy->gateway.context == NULL ? "would store" : "stored",
               copy->copied, copy->copied == 1 ? "" : "s");
    }
    return copy->failed == 0
               ? KVCTL_EXIT_OK
               : kvctl_fail(options, KVCTL_EXIT_FAILURE,
                            "import: keys that were not stored: %" PRIu64, copy->failed);
}

static enum kvctl_exit prepare(struct copy *copy, const char *source)
{
    const struct kvctl_options *options = copy->options;
    enum kvctl_exit code = redis_link_find_source(options, source, &copy->source);
    if (code != KVCTL_EXIT_OK) {
        return code;
    }
    if (kvctl_given(options, KVCTL_OPTION_IF_ABSENT) || options->format != NULL ||
        options->key_column != NULL || options->value_column != NULL || options->charset != NULL ||
        options->lease_ttl_ms != 0) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "import: --if-absent, --format, --charset, --lease-ttl and the columns "
                          "apply only to files");
    }
    if (!kvctl_given(options, KVCTL_OPTION_DRY_RUN)) {
        code = redis_link_find_gateway(options, &copy->gateway);
    }
    const bool has_tls = copy->source.has_tls || redis_link_has_tls(options->gateway);
    if (code == KVCTL_EXIT_OK && options->ca_file != NULL && !has_tls) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "import: --ca-file needs an address that begins with rediss://");
    }
    return code == KVCTL_EXIT_OK && copy->gateway.database >= 0 && copy->source.database < 0
               ? kvctl_fail(options, KVCTL_EXIT_USAGE,
                            "import: --gateway names a database, so the source must name one, too")
               : code;
}

enum kvctl_exit kvctl_import_redis(const struct kvctl_options *options, const char *source)
{
    struct copy copy = {.options = options,
                        .source.role = "the source",
                        .gateway = {.role = "the gateway", .database = -1}};
    copy.code = prepare(&copy, source);
    kvctl_catch_signals();
    kvctl_transfer_begin(&copy.progress, options, "import", 0);
    if (copy.code == KVCTL_EXIT_OK) {
        connect_to(&copy, &copy.source);
    }
    if (copy.code == KVCTL_EXIT_OK && copy.gateway.host != NULL) {
        connect_to(&copy, &copy.gateway);
    }
    copy_databases(&copy);
    kvctl_transfer_clear(&copy.progress);
    const enum kvctl_exit code = copy.code == KVCTL_EXIT_OK ? report(&copy) : copy.code;
    redis_socket_close(&copy.source);
    redis_socket_close(&copy.gateway);
    kv_buffer_close(&copy.words);
    kv_buffer_close(&copy.target);
    return kvctl_flush(options, code);
}
