# hnswlib consists of C++ headers, and one file wraps it for C. Programs are still linked by the C compiler, which may be
# of another family. So that file gets none of the options for sanitizers and profiles.
enable_language(CXX)
set(CMAKE_CXX_LINKER_PREFERENCE_PROPAGATES OFF)
# The compiler may be newer than the run-time libraries of the machine that runs the programs.
list(TRANSFORM CMAKE_CXX_IMPLICIT_LINK_LIBRARIES REPLACE "^stdc\\+\\+$" "-l:libstdc++.a")
add_link_options(-static-libgcc)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)
find_path(HNSWLIB_HEADERS hnswlib/hnswlib.h)
if(NOT HNSWLIB_HEADERS)
    message(FATAL_ERROR "hnswlib is missing. Install libhnswlib-dev, or unpack it and give -DHNSWLIB_HEADERS=FOLDER.")
endif()
add_library(lockstep_hnsw STATIC ${PROJECT_SOURCE_DIR}/store/search/graph/hnsw.cpp)
set_target_properties(lockstep_hnsw PROPERTIES CXX_STANDARD 23 CXX_EXTENSIONS OFF COMPILE_OPTIONS "")
target_compile_options(lockstep_hnsw PRIVATE -O2 -Wall -Wextra -fno-strict-aliasing -fno-omit-frame-pointer)
target_include_directories(lockstep_hnsw PRIVATE ${PROJECT_SOURCE_DIR})
target_include_directories(lockstep_hnsw SYSTEM PRIVATE ${HNSWLIB_HEADERS})
