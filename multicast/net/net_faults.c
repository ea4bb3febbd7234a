/* SPDX-License-Identifier: Apache-2.0 */
/* net_faults: a queue of held frames, and faults as text. */
#include "multicast/net/net_faults.h"

#include <stdlib.h>
#include <string.h>

#include "multicast/base/decimal.h"
#include "multicast/net/net_internal.h"

#define PERMILLE 1000

bool net_faults_hold(struct net_faults *faults, uint64_t now_us, enum net_priority priority,
                     kv_slice frame)
{
    const struct net_fault *fault = &faults->fault;
    if (fault->cut_out || faults->bytes + frame.size > NET_PEER_BYTES_MAX) {
        return false;
    }
    if (kv_prng_chance(&faults->prng, fault->drop_permille, PERMILLE)) {
        faults->dropped++;
        return false;
    }
    faults->busy_until_us = faults->busy_until_us > now_us ? faults->busy_until_us : now_us;
    if (fault->bytes_per_second > 0) {
        faults->busy_until_us += frame.size * KV_US_PER_S / fault->bytes_per_second;
    }
    struct net_held *held = kv_alloc(sizeof *held + frame.size);
    *held = (struct net_held){.sent_us = now_us,
                              .due_us = faults->busy_until_us + fault->delay_us,
                              .priority = priority,
                              .size = frame.size};
    if (frame.size > 0) {
        memcpy(held->bytes, frame.data, frame.size);
    }
    *(faults->first == NULL ? &faults->first : &faults->last->next) = held;
    faults->last = held;
    faults->bytes += frame.size;
    return true;
}

struct net_held *net_faults_take(struct net_faults *faults, uint64_t now_us)
{
    struct net_held *held = faults->first;
    if (held == NULL || held->due_us > now_us) {
        return NULL;
    }
    faults->first = held->next;
    faults->bytes -= held->size;
    return held;
}

/* Parse a word that consists of this name and a number up to `max`. */
static bool read_number(kv_slice word, const char *name, uint32_t max, uint32_t *ret)
{
    const char *text = (const char *)word.data;
    const size_t size = strlen(name);
    if (word.size <= size || strncmp(text, name, size) != 0) {
        return false;
    }
    uint64_t number = 0;
    const bool good = kv_decimal_parse(kv_slice_of(text + size, word.size - size), max, &number);
    *ret = (uint32_t)number;
    return good;
}

static bool read_flag(kv_slice word, const char *name, bool *flag)
{
    const bool found = kv_slice_equal(word, kv_slice_of_text(name));
    *flag = *flag || found;
    return found;
}

static bool read_word(kv_slice word, struct net_fault *fault)
{
    return read_flag(word, "cut_in", &fault->cut_in) ||
           read_flag(word, "cut_out", &fault->cut_out) ||
           read_number(word, "delay_us=", UINT32_MAX, &fault->delay_us) ||
           read_number(word, "drop_permille=", PERMILLE, &fault->drop_permille) ||
           read_number(word, "bytes_per_second=", UINT32_MAX, &fault->bytes_per_second);
}

bool net_faults_parse(const char *text, struct net_fault ret[KV_NODES_MAX + 1])
{
    static const char blanks[] = " \t\r\n";
    memset(ret, 0, (KV_NODES_MAX + 1) * sizeof *ret);
    struct net_fault *fault = NULL;
    for (text += strspn(text, blanks); *text != '\0'; text += strspn(text, blanks)) {
        const kv_slice word = kv_slice_of(text, strcspn(text, blanks));
        uint32_t peer = 0;
        if (*text >= '0' && *text <= '9') {
            if (!read_number(word, "", KV_NODES_MAX, &peer) || peer == 0) {
                return false;
            }
            fault = &ret[peer];
        } else if (kv_slice_equal(word, kv_slice_of_text("clients"))) {
            fault = &ret[KV_NODE_NONE.value];
        } else if (fault == NULL || !read_word(word, fault)) {
            return false;
        }
        text += word.size;
    }
    return true;
}
