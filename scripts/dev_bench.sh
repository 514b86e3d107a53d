# bench: measures Lockstep beside Valkey, Redis and etcd
#
# usage: ./dev bench [--report] [--valkey PATH] [--redis PATH] [OPTION]...
#
# Prints throughput, CPU time, latency, memory and failover times. Takes
# about ten minutes; --quick takes one. It needs Valkey 9.1 and Redis 8.8, and says how to get them.
#
# --report adds the long parts (profile, memory-limit, expiry, shards, move, merge, sync, cloud, transactions,
# json, search, neighbours), and rewrites the tables of docs/BENCHMARKS.md and README.md.
# With --parts, such as --parts main, it rewrites only those.
# It measures the build of the packages (./dev build pgo).
# ./dev bench --options lists all options, parts and scenarios.

dev_bench() {
    cd "$ROOT"
    if [ "${1:-}" = --options ]; then exec python3 tests/bench/run.py --help; fi
    run_command deps build raft bench
    run_command build release lockstepd lockstep lockstep-sync floor gets slow_disk slow_link
    if [[ " $* " == *" --report "* && " $*" != *" --lockstepd"* && -z ${LOCKSTEPD:-} ]]; then
        run_command build --programs pgo lockstepd lockstep lockstep-sync
        export LOCKSTEPD=$BUILD/pgo/lockstepd
    fi
    exec python3 tests/bench/run.py "$@"
}
