kv_core(kv_command answer_codec.c borrowing.c call.c command.c command_codec.c footprint.c frozen.c guard.c kv_number.c op_row.c past.c range.c rights.c room.c trim.c turn.c weigh.c LIBS kv_wire)
