# The rules of the runner, each taken away; see tests/sim/plant.cmake.
mutate(multicast/turns/turns.c
  "if (!needs_turn(turns, call)) {"
  "if (PLANTED(IN_ON_ARRIVAL) && call == TAILQ_FIRST(&turns->outside)) { (void)let_in(turns, NULL); }
   if (!needs_turn(turns, call) || (call->in_ring && (
     (PLANTED(PLACES_AT_ONCE) && event->kind == TURNS_LOCK) || (PLANTED(SIGNAL_AT_ONCE) && event->kind == TURNS_SIGNAL) ||
     (PLANTED(WAIT_AT_ONCE) && event->kind == TURNS_WAIT) || (PLANTED(END_AT_ONCE) && event->kind == TURNS_END)))) {")
mutate(multicast/turns/turns.c
  "++turns->steps >= call->steps"
  "(++turns->steps >= call->steps || (PLANTED(QUEUED_LOSES_TURN) && call->state == TURNS_QUEUED))")
mutate(multicast/turns/turns.c
  "} else if (is_stuck(turns, call)) {"
  "} else if (PLANTED(ALL_STUCK) ? call->state == TURNS_QUEUED : !PLANTED(NOBODY_STUCK) && is_stuck(turns, call)) {")
mutate(multicast/turns/turns.c
  "return call->on_path;"
  "return call->on_path || PLANTED(SEEN_IS_CIRCLE);")
mutate(multicast/turns/turns.c
  "victim = find_victim(turns);"
  "victim = PLANTED(NO_CIRCLES) ? NULL : find_victim(turns);")
