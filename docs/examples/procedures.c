/* SPDX-License-Identifier: Apache-2.0 */
/* The procedures of docs/use/procedures.md: a transfer, a queue whose takers wait, and a rate
 * limit. */
#include "kv_procedure.h"

/* "FROM TO MONEY"; answers what FROM has left. */
static void transfer(kv_call *call)
{
    const char *from = kv_call_word(call, 0).data;
    const char *to = kv_call_word(call, 1).data;
    const int64_t money = kv_call_number(call, kv_call_word(call, 2));
    const int64_t has = kv_call_number(call, kv_call_get(call, from));
    if (money <= 0 || has < money) {
        kv_call_refuse(call, "not enough");
    }
    kv_call_put(call, from, kv_call_decimal(call, has - money));
    const int64_t old = kv_call_number(call, kv_call_get(call, to));
    kv_call_put(call, to, kv_call_decimal(call, kv_call_sum(call, old, money)));
    kv_call_answer(call, kv_call_get(call, from));
}

/* Counts a row up, and returns what it was as the name of another row. */
static const char *next(kv_call *call, const char *counter)
{
    const int64_t number = kv_call_number(call, kv_call_get(call, counter));
    kv_call_put(call, counter, kv_call_decimal(call, kv_call_sum(call, number, 1)));
    return kv_call_decimal(call, number).data;
}

static void give(kv_call *call)
{
    kv_call_put(call, next(call, "given"), kv_call_argument(call));
    kv_call_signal(call, "more", 1);
}

static void take(kv_call *call)
{
    const char *row = next(call, "taken");
    if (kv_call_get(call, row).data == NULL) {
        kv_call_again(call, "more"); /* "taken" is as before */
    }
    kv_call_answer(call, kv_call_get(call, row));
    kv_call_remove(call, row);
}

/* "WHO N": N times in an hour, also all at once. The row says until when WHO has spent his
 * share, and expires then. */
static void limit(kv_call *call)
{
    const int64_t hour = INT64_C(3600000000);
    const int64_t now = (int64_t)kv_call_time_us(call);
    const char *who = kv_call_word(call, 0).data;
    const int64_t times = kv_call_number(call, kv_call_word(call, 1));
    const int64_t spent = kv_call_number(call, kv_call_get(call, who));
    if (times <= 0 || spent > now + hour - hour / times) {
        kv_call_refuse(call, "too often");
    }
    const int64_t until = (spent > now ? spent : now) + hour / times;
#ifdef WITHOUT_TTL /* for a Byzantine service, and for versions before 0.12 */
    kv_call_put(call, who, kv_call_decimal(call, until));
#else
    kv_call_put_ttl(call, who, kv_call_decimal(call, until), (until - now) / 1000 + 1);
#endif
}

KV_PROCEDURES({"transfer", transfer}, {"give", give}, {"take", take}, {"limit", limit});
