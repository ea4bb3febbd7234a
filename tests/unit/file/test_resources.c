/* SPDX-License-Identifier: Apache-2.0 */
/* The limits of a cgroup, with plain files in its place. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "multicast/file/file.h"
#include "multicast/file/resources.h"
#include "tests/support/cases.h"

/* `files`: names and their texts, up to a NULL. "self" is the membership. */
static void assert_limits(uint64_t memory_bytes, uint64_t cores, const char *const *files)
{
    char root[] = "/tmp/kv-cgroup-XXXXXX", path[256];
    assert_non_null(mkdtemp(root));
    for (; files[0] != NULL; files += 2) {
        snprintf(path, sizeof path, "%s/%s", root, files[0]);
        for (char *slash = path + strlen(root); (slash = strchr(slash + 1, '/')) != NULL;) {
            *slash = '\0';
            (void)mkdir(path, S_IRWXU);
            *slash = '/';
        }
        assert_int_equal(file_replace(NULL, path, kv_slice_of_text(files[1]), NULL), STATUS_OK);
    }
    snprintf(path, sizeof path, "%s/self", root);
    const struct resources limits = resources_read(root, path);
    file_remove_tree(root);
    assert_int_equal(limits.memory_bytes, memory_bytes);
    assert_int_equal(limits.cores, cores);
}
#define FILES(...) ((const char *const[]){__VA_ARGS__, NULL})

CASE(test_the_lowest_limit_of_a_group_and_its_ancestors_counts)
{
    assert_limits(500, 2,
                  FILES("self", "0::/a/b:c\n", "a/b:c/memory.max", "900\n", "a/memory.max", "500\n",
                        "other/memory.max", "1\n", "a/b:c/cpu.max", "150000 100000\n", "cpu.max",
                        "max 100000\n"));
    assert_limits(400, 1,
                  FILES("self", "0::/\n", "memory.max", "500\n", "memory.high", "400\n", "cpu.max",
                        "1000 100000\n"));
}

CASE(test_version_1_is_read_even_if_the_group_is_mounted_as_the_root)
{
    assert_limits(500, 3,
                  FILES("self", "4:memory:/docker/a\n2:cpuacct,cpu:/b\n0::/\n",
                        "memory/memory.limit_in_bytes", "500\n", "cpu/b/cpu.cfs_quota_us", "300\n",
                        "cpu/b/cpu.cfs_period_us", "100\n"));
}

CASE(test_unlimited_missing_and_malformed_files_set_no_limit)
{
    assert_limits(0, 0,
                  FILES("self", "4:memory:/\n2:cpu:/\n", "memory/memory.limit_in_bytes",
                        "9223372036854771712\n", "cpu/cpu.cfs_quota_us", "-1\n",
                        "cpu/cpu.cfs_period_us", "100\n"));
    assert_limits(0, 0,
                  FILES("self", "\nx\n1:cpu\n0::", "memory.max", "5G\n", "memory.high", "",
                        "cpu.max", "100 0\n"));
    assert_limits(0, 0, FILES("memory.max", "max\n"));
}

CASES_MAIN(NULL, NULL)
