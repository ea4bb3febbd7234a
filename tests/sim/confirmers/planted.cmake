# The bugs of planted.h, for ../plant.cmake.

mutate(multicast/raft/raft_read.c
  "return raft_quorum_value(raft, counts) > 0;"
  "return PLANTED(NO_MAJORITY) || raft_quorum_value(raft, counts) > 0;")
mutate(multicast/raft/raft_read.c
  "wire_confirmers_any(confirmers) && raft_can_serve(raft)"
  "wire_confirmers_any(confirmers) && (PLANTED(NEW_LEADER) || raft_can_serve(raft))")
mutate(multicast/raft/raft_read.c
  "return raft_leader(raft).value != 0 &&"
  "return (PLANTED(LEADERLESS) || raft_leader(raft).value != 0) &&")

mutate(multicast/node/serve/node_reads.c
  "!order_has_delivered(member->order, decided->index)"
  "!PLANTED(NOT_DELIVERED) && @OLD@")
mutate(multicast/node/serve/node_reads.c
  "if (read->term.value == 0 && read->round >"
  "if ((PLANTED(CONFIRMS_OTHERS) || read->term.value == 0) && read->round >")
mutate(multicast/node/serve/node_reads.c
  "read->term.value != 0 ? member->serve->rounds_begun + 1"
  "!PLANTED(QUEUE_SKIPS) && @OLD@")
mutate(multicast/node/serve/node_reads.c
  "member != NULL && !node_is_suspended(member)"
  "member != NULL && (PLANTED(SUSPENDED) || !node_is_suspended(member))")
mutate(multicast/node/serve/node_reads.c
  "read->term.value != 0 ? member->serve->confirmed_at"
  "!PLANTED(EARLIER_VOTE) && @OLD@")

mutate(client/core/client_confirmers.c
  "client_find(client, (kv_message_id){.sequence = told->sequence});"
  "PLANTED(ANY_QUESTION) ? client->pool[told->sequence % CLIENT_POOL_MAX] : @OLD@")
mutate(client/core/client_confirmers.c
  "confirming->term.value != term.value"
  "!PLANTED(NOT_COMPARED) && @OLD@")
mutate(client/core/client_confirmers.c
  "if (wire_confirmers_any(confirming->awaited)) {"
  "if (!PLANTED(NOT_AWAITED) && wire_confirmers_any(confirming->awaited)) {")
