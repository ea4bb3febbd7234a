/* SPDX-License-Identifier: Apache-2.0 */
/* bundle: the checks of a bundle's form; see the header. */
#include "partition/command/bundle.h"

#include "multicast/wire/message_watch.h"
#include "partition/command/lifetime.h"

static_assert(WIRE_BUNDLE_MEMBERS_MAX == WIRE_CHANGE_MEMBERS_MAX, "a change can name any member");

bool wire_bundle_fits(const struct wire_command *bundle)
{
    const bool may_span = wire_form_has_wide_members(bundle->form);
    return wire_bundle_count(bundle) <= WIRE_BUNDLE_MEMBERS_MAX &&
           bundle->key_count <= WIRE_BUNDLE_ITEMS_MAX &&
           wire_command_step_count(bundle) <= WIRE_BUNDLE_ITEMS_MAX && bundle->no_wait &&
           !bundle->exec && (may_span || (bundle->owner_count == 0 && bundle->home_count == 0)) &&
           bundle->policy == WIRE_POLICY_EXCHANGE && bundle->ttl_ms == 0 &&
           !wire_command_has_leases(bundle) &&
           (!bundle->members.is_refused || bundle->owner_count == 0);
}

bool wire_bundle_members_fit(const struct wire_command *bundle)
{
    const uint32_t count = bundle->members.count;
    const bool has_numbers = bundle->op == WIRE_OP_TXN || bundle->members.are_named;
    const uint32_t numbers = has_numbers ? bundle->key_count : 0;
    const uint32_t spans = wire_bundle_carries_spans(bundle) ? count : 0;
    bool fits =
        count > 0 && bundle->members.of_key.size == numbers + WIRE_BUNDLE_SPAN_BYTES * spans;
    for (uint32_t i = 0; fits && i < numbers; i++) {
        fits = bundle->members.of_key.data[i] < count;
    }
    return fits;
}
