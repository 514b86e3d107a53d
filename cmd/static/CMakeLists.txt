add_library(lockstep_static OBJECT host.c)
target_link_libraries(lockstep_static PRIVATE lockstep_flags)
foreach(program lockstepd lockstep)
    target_sources(${program} PRIVATE $<TARGET_OBJECTS:lockstep_static>)
    # The bill of materials lists the libraries that this map names.
    target_link_options(${program} PRIVATE LINKER:-Map=${CMAKE_BINARY_DIR}/${program}.map)
endforeach()
