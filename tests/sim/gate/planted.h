/* SPDX-License-Identifier: Apache-2.0 */
/* planted: the bugs of planted.cmake are listed with the others of kvsim-node-planted. */
#include "tests/sim/node/planted.h"
