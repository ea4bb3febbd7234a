/* SPDX-License-Identifier: Apache-2.0 */
/* account: who somebody is, for all doors, and the clients of the store that work in his name.
 *
 * The gate decides nothing about keys: the nodes hold each client to its user. Clients of those without a name have no key, so a cluster
 * that is closed, or is closed later, refuses them whatever the gate believes.
 *
 * A thread compares the accounts with the cluster's users five times a second, so a change reaches
 * what the gateway decides itself, and what is waiting, within a second. [gate.md, R22]
 *
 * Any thread. Accounts last until gate_accounts_close. */
#ifndef CLIENT_GATE_ACCOUNT_H
#define CLIENT_GATE_ACCOUNT_H

#include "client/gate/access/gate.h"

/* What is under way for a revoked user has this long to get the nodes' refusal, which says that it
 * was not executed. After that it is abandoned. */
#define GATE_REVOKED_GRACE_US 300000

/* Set gate->accounts and gate->own; and gate->anonymous, if `open` and the gate has no key, which is for closed clusters. */
void gate_accounts_open(struct gate *gate, bool open);

/* When gate->stopping is set and all clients are back. */
void gate_accounts_close(struct gate *gate);

/* Blocks, unless name and password (NULL: it is not checked) have been good before and their account is valid still.
 * KV_REFUSED: they are wrong. KV_BUSY: others' passwords were checked for the whole timeout, or there is no memory for the check. Failures of the store. */
kv_status gate_login(const struct gate *gate, const char *name, const char *password,
                     struct gate_account **ret);

/* False for NULL, and once the cluster has turned one of its clients away: the user was removed, or has another password. */
bool gate_account_is_valid(const struct gate_account *account);

/* The same, by what this client of it has heard. */
bool gate_account_check(struct gate_account *account, const kv_client *client);

/* Grows whenever an account ends or its rights change. */
uint64_t gate_accounts_changes(const struct gate *gate);

/* On an open cluster everybody is one. */
bool gate_account_is_admin(const struct gate_account *account);

/* Whether its role allows no writes. */
bool gate_account_is_reader(const struct gate_account *account);

/* Whether it may write every key, and so change what all users share. */
bool gate_account_writes_all(const struct gate_account *account);

/* Whether its prefixes, if any, let it read the key through which PUBLISH travels. */
bool gate_account_reads_messages(const struct gate_account *account);

/* False: the cluster has not answered lately, so the rights may have changed unnoticed. */
bool gate_account_is_fresh(const struct gate_account *account);

/* A client for the caller alone, until he gives it back without a watch or anything in flight. Never waits. KV_REFUSED: the account is
 * not valid. Statuses of kv_client_open. */
kv_status gate_account_take(struct gate_account *account, kv_client **ret);

/* NULL inside is fine; sets it to NULL. */
void gate_account_give(struct gate_account *account, kv_client **client);

#endif
