/* SPDX-License-Identifier: Apache-2.0 */
/* kvd: the daemon. Reads its command line and the cluster file, and runs one node. */
#ifndef ORACLE_KVD_KVD_H
#define ORACLE_KVD_KVD_H

/* Returns the exit status (kvd --help). It exits by itself after --help and after a usage error. */
int kvd_main(int argc, char **argv);

#endif
