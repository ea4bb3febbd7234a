/* SPDX-License-Identifier: Apache-2.0 */
/* rows_ignored: fields and columns that the import does not use.
 *
 * Unless the user has named the key's and the value's columns, a row is refused if an unused one
 * says that the row expires, is deleted or encoded, or comes from a dump of Redis. Any other is
 * ignored, except where it tells two rows of one key apart (rows_repeats.c). A field in which
 * another program has wrapped its data is refused too. */
#include "client/kvctl/transfer/rows_csv.h"

#include <ctype.h>

/* Only this much of a name or a value is compared with the words below. */
#define WORD_BYTES_MAX 64

/* Lists have a space around each word. Words are in lower case, without '_', '-' or spaces. */
#define UNSET_WORDS  " false f no n null nil none nan nat na n/a \\n never infinity "
#define TYPE_NAMES   " type datatype keytype valuetype redistype kind "
#define CHANGE_NAMES " eventtype changetype "
#define DELETIONS    " delete deleted del d remove removed expired "

#define NOT_DELETED  "the key would be stored, not deleted; remove such rows, or use 'kvctl pipe'"
#define NOT_DECODED                                                                                \
    "the text would be stored undecoded; decode it first, or write bytes as {\"hex\":...} in JSON"
#define NO_COLLECTION                                                                              \
    "the value would be stored as a string, not as a collection; " ROWS_REDIS_ADVICE

enum test { IS_SET, IS_LISTED, IS_DATABASE, IS_PRESENT };

#define ELEMENTS                                                                                   \
    "its key has the elements of a collection, but would be stored as one "                        \
    "string; " ROWS_REDIS_ADVICE
#define DELETES_EARLIER "it deletes the key of an earlier row, but " NOT_DELETED

static const struct kind {
    const char *names, *stems; /* whole names, and parts of names */
    enum test test;            /* the values that have the effect */
    bool is_certain;           /* the kind counts also if the columns are named */
    const char *objection;     /* if they are, this is the doubt once the key repeats */
    bool is_of_list;           /* or once the value is an array */
    const char *values;
    const char *effect;
} kinds[] = {
    {" lease leaseid ", " ttl expir maxage timetolive validuntil ephemeral ", IS_SET,
     .effect = "the key would never expire; give " ROWS_TTL " or " ROWS_EXPIRES
               " instead, in milliseconds"},
    {" tombstone removed ", " delet ", IS_SET, .objection = DELETES_EARLIER, .effect = NOT_DELETED},
    {" op operation ", "", IS_LISTED, .is_certain = true, .values = DELETIONS,
     .effect = NOT_DELETED},
    {" type action event verb" CHANGE_NAMES, "", IS_LISTED, .objection = DELETES_EARLIER,
     .values = DELETIONS, .effect = NOT_DELETED},
    {" encoding valueencoding keyencoding contentencoding compression ", "", IS_LISTED,
     .is_certain = true, .values = " base64 base64url b64 hex escape gzip zlib zstd snappy lz4 ",
     .effect = NOT_DECODED},
    {" base64 isbase64 isbase64encoded encoded compressed ", "", IS_SET, .effect = NOT_DECODED},
    {" db database dbindex dbnumber dbnum dbid redisdb ", "", IS_DATABASE,
     .effect = "the row would go to database 0, and replace a key of that name "
               "there; " ROWS_REDIS_ADVICE},
    {TYPE_NAMES, "", IS_LISTED, .is_certain = true, .values = " hash zset sortedset rejsonrl ",
     .effect = NO_COLLECTION},
    {TYPE_NAMES, "", IS_LISTED, .objection = ELEMENTS, .is_of_list = true,
     .values = " list set stream ", .effect = NO_COLLECTION},
    {" field member ", "", IS_PRESENT, .objection = ELEMENTS,
     .effect = "each row would replace its whole key with a string, and add to no "
               "collection; " ROWS_REDIS_ADVICE},
};

#define KINDS (sizeof kinds / sizeof kinds[0])

/* A column's meanings have a bit for each kind, and these. An `id` identifies unless it is a whole
 * number, as that of a database's row is. So does pandas' index, once it is named `Unnamed: 0`. */
#define IDENTIFIES (1U << KINDS)
#define MAY_NUMBER (2U << KINDS)

/* Some columns say when or how a row was written. Rows of one key that differ only in them are a
 * log of changes, of which the last one is meant. The end of a name says what its column holds: a
 * time in "commit_time" and "lastupdated_at", but not in "time_zone" or "created_by". So the name
 * must end with one of these words, and any of the fillers may stand around that. */
#define LOG_WORDS                                                                                  \
    " time date datetime timestamp mtime ctime ts create created creation insert inserted update " \
    "updated mod modified modification change changed version rev revision seq sequence offset "   \
    "lsn row event op operation action verb ttl expires expiry expiration epoch etag lineno "
#define LOG_FILLERS                                                                                \
    " last at on in id no nr num number index utc unix stamp s sec seconds ms millis us ns "

/* The spelling of the lists, with its spaces. */
struct word {
    char text[WORD_BYTES_MAX + sizeof "  "];
};

/* Return true if the letter at this place, which may be beyond the text, goes on with the word of
 * the letter before it. In "keyTtl", the capital begins a new word. */
static bool continues_word(kv_slice text, size_t at)
{
    return at > 0 && at < text.size && isalpha(text.data[at - 1]) && isalpha(text.data[at]) &&
           !(islower(text.data[at - 1]) && isupper(text.data[at]));
}

/* Return true at the "ttl" within a word such as "settled" or "throttling". */
static bool is_english_ttl(kv_slice text, size_t at)
{
    const size_t end = at + strlen("ttl");
    return continues_word(text, at) && continues_word(text, end) &&
           rows_is_named(kv_slice_of(text.data + at, end - at), "ttl") &&
           (tolower(text.data[end]) == 'e' || tolower(text.data[end]) == 'i');
}

static struct word word_of(kv_slice text)
{
    struct word word = {" "};
    size_t size = 1;
    for (size_t i = 0; i < text.size && i < WORD_BYTES_MAX; i++) {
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

/* Return true if the stem is at this place of the name, in any case and with any '_', '-' or spaces
 * between its letters. A stem does not begin within one word and end in the next. */
static bool has_stem_at(kv_slice name, size_t at, kv_slice stem)
{
    const bool may_cross = !continues_word(name, at);
    size_t next = at;
    for (size_t i = 0; i < stem.size; i++, next++) {
        while (i > 0 && may_cross && next < name.size && !isalnum(name.data[next])) {
            next++;
        }
        if (next == name.size || tolower(name.data[next]) != stem.data[i] ||
            (i > 0 && !may_cross && !continues_word(name, next))) {
            return false;
        }
    }
    return !is_english_ttl(name, at);
}

static bool has_stem(kv_slice name, const char *stems)
{
    for (const char *space = stems; space[0] != '\0' && space[1] != '\0';) {
        const kv_slice stem = kv_slice_of(space + 1, strcspn(space + 1, " "));
        for (size_t at = 0; at < name.size; at++) {
            if (tolower(name.data[at]) == stem.data[0] && has_stem_at(name, at, stem)) {
                return true;
            }
        }
        space += 1 + stem.size;
    }
    return false;
}

/* pandas writes the number of each row into a column without a name. */
static bool is_of_log(kv_slice name)
{
    /* This says of each place what the name has from there to its end. */
    enum { OTHER, FILLERS, LOG } rest[WORD_BYTES_MAX + 1] = {};
    if (name.size == 0 || name.size > WORD_BYTES_MAX) {
        return name.size == 0;
    }
    rest[name.size] = FILLERS;
    for (size_t end = name.size; end > 0; end--) {
        if (!isalpha(name.data[end - 1])) {
            rest[end - 1] = rest[end];
        }
        for (size_t at = end; rest[end] != OTHER && at-- > 0 && isalpha(name.data[at]);) {
            const struct word part = word_of(kv_slice_of(name.data + at, end - at));
            if (has(LOG_WORDS, &part)) {
                rest[at] = LOG;
            } else if (has(LOG_FILLERS, &part) && rest[at] != LOG) {
                rest[at] = rest[end];
            }
            if (rest[at] == LOG && !continues_word(name, at)) {
                return true;
            }
        }
    }
    return false;
}

static bool are_named(const struct rows *rows)
{
    return rows->key_column != NULL && rows->value_column != NULL;
}

uint32_t rows_meanings_of(const struct rows *rows, kv_slice name)
{
    /* Consul's session is a lease. */
    const bool is_lease = rows->json.writer == ROWS_WRITER_CONSUL && rows_is_named(name, "session");
    const struct word word = word_of(is_lease ? kv_slice_of_text("lease") : name);
    uint32_t meanings = is_of_log(name) || has(CHANGE_NAMES, &word) ? 0 : IDENTIFIES;
    meanings |= has(" id unnamed:0 ", &word) ? MAY_NUMBER : 0;
    for (size_t i = 0; i < KINDS; i++) {
        if ((!are_named(rows) || kinds[i].is_certain || kinds[i].objection != NULL) &&
            (has(kinds[i].names, &word) || has_stem(name, kinds[i].stems))) {
            meanings |= 1U << i;
        }
    }
    return meanings;
}

/* Programs also write "never" as a date of zeros, or as the first or last day that they know. Redis
 * writes -1. */
static bool is_set(kv_slice value, const struct word *word)
{
    return word->text[strspn(word->text, " 0.:")] != '\0' && !has(UNSET_WORDS, word) &&
           !rows_is_named(value, "-1") && !rows_is_named(value, "\"-1\"") &&
           strncmp(word->text, " 00010101", strlen(" 00010101")) != 0 &&
           strncmp(word->text, " 99991231", strlen(" 99991231")) != 0;
}

/* In JSON, a number may have quotes. */
static bool is_whole(kv_slice value)
{
    size_t at = 0;
    while (at < value.size && (isdigit(value.data[at]) || value.data[at] == '"')) {
        at++;
    }
    return at == value.size;
}

static bool has_effect(const struct kind *kind, kv_slice value, const struct word *word)
{
    switch (kind->test) {
    case IS_SET:
        return is_set(value, word);
    case IS_LISTED:
        return has(kind->values, word);
    case IS_DATABASE:
        return word->text[strspn(word->text, " db.0123456789")] == '\0' &&
               strpbrk(word->text, "123456789") != NULL;
    case IS_PRESENT:
        break;
    }
    return true;
}

void rows_check_unused(struct rows *rows, kv_slice name, uint32_t meanings, kv_slice value)
{
    const struct word word = word_of(value);
    if (value.size == 0 || has(" null \\n ", &word) || rows_is_named(value, "\"\"")) {
        return;
    }
    for (size_t i = 0; i < KINDS; i++) {
        if ((meanings & 1U << i) == 0 || !has_effect(&kinds[i], value, &word)) {
            continue;
        }
        if (kinds[i].objection != NULL && are_named(rows)) {
            rows->repeats.objection = kinds[i].objection;
            rows->repeats.is_of_list |= kinds[i].is_of_list;
        } else {
            rows_doubt(
                rows, "'%s' cannot be imported, so %s%s", csv_show_line(name).text, kinds[i].effect,
                kinds[i].is_certain ? ""
                                    : "; to ignore it, give both --key-column and --value-column");
        }
    }
    if ((meanings & IDENTIFIES) != 0 && !((meanings & MAY_NUMBER) != 0 && is_whole(value))) {
        rows_note_identity(rows, name, value);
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
