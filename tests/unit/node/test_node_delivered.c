/* SPDX-License-Identifier: Apache-2.0 */
/* The order has delivered a request, or has forgotten its session, and the application has no
 * record of it. The client must then be left in doubt, whatever keeps new requests out. */
#include "multicast/node/base/node_internal.h"
#include "multicast/node/node_loop.h"
#include "multicast/node/serve/node_admission.h"
#include "multicast/node/serve/node_requests.h"
#include "tests/support/cases.h"
#include "tests/unit/node/node_rig.h"

static const struct wire_request request = {.id = {.session = {{.clock = {1}}}, .sequence = 1},
                                            .destinations = {1}};
static enum wire_outcome answered;

typeof(order_step) __real_order_step, __wrap_order_step;
typeof(node_answer_outcome) __wrap_node_answer_outcome;

enum status __wrap_order_step(struct order *order, const struct order_event *event,
                              struct order_effects *effects)
{
    const bool is_ours =
        event->kind == ORDER_EVENT_SUBMIT && kv_message_id_equal(event->submit.id, request.id);
    return is_ours ? STATUS_NOT_FOUND : __real_order_step(order, event, effects);
}

void __wrap_node_answer_outcome(struct node *node, const struct net_route *route, kv_group_id group,
                                kv_message_id id, enum wire_outcome outcome)
{
    (void)node, (void)route, (void)group, (void)id;
    answered = outcome;
}

static struct node_verdict admit(void *state, const struct wire_request *asked,
                                 struct node_answer *ret)
{
    (void)state, (void)asked, (void)ret;
    const uintmax_t admission = mock();
    return (struct node_verdict){.admission = (enum node_admission)admission};
}

static struct node_application application_new(kv_group_id group, void *context)
{
    static struct node_application_ops ops;
    (void)group, (void)context;
    ops = node_rig_ops();
    ops.admit = admit;
    return (struct node_application){.ops = &ops};
}

CASE(only_the_applications_own_refusal_is_final)
{
    static const enum node_admission rows[] = {NODE_ADMIT, NODE_PAUSED,    NODE_HELD,   NODE_QUEUED,
                                               NODE_STUCK, NODE_FORBIDDEN, NODE_REFUSED};
    static struct node_rig rig;
    const struct node_offer offer = {.route = &(struct net_route){0}, .request = &request};
    (void)state;
    node_rig_open_leader(&rig, 1, (struct node_settings){.application = application_new});
    struct node_member *member = &rig.node->members[0];
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        will_return(admit, NODE_ADMIT);
        will_return(admit, rows[i]);
        assert_int_equal(node_on_ordered(rig.node, member, &offer).kind, NODE_FATE_REFUSED);
        assert_int_equal(answered, rows[i] == NODE_REFUSED ? WIRE_OUTCOME_REFUSED
                                                           : WIRE_OUTCOME_SESSION_UNKNOWN);
    }
    node_rig_close(&rig);
}

CASES_MAIN(NULL, NULL)
