/* SPDX-License-Identifier: Apache-2.0 */
/* node_layers: the state of all layers of a node, for tests that inspect or change it. */
#ifndef KV_TESTS_NODE_LAYERS_H
#define KV_TESTS_NODE_LAYERS_H

#include "multicast/admission/admission_internal.h"
#include "multicast/node/auth/auth_internal.h"
#include "multicast/node/membership/membership_internal.h"
#include "multicast/node/node_loop.h"
#include "multicast/node/serve/serve_internal.h"
#include "multicast/node/storage/storage_internal.h"

#endif
