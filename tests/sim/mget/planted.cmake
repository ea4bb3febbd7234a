# The bugs of planted.h, for ../plant.cmake.

mutate(partition/engine/engine_execute.c
  "return first == NULL ? engine->cursor : first->before;"
  "while (first != NULL && (PLANTED(CURSOR) || (PLANTED(LOCK_WAITER) && first->state == ENGINE_RUN_QUEUED))) {
       first = TAILQ_NEXT(first, link);
   }
   if (first != NULL && PLANTED(PASSED)) {
       return (kv_timestamp){.clock = {first->timestamp.clock.value - 1}};
   }
   @OLD@")

mutate(partition/kv/kv_read.c
  "kv_dates_raise(&changed, since);"
  "kv_dates_raise(&changed, PLANTED(VERSION) ? machine->removed_at : since);")

mutate(partition/kv/kv_places.c
  "note_removal_of(machine, key); return true;"
  "if (!(machine->command.op == WIRE_OP_EXPIRE ? PLANTED(EXPIRY) : PLANTED(DELETE))) { note_removal_of(machine, key); } return true;")

mutate(partition/kv/kv_machine.c
  "machine->command.target.value != 0 || op == WIRE_OP_HANDOVER || op == WIRE_OP_TAGS;"
  "(machine->command.target.value != 0 && !PLANTED(MOVE)) || (op == WIRE_OP_HANDOVER && !PLANTED(MIGRATION)) ||
   (op == WIRE_OP_TAGS && !PLANTED(TAGS));")

mutate(partition/kv/kv_read.c
  "if (machine->removed_unknown) {"
  "if (machine->removed_unknown && !PLANTED(LOADED_REMOVAL)) {")
mutate(partition/kv/kv_read.c
  "machine->moved_at = machine->context.latest;"
  "if (!PLANTED(LOADED_MOVE)) { @OLD@ }")

mutate(partition/kv/kv_machine.c
  "moves || op == WIRE_OP_REVOKE"
  "moves || (op == WIRE_OP_REVOKE && !PLANTED(RELEASE) && !PLANTED(LOCK_WAITER))")
