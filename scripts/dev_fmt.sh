# fmt: formats the C code with clang-format
#
# usage: ./dev fmt [FILE...]
#
# Without FILE, formats all C files that git tracks.

dev_fmt() {
    local file
    for file in "$@"; do # clang-format would take any other file for C, and ruin it
        [[ $file == *.[ch] ]] || die "$file is not a C file; name only .c and .h files"
    done
    run_command deps lint
    cd "$ROOT"
    if [ $# -gt 0 ]; then
        clang-format -i "$@"
    else
        git ls-files -z '*.c' '*.h' | xargs -0 clang-format -i
    fi
}
