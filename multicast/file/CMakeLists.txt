kv_library(kv_file file.c file_io_system.c file_reader.c file_explain.c file_facts.c file_mapped.c file_pages.c file_room.c file_writer.c LIBS kv_base kv_failpoint)
# Apart from kv_file, because the node simulator replaces it as a whole.
kv_library(kv_resources resources.c LIBS Threads::Threads)

pkg_check_modules(SECCOMP IMPORTED_TARGET GLOBAL libseccomp>=2.5)
if(SECCOMP_FOUND)
  kv_library(kv_sandbox sandbox.c LIBS PkgConfig::SECCOMP)
endif()
