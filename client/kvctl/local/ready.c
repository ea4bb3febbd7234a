/* SPDX-License-Identifier: Apache-2.0 */
/* ready: 'kvctl ready' asks one /readyz. It is the health check of the container image, which has
 * no HTTP client. */
#include <errno.h>
#include <gnutls/gnutls.h>
#include <netdb.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "client/kvctl/cli/advice.h"
#include "client/kvctl/cli/target.h"
#include "client/kvctl/local/cluster_gate.h"
#include "client/kvctl/local/local_commands.h"

/* These buffer sizes hold an address, and an answer's head with one line. */
#define ADDRESS_BYTES 256
#define ANSWER_BYTES  2048

/* Returns a connected socket whose calls time out, or -1 with errno. */
static int connect_to(const struct addrinfo *address, uint64_t timeout_ms)
{
    const struct timeval limit = {.tv_sec = (time_t)(timeout_ms / 1000),
                                  .tv_usec = (suseconds_t)(timeout_ms % 1000 * 1000)};
    int handle = socket(address->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (handle >= 0 && (setsockopt(handle, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit) != 0 ||
                        setsockopt(handle, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit) != 0 ||
                        connect(handle, address->ai_addr, address->ai_addrlen) != 0)) {
        const int code = errno;
        file_close(NULL, &handle);
        errno = code;
    }
    return handle;
}

static const char request[] = "GET /readyz HTTP/1.0\r\nHost: localhost\r\n\r\n";

static const char *socket_error(void)
{
    return strerror(errno == EAGAIN || errno == EINPROGRESS ? ETIMEDOUT : errno);
}

/* The next three functions fill a zeroed `ret`. They return NULL, or why there is no answer. */
static const char *exchange(int handle, char ret[ANSWER_BYTES])
{
    if (send(handle, request, strlen(request), MSG_NOSIGNAL) < 0 ||
        recv(handle, ret, ANSWER_BYTES - 1, MSG_WAITALL) < 0) {
        return socket_error();
    }
    return NULL;
}

/* The certificate is not verified: the probe sends no secret, and uses a local address that the
 * certificate seldom names. */
static const char *exchange_with_tls(int handle, char ret[ANSWER_BYTES])
{
    gnutls_certificate_credentials_t credentials = NULL;
    gnutls_session_t session = NULL;
    size_t size = 0;
    ssize_t result = gnutls_certificate_allocate_credentials(&credentials);
    if (result < 0) {
        return gnutls_strerror((int)result);
    }
    result = gnutls_init(&session, GNUTLS_CLIENT | GNUTLS_NO_SIGNAL);
    if (result >= 0) {
        gnutls_transport_set_int(session, handle);
        gnutls_handshake_set_timeout(session, 0); /* The socket has the timeout. */
        result = gnutls_set_default_priority(session);
        result = result < 0 ? result
                            : gnutls_credentials_set(session, GNUTLS_CRD_CERTIFICATE, credentials);
        result = result < 0 ? result : gnutls_handshake(session);
        result = result < 0 ? result : gnutls_record_send(session, request, strlen(request));
        while (result > 0 && size < ANSWER_BYTES - 1) {
            result = gnutls_record_recv(session, ret + size, ANSWER_BYTES - 1 - size);
            size += result > 0 ? (size_t)result : 0;
        }
        gnutls_deinit(session);
    }
    gnutls_certificate_free_credentials(credentials);
    if (size > 0 || result >= 0) {
        return NULL;
    }
    return result == GNUTLS_E_AGAIN ? strerror(ETIMEDOUT) : gnutls_strerror((int)result);
}

static const char *fetch(const char *host, const char *port, bool has_tls, uint64_t timeout_ms,
                         char ret[ANSWER_BYTES])
{
    struct addrinfo *found = NULL;
    const int result =
        getaddrinfo(host, port, &(struct addrinfo){.ai_socktype = SOCK_STREAM}, &found);
    if (result != 0) {
        return gai_strerror(result);
    }
    int handle = -1;
    for (const struct addrinfo *at = found; at != NULL && handle < 0; at = at->ai_next) {
        handle = connect_to(at, timeout_ms);
    }
    const char *why = handle < 0 ? socket_error()
                      : has_tls  ? exchange_with_tls(handle, ret)
                                 : exchange(handle, ret);
    file_close(NULL, &handle);
    freeaddrinfo(found);
    return why;
}

static enum kvctl_exit print_ready(const struct kvctl_options *options)
{
    if (options->output == KVCTL_OUTPUT_JSON) {
        kvctl_print_json(stdout, json_pack("{ss ss}", "op", "ready", "status", "ok"));
    } else if (!kvctl_given(options, KVCTL_OPTION_QUIET)) {
        puts("OK");
    }
    return KVCTL_EXIT_OK;
}

static enum kvctl_exit ask(const struct kvctl_options *options, const char *address)
{
    static const char https[] = "https://", head_end[] = "\r\n\r\n";
    char host[ADDRESS_BYTES], answer[ANSWER_BYTES] = "";
    const bool has_tls = strncmp(address, https, strlen(https)) == 0;
    const char *scheme = has_tls ? https : "http://";
    const bool has_scheme = strncmp(address, scheme, strlen(scheme)) == 0;
    (void)snprintf(host, sizeof host, "%s", address + (has_scheme ? strlen(scheme) : 0));
    char *port = strrchr(host, ':');
    if (port == NULL || port == host || strchr(host, '/') != NULL) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "ready: '%s' is not the HOST:PORT of a monitor or of a gateway's HTTP",
                          address);
    }
    const bool has_brackets = host[0] == '[' && port[-1] == ']';
    port[has_brackets ? -1 : 0] = '\0';
    const char *why = fetch(host + has_brackets, port + 1, has_tls,
                            kvctl_timeout_ms(options, KVCTL_TIMEOUT_MS_DEFAULT), answer);
    if (why != NULL) {
        return kvctl_fail(options, KVCTL_EXIT_UNAVAILABLE, "ready: %s: %s; check that it runs",
                          address, why);
    }
    char *body = strstr(answer, head_end);
    if (body == NULL || strncmp(answer, "HTTP/1.", strlen("HTTP/1.")) != 0) {
        return kvctl_fail(options, KVCTL_EXIT_UNAVAILABLE,
                          "ready: %s does not answer in HTTP; for TLS, give https://HOST:PORT",
                          address);
    }
    body += strlen(head_end);
    body[strcspn(body, "\r\n")] = '\0';
    if (strncmp(answer + strlen("HTTP/1.x"), " 200 ", strlen(" 200 ")) != 0) {
        return kvctl_fail(options, KVCTL_EXIT_UNHEALTHY, "ready: %s: %s", address, body);
    }
    return print_ready(options);
}

/* Without a gateway, a cluster is ready when 'cluster start' would say so. */
static enum kvctl_exit ask_nodes(struct kvctl_cluster *cluster)
{
    const struct kvctl_options *options = cluster->options;
    const enum kvctl_wait wait = kvctl_cluster_wait(
        cluster, /* node */ 0, kvctl_timeout_ms(options, KVCTL_TIMEOUT_MS_DEFAULT), &(uint32_t){0});
    if (wait == KVCTL_WAIT_INTERRUPTED) {
        return kvctl_fail(options, KVCTL_EXIT_INTERRUPTED, "ready: interrupted");
    }
    if (wait == KVCTL_WAIT_REFUSED) {
        return kvctl_cluster_fail_wait(cluster, wait, /* place */ 0);
    }
    return wait == KVCTL_WAIT_READY
               ? print_ready(options)
               : kvctl_fail(options, KVCTL_EXIT_UNAVAILABLE,
                            "ready: not all groups answer; see 'kvctl cluster status%s'",
                            kvctl_advise_dir(cluster->local.directory).text);
}

enum kvctl_exit kvctl_run_ready(const struct kvctl_command *command,
                                const struct kvctl_options *options)
{
    const struct kvctl_arguments arguments = kvctl_arguments_of(command, options);
    if (arguments.count > 0) {
        return kvctl_flush(options, ask(options, arguments.words[0]));
    }
    struct kvctl_cluster *cluster = kvctl_cluster_new(command, options);
    enum kvctl_exit code = kvctl_cluster_open(cluster, /* required */ true);
    json_t *gate = code == KVCTL_EXIT_OK ? kvctl_gate_json(&cluster->local) : NULL;
    const char *address = json_string_value(json_object_get(gate, "http"));
    struct kv_endpoints_error other;
    if (code == KVCTL_EXIT_OK &&
        kv_endpoints_are_taken(cluster->local.directory, &cluster->file, &other)) {
        code = kvctl_fail(options, KVCTL_EXIT_UNAVAILABLE, "ready: %s", other.text);
    }
    if (code == KVCTL_EXIT_OK && kvctl_process_of(&cluster->local, KVCTL_GATE) == 0 &&
        !kvctl_gate_find(&(struct file_path){""})) {
        code = ask_nodes(cluster);
    } else if (code == KVCTL_EXIT_OK) {
        code = address != NULL
                   ? ask(options, address)
                   : kvctl_fail(options, KVCTL_EXIT_UNAVAILABLE,
                                "ready: the gateway of %s has not started yet; see its messages",
                                cluster->local.directory);
    }
    json_decref(gate);
    kvctl_cluster_close(cluster);
    return kvctl_flush(options, code);
}
