/* SPDX-License-Identifier: Apache-2.0 */
/* rows_ignored: fields and columns that the import does not use, but that other stores give a
 * meaning. A row in which one has an effect is refused, and so
 * is a field in which another program has wrapped its data. */
#include "client/kvctl/transfer/rows_csv.h"

#include <ctype.h>

/* Longer than any word of the table. */
#define WORD_BYTES_MAX 32

#define FALSE_WORDS    " 0 false no n null none "
#define REDIS_ADVICE   "to keep it, copy from a running Redis with 'kvctl import redis://HOST'"

/* Lists have a space around each word. Words are in lower case, without '_', '-' or spaces. */
static const struct kind {
    const char *names;
    const char *values;
    bool values_matter; /* false: every other value does, except an empty one */
    const char *effect;
} kinds[] = {
    {" ttl pttl ttls ttlsec ttlsecs ttlseconds ttlms ttlmillis timetolive expire expiry expires "
     "expiresat expiresatms expireat pexpireat expiresin expiration expirationttl expiretime "
     "expirytime expirationtime expirationdate expirydate validuntil ",
     FALSE_WORDS "0.0 never ", false,
     "the key would never expire; give " ROWS_TTL " or " ROWS_EXPIRES " instead, in milliseconds"},
    {" db database dbindex dbnumber dbnum dbid redisdb ", " 0 0.0 db0 null ", false,
     "the row would go to database 0, and replace a key of that name there; " REDIS_ADVICE},
    {" type datatype keytype valuetype redistype kind ",
     " hash list set zset sortedset stream rejsonrl ", true,
     "the value would be stored as a string, not as a collection; " REDIS_ADVICE},
    {" field member score ", " null ", false,
     "each row would replace its whole key with a string, and add to no collection; " REDIS_ADVICE},
    {" namespace ns partition keyspace tenant bucket ", " default null ", false,
     "equal keys would replace each other; to keep them apart, make it a prefix of each key"},
    {" type op operation action event verb ", " delete deleted del d remove removed expired ", true,
     "the key would be stored, not deleted; remove such rows, or use 'kvctl pipe'"},
    {" deleted isdeleted tombstone removed ", FALSE_WORDS, false,
     "the key would be stored, not deleted; remove such rows, or use 'kvctl pipe'"},
    {" encoding valueencoding keyencoding contentencoding compression ",
     " base64 base64url b64 hex escape gzip zlib zstd snappy lz4 ", true,
     "the text would be stored undecoded; decode it first, or write bytes as {\"hex\":...} in "
     "JSON"},
    {" base64 isbase64 isbase64encoded encoded compressed ", FALSE_WORDS, false,
     "the text would be stored undecoded; decode it first, or write bytes as {\"hex\":...} in "
     "JSON"},
    {" session lease leaseid ephemeral ephemeralowner ", FALSE_WORDS, false,
     "the key would not end with its owner; remove such rows, or give them a " ROWS_TTL},
};

/* The spelling of the table, with its spaces. A text that is too long for it gives " ? ". */
struct word {
    char text[WORD_BYTES_MAX + sizeof "  "];
};

static struct word word_of(kv_slice text)
{
    struct word word = {" "};
    size_t size = 1;
    if (text.size > WORD_BYTES_MAX) {
        return (struct word){" ? "};
    }
    for (size_t i = 0; i < text.size; i++) {
        if (strchr("_- \"", text.data[i]) == NULL) {
            word.text[size++] = (char)tolower(text.data[i]);
        }
    }
    word.text[size] = ' ';
    return word;
}

static bool has(const char *list, const struct word *word)
{
    return strstr(list, word->text) != NULL;
}

bool rows_may_matter(kv_slice name)
{
    const struct word word = word_of(name);
    for (size_t kind = 0; kind < sizeof kinds / sizeof kinds[0]; kind++) {
        if (has(kinds[kind].names, &word)) {
            return true;
        }
    }
    return false;
}

void rows_check_ignored_value(struct rows *rows, kv_slice name, kv_slice value)
{
    const struct word field = word_of(name);
    const struct word word = word_of(value);
    /* Redis writes -1 for a key without a TTL. */
    const bool is_endless = rows_is_named(value, "-1") || rows_is_named(value, "\"-1\"");
    if (strcmp(word.text, "  ") == 0 || (is_endless && has(kinds[0].names, &field))) {
        return;
    }
    for (size_t kind = 0; kind < sizeof kinds / sizeof kinds[0]; kind++) {
        if (has(kinds[kind].names, &field) &&
            has(kinds[kind].values, &word) == kinds[kind].values_matter) {
            rows_doubt(rows, "'%s' cannot be imported, so %s", csv_show_line(name).text,
                       kinds[kind].effect);
        }
    }
}

/* A quote within a JSON string has a backslash before it, so this finds only names of fields. */
static bool has_value_field(kv_slice json)
{
    const size_t size = strlen("\"value\"");
    for (size_t i = 0; i + size < json.size; i++) {
        if (json.data[i] == '"' && rows_is_named(kv_slice_of(json.data + i, size), "\"value\"")) {
            size_t next = i + size;
            while (next + 1 < json.size && isspace(json.data[next])) {
                next++;
            }
            if (json.data[next] == ':') {
                return true;
            }
        }
    }
    return false;
}

void rows_check_wrapper(struct rows *rows, kv_slice name, kv_slice value)
{
    static const char wrappers[] =
        " data stringdata binarydata result results response body payload node nodes item items "
        "entries records rows hits values keys kv kvs variables parameter parameters secrets "
        "secretstring ";
    const struct word word = word_of(name);
    const bool is_nested = value.data[0] == '{' || value.data[0] == '[';
    const bool is_quoted_object = value.size > 2 && memcmp(value.data, "\"{", 2) == 0;
    if (has(wrappers, &word) ? is_nested || is_quoted_object
                             : is_nested && has_value_field(value)) {
        rows_doubt(
            rows,
            "the field '%s' seems to wrap another program's data, but would be stored whole as "
            "one key; extract the keys and values with jq, import redis://HOST instead of a dump "
            "of Redis, or confirm this with --format object",
            csv_show_line(name).text);
    }
}
