/* SPDX-License-Identifier: Apache-2.0 */
/* redis_link: see the header. */
#include "client/kvctl/transfer/redis_link.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/format/input.h"
#include "client/kvctl/cli/lines.h"
#include "client/kvctl/cli/target.h"
#include "client/kvctl/transfer/import_redis.h"
#include "multicast/file/file.h"

#define SCHEME       "redis://"
#define TLS_SCHEME   "rediss://"
#define DEFAULT_PORT 6379

bool redis_link_has_tls(const char *url)
{
    return url != NULL && strncmp(url, TLS_SCHEME, strlen(TLS_SCHEME)) == 0;
}

bool kvctl_is_redis_url(const char *source)
{
    return strncmp(source, SCHEME, strlen(SCHEME)) == 0 || redis_link_has_tls(source);
}

static char *percent_decode(char *text)
{
    char *to = text;
    for (const char *from = text; *from != '\0'; from++) {
        if (from[0] == '%' && isxdigit((unsigned char)from[1]) &&
            isxdigit((unsigned char)from[2])) {
            *to++ = (char)strtol((char[]){from[1], from[2], '\0'}, NULL, 16);
            from += 2;
        } else {
            *to++ = *from;
        }
    }
    *to = '\0';
    return text;
}

/* Cut a text at a separator, and read the number after it, if there is one. */
static bool take_number(char *separator, long most, long *ret)
{
    char *end = NULL;
    if (separator == NULL) {
        return true;
    }
    *separator++ = '\0';
    if (*separator != '\0') {
        *ret = strtol(separator, &end, 10);
    }
    return end == NULL || (*end == '\0' && *ret >= 0 && *ret <= most);
}

/* redis[s]://[[USER]:PASSWORD@]HOST[:PORT][/DATABASE] */
static bool parse_url(const char *url, struct redis_end *ret)
{
    if (!kvctl_is_redis_url(url) || strlen(url) >= sizeof ret->url) {
        return false;
    }
    ret->has_tls = redis_link_has_tls(url);
    snprintf(ret->url, sizeof ret->url, "%s", url + strlen(ret->has_tls ? TLS_SCHEME : SCHEME));
    char *at = strrchr(ret->url, '@'), *host = at == NULL ? ret->url : at + 1;
    if (at != NULL) {
        *at = '\0';
        char *colon = strchr(ret->url, ':');
        ret->password = percent_decode(colon == NULL ? ret->url : colon + 1);
        if (colon != NULL && colon != ret->url) {
            *colon = '\0';
            ret->user = percent_decode(ret->url);
        }
    }
    char *bracket = host[0] == '[' ? strchr(host, ']') : NULL;
    ret->host = host + (bracket != NULL);
    ret->port = DEFAULT_PORT;
    ret->database = -1;
    if (bracket != NULL) {
        *bracket = '\0';
        host = bracket + 1;
    }
    return take_number(strchr(host, '/'), REDIS_SOURCE_DATABASES_MAX, &ret->database) &&
           take_number(strchr(host, ':'), UINT16_MAX, &ret->port) && ret->host[0] != '\0';
}

/* The arguments of a process are writable, and strchr gives a pointer that may write. */
static void hide_login(const char *url)
{
    char *slash = strchr(url, '/');
    const char *at = strrchr(url, '@');
    if (slash != NULL && at != NULL && at > slash + 2) {
        memset(slash + 2, '*', (size_t)(at - slash - 2));
    }
}

/* The password is the file's first line. The file may be a pipe. */
static enum kvctl_exit read_password(const struct kvctl_options *options, const char *path,
                                     struct redis_end *end)
{
    end->password = end->secret;
    return kvctl_line_read_password(options, "import", path, /* is_new */ false, end->secret,
                                    sizeof end->secret);
}

/* In redis://WORD@HOST the word is the password, unless that comes from somewhere else. */
static enum kvctl_exit choose_password(const struct kvctl_options *options, const char *path,
                                       const char *variable, struct redis_end *end)
{
    const char *inherited = getenv(variable);
    const bool has_one_word = end->password == end->url;
    const bool has_password = end->password != NULL && end->password[0] != '\0' && !has_one_word;
    if (path == NULL && (has_password || inherited == NULL || inherited[0] == '\0')) {
        return KVCTL_EXIT_OK;
    }
    if (has_one_word && end->url[0] != '\0') {
        end->user = end->url;
    }
    end->password = inherited;
    return path == NULL ? KVCTL_EXIT_OK : read_password(options, path, end);
}

enum kvctl_exit redis_link_find_source(const struct kvctl_options *options, const char *url,
                                       struct redis_end *ret)
{
    const bool valid = parse_url(url, ret);
    hide_login(url);
    if (!valid) {
        return kvctl_fail(
            options, KVCTL_EXIT_USAGE,
            "import: the source must be redis://[USER:PASSWORD@]HOST[:PORT][/DATABASE]; "
            "for TLS, write rediss://");
    }
    return choose_password(options, options->source_password_file, "KV_SOURCE_PASSWORD", ret);
}

/* Read the rest of the line after `front` from a file of the local cluster's gateway. The result is
 * empty if there is no such line. */
static void read_gate_file(const struct kvctl_options *options, const char *name, const char *front,
                           char ret[REDIS_URL_BYTES_MAX / 4])
{
    const char *cluster = options->cluster != NULL ? options->cluster : getenv("KV_CLUSTER");
    struct file_path path;
    struct kv_buffer text = {0};
    cluster = cluster == NULL || cluster[0] == '\0' ? "kv-cluster" : cluster;
    const char *file = strstr(cluster, KVCTL_FILE_NAME);
    const int size = (int)(file == NULL ? strlen(cluster) : (size_t)(file - cluster));
    snprintf(path.text, sizeof path.text, "%.*s%sgate/%s", size, cluster, size == 0 ? "" : "/",
             name);
    (void)file_load(NULL, path.text, REDIS_URL_BYTES_MAX / 4, &text, NULL);
    kv_buffer_append(&text, "", 1);
    const char *line = (const char *)text.data;
    line = strncmp(line, front, strlen(front)) == 0 ? line + strlen(front) : "";
    snprintf(ret, REDIS_URL_BYTES_MAX / 4, "%.*s", (int)strcspn(line, "\n"), line);
    kv_buffer_close(&text);
}

enum kvctl_exit redis_link_find_gateway(const struct kvctl_options *options, struct redis_end *ret)
{
    char address[REDIS_URL_BYTES_MAX / 4], password[REDIS_URL_BYTES_MAX / 4],
        url[REDIS_URL_BYTES_MAX];
    if (options->gateway == NULL) {
        read_gate_file(options, "addresses", "redis ", address);
        read_gate_file(options, "password", "", password);
        if (address[0] == '\0' || options->endpoints != NULL) {
            return kvctl_fail(options, KVCTL_EXIT_USAGE,
                              "import: there is no local cluster with a gateway; give --gateway "
                              "redis://HOST:PORT");
        }
        snprintf(url, sizeof url, SCHEME "%s%s%s%s", password[0] == '\0' ? "" : "gate:", password,
                 password[0] == '\0' ? "" : "@", address);
    }
    const bool valid = parse_url(options->gateway == NULL ? url : options->gateway, ret);
    hide_login(options->gateway == NULL ? url : options->gateway);
    if (!valid) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "import: --gateway must be redis://[USER:PASSWORD@]HOST[:PORT]; "
                          "for TLS, write rediss://");
    }
    return choose_password(options, options->gateway_password_file, "KV_GATEWAY_PASSWORD", ret);
}
