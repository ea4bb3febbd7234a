/* SPDX-License-Identifier: Apache-2.0 */
/* grow: arrays on the heap that double when they are full. */
#ifndef KV_BASE_GROW_H
#define KV_BASE_GROW_H

#include "multicast/base/bytes.h"

/* Make room for array[index], which may move the array. New elements are not initialised. An empty
 * array is NULL with a capacity of 0. The arguments are evaluated more than once. */
#define KV_GROW(array, index, capacity)                                                            \
    do {                                                                                           \
        if ((index) >= (capacity)) {                                                               \
            (capacity) = (index) == 0 ? 2 : 2 * (index);                                           \
            (array) = kv_realloc((array), (capacity) * sizeof(typeof(*(array))));                  \
        }                                                                                          \
    } while (0)

#endif
