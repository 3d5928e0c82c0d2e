# The system of a script's build. Its `cc` makes an archive of a shared library, so there is nothing to load or to find.
set(CMAKE_DL_LIBS "")
set(CMAKE_SKIP_RPATH TRUE)
set(CMAKE_LINK_DEPENDS_USE_LINKER FALSE)
set(CMAKE_LINK_GROUP_USING_RESCAN "LINKER:--start-group" "LINKER:--end-group")
set(CMAKE_LINK_GROUP_USING_RESCAN_SUPPORTED TRUE)
set(CMAKE_LINK_LIBRARY_USING_WHOLE_ARCHIVE "LINKER:--whole-archive" "<LINK_ITEM>" "LINKER:--no-whole-archive")
set(CMAKE_LINK_LIBRARY_USING_WHOLE_ARCHIVE_SUPPORTED TRUE)
include(Platform/UnixPaths)

file(GLOB CMAKE_SYSTEM_PREFIX_PATH /in/library*)
file(GLOB CMAKE_SYSTEM_INCLUDE_PATH /in/headers* /in/sysroot/include/wasm32-*)
file(GLOB CMAKE_SYSTEM_LIBRARY_PATH /in/sysroot/lib/wasm32-wasi*)
