# Plants bugs in a copy of one source file, so that the product carries no hooks for them.
#
#   cmake -DROOT=... -DLIST=tests/sim/node/planted.cmake -DFILE=multicast/raft/x.c -DOUT=... -P plant.cmake
#
# LIST consists of calls of mutate(FILE OLD NEW). NEW asks PLANTED(NAME), which the planted.h beside
# LIST defines. In NEW, @OLD@ stands for the passage. A passage that is no longer there stops the
# build: adapt it in LIST.

cmake_policy(SET CMP0053 NEW) # leaves @OLD@ alone

# A line and its continuation are one line here, so that a passage is found however it is wrapped.
function(unwrap text result)
  # A blank line keeps the end of a directive or of a macro's definition from being joined.
  string(REGEX REPLACE "(\n#|\\\\\n)([^\n]*[^\\\\\n])\n " "\\1\\2\n\n " text "${text}")
  string(REGEX REPLACE "\\(\n +" "(" text "${text}")
  string(REGEX REPLACE "([^\\\\])\n +" "\\1 " text "${text}")
  set(${result} "${text}" PARENT_SCOPE)
endfunction()

function(mutate file old new)
  if(NOT file STREQUAL FILE)
    return()
  endif()
  unwrap("${old}" old)
  string(STRIP "${old}" old)
  string(FIND "${text}" "${old}" first)
  string(FIND "${text}" "${old}" last REVERSE)
  if(first EQUAL -1 OR NOT first EQUAL last)
    message(FATAL_ERROR "a planted bug must find its passage exactly once in ${file}:\n${old}")
  endif()
  string(REPLACE "@OLD@" "${old}" new "${new}")
  string(REPLACE "${old}" "${new}" changed "${text}")
  set(text "${changed}" PARENT_SCOPE)
endfunction()

file(READ ${ROOT}/${FILE} text)
unwrap("${text}" text)
include(${ROOT}/${LIST})
get_filename_component(directory ${LIST} DIRECTORY)
file(WRITE ${OUT} "#include \"${directory}/planted.h\"\n${text}")
