# Operator stories in which two features meet, on real processes. Each NAME.sh is the test story.NAME;
# it sources ../system/lib.sh. A NAME.c is a client that a story runs, built as story_NAME.
file(GLOB clients CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.c)
foreach(client ${clients})
  get_filename_component(name ${client} NAME_WE)
  kv_program(story_${name} ${client} LIBS kv_client)
endforeach()

file(GLOB scripts CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.sh)
foreach(script ${scripts})
  get_filename_component(name ${script} NAME_WE)
  kv_script(story ${name} ${name}.sh)
endforeach()

foreach(name early_election moved_addresses one_address)
  kv_script(story secure.${name} ${name}.sh ENV KV_SECURE=1)
  kv_label(direct story.${name} story.secure.${name})
endforeach()

kv_label(direct story.catching_up story.clients_outlive_nodes story.replaced_nodes story.stale_reads)
kv_label(direct story.backup_slow_link story.certificate_chains story.rights_end)
kv_label(direct story.manual_beside)
kv_label(crashes story.procedure_constructors story.procedure_crashes story.procedure_files)
kv_label(loaded story.isolation)
