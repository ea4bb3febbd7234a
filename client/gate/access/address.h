/* SPDX-License-Identifier: Apache-2.0 */
/* address: where listeners listen: "HOST:PORT", an IPv6 address in brackets. Any thread. */
#ifndef CLIENT_GATE_ADDRESS_H
#define CLIENT_GATE_ADDRESS_H

#define GATE_ADDRESS_BYTES 128

/* Copy the host without its brackets, and return the port's place in `address`, which is "" if
 * there is no port. NULL: it is no address. */
const char *gate_address_split(const char *address, char host[GATE_ADDRESS_BYTES]);

/* A socket that listens and does not block; port 0: any. -1: *ret_error is a fixed text that says
 * why not. Unless `anywhere`, only loopback is taken. */
int gate_listen(const char *address, bool anywhere, const char **ret_error);

/* The address of a socket, or of its other end, in numbers; "?" if it has none. */
void gate_address_of(int socket, bool peer, char ret[GATE_ADDRESS_BYTES]);

/* Return true if "HOST" or "HOST:PORT" is loopback whatever a name server says. */
bool gate_is_loopback(const char *address);

#endif
