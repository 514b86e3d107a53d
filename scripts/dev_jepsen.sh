# jepsen: runs fault tests on real processes (needs root)
#
# usage: ./dev jepsen [--workload W] [--nemesis N[,N]] [--time S] [--rate R] [--seed S] [OPTION]...
#        ./dev jepsen list | publish [--cells LIST] [--resume] | matrix [--quick] [--resume]
#        ./dev jepsen planted | failover [--faults N] | test | help
#
# Runs five nodes in network namespaces of their own, puts load on them, injects faults, and has
# independent checkers judge what the clients saw. The result is a page in jepsen/results/.
# With --shards N it runs N shards of three nodes, and keeps moving slots between them.
#
# `list` names the workloads and faults. `publish` runs each of them once, and writes the results
# of one build into jepsen/README.md. `matrix` runs many more combinations. `planted` shows that known
# bugs are found. `failover` measures the time without writes after the leader is lost. `test`
# runs the checkers' own tests, which need no root. jepsen/README.md says more.

dev_jepsen() {
    run_command deps build raft jepsen
    cd "$ROOT"
    if [ "${1:-}" = test ]; then
        jepsen_test
        return
    fi
    if [ "${1:-}" = publish ]; then
        run_command deps adya
        set -- publish --adya "$DEPS_ROOT/adya/bin/adya" "${@:2}"
    fi
    local targets=(lockstepd lockstep lockstep_faults)
    case " $* " in
    *" planted "* | *" --plant"*) targets+=(lockstepd_planted) ;;
    esac
    run_command build release "${targets[@]}"
    (cd jepsen && go build -o "$BUILD/jepsen/jepsen" .)
    [ "$(id -u)" -eq 0 ] || die "network namespaces need root: sudo ./dev jepsen ..."
    exec "$BUILD/jepsen/jepsen" "$@"
}

# The last line counts as those of the other tests do.
jepsen_test() {
    local log status=0
    log=$(mktemp)
    (cd jepsen && go vet ./... && go test -v ./...) >"$log" 2>&1 || status=$?
    grep -E '^(ok|FAIL|---|panic|#)|_test\.go' "$log" | grep -v '^--- PASS' || true
    sed -n 's/^ *--- SKIP: \([^ ]*\).*/skipped: \1: this machine cannot run it/p' "$log"
    printf '%d passed, %d failed\n' "$(grep -c '^--- PASS' "$log")" "$(grep -c '^--- FAIL' "$log")"
    rm -f "$log"
    return $status
}
