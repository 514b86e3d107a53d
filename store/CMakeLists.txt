file(GLOB_RECURSE sources CONFIGURE_DEPENDS *.c)
add_library(lockstep_store STATIC ${sources})
target_link_libraries(lockstep_store PRIVATE lockstep_flags PkgConfig::XXHASH lockstep_lua PkgConfig::MD lockstep_yyjson
    PkgConfig::UTF8PROC lockstep_stemmer lockstep_hnsw PkgConfig::CBOR PkgConfig::SODIUM PkgConfig::LZ4 m)
# Replicas on different processors must compute alike: arm64 fuses multiply and add.
target_compile_options(lockstep_store PRIVATE -ffp-contract=off)
