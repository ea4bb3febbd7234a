# The text and JSON forms of operations and answers, which kvctl and kvgate share. It calls no client.
kv_library(kv_format
  change.c encoding.c exit_code.c guess.c input.c json.c json_text.c line.c locks.c moment.c operation.c operation_answer.c
  operation_txn.c packed.c parse.c properties.c reserved.c shown.c txn.c txn_text.c write_receipt.c
  LIBS kv_base kv_command PkgConfig::JANSSON PkgConfig::SODIUM)
