/* SPDX-License-Identifier: Apache-2.0 */
/* procedures: the file tpcc.so, which runs the transactions inside the store. A call's tag is the
 * request's warehouse, and the caller borrows the rows of other warehouses.
 *
 * The argument is a struct tpcc_request, so the client and the nodes need the same architecture. A
 * call that is rolled back is refused with an empty text, and one that meets damage with a
 * description. */
#include "bench/tpcc/transactions.h"
#include "kv_procedure.h"

/* No number of a request is larger, but for its id and time. So no sum or product overflows. */
#define NUMBER_MAX 10000000

struct store {
    struct tpcc_tx base;
    kv_call *call;
};

static kv_call *call_of(struct tpcc_tx *tx)
{
    return ((struct store *)tx)->call;
}

static bool get(struct tpcc_tx *tx, struct tpcc_row *rows, uint32_t count, enum tpcc_intent intent)
{
    char key[TPCC_KEY_BYTES];
    (void)intent;
    for (uint32_t i = 0; i < count; i++) {
        tpcc_encode_key(rows[i].key, key);
        const kv_text value = kv_call_get_key(call_of(tx), key);
        if (value.data != NULL) {
            tpcc_decode_value(value.data, value.size, &rows[i]);
        }
    }
    return true;
}

/* A listing takes and gives names, which lack the tag. */
static bool scan_range(struct tpcc_tx *tx, const char *from, const char *to,
                       const struct tpcc_scan *scan, struct tpcc_row *ret, uint32_t *ret_count)
{
    const size_t tag_size = strcspn(from, "}") + 1;
    const kv_call_order order = scan->reverse ? KV_CALL_DESCENDING : KV_CALL_ASCENDING;
    kv_call_row rows[TPCC_ROWS_MAX];
    char key[TPCC_KEY_BYTES];
    *ret_count =
        kv_call_list(call_of(tx), from + tag_size, to + tag_size, order, rows, scan->limit);
    memcpy(key, from, tag_size);
    for (uint32_t i = 0; i < *ret_count; i++) {
        const size_t room = sizeof key - tag_size;
        const size_t size = rows[i].name.size < room ? rows[i].name.size : room;
        memcpy(key + tag_size, rows[i].name.data, size);
        if (!tpcc_take_row(tx, key, tag_size + size, rows[i].value.data, rows[i].value.size,
                           &ret[i])) {
            return false;
        }
    }
    return true;
}

static void put(struct tpcc_tx *tx, const char *key, const char *value)
{
    kv_call_put_key(call_of(tx), key, kv_text_of(value));
}

static void remove_key(struct tpcc_tx *tx, const char *key)
{
    kv_call_remove_key(call_of(tx), key);
}

static void add(struct tpcc_tx *tx, const char *key, int64_t amount)
{
    kv_call *call = call_of(tx);
    const uint64_t sum =
        (uint64_t)kv_call_number(call, kv_call_get_key(call, key)) + (uint64_t)amount;
    kv_call_put_key(call, key, kv_call_decimal(call, (int64_t)sum));
}

static bool is_sound(const struct tpcc_request *request)
{
    const struct tpcc_customer *customer = &request->customer;
    const int64_t numbers[] = {request->warehouse, request->amount, customer->warehouse,
                               customer->district, customer->id,    customer->last_name};
    bool sound = request->kind < TPCC_KINDS && request->district >= 1 &&
                 request->district <= TPCC_DISTRICTS &&
                 (request->line_count > 0) == (request->kind == TPCC_NEW_ORDER);
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        sound = sound && numbers[i] >= 0 && numbers[i] <= NUMBER_MAX;
    }
    for (uint32_t i = 0; i < request->line_count; i++) {
        sound = sound && request->lines[i].quantity >= 1 && request->lines[i].quantity <= 10;
    }
    return sound;
}

static void run(kv_call *call)
{
    static const struct tpcc_tx_functions functions = {get, scan_range, put, remove_key, add};
    const kv_text argument = kv_call_argument(call);
    struct store store = {.base.store = &functions, .call = call};
    struct tpcc_request request = {0};
    int64_t answer = 0;
    memcpy(&request, argument.data,
           argument.size < sizeof request ? argument.size : sizeof request);
    if (request.line_count > TPCC_LINES_MAX || argument.size != tpcc_request_size(&request) ||
        !is_sound(&request)) {
        kv_call_refuse(call, "the argument is no request of this version of 'kvbench tpcc'");
    }
    if (tpcc_execute(&store.base, &request, &answer) != TPCC_COMMITTED) {
        kv_call_refuse(call, store.base.error);
    }
    kv_call_answer(call, kv_call_decimal(call, answer));
}

/* Each kind has a name, because a leader learns the time that a procedure takes by its name. */
KV_PROCEDURES({"tpcc-new-order", run}, {"tpcc-payment", run}, {"tpcc-order-status", run},
              {"tpcc-delivery", run}, {"tpcc-stock-level", run});
