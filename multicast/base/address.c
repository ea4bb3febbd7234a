/* SPDX-License-Identifier: Apache-2.0 */
/* address: see the header. */
#include "multicast/base/address.h"

#include <string.h>

#include "multicast/base/decimal.h"

static enum kv_port_form parse_port(kv_slice text, uint16_t *ret)
{
    if (text.size == 1 && text.data[0] == '*') {
        return KV_PORT_ANY;
    }
    size_t at = 0;
    while (at < text.size && text.data[at] != '\0' && strchr(" \t\n\v\f\r", text.data[at])) {
        at++;
    }
    const bool negated = at < text.size && text.data[at] == '-';
    if (negated || (at < text.size && text.data[at] == '+')) {
        at++;
    }
    uint64_t number = 0;
    if (!kv_decimal_parse(kv_slice_of(text.data + at, text.size - at), UINT64_MAX, &number)) {
        return KV_PORT_INVALID;
    }
    number = negated ? 0 - number : number;
    if (number > UINT16_MAX) {
        return KV_PORT_INVALID;
    }
    *ret = (uint16_t)number;
    return negated ? KV_PORT_NEGATED : at > 0 ? KV_PORT_PADDED : KV_PORT_DIGITS;
}

struct kv_address kv_address_parse(kv_slice text)
{
    const size_t scheme = sizeof KV_ADDRESS_SCHEME - 1;
    const bool has_scheme =
        text.size >= scheme && memcmp(text.data, KV_ADDRESS_SCHEME, scheme) == 0;
    if (has_scheme) {
        text = kv_slice_of(text.data + scheme, text.size - scheme);
    }
    struct kv_address address = {
        .has_scheme = has_scheme, .text = text, .host = text, .form = KV_PORT_MISSING};
    size_t port_at = text.size;
    while (port_at > 0 && text.data[port_at - 1] != ':') {
        port_at--;
    }
    if (port_at > 0) {
        address.host.size = port_at - 1;
        address.port_text = kv_slice_of(text.data + port_at, text.size - port_at);
        address.form = parse_port(address.port_text, &address.port);
    }
    return address;
}

bool kv_address_with_scheme(kv_slice text, char *ret, size_t size)
{
    const size_t scheme = sizeof KV_ADDRESS_SCHEME - 1;
    const kv_slice rest = kv_address_parse(text).text;
    if (scheme + rest.size >= size) {
        ret[0] = '\0';
        return false;
    }
    memcpy(ret, KV_ADDRESS_SCHEME, scheme);
    memcpy(ret + scheme, rest.data, rest.size);
    ret[scheme + rest.size] = '\0';
    return true;
}

kv_slice kv_address_unbracket(kv_slice host)
{
    const bool brackets = host.size >= 2 && host.data[0] == '[' && host.data[host.size - 1] == ']';
    return brackets ? kv_slice_of(host.data + 1, host.size - 2) : host;
}

static bool is_blank(uint8_t byte)
{
    return byte == ' ' || byte == '\t' || byte == '\r' || byte == '\n';
}

kv_slice kv_address_trim(kv_slice text)
{
    while (text.size > 0 && is_blank(text.data[0])) {
        text = kv_slice_of(text.data + 1, text.size - 1);
    }
    while (text.size > 0 && is_blank(text.data[text.size - 1])) {
        text.size--;
    }
    return text;
}
