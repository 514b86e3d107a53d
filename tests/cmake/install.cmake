# `cmake --install` works when only the programs were built, as by `./dev demo`. Variables: BUILD, PREFIX.
file(REMOVE ${BUILD}/man/man1/lockstep.1)
file(REMOVE_RECURSE ${PREFIX})
execute_process(COMMAND ${CMAKE_COMMAND} --install ${BUILD} --prefix ${PREFIX} OUTPUT_VARIABLE output ERROR_VARIABLE output
    RESULT_VARIABLE status)
if(NOT status EQUAL 0)
    message(FATAL_ERROR "cmake --install: ${status}\n${output}")
endif()
foreach(file bin/lockstep bin/lockstepd share/man/man1/lockstep.1 share/man/man8/lockstepd.8
        lib/systemd/system/lockstepd.service lib/systemd/system/lockstepd@.service lib/systemd/system/lockstep-backup.service
        lib/systemd/system/lockstep-ledger-archive@.service share/bash-completion/completions/lockstep)
    if(NOT EXISTS ${PREFIX}/${file})
        message(FATAL_ERROR "${file} was not installed\n${output}")
    endif()
endforeach()
file(STRINGS ${PREFIX}/lib/systemd/system/lockstepd.service start REGEX "^ExecStart=${PREFIX}/bin/lockstepd ")
if(NOT start)
    message(FATAL_ERROR "the unit does not start the program that was installed")
endif()
file(STRINGS ${PREFIX}/lib/systemd/system/lockstep-ledger-archive@.service start REGEX "^ExecStart=")
if(NOT start STREQUAL "ExecStart=${PREFIX}/bin/lockstep ledger archive $OPTIONS -- \${KEY} \${PLACE}")
    message(FATAL_ERROR "the archiver's unit has lost its program or its variables: ${start}")
endif()
