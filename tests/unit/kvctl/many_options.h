/* SPDX-License-Identifier: Apache-2.0 */
/* 64 switches, --spare00 to --spare77, which the build of test_many_options.c puts in front of the
 * real options. */
#ifndef TESTS_UNIT_KVCTL_MANY_OPTIONS_H
#define TESTS_UNIT_KVCTL_MANY_OPTIONS_H

/* clang-format off */
#define SPARE(X, n) X(SPARE##n, "spare" #n, 0, NULL, SWITCH, "")
#define SPARE_8(X, n) \
    SPARE(X, n##0) SPARE(X, n##1) SPARE(X, n##2) SPARE(X, n##3) \
    SPARE(X, n##4) SPARE(X, n##5) SPARE(X, n##6) SPARE(X, n##7)
#define KVCTL_TEST_OPTIONS(X) \
    SPARE_8(X, 0) SPARE_8(X, 1) SPARE_8(X, 2) SPARE_8(X, 3) \
    SPARE_8(X, 4) SPARE_8(X, 5) SPARE_8(X, 6) SPARE_8(X, 7)
/* clang-format on */

#endif
