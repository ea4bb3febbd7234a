/* SPDX-License-Identifier: Apache-2.0 */
/* counter_program: kvcounter, the trusted counter of one replica. It serves one connection at a
 * time, and may be killed at any moment. */
#include "multicast/bft/counter/counter_program.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sysexits.h>
#include <unistd.h>

#include "multicast/base/clock.h"
#include "multicast/bft/counter/counter_file.h"
#include "multicast/bft/counter/counter_share.h"
#include "multicast/bft/counter/counter_socket.h"
#include "multicast/bft/counter/counter_sodium.h"

#define EXIT_USAGE 2

static const char usage[] =
    "usage: kvcounter init FILE SERVICE_KEY   create FILE if it is missing; print its public "
    "key\n"
    "       kvcounter run FILE SOCKET         sign for the replica that connects to SOCKET\n"
    "\n"
    "'kvctl service' runs both for you (docs/operations/services.md).\n"
    "exit status: 2 usage; 65 FILE is missing, damaged or foreign; 69 in use; 74 disk failure\n";

static enum status init(const char *path, bft_public_key service, struct file_error *error)
{
    struct counter_file file;
    enum status status = counter_file_read(NULL, path, &file, error);
    if (status == STATUS_NOT_FOUND) {
        status = counter_file_make(NULL, path, service, error);
        if (status == STATUS_OK) {
            status = counter_file_read(NULL, path, &file, error);
        }
    }
    if (status != STATUS_OK) {
        return status;
    }
    if (!BFT_SAME(service, file.counter.view.service)) {
        return file_fail(error, STATUS_FOREIGN,
                         "%s belongs to a service with a different signing key", path);
    }
    puts(seal_text_of(file.counter.view.key.bytes).text);
    return STATUS_OK;
}

static enum status answer_one(struct counter_file *file, struct counter_shares *shares,
                              kv_slice question, struct kv_buffer *ret, struct file_error *error)
{
    struct frost_round round;
    kv_slice message;
    enum status status = STATUS_OK;
    if (counter_socket_is_vouch(question, &round, &message)) {
        struct frost_answer answer =
            counter_shares_answer(shares, &round, message, kv_monotonic_us());
        frost_code_answer(CODER_TO(ret), &answer);
    } else {
        status = counter_file_serve(file, question, ret, error);
    }
    counter_shares_follow(shares, bft_epoch_of(file->counter.view.promised), kv_monotonic_us());
    return status;
}

static enum status serve(struct counter_file *file, int fd, struct file_error *error)
{
    uint8_t question[COUNTER_RECORD_BYTES_MAX];
    struct kv_buffer answer = {0};
    enum status status = STATUS_OK;
    ssize_t size;
    struct counter_shares shares = {.path = file->path};
    while (status == STATUS_OK && (size = recv(fd, question, sizeof question, 0)) > 0) {
        kv_buffer_clear(&answer);
        status = answer_one(file, &shares, kv_slice_of(question, (size_t)size), &answer, error);
        (void)send(fd, answer.data, answer.size, MSG_NOSIGNAL);
    }
    explicit_bzero(&shares, sizeof shares);
    kv_buffer_close(&answer);
    close(fd);
    return status;
}

static enum status run(const char *path, const char *socket_path, struct file_error *error)
{
    struct counter_file file;
    const int lock = open(path, O_RDONLY | O_CLOEXEC); /* held until the process ends */
    if (lock >= 0 && flock(lock, LOCK_EX | LOCK_NB) != 0) {
        return file_fail(error, STATUS_LOCKED, "another kvcounter is using %s", path);
    }
    enum status status = counter_file_open(NULL, path, &file, error);
    const int listener =
        status == STATUS_OK ? counter_socket_open(socket_path, /* listens */ true) : -1;
    while (status == STATUS_OK) {
        const int fd = listener < 0 ? -1 : accept4(listener, NULL, NULL, SOCK_CLOEXEC);
        status = fd >= 0 ? serve(&file, fd, error)
                         : file_fail(error, STATUS_LOCKED, "cannot listen on %s: %s", socket_path,
                                     strerror(errno));
    }
    counter_file_close(&file);
    return status;
}

int counter_program_main(int argc, char **argv)
{
    struct file_error error;
    bft_public_key service;
    enum status status;
    (void)prctl(PR_SET_DUMPABLE, 0); /* the key is for no core file and no debugger */
    if (failpoint_arm(getenv("KV_FAILPOINTS"), (char[FAILPOINT_ERROR_BYTES]){0}) != STATUS_OK) {
        fputs("kvcounter: KV_FAILPOINTS is not valid; kvd --failpoints lists the points\n", stderr);
        return EXIT_USAGE;
    }
    if (argc == 4 && strcmp(argv[1], "init") == 0 &&
        bft_public_key_parse(kv_slice_of_text(argv[3]), &service)) {
        status = init(argv[2], service, &error);
    } else if (argc == 4 && strcmp(argv[1], "run") == 0) {
        status = run(argv[2], argv[3], &error);
    } else if (argc == 2 && strcmp(argv[1], "--version") == 0) {
        puts("kvcounter " KVCOUNTER_VERSION);
        return EX_OK;
    } else {
        const bool asked = argc == 2 && strcmp(argv[1], "--help") == 0;
        fputs(usage, asked ? stdout : stderr);
        return asked ? EX_OK : EXIT_USAGE;
    }
    if (status == STATUS_OK) {
        return EX_OK;
    }
    kv_text_tame(error.text);
    fprintf(stderr, "kvcounter: %s\n", error.text);
    if (status == STATUS_LOCKED) {
        return EX_UNAVAILABLE;
    }
    return status == STATUS_IO || status == STATUS_NO_SPACE ? EX_IOERR : EX_DATAERR;
}
