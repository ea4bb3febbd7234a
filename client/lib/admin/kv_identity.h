/* SPDX-License-Identifier: Apache-2.0 */
/* kv_identity: the check of an identity file's name, for libkv and for the programs that must
 * refuse it before they start anything. Threads: any. */
#ifndef CLIENT_LIB_ADMIN_KV_IDENTITY_H
#define CLIENT_LIB_ADMIN_KV_IDENTITY_H

#include <stdlib.h>

/* Return why a client must not run with this `identity`, which may be NULL, or else NULL. An empty
 * name is what a failed command leaves, and a client without a name may find the admin's file. */
static inline const char *kv_identity_fault(const char *identity)
{
    const char *name = identity != NULL ? identity : secure_getenv("KV_IDENTITY");
    if (name == NULL || name[0] != '\0') {
        return NULL;
    }
    return identity != NULL
               ? "the name of the identity file is empty, so the client could act as another user; "
                 "name the file, or omit the option to have one found"
               : "KV_IDENTITY is set but empty, so the client could act as another user; name an "
                 "identity file there, or unset it to have one found";
}

#endif
