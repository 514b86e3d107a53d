# The libraries of which Lockstep needs exactly one version. It writes private fields of libraft and of Lua, and all nodes
# must get the same results from a script and from a JSON text. cmake/sources.cmake says what the checksums cover.
set(PIN_raft_VERSION 0.22.1)
set(PIN_raft_URL https://github.com/cowsql/raft/archive/refs/tags/v${PIN_raft_VERSION}.tar.gz)
set(PIN_raft_FILES include/raft.h.in src/*.[ch])
set(PIN_raft_SHA256 7708d9f05c1a82a3bbe93452414687ec1aa981d3a8fe809209e00c737c91dc98)

set(PIN_lua_VERSION 5.1.5)
set(PIN_lua_URL https://www.lua.org/ftp/lua-${PIN_lua_VERSION}.tar.gz)
set(PIN_lua_FILES src/*.[ch])
set(PIN_lua_SHA256 5a69c124d1aa4b879b4096485f6295981584a4c89432a71e25e95a5d76b12656)

set(PIN_lua-cjson_VERSION 2.1.0)
set(PIN_lua-cjson_URL https://github.com/mpx/lua-cjson/archive/refs/tags/${PIN_lua-cjson_VERSION}.tar.gz)
set(PIN_lua-cjson_FILES fpconv.[ch] lua_cjson.c strbuf.[ch])
# Of the tag, and of the release's archive, which Debian has. They differ only in CJSON_VERSION, which cmake/lua.cmake sets.
set(PIN_lua-cjson_SHA256 fcc7f7e0305a6bbecf70b644f9f2dd656ecfb1ac693128210c0bcdb1fe43c936
    11f7e18e0918bd8eb872f7ee7766c7ae12f0fd81b7bd0de6bcb6d32b87252834)

set(PIN_LuaBitOp_VERSION 1.0.2)
set(PIN_LuaBitOp_URL https://bitop.luajit.org/download/LuaBitOp-${PIN_LuaBitOp_VERSION}.tar.gz)
set(PIN_LuaBitOp_FILES bit.c)
set(PIN_LuaBitOp_SHA256 d29a200bbedc33ed8e25cdfd46b48a8b2ac43ae99fe19d751644b0afaf0c2847)

set(PIN_yyjson_VERSION 0.10.0)
set(PIN_yyjson_URL https://github.com/ibireme/yyjson/archive/refs/tags/${PIN_yyjson_VERSION}.tar.gz)
set(PIN_yyjson_FILES src/yyjson.[ch])
set(PIN_yyjson_SHA256 e4b88486eb550dbe2feb8e6e52525aba9f47bff8abce57b3cea94b22123d4c23)
