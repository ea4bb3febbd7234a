/* SPDX-License-Identifier: Apache-2.0 */
/* directory_file: the cluster map as a node stores it in its data directory. The file is msgpack:
 * form, hosted groups, the cluster map as bytes, XXH3-64 of all before. Any thread. */
#ifndef KV_WIRE_DIRECTORY_FILE_H
#define KV_WIRE_DIRECTORY_FILE_H

#include <xxhash.h>

#include "multicast/wire/directory.h"
#include "multicast/wire/fields.h"

#define WIRE_DIRECTORY_FILE_NAME "DIRECTORY"
#define WIRE_DIRECTORY_FILE_FORM 1

/* Return false if the file is damaged. */
static inline bool wire_directory_file_decode(kv_slice file, struct wire_directory *ret,
                                              kv_group_set *ret_hosted)
{
    struct wire_reader reader = wire_reader_of(file);
    wire_reader_require(&reader, wire_read_u64(&reader) == WIRE_DIRECTORY_FILE_FORM);
    ret_hosted->bits = wire_read_u64(&reader);
    const kv_slice directory = wire_read_bytes(&reader, WIRE_DIRECTORY_BYTES_MAX);
    const uint64_t checksum = XXH3_64bits(file.data, file.size - wire_reader_rest(&reader));
    return wire_read_u64(&reader) == checksum && wire_directory_decode(directory, ret) == STATUS_OK;
}

#endif
