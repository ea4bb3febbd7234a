/* SPDX-License-Identifier: Apache-2.0 */
/* Requests of different sessions keep their order only if they came over the same connection. */
#include "multicast/admission/queue.h"
#include "tests/support/cases.h"

CASE(a_route_that_only_begins_like_another_is_another_client)
{
    static const struct net_route routes[] = {{.size = 1, .bytes = {7}},
                                              {.size = 2, .bytes = {7}},
                                              {.size = 1, .bytes = {8}},
                                              {.size = 1, .bytes = {7}, .user = 1}};
    struct admit_request first = {.serial = 1}, second = {.serial = 2};
    (void)state;
    second.arrival.request.id.session.registered.clock.value = 1;
    first.arrival.route = routes[0];
    for (size_t i = 0; i < sizeof routes / sizeof routes[0]; i++) {
        second.arrival.route = routes[i];
        assert_int_equal(admit_queue_is_older(&first, &second), i == 0);
    }
}

CASES_MAIN(NULL, NULL)
