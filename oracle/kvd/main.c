/* SPDX-License-Identifier: Apache-2.0 */
/* kvd: the daemon. All of it is in a library, so that the simulator runs it too. */
#include "oracle/kvd/kvd.h"

int main(int argc, char **argv)
{
    return kvd_main(argc, argv);
}
