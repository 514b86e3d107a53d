# test: builds and runs the quick tests, or all tests
#
# usage: ./dev test [--all | --slow] [--preset PRESET] [--part K/N] [PART...]
#
# Parts: unit, sim (simulated clusters), fuzz (kept inputs), integration (real clusters) and
# conformance (replies compared with Redis and Memcached). Without PART all of them run: conformance
# beside the others, which run in this order.
#
# By default the slow tests are left out: the simulator's scenarios and planted bugs, and the
# integration tests that tests/integration/slow.txt names. --all adds them; --slow runs only them.
# --preset tests another build than release: asan, tsan, debug or pgo (./dev help build). With pgo,
# only integration and conformance run. --part cuts the integration tests into N parts, and runs the Kth.
#
# The summary names every test that was skipped or has retried a step. The last line is
# "N passed, N failed", and the exit code is 1 if a test failed. Logs are in build/test-logs/.
#
# To run one test: build/tests/unit/test_NAME, or python3 tests/integration/run.py -k NAME.

# shellcheck source=scripts/steps.sh
. "$ROOT/scripts/steps.sh"

PARTS="unit sim fuzz integration conformance"
PARTS_WITH_SLOW_TESTS="sim integration"
SLOW_SIM='^sim_(scenarios|planted)$'

# A program that calls none of these has one thread. TSan can find no race in it, and takes up to ten minutes to say so.
STARTS_THREADS=' (pthread_create|uv_(thread_create|queue_work|fs_|get(addr|name)info|random)|MHD_|rd_kafka_|curl_)'

part_unit() {
    local program symbols excluded='_corpus$' n=0
    if [ "$preset" = tsan ]; then
        for program in "$DIR"/tests/unit/test_*; do
            symbols=$(nm "$program") || return 1
            grep -qE "$STARTS_THREADS" <<<"$symbols" || { excluded+="|^${program##*/}\$" && n=$((n + 1)); }
        done
        say "$n unit test programs have one thread, and are left to the other builds"
    fi
    # Tests of sockets and time limits wait much of the time.
    CTEST_JOBS=$((2 * $(nproc))) run_ctest --label-exclude sim --exclude-regex "$excluded"
}

part_sim() {
    case $SUITE in
    quick) run_ctest --label-regex sim --exclude-regex "$SLOW_SIM" ;;
    slow) run_ctest --label-regex sim --tests-regex "$SLOW_SIM" ;;
    all) run_ctest --label-regex sim ;;
    esac
}

part_fuzz() {
    run_ctest --tests-regex '_corpus$'
}

part_integration() {
    local jobs=$((3 * $(nproc))) # most tests wait more than they compute
    [ "$preset" != tsan ] || jobs=$(nproc) # there they compute, and starved nodes miss their time limits
    local options=(--jobs $((jobs < 12 ? jobs : 12)))
    [ "$SUITE" = all ] || options+=("--$SUITE")
    options+=(--part "$SHARE")
    # a server with bugs, for the test of what finds them, and what stands between a server and its disk
    if [ "$preset" = pgo ]; then # there, each further server would take minutes to link
        run_command build --lenient release lockstepd_planted lockstep_faults lockstepd_next_level || return 1
        (cd "$BUILD" && cp --parents lockstepd_planted lockstep_faults.so tests/integration/lockstepd_next_level pgo) ||
            return 1
    else
        run_command build --lenient "$preset" lockstepd_planted lockstep_faults || return 1
    fi
    python3 "$ROOT/tests/integration/run.py" "${options[@]}"
}

# It waits for one reply after the other, so it runs beside the other parts.
begin_conformance() {
    python3 "$ROOT/tests/conformance/run.py" --commands 20000 --seed 1 >"$DIR/test-logs/conformance.log" 2>&1 &
    CONFORMANCE=$!
}

end_conformance() {
    local log=$DIR/test-logs/conformance.log status=0 began=$SECONDS
    wait "$CONFORMANCE" || status=$?
    cat "$log"
    step_count conformance "$log" "$status" $((SECONDS - began))
}

# Counts single tests inside the libcheck executables, not just executables.
run_ctest() { # SELECTION...
    local results=$DIR/test-logs/ctest.xml
    rm -f "$results"
    ctest --test-dir "$DIR" --output-on-failure -j "${CTEST_JOBS:-$(nproc)}" --output-junit "$results" "$@" || true
    python3 "$ROOT/scripts/count_ctest.py" "$results"
}

dev_test() {
    local part parts=() known=$PARTS preset=release DIR=$BUILD SUITE=quick SHARE=1/1 CONFORMANCE
    while [ $# -gt 0 ]; do
        case $1 in
        --all | --slow) SUITE=${1#--} ;;
        --preset) preset=${2:?--preset needs a name} && shift ;;
        --part) SHARE=${2:?--part needs K/N} && shift ;;
        -*) die "unknown option '$1'; see ./dev help test" ;;
        *) parts+=("$1") ;;
        esac
        shift
    done
    [ "$preset" = release ] || DIR=$BUILD/$preset
    [ "$SUITE" != slow ] || known=$PARTS_WITH_SLOW_TESTS
    [ "$preset" != pgo ] || known=integration${known#*integration}
    [ ${#parts[@]} -gt 0 ] || read -ra parts <<<"$known"
    for part in "${parts[@]}"; do
        [[ " $known " == *" $part "* ]] || die "no part '$part' in this suite; there are: $known"
    done
    export LOCKSTEPD=$DIR/lockstepd TSAN_OPTIONS="suppressions=$ROOT/tests/tsan.supp ${TSAN_OPTIONS:-}"
    run_command deps
    [ "$SUITE" = quick ] || [[ " ${parts[*]} " != *" integration "* ]] || run_command deps kafka
    if [ "$preset" = pgo ]; then
        run_command build --programs pgo lockstepd lockstep manual manual_sync
    else
        run_command build --lenient "$preset"
    fi
    mkdir -p "$DIR/test-logs"
    [[ " ${parts[*]} " != *" conformance "* ]] || begin_conformance
    for part in "${parts[@]}"; do
        say "$part"
        if [ "$part" = conformance ]; then
            end_conformance || true
        else
            step_run "$part" "$DIR/test-logs/$part.log" "part_$part" || true
        fi
    done
    [ "$SUITE" != quick ] || say "these were the quick tests; ./dev test --all runs the slow ones, too"
    steps_summary
}
