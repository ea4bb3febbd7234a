/* SPDX-License-Identifier: Apache-2.0 */
/* etcd as a driver: Put, Range and Txn of its gRPC interface, over libnghttp2.
 *
 * 1. One connection, with a stream for each command in flight, as etcd's own client has. It goes to
 *    the leader if that is among the endpoints: another member would add a hop.
 * 2. Reads are linearizable, as by default.
 * 3. A connection that fails, or is silent for the timeout, ends its commands IN_DOUBT; the next
 *    command connects anew. */
#include <endian.h>
#include <errno.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <nghttp2/nghttp2.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "bench/load/driver.h"
#include "bench/drivers/etcd_transfer.h"
#include "bench/drivers/protobuf.h"
#include "multicast/base/limits.h"

#define HOST_BYTES 256
#define READ_BYTES (64 * 1024)

/* Before a gRPC message: whether it is compressed, and its length. */
#define PREFIX_BYTES 5

/* Fields of etcdserverpb/rpc.proto and mvccpb/kv.proto. */
enum { REQUEST_KEY = 1, PUT_VALUE = 2, RANGE_END = 2, RANGE_LIMIT = 3, RANGE_ROWS = 2 };
enum { ROW_KEY = 1, ROW_VALUE = 5, RESPONSE_HEADER = 1, HEADER_MEMBER = 2, RESPONSE_LEADER = 4 };

struct call {
    bool busy, succeeded;
    kv_op_code code;
    bench_done done; /* NULL: it asks who leads */
    void *context;
    struct kv_buffer request, response;
    size_t sent;
    struct call *next; /* free ones */
};

struct etcd {
    struct bench_target target;
    char endpoint[HOST_BYTES];
    int socket;
    nghttp2_session *session; /* NULL: not connected */
    bool answers, leads;      /* the member, when it was asked */
    uint64_t heard_us;
    struct kv_buffer output;
    uint32_t busy;
    struct call *free;
    struct call calls[BENCH_OUTSTANDING_MAX];
};

static bool get_row(const void *source, uint32_t row, kv_bytes *ret_key, kv_bytes *ret_value)
{
    const kv_slice *rows = source;
    const kv_slice key = bench_protobuf_get(rows[row], ROW_KEY).bytes;
    const kv_slice value = bench_protobuf_get(rows[row], ROW_VALUE).bytes;
    *ret_key = kv_bytes_of(key.data, key.size);
    *ret_value = kv_bytes_of(value.data, value.size);
    return true;
}

static kv_status submit(void *connection, const kv_op *op, bench_done done, void *context);

/* A TXN with a value is a later request of a transfer, which is encoded already. */
static void continue_transfer(struct etcd *etcd, const struct call *call, kv_slice message)
{
    struct kv_buffer request = {0};
    if (bench_etcd_transfer_next(message, &request)) {
        const kv_op op = {.code = KV_OP_TXN, .value = kv_bytes_of(request.data, request.size)};
        const kv_status status = submit(etcd, &op, call->done, call->context);
        if (status != KV_OK) {
            call->done(call->context, status, &(struct bench_rows){0});
        }
    } else {
        call->done(call->context, KV_OK,
                   &(struct bench_rows){.count = bench_etcd_transfer_is_done(message) ? 2 : 0});
    }
    kv_buffer_close(&request);
}

static void complete(struct etcd *etcd, struct call *call)
{
    struct kv_buffer response = call->response; /* `done` may use the call again */
    const bool good = call->succeeded && response.size >= PREFIX_BYTES;
    kv_slice message = good
                           ? kv_slice_of(response.data + PREFIX_BYTES, response.size - PREFIX_BYTES)
                           : (kv_slice){0};
    call->response = (struct kv_buffer){0};
    call->busy = false;
    call->next = etcd->free;
    etcd->free = call;
    etcd->busy--;
    if (call->done == NULL) {
        const kv_slice header = bench_protobuf_get(message, RESPONSE_HEADER).bytes;
        etcd->answers = good;
        etcd->leads = bench_protobuf_get(header, HEADER_MEMBER).number ==
                      bench_protobuf_get(message, RESPONSE_LEADER).number;
    } else if (good && call->code == KV_OP_TXN) {
        continue_transfer(etcd, call, message);
    } else {
        kv_slice found[KV_SCAN_ROWS_MAX];
        struct bench_rows rows = {.source = found, .get = get_row};
        struct bench_protobuf_field row;
        while (rows.count < KV_SCAN_ROWS_MAX && bench_protobuf_next(&message, RANGE_ROWS, &row)) {
            found[rows.count++] = row.bytes;
        }
        const bool absent = call->code == KV_OP_GET && rows.count == 0;
        call->done(call->context, !good ? KV_IN_DOUBT : absent ? KV_NOT_FOUND : KV_OK, &rows);
    }
    kv_buffer_close(&response);
}

/* ---- What nghttp2 calls ---- */

static int header_cb(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name,
                     size_t name_size, const uint8_t *value, size_t value_size, uint8_t flags,
                     void *etcd)
{
    (void)flags, (void)etcd;
    struct call *call = nghttp2_session_get_stream_user_data(session, frame->hd.stream_id);
    if (call != NULL &&
        kv_slice_equal(kv_slice_of(name, name_size), kv_slice_of_text("grpc-status"))) {
        call->succeeded = value_size == 1 && value[0] == '0';
    }
    return 0;
}

static int data_cb(nghttp2_session *session, uint8_t flags, int32_t stream, const uint8_t *data,
                   size_t size, void *etcd)
{
    (void)flags, (void)etcd;
    struct call *call = nghttp2_session_get_stream_user_data(session, stream);
    if (call != NULL) {
        kv_buffer_append(&call->response, data, size);
    }
    return 0;
}

static int closed_cb(nghttp2_session *session, int32_t stream, uint32_t error, void *etcd)
{
    (void)error;
    struct call *call = nghttp2_session_get_stream_user_data(session, stream);
    if (call != NULL) {
        complete(etcd, call);
    }
    return 0;
}

static ssize_t request_cb(nghttp2_session *session, int32_t stream, uint8_t *data, size_t room,
                          uint32_t *flags, nghttp2_data_source *source, void *etcd)
{
    (void)session, (void)stream, (void)etcd;
    struct call *call = source->ptr;
    const size_t left = call->request.size - call->sent, size = left < room ? left : room;
    memcpy(data, call->request.data + call->sent, size);
    call->sent += size;
    *flags |= size == left ? NGHTTP2_DATA_FLAG_EOF : 0;
    return (ssize_t)size;
}

/* ---- The connection ---- */

static void disconnect(struct etcd *etcd)
{
    struct call *lost[BENCH_OUTSTANDING_MAX];
    uint32_t count = 0;
    if (etcd->session == NULL) {
        return;
    }
    nghttp2_session_del(etcd->session);
    etcd->session = NULL;
    close(etcd->socket);
    kv_buffer_clear(&etcd->output);
    for (uint32_t i = 0; i < BENCH_OUTSTANDING_MAX; i++) {
        if (etcd->calls[i].busy) {
            lost[count++] = &etcd->calls[i];
        }
    }
    while (count > 0) {
        complete(etcd, lost[--count]);
    }
}

/* A connected socket, or -1. */
static int dial(const char *endpoint, uint64_t timeout_ms)
{
    const struct timeval timeout = {(time_t)(timeout_ms / 1000),
                                    (suseconds_t)(timeout_ms % 1000) * 1000};
    const char *colon = strrchr(endpoint, ':');
    struct addrinfo *addresses;
    char host[HOST_BYTES];
    int fd = -1;
    snprintf(host, sizeof host, "%.*s", colon == NULL ? 0 : (int)(colon - endpoint), endpoint);
    if (colon == NULL ||
        getaddrinfo(host, colon + 1, &(struct addrinfo){.ai_socktype = SOCK_STREAM}, &addresses) !=
            0) {
        return -1;
    }
    for (const struct addrinfo *at = addresses; at != NULL && fd < 0; at = at->ai_next) {
        fd = socket(at->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
        if (fd >= 0 && (setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout) != 0 ||
                        setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int)) != 0 ||
                        connect(fd, at->ai_addr, at->ai_addrlen) != 0)) {
            close(fd);
            fd = -1;
        }
    }
    freeaddrinfo(addresses);
    return fd;
}

static bool ensure_connected(struct etcd *etcd)
{
    const nghttp2_settings_entry window = {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, KV_BODY_BYTES_MAX};
    nghttp2_session_callbacks *callbacks = NULL;
    if (etcd->session != NULL ||
        (etcd->socket = dial(etcd->endpoint, etcd->target.timeout_ms)) < 0) {
        return etcd->session != NULL;
    }
    if (nghttp2_session_callbacks_new(&callbacks) == 0) {
        nghttp2_session_callbacks_set_on_header_callback(callbacks, header_cb);
        nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, data_cb);
        nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, closed_cb);
        nghttp2_session_client_new(&etcd->session, callbacks, etcd);
        nghttp2_session_callbacks_del(callbacks);
    }
    if (etcd->session == NULL) {
        close(etcd->socket);
        return false;
    }
    nghttp2_submit_settings(etcd->session, NGHTTP2_FLAG_NONE, &window, 1);
    nghttp2_session_set_local_window_size(etcd->session, NGHTTP2_FLAG_NONE, 0,
                                          NGHTTP2_MAX_WINDOW_SIZE);
    return true;
}

/* All frames with one system call. False: the connection has failed. */
static bool send_out(struct etcd *etcd)
{
    struct kv_buffer *output = &etcd->output;
    const uint8_t *data;
    ssize_t size;
    while ((size = nghttp2_session_mem_send(etcd->session, &data)) > 0) {
        kv_buffer_append(output, data, (size_t)size);
    }
    if (size < 0 || output->size == 0) {
        return size == 0;
    }
    size = send(etcd->socket, output->data, output->size, MSG_DONTWAIT | MSG_NOSIGNAL);
    if (size > 0) {
        output->size -= (size_t)size;
        memmove(output->data, output->data + size, output->size);
    }
    return size > 0 || errno == EAGAIN;
}

static bool prepare_wait(void *connection, struct pollfd *ret)
{
    struct etcd *etcd = connection;
    const bool good = etcd->session == NULL || send_out(etcd);
    *ret = (struct pollfd){etcd->session == NULL ? -1 : etcd->socket,
                           etcd->output.size > 0 ? POLLIN | POLLOUT : POLLIN, 0};
    return good;
}

static void run(void *connection, uint64_t timeout_us)
{
    struct etcd *etcd = connection;
    const struct timespec timeout = {(time_t)(timeout_us / 1000000),
                                     (long)(timeout_us % 1000000) * 1000};
    struct pollfd ready;
    bool good = prepare_wait(etcd, &ready);
    if (good && ppoll(&ready, 1, &timeout, NULL) > 0 && (ready.revents & ~POLLOUT) != 0) {
        uint8_t bytes[READ_BYTES];
        const ssize_t size = recv(etcd->socket, bytes, sizeof bytes, MSG_DONTWAIT);
        etcd->heard_us = kv_now_us();
        good = size > 0 && nghttp2_session_mem_recv(etcd->session, bytes, (size_t)size) == size;
    }
    if (!good ||
        (etcd->busy > 0 && kv_now_us() - etcd->heard_us > 1000 * etcd->target.timeout_ms)) {
        disconnect(etcd);
    }
}

/* ---- Commands ---- */

static nghttp2_nv header_of(const char *name, const char *value)
{
    return (nghttp2_nv){(uint8_t *)name, (uint8_t *)value, strlen(name), strlen(value),
                        NGHTTP2_NV_FLAG_NONE};
}

/* The message of an operation; of none, the empty one. */
static void encode(const kv_op *op, struct kv_buffer *ret)
{
    kv_buffer_clear(ret);
    kv_buffer_append(ret, (uint8_t[PREFIX_BYTES]){0}, PREFIX_BYTES);
    if (op->code == KV_OP_SCAN) {
        const kv_slice unbounded = kv_slice_of("", 1);
        bench_protobuf_bytes(ret, REQUEST_KEY,
                             op->from.size == 0 ? unbounded
                                                : kv_slice_of(op->from.data, op->from.size));
        bench_protobuf_bytes(ret, RANGE_END,
                             op->to.size == 0 ? unbounded : kv_slice_of(op->to.data, op->to.size));
        bench_protobuf_number(ret, RANGE_LIMIT, op->limit == 0 ? KV_SCAN_ROWS_MAX : op->limit);
    } else if (op->step_count > 0) {
        const kv_bytes from = op->steps[0].key, to = op->steps[1].key;
        bench_etcd_transfer_begin(kv_slice_of(from.data, from.size), kv_slice_of(to.data, to.size),
                                  ret);
    } else if (op->code == KV_OP_TXN) {
        kv_buffer_append(ret, op->value.data, op->value.size);
    } else if (op->key.size > 0) {
        bench_protobuf_bytes(ret, REQUEST_KEY, kv_slice_of(op->key.data, op->key.size));
    }
    if (op->code == KV_OP_PUT) {
        bench_protobuf_bytes(ret, PUT_VALUE, kv_slice_of(op->value.data, op->value.size));
    }
    const uint32_t length = htobe32((uint32_t)(ret->size - PREFIX_BYTES));
    memcpy(ret->data + 1, &length, sizeof length);
}

static kv_status begin(struct etcd *etcd, const char *path, const kv_op *op, bench_done done,
                       void *context)
{
    struct call *call = etcd->free;
    const nghttp2_nv headers[] = {header_of(":method", "POST"),
                                  header_of(":scheme", "http"),
                                  header_of(":path", path),
                                  header_of(":authority", etcd->endpoint),
                                  header_of("content-type", "application/grpc"),
                                  header_of("te", "trailers")};
    const nghttp2_data_provider body = {.source.ptr = call, .read_callback = request_cb};
    if (call == NULL) {
        return KV_BUSY;
    }
    if (!ensure_connected(etcd) ||
        nghttp2_submit_request(etcd->session, NULL, headers, sizeof headers / sizeof headers[0],
                               &body, call) < 0) {
        return KV_UNAVAILABLE;
    }
    etcd->free = call->next;
    etcd->heard_us = etcd->busy++ == 0 ? kv_now_us() : etcd->heard_us;
    *call = (struct call){
        .busy = true, .code = op->code, .done = done, .context = context, .request = call->request};
    encode(op, &call->request);
    return KV_OK;
}

static kv_status submit(void *connection, const kv_op *op, bench_done done, void *context)
{
    if (op->code == KV_OP_TXN) {
        return begin(connection, "/etcdserverpb.KV/Txn", op, done, context);
    }
    if (op->code == KV_OP_DELETE) {
        return begin(connection, "/etcdserverpb.KV/DeleteRange", op, done, context);
    }
    if (op->code != KV_OP_PUT && op->code != KV_OP_GET && op->code != KV_OP_SCAN) {
        return KV_REFUSED;
    }
    return begin(connection,
                 op->code == KV_OP_PUT ? "/etcdserverpb.KV/Put" : "/etcdserverpb.KV/Range", op,
                 done, context);
}

static kv_status etcd_connect(void *connection)
{
    struct etcd *etcd = connection;
    char follower[HOST_BYTES] = "";
    for (const char *at = etcd->target.endpoints; *at != '\0'; at += *at == ',') {
        const size_t size = strcspn(at, ",");
        snprintf(etcd->endpoint, sizeof etcd->endpoint, "%.*s", (int)size, at);
        at += size;
        etcd->answers = false;
        (void)begin(etcd, "/etcdserverpb.Maintenance/Status", &(kv_op){0}, NULL, NULL);
        while (etcd->busy > 0) {
            run(etcd, 1000 * etcd->target.timeout_ms);
        }
        if (etcd->answers && etcd->leads) {
            return KV_OK;
        }
        if (etcd->answers) {
            memcpy(follower, etcd->endpoint, sizeof follower);
        }
        disconnect(etcd);
    }
    memcpy(etcd->endpoint, follower, sizeof follower);
    return ensure_connected(etcd) ? KV_OK : KV_UNAVAILABLE;
}

static kv_status etcd_open(const struct bench_target *target, void **ret)
{
    struct etcd *etcd = kv_alloc_zero(1, sizeof *etcd);
    etcd->target = *target;
    for (uint32_t i = 0; i < BENCH_OUTSTANDING_MAX; i++) {
        etcd->calls[i].next = etcd->free;
        etcd->free = &etcd->calls[i];
    }
    *ret = etcd;
    return KV_OK;
}

static void etcd_close(void **connection)
{
    struct etcd *etcd = *connection;
    if (etcd == NULL) {
        return;
    }
    disconnect(etcd);
    for (uint32_t i = 0; i < BENCH_OUTSTANDING_MAX; i++) {
        kv_buffer_close(&etcd->calls[i].request);
    }
    kv_buffer_close(&etcd->output);
    kv_free(etcd);
    *connection = NULL;
}

static uint32_t partition_of(const void *connection, kv_bytes key)
{
    (void)connection, (void)key;
    return 0;
}

const struct bench_driver bench_driver_etcd = {.name = "etcd",
                                               .open = etcd_open,
                                               .close = etcd_close,
                                               .connect = etcd_connect,
                                               .submit = submit,
                                               .run = run,
                                               .prepare_wait = prepare_wait,
                                               .partition_of = partition_of};
