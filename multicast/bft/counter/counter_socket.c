/* SPDX-License-Identifier: Apache-2.0 */
/* counter_socket: see the header. */
#include "multicast/bft/counter/counter_socket.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

/* A counter that takes longer has a hanging disk. Its replica reports that, and exits. */
#define PATIENCE_S 60

/* In place of the kind of an attestation. */
#define VOUCH 100

static bool attach(int fd, const struct sockaddr_un *address, bool listens)
{
    const struct timeval patience = {.tv_sec = PATIENCE_S};
    if (!listens) {
        return setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience) == 0 &&
               connect(fd, (const struct sockaddr *)address, sizeof *address) == 0;
    }
    (void)unlink(address->sun_path);
    return bind(fd, (const struct sockaddr *)address, sizeof *address) == 0 &&
           chmod(address->sun_path, 0660) == 0 && listen(fd, 1) == 0;
}

int counter_socket_open(const char *path, bool listens)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    struct file_path parent;
    errno = ENAMETOOLONG;
    const int directory = file_path_parent(&parent, path, NULL) == STATUS_OK
                              ? open(parent.text, O_PATH | O_CLOEXEC)
                              : -1;
    if (directory < 0) {
        return -1;
    }
    /* An address has room for 107 bytes only. */
    snprintf(address.sun_path, sizeof address.sun_path, "/proc/self/fd/%d/%s", directory,
             basename(path));
    const int fd = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0);
    const bool attached = fd >= 0 && attach(fd, &address, listens);
    const int code = errno;
    close(directory);
    if (!attached && fd >= 0) {
        close(fd);
    }
    errno = code;
    return attached ? fd : -1;
}

/* Frees the question. The reader is empty if the counter is gone. */
static struct coder exchange(int fd, struct kv_buffer *question,
                             uint8_t answer[COUNTER_RECORD_BYTES_MAX])
{
    ssize_t size = TEMP_FAILURE_RETRY(send(fd, question->data, question->size, MSG_NOSIGNAL));
    kv_buffer_close(question);
    if (size > 0) {
        size = TEMP_FAILURE_RETRY(recv(fd, answer, COUNTER_RECORD_BYTES_MAX, 0));
    }
    return (struct coder){.rest = {answer, size > 0 ? (size_t)size : 0}};
}

bool counter_socket_ask(int fd, struct counter_request request, struct counter_view *ret_view,
                        struct attestation *ret)
{
    struct kv_buffer question = {0};
    uint8_t answer[COUNTER_RECORD_BYTES_MAX];
    counter_code_request(CODER_TO(&question), &request);
    struct coder coder = exchange(fd, &question, answer);
    counter_code_view(&coder, ret_view);
    attestation_code(&coder, ret);
    return coder_is_done(&coder);
}

static void code_vouch(struct coder *coder, struct frost_round *round, kv_slice *message)
{
    uint32_t kind = VOUCH;
    coder_u32(coder, &kind, VOUCH);
    coder_require(coder, kind == VOUCH);
    frost_code_round(coder, round);
    coder_slice(coder, message, FROST_MESSAGE_BYTES_MAX);
}

bool counter_socket_vouch(int fd, struct frost_round round, kv_slice message,
                          struct frost_answer *ret)
{
    struct kv_buffer question = {0};
    uint8_t answer[COUNTER_RECORD_BYTES_MAX];
    code_vouch(CODER_TO(&question), &round, &message);
    struct coder coder = exchange(fd, &question, answer);
    frost_code_answer(&coder, ret);
    return coder_is_done(&coder);
}

bool counter_socket_is_vouch(kv_slice record, struct frost_round *ret_round, kv_slice *ret_message)
{
    struct coder coder = {.rest = record};
    code_vouch(&coder, ret_round, ret_message);
    return coder_is_done(&coder);
}
