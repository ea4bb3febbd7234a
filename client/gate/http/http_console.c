/* SPDX-License-Identifier: Apache-2.0 */
/* http_console: the files of the console, which are part of the program. They hold no data, so they
 * need no login. The page then uses the public routes, with its user's rights. */
#include <string.h>

#include "client/gate/http/http_internal.h"

#define FOLDER "/console"

/* Only the console's own files can run, and no string can become markup. */
#define POLICY                                                                                     \
    "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; " \
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "                                \
    "require-trusted-types-for 'script'"

static const struct file {
    const char *path, *type;
    const uint8_t *text; /* A zero ends the text. */
} files[] = {
#include "console.inc"
};

static const struct file *find_file(const char *path)
{
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++) {
        if (strcmp(path, files[i].path) == 0) {
            return &files[i];
        }
    }
    return NULL;
}

bool http_console_answers(struct http_request *request, const char *method, const char *path)
{
    if (!request->gate->has_console || (!request->head && strcmp(method, "GET") != 0)) {
        return false;
    }
    const struct file *file = find_file(path);
    if (strcmp(path, FOLDER) == 0) {
        /* The address is relative, because a proxy may have put a path in front. */
        http_send(
            request, MHD_HTTP_FOUND,
            http_with(http_response("text/plain", (kv_slice){0}), "Location", "." FOLDER "/"));
    } else if (file != NULL) {
        request->policy = POLICY;
        http_send(
            request, MHD_HTTP_OK,
            http_response(file->type, kv_slice_of(file->text, strlen((const char *)file->text))));
    }
    return request->answered;
}

/* Browsers omit Sec-Fetch-Site without TLS beyond loopback. A proxy may change the Host. */
bool http_is_from_console(const struct http_request *request, const char *origin)
{
    const char *site = http_header(request, "Sec-Fetch-Site");
    const char *host = http_header(request, "Host");
    const char *scheme = request->gate->tls != NULL ? "https://" : "http://";
    if (!request->gate->has_console) {
        return false;
    }
    if (site != NULL) {
        return strcmp(site, "same-origin") == 0;
    }
    return host != NULL && strncmp(origin, scheme, strlen(scheme)) == 0 &&
           strcasecmp(origin + strlen(scheme), host) == 0;
}
