kv_test(unit turns test_turns.c programs.c LIBS kv_turns_runner)

# The same programs on a copy of the core in which bugs are planted.
kv_plant(kv_planted_turns planted.cmake LIBS kv_turns)
kv_test(unit turns_planted test_planted.c programs.c LIBS kv_planted_turns kv_turns_runner)
