/* SPDX-License-Identifier: Apache-2.0 */
/* story_bucket_names COUNT PREFIX SUFFIX: prints so many ascending names that fall into bucket 0.
 * Each has eight letters between the prefix and the suffix. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "partition/command/footprint.h"

#define LETTERS "aaaaaaaa"

int main(int argc, char **argv)
{
    char name[KV_KEY_BYTES_MAX + 1];
    if (argc != 4 || strlen(argv[2]) + strlen(LETTERS) + strlen(argv[3]) >= sizeof name) {
        return 2;
    }
    const int size = snprintf(name, sizeof name, "%s" LETTERS "%s", argv[2], argv[3]);
    char *last = name + strlen(argv[2]) + strlen(LETTERS) - 1;
    for (long left = strtol(argv[1], NULL, 10); left > 0;) {
        for (char *letter = last; ++*letter > 'z'; letter--) {
            *letter = 'a';
        }
        if (wire_bucket_of(kv_slice_of(name, (size_t)size)) == 0) {
            puts(name);
            left--;
        }
    }
    return 0;
}
