/* SPDX-License-Identifier: Apache-2.0 */
/* kvd: the daemon. All of it is in a library, so that the simulator runs it too. */
#include "oracle/kvd/kvd.h"
#include "partition/calls/lua/lua_process.h"

int main(int argc, char **argv)
{
    lua_process_maybe_run(argc, argv);
    return kvd_main(argc, argv);
}
