# fuzz: feeds random input to the decoders, to find crashes
#
# usage: ./dev fuzz [NAME] [SECONDS]
#
# Runs the fuzzer NAME, or all of them, for SECONDS each (default 60). An input that crashes is
# written to build/fuzz/NAME-crash-*. Inputs worth keeping are in tests/fuzz/corpus/NAME/; ./dev
# test runs them again.

fuzz_names() {
    local source
    for source in "$ROOT"/tests/fuzz/fuzz_*.c; do
        source=${source##*/fuzz_}
        echo "${source%.c}"
    done
}

dev_fuzz() {
    local names=${1:-} seconds=${2:-60} name targets=()
    case $names in
    '') names=$(fuzz_names) ;;
    *[!0-9]*) [ -e "$ROOT/tests/fuzz/fuzz_$names.c" ] || die "no fuzzer '$names'; there are: $(fuzz_names | tr '\n' ' ')" ;;
    *) seconds=$names names=$(fuzz_names) ;;
    esac
    for name in $names; do
        targets+=("fuzz_$name")
    done
    run_command build fuzz "${targets[@]}"
    for name in $names; do
        say "fuzzing $name for $seconds s"
        mkdir -p "$BUILD/fuzz/found/$name"
        "$BUILD/fuzz/tests/fuzz/fuzz_$name" -max_total_time="$seconds" -timeout=10 -rss_limit_mb=2048 -print_final_stats=1 \
            -artifact_prefix="$BUILD/fuzz/$name-" "$BUILD/fuzz/found/$name" "$ROOT/tests/fuzz/corpus/$name"
    done
}
