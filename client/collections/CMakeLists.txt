# The stored forms of Redis collections, which the gateway serves, and export, import and salvage copy.
kv_library(kv_collections cache.c collection.c names.c paged.c pager.c stored.c tree.c LIBS kv_base kv_wire PkgConfig::XXHASH m)
