/* SPDX-License-Identifier: Apache-2.0 */
/* service_commands: the rows of `kvctl service` in the table of commands (command.h), and their function. */
#ifndef KV_SERVICE_SERVICE_COMMANDS_H
#define KV_SERVICE_SERVICE_COMMANDS_H

#include "client/kvctl/cli/command.h"

/* The `detail` of a command. */
enum kvctl_service_act {
    KVCTL_SERVICE_PLAN,
    KVCTL_SERVICE_DEPLOY,
    KVCTL_SERVICE_STATUS,
    KVCTL_SERVICE_REPLACE,
    KVCTL_SERVICE_RENEW,
    KVCTL_SERVICE_TEND,
    KVCTL_SERVICE_STOP,
    KVCTL_SERVICE_DESTROY,
    KVCTL_SERVICE_KEYGEN,
    KVCTL_SERVICE_VERIFY
};

/* Also of `get --receipt`. */
enum kvctl_exit kvctl_run_service(const struct kvctl_command *command,
                                  const struct kvctl_options *options);

#define KVCTL_SERVICE_CHANGES (KVCTL_BIT(TIMEOUT) | KVCTL_BIT(KVD) | KVCTL_BIT(ANYWAY))

/* clang-format off */
#define KVCTL_SERVICE_COMMANDS \
    {"service plan", "FILE", 1, 1, 0, KVCTL_SERVICE_PLAN, kvctl_run_service, \
     "say who would run where, and what the service survives", \
     "Changes nothing. Further keys of the file: renew, away, security, units, clients, " \
     "partitions, procedures; of a place: zone, dir (docs/services.md).\n\n" \
     "  service: vault\n" \
     "  kind: process      # crash, process or machine: what may go wrong\n" \
     "  faults: 1\n" \
     "  places:\n" \
     "    - {name: berlin, address: 10.0.0.1, run: ssh root@10.0.0.1}\n" \
     "    - {name: paris, address: 10.0.0.2, run: ssh root@10.0.0.2}\n" \
     "    - {name: rome, address: 10.0.0.3, run: ssh root@10.0.0.3}\n\n" \
     "  kvctl service plan vault.yaml\n"}, \
    {"service deploy", "FILE", 1, 1, KVCTL_SERVICE_CHANGES, KVCTL_SERVICE_DEPLOY, kvctl_run_service, \
     "make a service, or start what is missing of it", \
     "May be repeated from any point. Writes NAME.kvs for clients, and keys into NAME.service, " \
     "beside FILE. Members have --timeout (60s) to come up.\n\n" \
     "  kvctl service deploy vault.yaml\n  kvctl --cluster vault.kvs put a 1\n"}, \
    {"service status", "FILE", 1, 1, 0, KVCTL_SERVICE_STATUS, kvctl_run_service, \
     "print how the members of a service are", \
     "Exit code 9 if the promise does not hold now.\n\n  kvctl service status vault.yaml\n"}, \
    {"service replace", "FILE PLACE", 2, 2, KVCTL_SERVICE_CHANGES, KVCTL_SERVICE_REPLACE, kvctl_run_service, \
     "move the member of a place to a spare", \
     "The new member has --timeout (1h) to learn.\n\n  kvctl service replace vault.yaml rome\n"}, \
    {"service renew", "FILE [PLACE]", 1, 2, KVCTL_SERVICE_CHANGES, KVCTL_SERVICE_RENEW, kvctl_run_service, \
     "give a member fresh programs, data and keys", \
     "Without PLACE all, one after the other: that is an upgrade, too.\n\n" \
     "  kvctl service renew vault.yaml\n"}, \
    {"service tend", "FILE", 1, 1, KVCTL_SERVICE_CHANGES | KVCTL_BIT(INTERVAL) | KVCTL_BIT(UNIT), \
     KVCTL_SERVICE_TEND, kvctl_run_service, "stay, and start, replace and renew members", \
     "Looks every 5s, and may be ended at any time. Run it where no member is.\n\n" \
     "  kvctl service tend vault.yaml --unit >/etc/systemd/system/tend-vault.service\n"}, \
    {"service stop", "FILE", 1, 1, 0, KVCTL_SERVICE_STOP, kvctl_run_service, \
     "stop all members of a service", \
     "The data stay; 'deploy' starts them again.\n\n  kvctl service stop vault.yaml\n"}, \
    {"service destroy", "FILE", 1, 1, KVCTL_BIT(YES), KVCTL_SERVICE_DESTROY, kvctl_run_service, \
     "remove a service with its data and keys", \
     "Does nothing without --yes.\n\n  kvctl service destroy vault.yaml --yes\n"}, \
    {"service keygen", "FILE", 1, 1, 0, KVCTL_SERVICE_KEYGEN, kvctl_run_service, \
     "make a key for a client of a service", \
     "Prints what to write under 'clients:'. The client names FILE in $KV_CLIENT_KEY. A FILE " \
     "that exists is kept.\n\n  kvctl service keygen shop.key\n"}, \
    {"service verify", "RECEIPT", 1, 1, KVCTL_BIT(CLUSTER) | KVCTL_BIT(ENDPOINTS) | KVCTL_BIT(ENCODING), \
     KVCTL_SERVICE_VERIFY, kvctl_run_service, "check what 'get --receipt' has printed", \
     "Asks nobody. Exit code 4 if the service's key does not confirm it.\n\n" \
     "  kvctl --cluster vault.kvs service verify a.receipt\n"}
/* clang-format on */

#endif
