/* SPDX-License-Identifier: Apache-2.0 */
/* kv_procedure: C functions that run in the store, atomically, on the keys of one tag and on
 * the keys that their caller borrows (docs/use/procedures.md).
 *
 *     static void hello(kv_call *call) { kv_call_answer(call, kv_call_argument(call)); }
 *     KV_PROCEDURES({"hello", hello});
 *
 * Build it with `cc -shared -fPIC`; it needs no library, and does not go together with kv.h. In
 * C++, let no exception escape, and expect no destructor to run when a function below ends the
 * call. A node loads its own copy of the file, so $ORIGIN does not lead to libraries beside it.
 *
 * Every replica runs every call, perhaps more than once, on any thread. So a procedure MAY NOT
 *   - keep anything in static or thread-local variables, or in files;
 *   - ask a clock, the environment, the locale, the network or rand(), or let an address or
 *     uninitialised memory decide anything;
 *   - use malloc, mutexes or threads: each function below may end the call instead of returning;
 *   - crash or run for ever: it is part of kvd, with all its rights.
 * `kvd --dev --procedures-check` finds most of that. The output of printf does not reach the
 * node's log; fprintf(stderr, ...) does.
 *
 * A row has a name: "ann" in a call on {bank} is the key "{bank}ann". It is locked from its first
 * touch to the end of the call. What the functions return is valid until then; what they are given
 * is copied. */
#ifndef PARTITION_CALLS_KV_PROCEDURE_H
#define PARTITION_CALLS_KV_PROCEDURE_H

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* C++ would otherwise keep a constant private to its file. */
#ifdef __cplusplus
#define KV_PROCEDURES_LINKAGE extern "C"
#else
#define KV_PROCEDURES_LINKAGE
#endif

/* Bytes. Those that a call is given have a NUL behind them; data NULL: there is no such row. */
typedef struct {
    const char *data;
    size_t size;
} kv_text;

typedef struct kv_procedure_call {
    const struct kv_call_functions *does;
} kv_call;

typedef struct {
    const char *name; /* at most 64 bytes */
    void (*run)(kv_call *call);
} kv_procedure;

/* Once in each file: its procedures. */
#define KV_PROCEDURES(...)                                                                         \
    KV_PROCEDURES_LINKAGE __attribute__((visibility("default")))                                   \
    const kv_procedure kv_procedures_1[] = {__VA_ARGS__, {NULL, NULL}}

/* `kvctl procedures use` refuses a file that imports a function such as time or getenv, or has a
 * static variable that is not const. With this line, you vouch that none of them decides a
 * result. */
#define KV_ALLOW_IMPORTS                                                                           \
    KV_PROCEDURES_LINKAGE __attribute__((visibility("default"))) const char kv_allows_imports = 1

/* For the functions below. It only grows. */
struct kv_call_functions {
    kv_text (*argument)(kv_call *call);
    kv_text (*get)(kv_call *call, const char *name);
    kv_text (*look)(kv_call *call, const char *name);
    void (*put)(kv_call *call, const char *name, kv_text value);
    void (*answer)(kv_call *call, kv_text answer);
    void (*refuse)(kv_call *call, const char *why);
    void (*again)(kv_call *call, const char *signal);
    void (*signal)(kv_call *call, const char *signal, uint32_t how_many);
    kv_text (*run)(kv_call *call, const char *procedure, kv_text argument);
    void *(*memory)(kv_call *call, size_t size);
    uint64_t (*time_us)(kv_call *call);
    uint64_t (*random)(kv_call *call);
};

static inline kv_text kv_call_argument(kv_call *call)
{
    return call->does->argument(call);
}

/* A row; and one that the call will not change, so that others may look meanwhile. */
static inline kv_text kv_call_get(kv_call *call, const char *name)
{
    return call->does->get(call, name);
}
static inline kv_text kv_call_look(kv_call *call, const char *name)
{
    return call->does->look(call, name);
}

/* As a plain put: the key lasts for ever. A value without data removes it. */
static inline void kv_call_put(kv_call *call, const char *name, kv_text value)
{
    call->does->put(call, name, value);
}
static inline void kv_call_remove(kv_call *call, const char *name)
{
    const kv_text none = {NULL, 0};
    call->does->put(call, name, none);
}

/* A row of a listing. */
typedef struct {
    kv_text name, value;
} kv_call_row;
typedef enum { KV_CALL_ASCENDING, KV_CALL_DESCENDING } kv_call_order;

/* For the four functions below. kvd defines this from version 0.11 on, so an older one refuses to
 * load a file that uses any of them. */
struct kv_call_functions_0_11 {
    kv_text (*get_key)(kv_call *call, const char *key);
    void (*put_key)(kv_call *call, const char *key, kv_text value);
    uint32_t (*list)(kv_call *call, const char *from, const char *to, kv_call_order order,
                     kv_call_row *rows, uint32_t limit);
};
__attribute__((
    visibility("default"))) extern const struct kv_call_functions_0_11 kv_needs_version_0_11;

/* As kv_call_get, kv_call_put and kv_call_remove, but for a whole key such as "{shop}ann". A key
 * of another tag must be one that the caller has borrowed, or the call ends as an error. */
static inline kv_text kv_call_get_key(kv_call *call, const char *key)
{
    return kv_needs_version_0_11.get_key(call, key);
}
static inline void kv_call_put_key(kv_call *call, const char *key, kv_text value)
{
    kv_needs_version_0_11.put_key(call, key, value);
}
static inline void kv_call_remove_key(kv_call *call, const char *key)
{
    const kv_text none = {NULL, 0};
    kv_needs_version_0_11.put_key(call, key, none);
}

/* Fill `rows` with at most `limit` rows of the call's tag, and return their number. Their names
 * sort as bytes, from `from` up to but not including `to`; NULL or "" is no bound. The listing
 * includes the call's own changes. The limit may be at most 1000. */
static inline uint32_t kv_call_list(kv_call *call, const char *from, const char *to,
                                    kv_call_order order, kv_call_row *rows, uint32_t limit)
{
    return kv_needs_version_0_11.list(call, from, to, order, rows, limit);
}

/* For the four functions below. kvd defines this from version 0.12 on. `ttl_ms` NULL keeps the
 * row's expiry. */
struct kv_call_functions_0_12 {
    void (*put)(kv_call *call, const char *name, int is_key, kv_text value, const int64_t *ttl_ms);
};
__attribute__((
    visibility("default"))) extern const struct kv_call_functions_0_12 kv_needs_version_0_12;

/* As kv_call_put and kv_call_put_key, but the row expires this long after kv_call_time_us. A TTL
 * below 1 ms or above 136 years is an error. */
static inline void kv_call_put_ttl(kv_call *call, const char *name, kv_text value, int64_t ttl_ms)
{
    kv_needs_version_0_12.put(call, name, 0, value, &ttl_ms);
}
static inline void kv_call_put_key_ttl(kv_call *call, const char *key, kv_text value,
                                       int64_t ttl_ms)
{
    kv_needs_version_0_12.put(call, key, 1, value, &ttl_ms);
}

/* As kv_call_put and kv_call_put_key, but a row that exists keeps its TTL or lease. */
static inline void kv_call_put_keep_ttl(kv_call *call, const char *name, kv_text value)
{
    kv_needs_version_0_12.put(call, name, 0, value, NULL);
}
static inline void kv_call_put_key_keep_ttl(kv_call *call, const char *key, kv_text value)
{
    kv_needs_version_0_12.put(call, key, 1, value, NULL);
}

/* Set the answer that the client receives. The default is empty. */
static inline void kv_call_answer(kv_call *call, kv_text answer)
{
    call->does->answer(call, answer);
}

/* End the call: nothing has happened, and the client gets KV_DECLINED and the text. */
__attribute__((noreturn)) static inline void kv_call_refuse(kv_call *call, const char *why)
{
    call->does->refuse(call, why);
    abort();
}

/* End the call: nothing has happened, and it begins anew when a call of its tag gives this
 * signal. */
__attribute__((noreturn)) static inline void kv_call_again(kv_call *call, const char *signal)
{
    call->does->again(call, signal);
    abort();
}
/* Wake so many of those, oldest first, if this call ends well. */
static inline void kv_call_signal(kv_call *call, const char *signal, uint32_t how_many)
{
    call->does->signal(call, signal, how_many);
}

/* Another procedure, as a part of this call; returns its answer. */
static inline kv_text kv_call_run(kv_call *call, const char *procedure, kv_text argument)
{
    return call->does->run(call, procedure, argument);
}

/* Zeros, which are freed with the call. */
static inline void *kv_call_memory(kv_call *call, size_t size)
{
    return call->does->memory(call, size);
}

/* Microseconds since 1970, never back; and numbers that are not for secrets. The same at every
 * replica. */
static inline uint64_t kv_call_time_us(kv_call *call)
{
    return call->does->time_us(call);
}
static inline uint64_t kv_call_random(kv_call *call)
{
    return call->does->random(call);
}

/* ---- Texts ---- */

static inline kv_text kv_text_of(const char *text)
{
    const kv_text whole = {text, strlen(text)};
    return whole;
}

/* Return the decimal integer that is the whole text, such as "-12", or 0 for a row that does not
 * exist. Any other text declines the call: "", "5.99", "1,000", or a number beyond int64_t. */
static inline int64_t kv_call_number(kv_call *call, kv_text text)
{
    if (text.data == NULL) {
        return 0;
    }
    const size_t first = text.size > 0 && text.data[0] == '-' ? 1 : 0;
    int64_t number = 0;
    size_t at = first;
    for (; at < text.size && text.data[at] >= '0' && text.data[at] <= '9'; at++) {
        const int digit = text.data[at] - '0';
        if (__builtin_mul_overflow(number, 10, &number) ||
            __builtin_add_overflow(number, first == 1 ? -digit : digit, &number)) {
            break;
        }
    }
    if (at == first || at < text.size) {
        /* The text may be a row that the caller is not meant to see, so it is not quoted. */
        kv_call_refuse(call, "an argument or a row is not a whole number of at most 64 bits");
    }
    return number;
}

/* Return a + b. A sum beyond int64_t declines the call. */
static inline int64_t kv_call_sum(kv_call *call, int64_t a, int64_t b)
{
    int64_t sum = 0;
    if (__builtin_add_overflow(a, b, &sum)) {
        kv_call_refuse(call, "the sum would be out of range");
    }
    return sum;
}

/* Return a number's text, as `kvctl incr` knows it. */
static inline kv_text kv_call_decimal(kv_call *call, int64_t number)
{
    const size_t size = sizeof "-9223372036854775808";
    char *text = (char *)kv_call_memory(call, size);
    const kv_text decimal = {text, (size_t)snprintf(text, size, "%" PRId64, number)};
    return decimal;
}

/* Word i of the argument, from 0; the call is refused if it has none. */
static inline kv_text kv_call_word(kv_call *call, unsigned i)
{
    const char *blanks = " \t\r\n";
    const char *at = kv_call_argument(call).data;
    size_t size = 0;
    do {
        at += size + strspn(at + size, blanks);
        size = strcspn(at, blanks);
    } while (size > 0 && i-- > 0);
    if (size == 0) {
        kv_call_refuse(call, "the argument has too few words");
    }
    const kv_text word = {(const char *)memcpy(kv_call_memory(call, size + 1), at, size), size};
    return word;
}

#endif
