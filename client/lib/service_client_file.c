/* SPDX-License-Identifier: Apache-2.0 */
/* service_client_file: see the header. */
#include "client/lib/service_client_file.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "multicast/bft/counter/counter_sodium.h"
#include "multicast/net/keys.h"

/* Twice the longest client file. */
#define TEXT_BYTES_MAX 8192

/* All that counts is ASCII without spaces. Leaving out the rest also reads UTF-16, byte order marks
 * and any line end. */
static const char *read_text(const char *path, char ret[TEXT_BYTES_MAX])
{
    FILE *file = fopen(path, "re");
    size_t size = 0, seen = 0;
    ret[0] = '\0';
    if (file == NULL) {
        return strerror(errno);
    }
    for (int byte;
         seen < 2 * TEXT_BYTES_MAX && size + 1 < TEXT_BYTES_MAX && (byte = getc(file)) != EOF;
         seen++) {
        if (byte == '\n' || byte == '\r' || (byte > ' ' && byte <= '~')) {
            ret[size++] = (char)byte;
        }
    }
    const char *why = ferror(file) ? strerror(errno) : feof(file) ? NULL : "it is too long";
    ret[size] = '\0';
    fclose(file);
    return why;
}

/* "" if there is no such line. */
static kv_slice value_of(const char *text, const char *word)
{
    while (*text != '\0' && strncmp(text, word, strlen(word)) != 0) {
        text += strcspn(text, "\r\n");
        text += strspn(text, "\r\n");
    }
    text += *text != '\0' ? strlen(word) : 0;
    return kv_slice_of(text, strcspn(text, "#\r\n"));
}

static bool says(const char *text, const char *word, const char *value)
{
    return kv_slice_equal(value_of(text, word), kv_slice_of_text(value));
}

static bool copy(kv_slice value, char *ret, size_t size)
{
    return value.size > 0 &&
           (size_t)snprintf(ret, size, "%.*s", (int)value.size, (const char *)value.data) < size;
}

const char *service_client_file_read(const char *path, struct service_client_file *ret)
{
    char text[TEXT_BYTES_MAX];
    const char *why = read_text(path, text);
    /* A line that is lost must never make a client believe more. */
    *ret = (struct service_client_file){.sealed = !says(text, "kind:", "crash")};
    if (why != NULL) {
        return why;
    }
    if (!copy(value_of(text, "service:"), ret->name, sizeof ret->name) ||
        !copy(value_of(text, "endpoints:"), ret->endpoints, sizeof ret->endpoints)) {
        return "it lacks 'service:' or 'endpoints:'; use the file that 'kvctl service deploy' "
               "wrote";
    }
    snprintf(ret->secret, sizeof ret->secret, "%.*s%s.service/" SERVICE_CLIENT_KEY_FILE,
             (int)(basename(path) - path), path, ret->name);
    if (!says(text, "security:", "none")) {
        snprintf(ret->identity, sizeof ret->identity, "%.*s%s.service/" KEYS_ADMIN_FILE,
                 (int)(basename(path) - path), path, ret->name);
    }
    return !ret->sealed || bft_public_key_parse(value_of(text, "key:"), &ret->key)
               ? NULL
               : "its 'key:' is not 64 hex digits";
}

const char *service_secret_read(const char *path, bft_secret *ret)
{
    char text[TEXT_BYTES_MAX];
    struct stat about;
    const char *why = read_text(path, text);
    if (why == NULL && stat(path, &about) == 0 && (about.st_mode & S_IRWXO) != 0) {
        why = "other users can read it; run chmod 600 on it" KEYS_SECRET_MODE_ADVICE;
    }
    if (why == NULL && !bft_secret_parse(value_of(text, "secret:"), ret)) {
        why = "it has no 'secret:' of 64 hex digits";
    }
    explicit_bzero(text, sizeof text);
    return why;
}

const char *service_client_secret(const struct service_client_file *client_file, bft_secret *ret)
{
    const char *path = secure_getenv("KV_CLIENT_KEY");
    *ret = bft_secret_new();
    if (path != NULL) { /* The key beside the client file may have more rights. */
        return path[0] != '\0' ? service_secret_read(path, ret)
                               : "the variable is set but empty; name a file there, or unset it";
    }
    return access(client_file->secret, R_OK) == 0 ? service_secret_read(client_file->secret, ret)
                                                  : NULL;
}

const char *service_client_file_identity(const struct service_client_file *client_file,
                                         const char *named)
{
    named = named != NULL ? named : secure_getenv("KV_IDENTITY");
    return client_file->identity[0] == '\0' ? NULL : named != NULL ? named : client_file->identity;
}
