# Faults that the product once had (../plant.cmake). Each has the name of its test.
mutate(partition/engine/engine_load.c
  "run->timestamp = engine->cursor;"
  "if (!PLANTED(PARKED_READ_ACROSS_IMAGE)) { @OLD@ }")
mutate(partition/kv/kv_expire.c
  "hash_of(kv_buffer_slice(&expire->body))"
  "PLANTED(EXPIRE_ACROSS_HANDOVER) ? expire->key_hash ^ expire->version.clock.value : @OLD@")
mutate(multicast/node/serve/node_effects.c
  "member->coming_count = effects->delivery_count;"
  "member->coming_count = PLANTED(EXPIRE_SUBMITTED_ONCE) ? 0 : effects->delivery_count;")
mutate(client/core/client_on_reply.c
  "client_mend_absent_key(operation, client->answer);"
  "if (!PLANTED(ABSENT_KEY_IN_LINE)) { @OLD@ }")
