/* SPDX-License-Identifier: Apache-2.0 */
/* address: splits [tcp://]HOST:PORT. Pure; all slices borrow from the text.
 *
 * Parsing cannot fail. It reports what is there, and each caller decides what it accepts: a
 * listener takes port 0, a client does not. */
#ifndef KV_BASE_ADDRESS_H
#define KV_BASE_ADDRESS_H

#include "multicast/base/bytes.h"

#define KV_ADDRESS_SCHEME "tcp://"

/* The form of an address's port. */
enum kv_port_form {
    KV_PORT_MISSING, /* there is no colon */
    KV_PORT_INVALID, /* empty, not a number, or above 65535 */
    KV_PORT_DIGITS,  /* decimal digits only */
    KV_PORT_PADDED,  /* digits after white space or a plus sign */
    KV_PORT_NEGATED, /* digits after a minus sign, negated modulo 2^64 as by strtoul */
    KV_PORT_ANY      /* "*": the system chooses */
};

struct kv_address {
    bool has_scheme;
    kv_slice text;      /* everything after the scheme */
    kv_slice host;      /* up to the last colon, or all of text; may be empty */
    kv_slice port_text; /* after the last colon */
    enum kv_port_form form;
    uint16_t port; /* 0 unless the form is that of a number */
};

/* text.data is not NULL. */
struct kv_address kv_address_parse(kv_slice text);

/* Write an address with the scheme in front, if it has none, and a final NUL. False: that does not
 * fit into `size` bytes, and `ret` is empty. */
bool kv_address_with_scheme(kv_slice text, char *ret, size_t size);

/* A host without the brackets of an IPv6 address; unchanged if it is not in brackets. */
kv_slice kv_address_unbracket(kv_slice host);

/* An item of a list of addresses, without the white space around it. */
kv_slice kv_address_trim(kv_slice text);

#endif
