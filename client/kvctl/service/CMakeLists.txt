target_sources(kvctl_commands PRIVATE
  service.c service_change.c service_commands.c service_crash.c service_file.c service_place.c service_probe.c
  service_backup.c service_certificates.c service_load.c service_receipt.c service_bft.c service_settings.c service_tell.c
  service_salvage.c service_tend.c service_threshold.c)
target_link_libraries(kvctl_commands PUBLIC kv_bft_state)
