kv_library(kv_file file.c file_io_system.c file_reader.c file_room.c file_writer.c LIBS kv_base kv_failpoint)
