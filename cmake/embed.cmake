# Writes a C file with the bytes of other files: cmake -DNAME=... -DHEADER=... -DOUTPUT=... "-DFILES=a;b" -P embed.cmake
# HEADER declares `struct NAME_file NAME_files[]`, which ends with a file without a name.
set(bytes "")
set(rows "")
foreach(file IN LISTS FILES)
    get_filename_component(name ${file} NAME)
    string(MAKE_C_IDENTIFIER ${name} identifier)
    file(READ ${file} hex HEX)
    string(REGEX REPLACE "(..)" "0x\\1," hex "${hex}")
    string(APPEND bytes "static const unsigned char ${identifier}[] = {${hex}};\n")
    string(APPEND rows "    {\"${name}\", ${identifier}, sizeof ${identifier}},\n")
endforeach()
file(WRITE ${OUTPUT} "#include \"${HEADER}\"\n\n${bytes}\nconst struct ${NAME}_file ${NAME}_files[] = {\n${rows}    {0}};\n")
