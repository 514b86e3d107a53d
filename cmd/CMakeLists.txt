# `cmake --install` copies files, and fails if one was not built. So first build what is missing, if anything is: as root,
# a needless build would leave files in the build directory that its owner can't replace.
install(CODE "
    foreach(file lockstepd lockstep man/man1/lockstep.1 man/man8/lockstepd.8)
        if(NOT EXISTS \"${CMAKE_BINARY_DIR}/\${file}\")
            set(missing TRUE)
        endif()
    endforeach()
    if(missing)
        execute_process(COMMAND \"${CMAKE_COMMAND}\" --build \"${CMAKE_BINARY_DIR}\" --target lockstepd lockstep manual
            COMMAND_ERROR_IS_FATAL ANY)
    endif()")
add_subdirectory(files)
add_subdirectory(topology)
add_subdirectory(lockstepd)
add_subdirectory(lockstep)
if(LOCKSTEP_STATIC)
    add_subdirectory(static)
endif()
if(LOCKSTEP_SYNC)
    add_subdirectory(sync)
endif()
add_subdirectory(man)
