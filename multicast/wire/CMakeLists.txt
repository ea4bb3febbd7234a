kv_core(kv_wire
  directory.c entry.c freezes.c level.c message.c reader.c
  entry_codec.c codec.c codec_order.c codec_raft.c codec_roll.c codec_client.c codec_status.c codec_backup.c codec_watch.c
  codec_access.c codec_inspect.c codec_link.c planning.c programs.c users.c zones.c
  LIBS kv_base kv_msgpack PkgConfig::XXHASH)
