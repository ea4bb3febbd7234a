/* SPDX-License-Identifier: Apache-2.0 */
/* counter_program: kvcounter as a function, so that the simulator can run it. */
#ifndef KV_COUNTER_COUNTER_PROGRAM_H
#define KV_COUNTER_COUNTER_PROGRAM_H

/* Returns the exit status. */
int counter_program_main(int argc, char **argv);

#endif
