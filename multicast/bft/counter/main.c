/* SPDX-License-Identifier: Apache-2.0 */
/* kvcounter: see counter_program.c. */
#include "multicast/bft/counter/counter_program.h"

int main(int argc, char **argv)
{
    return counter_program_main(argc, argv);
}
