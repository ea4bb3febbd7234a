/* SPDX-License-Identifier: Apache-2.0 */
/* text_number: lets the tests' procedures read a number without ever declining their call. */
#ifndef TESTS_SUPPORT_TEXT_NUMBER_H
#define TESTS_SUPPORT_TEXT_NUMBER_H

#include "partition/calls/kv_procedure.h"

/* Return the number that a text begins with, or 0. */
static inline int64_t text_number(kv_text text)
{
    return text.data == NULL ? 0 : strtoll(text.data, NULL, 10);
}

#endif
