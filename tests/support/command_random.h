/* SPDX-License-Identifier: Apache-2.0 */
/* command_random: random commands and answers that obey every limit, and their comparison field by
 * field. */
#ifndef KV_TESTS_COMMAND_RANDOM_H
#define KV_TESTS_COMMAND_RANDOM_H

#include "partition/command/command.h"
#include "tests/support/wire_random.h"

void wire_random_command(struct wire_random *random, struct wire_command *ret);
void wire_random_answer(struct wire_random *random, struct wire_answer *ret);

bool wire_command_equal(const struct wire_command *a, const struct wire_command *b);
bool wire_answer_equal(const struct wire_answer *a, const struct wire_answer *b);

#endif
