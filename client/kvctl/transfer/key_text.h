/* SPDX-License-Identifier: Apache-2.0 */
/* key_text: how export and import name a key of the gateway. Any thread. */
#ifndef CLIENT_KVCTL_TRANSFER_KEY_TEXT_H
#define CLIENT_KVCTL_TRANSFER_KEY_TEXT_H

#include "multicast/base/bytes.h"

/* A stored key for a message, as in "'work:queue' of database 3". A long key is cut short. */
struct kvctl_key_text {
    char text[200];
};
struct kvctl_key_text kvctl_key_text_of(kv_slice stored);

#endif
