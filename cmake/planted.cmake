# lockstep_planted_library(LIBRARY) defines LIBRARY_planted: the same library with its planted bugs (consensus/plant.h,
# store/plant.h). The caller names what it links with.
#
# Only the sources that use PLANT() or STORE_PLANT(), themselves or through a header of LIBRARY, are compiled again; the
# other objects are those of LIBRARY. The files are searched when CMake configures, which ./dev build always does.
function(lockstep_planted_library library)
    get_target_property(directory ${library} SOURCE_DIR)
    get_target_property(sources ${library} SOURCES)
    file(GLOB_RECURSE headers ${directory}/*.h)
    list(FILTER headers EXCLUDE REGEX "/plant[.]h$")

    set(planted)
    set(patterns "PLANT[(]")
    while(patterns)
        list(POP_FRONT patterns pattern)
        foreach(file IN LISTS sources headers)
            file(STRINGS ${file} use REGEX "${pattern}" LIMIT_COUNT 1)
            if(use AND file MATCHES "[.]h$")
                file(RELATIVE_PATH name ${PROJECT_SOURCE_DIR} ${file})
                list(APPEND patterns "^#include \"${name}\"")
                list(REMOVE_ITEM headers ${file})
            elseif(use)
                list(APPEND planted ${file})
                list(REMOVE_ITEM sources ${file})
            endif()
        endforeach()
    endwhile()

    string(REPLACE "${directory}/" "" replaced "${planted}")
    list(JOIN replaced "|" replaced)
    add_library(${library}_planted STATIC EXCLUDE_FROM_ALL ${planted}
        "$<FILTER:$<TARGET_OBJECTS:${library}>,EXCLUDE,[.]dir/([.]/)?(${replaced})[.]o$>")
    add_dependencies(${library}_planted ${library})
    target_compile_definitions(${library}_planted PUBLIC LOCKSTEP_PLANT=1)
    target_link_libraries(${library}_planted PRIVATE lockstep_flags)
endfunction()

lockstep_planted_library(lockstep_store) # who links it defines store_plant
target_compile_options(lockstep_store_planted PRIVATE $<TARGET_PROPERTY:lockstep_store,COMPILE_OPTIONS>)
target_link_libraries(lockstep_store_planted PRIVATE $<TARGET_PROPERTY:lockstep_store,LINK_LIBRARIES>)

lockstep_planted_library(lockstep_consensus) # who links it defines lockstep_plant
target_link_libraries(lockstep_consensus_planted PUBLIC $<TARGET_PROPERTY:lockstep_consensus,LINK_LIBRARIES>)

lockstep_planted_library(lockstep_topology)
target_link_libraries(lockstep_topology_planted PUBLIC lockstep_consensus_planted lockstep_store_planted PkgConfig::JANSSON)

# lockstep_files is named as a file: as a target it would bring along the libraries without planted bugs.
lockstep_planted_library(lockstep_server)
target_link_libraries(lockstep_server_planted PUBLIC lockstep_page lockstep_net $<TARGET_FILE:lockstep_files>
    lockstep_topology_planted lockstep_consensus_planted lockstep_store_planted)
add_dependencies(lockstep_server_planted lockstep_files)
