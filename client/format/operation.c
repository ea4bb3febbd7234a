/* SPDX-License-Identifier: Apache-2.0 */
/* operation: JSON requests to kv_op. */
#include "client/format/input.h"
#include "client/format/operation_internal.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "client/format/json.h"
#include "client/lib/kv_read.h"
#include "client/lib/kv_simple.h"
#include "multicast/base/limits.h"

#include "partition/command/borrowing.h"

/* More JSON values than any field can use: a cas step with three operands in hex has eight.
 * One with a lifetime has two more, but counts as two steps. */
#define FIELD_VALUES_MAX ((size_t)9 * KV_TXN_STEPS_MAX)

/* JSON values of one request that are parsed without a look at the available memory. */
#define REQUEST_VALUES_MAX 500000

/* The most that a value takes in jansson's tree, with its part of the answer. */
#define TREE_VALUE_BYTES 400

#define LOCK_WAIT_MS_MAX 3600000

#define NOT_AN_OBJECT    "a request must be a JSON object with \"op\""

/* Fields that any request may have. */
#define COMMON_FIELDS "id op stale timeout_ms ttl_ms session lock_token"

/* X(CODE, "name", "its own fields") */
#define OP_NAME_MAP(X)                                                                             \
    X(GET, "get", "key")                                                                           \
    X(PUT, "put", "key value")                                                                     \
    X(PUT_IF_ABSENT, "put_if_absent", "key value")                                                 \
    X(DELETE, "delete", "key keys")                                                                \
    X(CAS, "cas", "key expect value")                                                              \
    X(INCR, "incr", "key by")                                                                      \
    X(APPEND, "append", "key value")                                                               \
    X(MGET, "mget", "keys policy on versions")                                                     \
    X(MPUT, "mput", "pairs policy on")                                                             \
    X(SCAN, "scan", "from to limit all keys_only")                                                 \
    X(TXN, "txn", "guards ops else policy on")                                                     \
    X(CREATE, "create", "key value on")                                                            \
    X(MOVE, "move", "key keys to")                                                                 \
    X(WHERE, "where", "key keys")                                                                  \
    X(PARTITIONS, "partitions", "")                                                                \
    X(CALL, "call", "tag procedure argument keys wait_ms borrow borrow_read read_only")            \
    X(HISTORY, "history", "limit")

const char *format_op_name(kv_op_code code)
{
    switch (code) {
#define X(name, text, fields)                                                                      \
    case KV_OP_##name:                                                                             \
        return text;
        OP_NAME_MAP(X)
#undef X
    case KV_OP_SCAN_REVERSE: /* these three are named in answers only */
        return "scan";
    case KV_OP_COUNT:
        return "count";
    case KV_OP_DELETE_RANGE:
        return "delete_range";
    case KV_OP_MARK: /* a step of a backup: nothing to ask for by its name */
    case KV_OP_LOCK: /* by commands of their own */
    case KV_OP_TTL:
    case KV_OP_UNLOCK:
    case KV_OP_KEEPALIVE:
    case KV_OP_LOCKS:
    case KV_OP_SESSION:
    case KV_OP_SESSIONS:
    case KV_OP_KEYS:
    case KV_OP_CLIENT_END:
        break;
    }
    return "";
}

static bool op_code_parse(const char *name, kv_op_code *ret)
{
#define X(symbol, text, fields)                                                                    \
    if (strcasecmp(name, text) == 0) {                                                             \
        *ret = KV_OP_##symbol;                                                                     \
        return true;                                                                               \
    }
    OP_NAME_MAP(X)
#undef X
    *ret = KV_OP_PUT_IF_ABSENT;
    return strcasecmp(name, "put-if-absent") == 0;
}

/* ---- Requests ---- */

bool operation_bytes(struct kvctl_operation *operation, const char *field, const json_t *json,
                     kv_bytes *ret)
{
    if (json_is_string(json)) {
        *ret = kv_bytes_of(json_string_value(json), json_string_length(json));
        return true;
    }
    const json_t *hex = json_object_size(json) == 1 ? json_object_get(json, "hex") : NULL;
    if (!json_is_string(hex)) {
        return REFUSE(operation, "\"%s\" must be a string or {\"hex\":\"...\"}", field);
    }
    const size_t before = operation->bytes.size;
    const char *error = "";
    if (!format_decode(KVCTL_ENCODING_HEX,
                       kv_bytes_of(json_string_value(hex), json_string_length(hex)),
                       &operation->bytes, &error)) {
        return REFUSE(operation, "\"%s\": %s", field, error);
    }
    *ret = kv_bytes_of(operation->bytes.data + before, operation->bytes.size - before);
    return true;
}

static bool field_parse(struct kvctl_operation *operation, const char *field, kv_bytes *ret)
{
    const json_t *json = json_object_get(operation->request, field);
    if (json == NULL) {
        return REFUSE(operation, "%s needs \"%s\"", format_op_name(operation->op.code), field);
    }
    return operation_bytes(operation, field, json, ret);
}

bool operation_integer(struct kvctl_operation *operation, const char *field, const json_t *json,
                       int64_t min, int64_t max, int64_t *ret)
{
    int64_t number = 0;
    /* Spreadsheets and data frames write 3600 as 3600.0; above 2^53 its digits would be lost. */
    const double real = json_real_value(json);
    const bool whole =
        json_is_real(json) && real > -0x1p53 && real < 0x1p53 && (double)(int64_t)real == real;
    number = whole ? (int64_t)real : 0;
    const bool valid =
        whole || json_is_integer(json) ||
        (json_is_string(json) && strlen(json_string_value(json)) == json_string_length(json) &&
         format_integer_parse(json_string_value(json), &number));
    if (json_is_integer(json)) {
        number = json_integer_value(json);
    }
    if (!valid || number < min || number > max) {
        return REFUSE(operation, "\"%s\" must be an integer from %lld to %lld", field,
                      (long long)min, (long long)max);
    }
    *ret = number;
    return true;
}

/* A number that may be absent. */
static bool integer_parse(struct kvctl_operation *operation, const char *field, int64_t min,
                          int64_t max, int64_t *ret)
{
    const json_t *json = json_object_get(operation->request, field);
    return json == NULL || operation_integer(operation, field, json, min, max, ret);
}

/* A switch that may be absent. */
static bool flag_parse(struct kvctl_operation *operation, const char *field, bool *ret)
{
    const json_t *json = json_object_get(operation->request, field);
    *ret = json_is_true(json);
    return json == NULL || json_is_null(json) || json_is_boolean(json) ||
           REFUSE(operation, "\"%s\" must be true or false", field);
}

static bool keys_parse(struct kvctl_operation *operation)
{
    const json_t *keys = json_object_get(operation->request, "keys");
    const size_t count = json_array_size(keys);
    if (!json_is_array(keys) || count == 0 || count > KV_COMMAND_KEYS_MAX) {
        return REFUSE(operation, "%s needs \"keys\": an array of 1 to %d keys",
                      format_op_name(operation->op.code), KV_COMMAND_KEYS_MAX);
    }
    operation->keys = kv_alloc_zero(count, sizeof(*operation->keys));
    for (size_t i = 0; i < count; i++) {
        if (!operation_bytes(operation, "keys", json_array_get(keys, i), &operation->keys[i])) {
            return false;
        }
    }
    operation->op.count = (uint32_t)count;
    return true;
}

/* {"a": "1", ...} or [["a", "1"], ...]. */
static bool pairs_parse(struct kvctl_operation *operation)
{
    json_t *pairs = json_object_get(operation->request, "pairs");
    const size_t count = json_is_object(pairs) ? json_object_size(pairs) : json_array_size(pairs);
    if (count == 0 || count > KV_COMMAND_KEYS_MAX) {
        return REFUSE(operation, "mput needs \"pairs\": 1 to %d as {key: value} or [[key, value]]",
                      KV_COMMAND_KEYS_MAX);
    }
    operation->keys = kv_alloc_zero(count, sizeof(*operation->keys));
    operation->values = kv_alloc_zero(count, sizeof(*operation->values));
    uint32_t i = 0;
    const char *key;
    json_t *value;
    json_object_foreach(pairs, key, value)
    {
        operation->keys[i] = kv_bytes_of(key, strlen(key));
        if (!operation_bytes(operation, "pairs", value, &operation->values[i++])) {
            return false;
        }
    }
    size_t row;
    json_array_foreach(pairs, row, value)
    {
        if (json_array_size(value) != 2) {
            return REFUSE(operation, "\"pairs\": each must be [key, value]");
        }
        if (!operation_bytes(operation, "pairs", json_array_get(value, 0), &operation->keys[i]) ||
            !operation_bytes(operation, "pairs", json_array_get(value, 1),
                             &operation->values[i++])) {
            return false;
        }
    }
    operation->op.count = (uint32_t)count;
    return true;
}

static bool limit_parse(struct kvctl_operation *operation)
{
    int64_t limit = 0;
    const bool valid = integer_parse(operation, "limit", 1, UINT32_MAX, &limit);
    operation->op.limit = (uint32_t)limit;
    return valid;
}

static bool scan_parse(struct kvctl_operation *operation)
{
    const json_t *from = json_object_get(operation->request, "from");
    const json_t *to = json_object_get(operation->request, "to");
    if ((from != NULL && !json_is_null(from) &&
         !operation_bytes(operation, "from", from, &operation->op.from)) ||
        (to != NULL && !json_is_null(to) &&
         !operation_bytes(operation, "to", to, &operation->op.to))) {
        return false;
    }
    return flag_parse(operation, "all", &operation->all) &&
           flag_parse(operation, "keys_only", &operation->keys_only) && limit_parse(operation);
}

/* One key, or several that are each on their own. */
static bool key_or_keys_parse(struct kvctl_operation *operation)
{
    const json_t *keys = json_object_get(operation->request, "keys");
    if (keys != NULL && json_object_get(operation->request, "key") != NULL) {
        return REFUSE(operation, "%s takes \"key\" or \"keys\", not both",
                      format_op_name(operation->op.code));
    }
    return keys != NULL ? keys_parse(operation) : field_parse(operation, "key", &operation->op.key);
}

/* The number of a partition. */
static bool partition_parse(struct kvctl_operation *operation, const char *field)
{
    int64_t partition = 0;
    if (!integer_parse(operation, field, 1, KV_GROUPS_MAX - 1, &partition)) {
        return false;
    }
    operation->op.partition = (uint32_t)partition;
    return true;
}

/* {"key": bytes, "value": bytes, "on": 2 or "least-loaded"}; the last two may be left out. */
static bool create_parse(struct kvctl_operation *operation)
{
    const json_t *value = json_object_get(operation->request, "value");
    const json_t *on = json_object_get(operation->request, "on");
    operation->op.value = kv_bytes_of("", 0);
    if (!field_parse(operation, "key", &operation->op.key) ||
        (value != NULL && !operation_bytes(operation, "value", value, &operation->op.value))) {
        return false;
    }
    operation->op.least_loaded =
        json_is_string(on) && strcmp(json_string_value(on), "least-loaded") == 0;
    return operation->op.least_loaded || partition_parse(operation, "on");
}

static bool move_parse(struct kvctl_operation *operation)
{
    if (json_object_get(operation->request, "to") == NULL) {
        return REFUSE(operation, "move needs \"to\": the number of a partition");
    }
    return key_or_keys_parse(operation) && partition_parse(operation, "to");
}

/* How a command on keys of several partitions is executed: {"policy": "move", "on": 2}. */
static bool policy_parse(struct kvctl_operation *operation)
{
    const json_t *policy = json_object_get(operation->request, "policy");
    if (policy != NULL && !(json_is_string(policy) && format_policy_parse(json_string_value(policy),
                                                                          &operation->op.policy))) {
        return REFUSE(operation, "\"policy\" must be \"exchange\", \"move\" or \"borrow\"");
    }
    const bool has_place =
        operation->op.policy == KV_POLICY_MOVE || operation->op.policy == KV_POLICY_BORROW;
    if (json_object_get(operation->request, "on") != NULL && !has_place) {
        return REFUSE(operation, "\"on\" requires \"policy\": \"move\" or \"borrow\"");
    }
    return partition_parse(operation, "on");
}

/* Add the keys of a field that may be absent to those that a call borrows. */
static bool borrowed_parse(struct kvctl_operation *operation, const char *field, kv_step_code code)
{
    kv_op *op = &operation->op;
    const json_t *keys = json_object_get(operation->request, field);
    const size_t count = json_array_size(keys);
    if (keys != NULL && !json_is_array(keys)) {
        return REFUSE(operation, "\"%s\" must be an array of keys", field);
    }
    if (op->step_count + count > WIRE_BORROWED_MAX) {
        return REFUSE(operation, "a call can borrow at most %d keys", WIRE_BORROWED_MAX);
    }
    for (size_t i = 0; i < count; i++) {
        kv_step step = {.code = code};
        if (!operation_bytes(operation, field, json_array_get(keys, i), &step.key)) {
            return false;
        }
        kv_buffer_append(&operation->borrowed, &step, sizeof step);
        op->steps = (const void *)operation->borrowed.data;
        op->step_count++;
    }
    return true;
}

/* An object or array keeps its own text, because jansson would rewrite its numbers. */
static bool argument_parse(struct kvctl_operation *operation, kv_slice line)
{
    json_t *request = operation->request;
    const json_t *json = json_object_get(request, "argument");
    const bool is_hex = json_object_size(json) == 1 && json_object_get(json, "hex") != NULL;
    operation->is_json = json_is_array(json) || (json_is_object(json) && !is_hex);
    if (!operation->is_json) {
        return json == NULL ||
               ((json_is_string(json) || is_hex)
                    ? field_parse(operation, "argument", &operation->op.value)
                    : REFUSE(
                          operation,
                          "\"argument\" must be an object, an array, or a string such as \"5\""));
    }
    size_t place = 0;
    for (void *at = json_object_iter(request); json_object_iter_value(at) != json; place++) {
        at = json_object_iter_next(request, at);
    }
    const kv_slice text = format_json_member(line, place);
    json_object_set_new(request, "argument",
                        json_stringn_nocheck((const char *)text.data, text.size));
    return field_parse(operation, "argument", &operation->op.value);
}

static bool call_parse(struct kvctl_operation *operation, kv_slice line)
{
    kv_op *op = &operation->op;
    return field_parse(operation, "tag", &op->key) &&
           field_parse(operation, "procedure", &op->expect) && argument_parse(operation, line) &&
           (json_object_get(operation->request, "keys") == NULL || keys_parse(operation)) &&
           borrowed_parse(operation, "borrow", KV_STEP_BORROW) &&
           borrowed_parse(operation, "borrow_read", KV_STEP_BORROW_READ) &&
           flag_parse(operation, "read_only", &op->read_only) &&
           integer_parse(operation, "wait_ms", 0, WIRE_CALL_WAIT_MS_MAX, &op->number);
}

static bool fields_parse(struct kvctl_operation *operation, kv_slice line)
{
    kv_op *op = &operation->op;
    switch (op->code) {
    case KV_OP_GET:
    case KV_OP_TTL:
        return field_parse(operation, "key", &op->key);
    case KV_OP_DELETE:
    case KV_OP_WHERE:
        return key_or_keys_parse(operation);
    case KV_OP_PUT:
    case KV_OP_PUT_IF_ABSENT:
    case KV_OP_APPEND:
        return field_parse(operation, "key", &op->key) &&
               field_parse(operation, "value", &op->value);
    case KV_OP_CAS:
        return field_parse(operation, "key", &op->key) &&
               field_parse(operation, "expect", &op->expect) &&
               field_parse(operation, "value", &op->value);
    case KV_OP_INCR:
        op->number = 1;
        return field_parse(operation, "key", &op->key) &&
               integer_parse(operation, "by", INT64_MIN, INT64_MAX, &op->number);
    case KV_OP_MGET:
        return flag_parse(operation, "versions", &operation->versions) && keys_parse(operation) &&
               policy_parse(operation);
    case KV_OP_MPUT:
        return pairs_parse(operation) && policy_parse(operation);
    case KV_OP_SCAN:
        return scan_parse(operation);
    case KV_OP_CALL:
        return call_parse(operation, line);
    case KV_OP_TXN:
        return operation_txn(operation) && policy_parse(operation);
    case KV_OP_CREATE:
        return create_parse(operation);
    case KV_OP_MOVE:
        return move_parse(operation);
    case KV_OP_PARTITIONS:
    case KV_OP_MARK: /* has no name here */
    case KV_OP_LOCK:
    case KV_OP_UNLOCK:
    case KV_OP_KEEPALIVE:
    case KV_OP_LOCKS:
    case KV_OP_SESSION:
    case KV_OP_SESSIONS:
    case KV_OP_KEYS:
    case KV_OP_SCAN_REVERSE:
    case KV_OP_COUNT:
    case KV_OP_DELETE_RANGE:
    case KV_OP_CLIENT_END:
        return true;
    case KV_OP_HISTORY:
        return limit_parse(operation);
    }
    return false;
}

static bool sets_keys(kv_op_code code)
{
#define X(NAME) code == KV_OP_##NAME ||
    return KV_SIMPLE_MAP(X) code == KV_OP_INCR || code == KV_OP_MPUT || code == KV_OP_TXN ||
           code == KV_OP_CREATE;
#undef X
}

/* A mere number is seconds, as in other stores. */
bool operation_ttl(struct kvctl_operation *operation, const json_t *json, int64_t *ret_ms)
{
    int64_t seconds = 0;
    if (json_is_string(json) && format_life_parse(json_string_value(json), ret_ms)) {
        return true;
    }
    if (!operation_integer(operation, "ttl", json, 1, KVCTL_LIFE_MS_MAX / 1000, &seconds)) {
        return REFUSE(operation, "\"ttl\" must be " KVCTL_LIFE_FORM);
    }
    *ret_ms = seconds * 1000;
    return true;
}

/* "lease" is another name for "session". Other stores' numbers are no leases here. */
static bool takes_lease(const struct kvctl_operation *operation)
{
    const char *text = json_string_value(json_object_get(operation->request, "lease"));
    return text != NULL && format_token_parse(text, &(kv_token){0}) &&
           sets_keys(operation->op.code) && json_object_get(operation->request, "session") == NULL;
}

/* Whether "ttl" counts: "ttl_ms" and "session" go before it. */
static bool takes_ttl(const struct kvctl_operation *operation)
{
    return sets_keys(operation->op.code) && json_object_get(operation->request, "ttl_ms") == NULL &&
           json_object_get(operation->request, "session") == NULL;
}

/* What a request that sets keys may have: "ttl", {"ttl_ms": 1000} or {"session": "1732700000000.0"}. */
static bool life_parse(struct kvctl_operation *operation)
{
    const json_t *session =
        json_object_get(operation->request, takes_lease(operation) ? "lease" : "session");
    int64_t ttl_ms = 0;
    if (session != NULL &&
        (!json_is_string(session) ||
         !format_token_parse(json_string_value(session), &operation->op.session))) {
        return REFUSE(operation, "\"session\" must be a lease id such as \"1732700000000.0\"");
    }
    if (!integer_parse(operation, "ttl_ms", 1, KVCTL_LIFE_MS_MAX, &ttl_ms)) {
        return REFUSE(operation, "\"ttl_ms\" must be an integer from 1 to %lld (136 years)",
                      (long long)KVCTL_LIFE_MS_MAX);
    }
    const json_t *ttl = json_object_get(operation->request, "ttl");
    if (ttl != NULL && !json_is_null(ttl) && takes_ttl(operation) &&
        !operation_ttl(operation, ttl, &ttl_ms)) {
        return false;
    }
    if ((session != NULL || ttl_ms != 0) && !sets_keys(operation->op.code)) {
        return REFUSE(operation, "%s sets no keys, so it takes no \"ttl_ms\" or \"session\"",
                      format_op_name(operation->op.code));
    }
    const json_t *keeps = json_object_get(operation->request, "keep_ttl");
    if (keeps != NULL && sets_keys(operation->op.code) && !json_is_null(keeps) &&
        !json_is_false(keeps)) {
        if (!json_is_true(keeps) || ttl_ms != 0 || session != NULL) {
            return REFUSE(
                operation,
                "\"keep_ttl\" must be true or false, and true excludes a TTL and a lease");
        }
        ttl_ms = (int64_t)WIRE_TTL_KEPT;
    }
    /* With a session, libkv refuses any ttl. */
    kv_op_set_ttl(&operation->op,
                  session == NULL ? (uint64_t)ttl_ms : (uint64_t)MIN(ttl_ms, UINT32_MAX));
    return true;
}

/* What every request may have: {"stale": true, "timeout_ms": 500}. */
static bool common_parse(struct kvctl_operation *operation)
{
    const json_t *stale = json_object_get(operation->request, "stale");
    if (stale != NULL && !json_is_boolean(stale)) {
        return REFUSE(operation, "\"stale\" must be true or false");
    }
    const json_t *token = json_object_get(operation->request, "lock_token");
    if (token != NULL && (!json_is_string(token) ||
                          !format_token_parse(json_string_value(token), &operation->op.token))) {
        return REFUSE(operation, "\"lock_token\" must be a string such as \"1732700000000.1\"");
    }
    operation->op.stale_ok = json_is_true(stale);
    return integer_parse(operation, "timeout_ms", 1, KVCTL_TIME_MS_MAX, &operation->timeout_ms) &&
           life_parse(operation);
}

static bool is_among(const char *word, const char *words)
{
    while (*words != '\0') {
        const size_t size = strcspn(words, " ");
        if (strncmp(word, words, size) == 0 && word[size] == '\0') {
            return true;
        }
        words += size + (words[size] == ' ');
    }
    return false;
}

static bool refuse_field(struct kvctl_operation *operation, const char *field)
{
#define X(name, text, fields) [KV_OP_##name] = fields,
    static const char *const own[] = {OP_NAME_MAP(X)};
#undef X
    const char *name = format_op_name(operation->op.code);
    if (strcmp(field, "token") == 0) {
        return REFUSE(operation,
                      "%s has no field \"token\"; a fencing token goes in \"lock_token\"", name);
    }
    if (is_among(field, "ttl lease") && sets_keys(operation->op.code)) {
        return REFUSE(operation,
                      "\"%s\" cannot be used; give one of \"ttl\", \"ttl_ms\" and \"lease\", which "
                      "is a string such as \"1732700000000.1\"",
                      field);
    }
    return REFUSE(operation, "%s has no field \"%.40s\"; its own are: id %s", name, field,
                  own[operation->op.code]);
}

/* With "guard" for "guards", a transaction would run unguarded. */
static bool check_fields(struct kvctl_operation *operation, bool is_strict)
{
#define X(name, text, fields) [KV_OP_##name] = COMMON_FIELDS " " fields,
    static const char *const known[] = {OP_NAME_MAP(X)};
#undef X
    const char *field;
    const json_t *value;
    json_object_foreach(operation->request, field, value)
    {
        if (is_among(field, known[operation->op.code]) ||
            (strcmp(field, "ttl") == 0 && takes_ttl(operation)) ||
            (strcmp(field, "keep_ttl") == 0 && sets_keys(operation->op.code)) ||
            (strcmp(field, "lease") == 0 && takes_lease(operation))) {
            continue;
        }
        const bool is_nothing =
            json_is_null(value) || (json_is_string(value) && json_string_length(value) == 0);
        if (is_strict || (is_nothing && strcmp(field, "lease") == 0 && takes_ttl(operation))) {
            return refuse_field(operation, field);
        }
        operation->ignored = operation->ignored == NULL ? json_array() : operation->ignored;
        json_array_append_new(operation->ignored, json_string(field));
    }
    return true;
}

static bool lock_parse(struct kvctl_operation *operation)
{
    const json_t *shared = json_object_get(operation->request, "shared");
    const bool has_key = json_object_get(operation->request, "key") != NULL;
    const json_t *keys = json_object_get(operation->request, "keys");
    const size_t count = json_array_size(keys);
    if (has_key ? keys != NULL : count == 0 || count > KV_COMMAND_KEYS_MAX) {
        return REFUSE(operation, "a lock needs either \"key\", or \"keys\" with 1 to %d keys",
                      KV_COMMAND_KEYS_MAX);
    }
    if (shared != NULL && !json_is_boolean(shared)) {
        return REFUSE(operation, "\"shared\" must be true or false");
    }
    const bool valid =
        key_or_keys_parse(operation) &&
        integer_parse(operation, "wait_ms", 0, LOCK_WAIT_MS_MAX, &operation->timeout_ms);
    operation->op.keys = operation->keys;
    operation->op.shared = json_is_true(shared);
    return valid;
}

/* A request for a lock or a lease. A misspelt ttl must not get the default. */
static bool grant_parse(struct kvctl_operation *operation, bool locks)
{
    const char *known = locks ? "key keys shared wait_ms ttl ttl_ms" : "ttl ttl_ms";
    const json_t *ttl = json_object_get(operation->request, "ttl");
    int64_t ttl_ms = KV_LOCK_TTL_MS_DEFAULT;
    const char *field;
    const json_t *value;
    json_object_foreach(operation->request, field, value)
    {
        if (!is_among(field, known)) {
            return REFUSE(operation, "the field \"%.40s\" is unknown; these are known: %s", field,
                          known);
        }
    }
    const bool valid = ttl == NULL
                           ? integer_parse(operation, "ttl_ms", 1, KV_LOCK_TTL_MS_MAX, &ttl_ms)
                           : json_object_get(operation->request, "ttl_ms") == NULL &&
                                 operation_ttl(operation, ttl, &ttl_ms);
    if (!valid || ttl_ms > KV_LOCK_TTL_MS_MAX) {
        return REFUSE(
            operation,
            "give either \"ttl\", such as 10 or \"500ms\", or \"ttl_ms\"; from 1 ms to one day");
    }
    operation->op = (kv_op){.code = locks ? KV_OP_LOCK : KV_OP_SESSION, .ttl_ms = (uint32_t)ttl_ms};
    return !locks || lock_parse(operation);
}

static bool load(struct kvctl_operation *operation, const char *line, size_t size)
{
    json_error_t json_error;
    operation->request =
        json_loadb(line, size, JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL, &json_error);
    if (operation->request == NULL && size > 0 && memchr(line, '\0', size) != NULL) {
        return REFUSE(operation, FORMAT_INPUT_NOT_TEXT "; save it as UTF-8");
    }
    if (operation->request == NULL) {
        return REFUSE(operation, "not JSON: %.100s%s", json_error.text,
                      json_error_code(&json_error) == json_error_invalid_utf8 ? "; save it as UTF-8"
                      : memchr(line, '\r', size) != NULL
                          ? "; lines end with LF or CR LF, not CR alone"
                          : "");
    }
    return true;
}

/* The answer repeats the id and names every ignored field, so only memory limits their number. */
static bool load_if_room(struct kvctl_operation *operation, kv_slice text)
{
    const size_t values = format_json_scan_all(text).values;
    if (values > REQUEST_VALUES_MAX) {
        void *volatile room = malloc(values * TREE_VALUE_BYTES); /* kv_alloc would abort */
        if (room == NULL) {
            return REFUSE(operation,
                          "there is not enough memory for %zu JSON values; send at most %d", values,
                          REQUEST_VALUES_MAX);
        }
        free(room);
    }
    return load(operation, (const char *)text.data, text.size);
}

static bool is_array(kv_slice text)
{
    size_t at = 0;
    while (at < text.size && text.data[at] <= ' ') {
        at++;
    }
    return at < text.size && text.data[at] == '[';
}

/* jansson recurses for each bracket and allocates for each value, so both are counted first. Huge
 * fields are left out: the request may ignore them, and a refusal needs its id. */
static bool load_within_limits(struct kvctl_operation *operation, kv_slice line)
{
    const struct format_json_scan scan = format_json_scan_all(line);
    if (scan.depth_max > KVCTL_NESTING_MAX) {
        return REFUSE(operation, "JSON is nested more than %d levels deep", KVCTL_NESTING_MAX);
    }
    if (scan.values <= REQUEST_VALUES_MAX) {
        return load(operation, (const char *)line.data, line.size);
    }
    if (is_array(line)) {
        return REFUSE(operation, NOT_AN_OBJECT);
    }
    struct kv_buffer pruned = {0};
    format_json_prune(line, FIELD_VALUES_MAX, &pruned);
    const bool loaded = load_if_room(operation, kv_buffer_slice(&pruned));
    kv_buffer_close(&pruned);
    if (loaded && format_json_is_pruned(json_object_get(operation->request, "id"))) {
        json_decref(operation->request);
        operation->request = NULL;
        return load_if_room(operation, line);
    }
    return loaded;
}

/* Refuse a request that needs a field which was left out. `ignored` has the order of the fields. */
static bool check_pruned(struct kvctl_operation *operation)
{
    size_t passed = 0;
    const char *field;
    const json_t *value;
    json_object_foreach(operation->request, field, value)
    {
        const char *ignored = json_string_value(json_array_get(operation->ignored, passed));
        if (ignored != NULL && strcmp(ignored, field) == 0) {
            passed++;
        } else if (format_json_is_pruned(value)) {
            return REFUSE(
                operation,
                "\"%.20s\" has too many values; a request can have at most %d keys or steps", field,
                KV_COMMAND_KEYS_MAX);
        }
    }
    return true;
}

static bool parse(struct kvctl_operation *operation, const char *op, const char *line, size_t size,
                  bool is_strict)
{
    memset(operation, 0, sizeof(*operation));
    operation->id = json_null();
    if (size > KVCTL_LINE_BYTES_MAX) {
        return REFUSE(operation, "a line can have at most %d bytes", KVCTL_LINE_BYTES_MAX);
    }
    if (!load_within_limits(operation, kv_slice_of(line, size))) {
        return false;
    }
    if (!json_is_object(operation->request)) {
        return REFUSE(operation, NOT_AN_OBJECT);
    }
    json_t *id = json_object_get(operation->request, "id");
    operation->id = id == NULL ? json_null() : json_incref(id);
    kv_buffer_reserve(&operation->bytes, size / 2 + 1);
    if (op != NULL && is_among(op, "lock lease")) {
        return grant_parse(operation, strcmp(op, "lock") == 0);
    }
    if (op != NULL && json_object_get(operation->request, "op") == NULL) {
        json_object_set_new(operation->request, "op", json_string(op));
    }
    const json_t *name = json_object_get(operation->request, "op");
    if (!json_is_string(name)) {
        return REFUSE(operation, "\"op\" must be a string, as in {\"op\":\"get\",\"key\":\"a\"}");
    }
    if (!op_code_parse(json_string_value(name), &operation->op.code)) {
        return REFUSE(operation, "unknown op \"%.40s\"", json_string_value(name));
    }
    if (!check_fields(operation, is_strict) || !check_pruned(operation) ||
        !common_parse(operation) || !fields_parse(operation, kv_slice_of(line, size))) {
        return false;
    }
    operation->op.keys = operation->keys;
    operation->op.values = operation->values;
    return true;
}

bool format_operation_parse(struct kvctl_operation *operation, const char *line, size_t size,
                            bool is_strict)
{
    return parse(operation, /* op */ NULL, line, size, is_strict);
}

bool format_operation_parse_as(struct kvctl_operation *operation, const char *op, const char *line,
                               size_t size)
{
    return parse(operation, op, line, size, /* is_strict */ true);
}

void format_operation_close(struct kvctl_operation *operation)
{
    json_decref(operation->id);
    json_decref(operation->ignored);
    json_decref(operation->request);
    kv_buffer_close(&operation->bytes);
    kv_buffer_close(&operation->borrowed);
    kv_free(operation->keys);
    kv_free(operation->values);
    format_txn_close(&operation->txn);
    memset(operation, 0, sizeof(*operation));
}
