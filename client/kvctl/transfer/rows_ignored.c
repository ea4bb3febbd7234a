/* SPDX-License-Identifier: Apache-2.0 */
/* rows_ignored: fields and columns that the import does not use, but that other stores give a
 * meaning. The row is stored without them, and the first one of each kind gets a warning. So
 * does a field in which another program has wrapped its data. */
#include "client/kvctl/transfer/rows_csv.h"

#include <ctype.h>
#include <inttypes.h>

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
    {" db database dbindex dbnumber dbnum dbid redisdb ", " 0 0.0 db0 null ", false,
     "the row goes to database 0, and replaces a key of that name there; " REDIS_ADVICE},
    {" type datatype keytype valuetype redistype kind ",
     " hash list set zset sortedset stream rejsonrl ", true,
     "the value is stored as a string, not as a collection; " REDIS_ADVICE},
    {" field member score ", " null ", false,
     "each row replaces its whole key with a string, and adds to no collection; " REDIS_ADVICE},
    {" namespace ns partition keyspace tenant bucket ", " default null ", false,
     "equal keys replace each other; to keep them apart, make it a prefix of each key"},
    {" type op operation action event verb ", " delete deleted del d remove removed expired ", true,
     "the key is stored, not deleted; remove such rows, or use 'kvctl pipe'"},
    {" deleted isdeleted tombstone removed ", FALSE_WORDS, false,
     "the key is stored, not deleted; remove such rows, or use 'kvctl pipe'"},
    {" encoding valueencoding keyencoding contentencoding compression ",
     " base64 base64url b64 hex escape gzip zlib zstd snappy lz4 ", true,
     "the text is stored undecoded; decode it first, or write bytes as {\"hex\":...} in JSON"},
    {" base64 isbase64 isbase64encoded encoded compressed ", FALSE_WORDS, false,
     "the text is stored undecoded; decode it first, or write bytes as {\"hex\":...} in JSON"},
    {" session lease leaseid ephemeral ephemeralowner ", FALSE_WORDS, false,
     "the key does not end with its owner; remove such rows, or give them a " ROWS_TTL},
};

_Static_assert(sizeof kinds / sizeof kinds[0] == ROWS_IGNORED_KINDS, "a flag for each kind");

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

uint32_t rows_check_ignored(struct rows *rows, kv_slice name)
{
    static const char expiries[] =
        " ttl pttl ttls ttlsec ttlsecs ttlseconds ttlms ttlmillis timetolive expire expiry expires "
        "expiresat expiresatms expireat pexpireat expiresin expiration expirationttl expiretime "
        "expirytime expirationtime expirationdate expirydate validuntil ";
    const struct word word = word_of(name);
    uint32_t found = 0;
    if (has(expiries, &word)) {
        char lower[WORD_BYTES_MAX + 1] = "";
        for (size_t i = 0; i < name.size; i++) {
            lower[i] = (char)tolower(name.data[i]);
        }
        rows_warn_once(rows, ROWS_DOUBT_IGNORED_EXPIRY,
                       "'%s' is ignored; a key expires only by " ROWS_TTL " or " ROWS_EXPIRES
                       ", in milliseconds",
                       lower);
    }
    for (uint32_t kind = 0; kind < ROWS_IGNORED_KINDS; kind++) {
        found |= has(kinds[kind].names, &word) ? 1U << kind : 0;
    }
    return found;
}

void rows_check_ignored_value(struct rows *rows, kv_slice name, kv_slice value)
{
    const uint32_t untold = rows_check_ignored(rows, name) & ~rows->told_ignored;
    const struct word word = word_of(value);
    if (strcmp(word.text, "  ") == 0) {
        return;
    }
    for (uint32_t kind = 0; kind < ROWS_IGNORED_KINDS; kind++) {
        if ((untold & 1U << kind) != 0 &&
            has(kinds[kind].values, &word) == kinds[kind].values_matter) {
            rows->told_ignored |= 1U << kind;
            rows_warn(rows, "'%s' is ignored, but is %s on line %" PRIu64 ", so %s",
                      csv_show_line(name).text, csv_show_line(value).text, rows->row.line,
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
    if (!rows->told[ROWS_DOUBT_WRAPPER] &&
        (has(wrappers, &word) ? is_nested || is_quoted_object
                              : is_nested && has_value_field(value))) {
        rows_warn_once(
            rows, ROWS_DOUBT_WRAPPER,
            "the field '%s' seems to wrap another program's data, but is stored whole as "
            "one key; extract the keys and values with jq, or confirm this with --format object",
            csv_show_line(name).text);
    }
}
