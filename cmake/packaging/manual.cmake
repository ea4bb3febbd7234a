# Runs at install time: installs what describe.sh makes for this prefix, file by file, so that
# DESTDIR and the install manifest apply and existing directories keep their permissions.
execute_process(COMMAND mktemp -d OUTPUT_VARIABLE stage OUTPUT_STRIP_TRAILING_WHITESPACE
  COMMAND_ERROR_IS_FATAL ANY)
get_filename_component(prefix "${CMAKE_INSTALL_PREFIX}/" ABSOLUTE)
execute_process(COMMAND "${CMAKE_CURRENT_LIST_DIR}/describe.sh" "${KV_BIN}" "${stage}" "${prefix}"
  COMMAND_ERROR_IS_FATAL ANY)
file(GLOB_RECURSE files RELATIVE "${stage}" "${stage}/*")
foreach(file ${files})
  get_filename_component(directory "${file}" DIRECTORY)
  file(INSTALL "${stage}/${file}" DESTINATION "${prefix}/${directory}" USE_SOURCE_PERMISSIONS MESSAGE_NEVER)
endforeach()
file(REMOVE_RECURSE "${stage}")
message(STATUS "Installed the manual in ${prefix}/share/doc/kv-client, man pages, completions and systemd units")
