# build: builds the programs and the tests
#
# usage: ./dev build [--lenient | --programs] [PRESET] [TARGET...]
#
# The programs are build/lockstepd and build/lockstep. Missing packages are installed first (./dev
# deps). Without TARGET everything is built. Presets: release (default), debug, asan, tsan, fuzz,
# clang and pgo. All except release go to build/PRESET/.
#
# pgo is the build of the packages, with profile-guided and link-time optimisation. Whenever the server
# has changed, it first builds the preset training, and runs a cluster of that on loopback.
#
# This command is for contributors: from now on, warnings are errors in that build directory, unless
# LOCKSTEP_WERROR=OFF is in the environment. --lenient leaves that setting as it is, which is off in a
# new directory. So does --programs, which also installs nothing for the tests and the connector.

link_compile_commands() {
    [ -e "$ROOT/compile_commands.json" ] || ln -sf build/compile_commands.json "$ROOT/compile_commands.json"
}

# Gives DIRECTORY a profile of today's server. gcc reads each object's profile from the file beside it.
train() { # DIRECTORY
    local training=$BUILD/training
    run_command deps package
    run_command build --programs training lockstepd
    [ "$training/lockstepd" -nt "$1/trained" ] || return 0
    say "training"
    find "$training" "$1" -name '*.gcda' -delete
    LOCKSTEPD=$training/lockstepd python3 "$ROOT/tests/bench/training.py" >&2 || die "the training failed"
    find "$1" -name '*.o' -delete # they don't depend on the profile
    (cd "$training" && find . -name '*.gcda' -exec cp --parents --target-directory "$1" {} +)
    touch "$1/trained"
}

dev_build() {
    local mode=strict
    case ${1:-} in --lenient | --programs) mode=${1#--} && shift ;; esac
    local preset=${1:-release} dir=$BUILD werror=${LOCKSTEP_WERROR:-} log targets=() options=()
    [ $# -gt 0 ] && shift
    [ $# -gt 0 ] && targets=(--target "$@")
    case $preset in
    release) ;;
    debug | asan | tsan | fuzz | clang | pgo | training) dir=$BUILD/$preset ;;
    *) die "no preset '$preset'; there are: release debug asan tsan fuzz clang pgo" ;;
    esac
    [ "$mode" != strict ] || [ "$preset" = pgo ] || werror=${werror:-ON}
    [ -z "$werror" ] || options+=("-DLOCKSTEP_WERROR=$werror")
    if [ "$mode" = programs ]; then
        run_command deps build raft
        [ -e "$dir/CTestTestfile.cmake" ] || options+=(-DBUILD_TESTING=OFF)
    else
        run_command deps build raft sync unit
        options+=(-DBUILD_TESTING=ON -DLOCKSTEP_SYNC=ON)
    fi
    # After a plain `cmake -B build`, the directory has another generator than the preset.
    [ ! -e "$dir/CMakeCache.txt" ] || options+=(-G "$(sed -n 's/^CMAKE_GENERATOR:INTERNAL=//p' "$dir/CMakeCache.txt")")
    [ ! -e "$dir/Makefile" ] || targets+=(--parallel "$(nproc)")
    case $preset in fuzz | clang) run_command deps fuzz ;; esac
    cd "$ROOT"
    say "building ($preset) in ${dir#"$ROOT"/}/"
    mkdir -p "$dir"
    exec 9>"$dir/.lock"
    flock 9 # two builds in one directory would damage it
    [ "$preset" != pgo ] || train "$dir"
    log=$(mktemp)
    cmake --preset "$preset" "${options[@]}" >"$log" 2>&1 || { cat "$log" >&2; rm -f "$log"; die "configuring failed"; }
    rm -f "$log"
    cmake --build "$dir" "${targets[@]}" >&2 || die "building failed"
    link_compile_commands
}
