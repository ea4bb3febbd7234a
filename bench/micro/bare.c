/* SPDX-License-Identifier: Apache-2.0 */
/* kvbare: the hops and syncs of one client's put or get, and nothing else: what this machine
 * allows.
 *
 * Four processes on the loopback. The leader passes a request on to two followers and answers when
 * one of them has; for a put each of the three first syncs one block of a file that was written
 * before, as the log does. Prints one JSON object. */
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "multicast/net/net_internal.h"

/* A frame with a value of 100 bytes; a block of the log; a file that is gone round slowly. */
enum { MESSAGE_BYTES = 200, BLOCK_BYTES = 4096, BLOCKS = 2048 };

/* Round trips that are timed at most: enough for a median. */
#define TRIPS_MAX 1000000

static uint8_t block[BLOCK_BYTES];

static void check(bool done, const char *what)
{
    if (!done) {
        perror(what);
        exit(EXIT_FAILURE);
    }
}

static void connect_pair(int ret[2])
{
    union names_address address = {
        .v4 = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}}};
    socklen_t size = sizeof address;
    const int listener = socket(AF_INET, SOCK_STREAM, 0);
    ret[0] = socket(AF_INET, SOCK_STREAM, 0);
    check(bind(listener, &address.any, size) == 0 && listen(listener, 1) == 0 &&
              getsockname(listener, &address.any, &size) == 0 &&
              connect(ret[0], &address.any, size) == 0,
          "connect");
    ret[1] = accept(listener, NULL, NULL);
    (void)close(listener);
    for (int i = 0; i < 2; i++) {
        check(setsockopt(ret[i], IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int)) == 0, "accept");
    }
}

/* -1: there is no directory, so nothing is written. */
static int open_log(const char *directory)
{
    if (directory == NULL) {
        return -1;
    }
    const int fd = open(directory, O_TMPFILE | O_WRONLY, 0600);
    for (int i = 0; i < BLOCKS; i++) {
        check(fd >= 0 && write(fd, block, sizeof block) == sizeof block, directory);
    }
    check(fsync(fd) == 0, directory);
    return fd;
}

static void sync_block(int log, size_t number)
{
    check(log < 0 || (pwrite(log, block, sizeof block, (off_t)(number % BLOCKS * BLOCK_BYTES)) ==
                          sizeof block &&
                      fdatasync(log) == 0),
          "sync");
}

/* A process ends with the one that it serves. */
static size_t hear(int fd)
{
    const ssize_t size = read(fd, block, sizeof block);
    if (size <= 0) {
        exit(EXIT_FAILURE);
    }
    return (size_t)size;
}

static void say(int fd, size_t size)
{
    (void)send(fd, block, size, MSG_NOSIGNAL);
}

/* The socket to a new process. */
static int spawn(void (*serve)(int fd, const char *directory), const char *directory)
{
    int pair[2];
    connect_pair(pair);
    const pid_t child = fork();
    check(child >= 0, "fork");
    (void)close(pair[child == 0 ? 0 : 1]);
    if (child == 0) {
        serve(pair[1], directory);
    }
    return pair[0];
}

static void follow(int leader, const char *directory)
{
    const int log = open_log(directory);
    for (size_t number = 0;; number++) {
        const size_t size = hear(leader);
        sync_block(log, number);
        say(leader, size);
    }
}

static void lead(int client, const char *directory)
{
    const int log = open_log(directory);
    struct pollfd followers[2] = {{.fd = spawn(follow, directory), .events = POLLIN},
                                  {.fd = spawn(follow, directory), .events = POLLIN}};
    size_t asked = 0;
    size_t answered[2] = {0};
    for (size_t number = 0;; number++) {
        const size_t size = hear(client);
        asked += size;
        say(followers[0].fd, size);
        say(followers[1].fd, size);
        sync_block(log, number);
        while (answered[0] < asked && answered[1] < asked) {
            check(poll(followers, 2, -1) > 0, "poll");
            for (int i = 0; i < 2; i++) {
                answered[i] += followers[i].revents != 0 ? hear(followers[i].fd) : 0;
            }
        }
        say(client, size);
    }
}

static int compare_times(const void *a, const void *b)
{
    return (*(const uint32_t *)a > *(const uint32_t *)b) -
           (*(const uint32_t *)a < *(const uint32_t *)b);
}

int main(int argc, char **argv)
{
    static uint32_t times_us[TRIPS_MAX];
    const double seconds = argc == 4 ? strtod(argv[2], NULL) : 0;
    if (!(seconds > 0) || (strcmp(argv[1], "put") != 0 && strcmp(argv[1], "get") != 0)) {
        fputs("usage: kvbare put|get SECONDS DIRECTORY\n", stderr);
        return 2;
    }
    const int leader = spawn(lead, strcmp(argv[1], "put") == 0 ? argv[3] : NULL);
    say(leader, MESSAGE_BYTES);
    (void)hear(leader); /* the files are made */
    size_t count = 0;
    double spent_us = 0;
    while (count < TRIPS_MAX && spent_us < seconds * KV_US_PER_S) {
        const uint64_t began_us = kv_monotonic_us();
        say(leader, MESSAGE_BYTES);
        (void)hear(leader);
        times_us[count] = (uint32_t)(kv_monotonic_us() - began_us);
        spent_us += times_us[count++];
    }
    (void)close(leader);
    (void)wait(NULL);
    qsort(times_us, count, sizeof *times_us, compare_times);
    printf("{\"throughput\": %.0f, \"p50_us\": %u}\n", (double)count * KV_US_PER_S / spent_us,
           times_us[count / 2]);
    return 0;
}
