# The text and JSON forms of operations and answers, which kvctl and kvgate share. A program links
# its own client: kv_client, or a fake one in tests.
kv_library(kv_format
  change.c encoding.c exit_code.c flight.c input.c json.c listing.c locks.c operation.c operation_answer.c
  operation_txn.c parse.c range_answer.c reserved.c shown.c txn.c txn_text.c
  LIBS kv_base kv_command kv_cursor PkgConfig::JANSSON PkgConfig::SODIUM)
