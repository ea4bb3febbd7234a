/* SPDX-License-Identifier: Apache-2.0 */
/* The order of the sources, and endpoints given as a list. Files are read in endpoints_file.c. */
#include "client/endpoints/endpoints.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/endpoints/endpoints_internal.h"
#include "client/lib/service_client_file.h"
#include "multicast/base/address.h"
#include "multicast/wire/message.h"

/* Bytes of "host:port": kv_client_open takes no more. */
#define ENDPOINT_BYTES_MAX (WIRE_ENDPOINT_BYTES_MAX - sizeof KV_ADDRESS_SCHEME)
#define PORT_DIGITS_MAX    5

/* Letters, digits and what stands in host names and addresses; colons only inside of brackets. */
static bool is_host(kv_slice host)
{
    const kv_slice name = kv_address_unbracket(host);
    const bool bracketed = name.size < host.size;

    for (size_t i = 0; i < name.size; i++) {
        uint8_t c = name.data[i];
        bool plain = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
                     c == '.' || c == '-' || c == '_';

        if (!plain && !(bracketed && (c == ':' || c == '%'))) {
            return false;
        }
    }
    return name.size > 0;
}

static const char *why_no_host(kv_slice host)
{
    if (memchr(host.data, ':', host.size) == NULL) {
        return "has no valid host";
    }
    for (const char *separator = " \t\n;"; *separator != '\0'; separator++) {
        if (memchr(host.data, *separator, host.size) != NULL) {
            return "has several addresses; separate them with commas";
        }
    }
    return memmem(host.data, host.size, "://", strlen("://")) != NULL
               ? "is a URL; give the host:port of a node"
               : "has no valid host (put an IPv6 address in brackets)";
}

/* Whether the list holds exactly these bytes between its commas. */
static bool has_endpoint(const struct kv_buffer *list, const char *text, size_t size)
{
    size_t at = 0;

    while (at < list->size) {
        const uint8_t *comma = memchr(list->data + at, ',', list->size - at);
        size_t end = comma == NULL ? list->size : (size_t)(comma - list->data);

        if (end - at == size && memcmp(list->data + at, text, size) == 0) {
            return true;
        }
        at = end + 1;
    }
    return false;
}

enum status endpoints_add(struct endpoints_builder *builder, const char *text, size_t size,
                          const char **ret_why)
{
    const struct kv_address address = kv_address_parse(kv_address_trim(kv_slice_of(text, size)));

    *ret_why = NULL;
    text = (const char *)address.text.data;
    size = address.text.size;
    if (size == 0) {
        *ret_why = "is empty";
    } else if (size > ENDPOINT_BYTES_MAX) {
        *ret_why = "is too long: host:port has at most 121 bytes; use a shorter host name";
    } else if (address.form == KV_PORT_MISSING) {
        *ret_why = "has no port: write host:port";
    } else if (address.form != KV_PORT_DIGITS || address.port == 0 ||
               address.port_text.size > PORT_DIGITS_MAX) {
        *ret_why = "has no port between 1 and 65535";
    } else if (!is_host(address.host)) {
        *ret_why = why_no_host(address.host);
    } else if (has_endpoint(&builder->text, text, size)) {
        *ret_why = "is listed twice";
    } else if (builder->count == KV_ENDPOINTS_MAX) {
        *ret_why = "exceeds the limit of 16; the client discovers the other nodes itself";
    }
    if (*ret_why != NULL) {
        return STATUS_INVALID;
    }
    if (builder->count > 0) {
        kv_buffer_append(&builder->text, ",", 1);
    }
    kv_buffer_append(&builder->text, text, size);
    builder->count++;
    return STATUS_OK;
}

_Static_assert(KV_ENDPOINTS_MAX == 16, "a text above names the number");

void endpoints_finish(struct endpoints_builder *builder, struct kv_endpoints *ret)
{
    kv_buffer_append(&builder->text, "", 1);
    ret->list = (char *)builder->text.data;
    ret->count = builder->count;
    *builder = (struct endpoints_builder){0};
}

/* The library reads it again, but could not say what is wrong with it. */
static enum status endpoints_from_card(const char *path, struct kv_endpoints *ret,
                                       struct kv_endpoints_error *error)
{
    struct service_client_file card;
    const char *why = service_client_file_read(path, &card);
    if (why != NULL) {
        snprintf(error->text, sizeof error->text, "%.300s: %s", path, why);
        return STATUS_INVALID;
    }
    *ret = (struct kv_endpoints){.list = strcpy(kv_alloc(strlen(path) + 1), path), .count = 1};
    return STATUS_OK;
}

enum status kv_endpoints_from_list(const char *list, const char *origin, struct kv_endpoints *ret,
                                   struct kv_endpoints_error *error)
{
    struct endpoints_builder builder = {0};
    const char *at = list;

    if (service_is_client_file(list)) {
        return endpoints_from_card(list, ret, error);
    }

    for (;;) {
        size_t size = strcspn(at, ",");
        const char *why;

        if (endpoints_add(&builder, at, size, &why) != STATUS_OK) {
            snprintf(error->text, sizeof error->text, "%s: endpoint %u \"%.*s\" %s", origin,
                     builder.count + 1, (int)(size > 100 ? 100 : size), at, why);
            kv_buffer_close(&builder.text);
            return STATUS_INVALID;
        }
        if (at[size] == '\0') {
            break;
        }
        at += size + 1;
    }
    *ret = (struct kv_endpoints){0};
    endpoints_finish(&builder, ret);
    return STATUS_OK;
}

enum status kv_endpoints_find(const struct kv_endpoints_options *options, struct kv_endpoints *ret,
                              struct kv_endpoints_error *error)
{
    const char *list = getenv("KV_ENDPOINTS");
    const char *path = getenv("KV_CLUSTER");

    if (options->list != NULL) {
        return kv_endpoints_from_list(options->list, "--endpoints", ret, error);
    }
    if (options->path != NULL) {
        return endpoints_from_own_file(options->path, ret, error);
    }
    /* A variable that is set to nothing counts as not set, as everywhere in a shell. */
    if (list != NULL && list[0] != '\0') {
        return kv_endpoints_from_list(list, "KV_ENDPOINTS", ret, error);
    }
    if (path != NULL && path[0] != '\0') {
        return endpoints_from_own_file(path, ret, error);
    }
    if (access(KV_ENDPOINTS_DEFAULT_PATH "/cluster.yaml", F_OK) == 0) {
        return endpoints_from_own_file(KV_ENDPOINTS_DEFAULT_PATH, ret, error);
    }
    snprintf(error->text, sizeof error->text,
             "no cluster is given: use --endpoints HOST:PORT,... or --cluster PATH, set "
             "KV_ENDPOINTS or KV_CLUSTER, or start one here with: kvctl cluster start");
    return STATUS_NOT_FOUND;
}

void kv_endpoints_close(struct kv_endpoints *endpoints)
{
    kv_free(endpoints->list);
    kv_free(endpoints->cluster);
    kv_free(endpoints->file);
    *endpoints = (struct kv_endpoints){0};
}
