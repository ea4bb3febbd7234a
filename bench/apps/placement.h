/* SPDX-License-Identifier: Apache-2.0 */
/* placement: 'kvbench placement' measures creating, locating, reading, moving and deleting keys
 * that are away from their homes, one phase after the other. It checks every answer. */
#ifndef BENCH_APPS_PLACEMENT_H
#define BENCH_APPS_PLACEMENT_H

/* argv[0] is the name of the command. Returns the exit status; a failure has been reported. */
int placement_main(int argc, char **argv);

#endif
