/* SPDX-License-Identifier: Apache-2.0 */
/* service_client_file: NAME.kvs, all that a client knows of a service
 * (docs/operations/services.md): lines of "word: value".
 *
 * Values; for any thread. It allocates nothing, since it runs in other people's programs. */
#ifndef KV_LIB_SERVICE_CLIENT_FILE_H
#define KV_LIB_SERVICE_CLIENT_FILE_H

#include <limits.h>

#include "multicast/bft/core/bft_list.h"

/* Two for each place. */
#define SERVICE_ADDRESSES_MAX   32

#define SERVICE_CLIENT_KEY_FILE "client.key"

struct service_client_file {
    char name[BFT_NAME_BYTES];
    bool sealed; /* the service is BFT and has a key; otherwise it is an ordinary cluster */
    bft_public_key key;
    char identity
        [PATH_MAX]; /* with `security: keys`, the key file to take unless one is named; else "" */
    char secret[PATH_MAX]; /* the path of the signing key that the first deployment makes */
    char endpoints[SERVICE_ADDRESSES_MAX * BFT_ADDRESS_BYTES]; /* HOST:PORT,... */
};

/* Return true if a text given as endpoints names a .kvs file. */
static inline bool service_is_client_file(const char *text)
{
    const char *ending = strrchr(text, '.');
    return ending != NULL && strcmp(ending, ".kvs") == 0;
}

/* Read one, or a file with a secret key. NULL, or a fixed text that says what is wrong with it. */
const char *service_client_file_read(const char *path, struct service_client_file *ret);
const char *service_secret_read(const char *path, bft_secret *ret);

/* The key with which this program signs: that in the file $KV_CLIENT_KEY, else the client file's
 * `secret` if that can be read, else a new one. As above. */
const char *service_client_secret(const struct service_client_file *client_file, bft_secret *ret);

/* The key file for links: `named`, $KV_IDENTITY, or the client file's. NULL: links are plain. */
const char *service_client_file_identity(const struct service_client_file *client_file,
                                         const char *named);

#endif
