# check: runs every check, which takes hours, and continues where it was interrupted
#
# usage: ./dev check [--list] [--gate] [--again] [NAME...]
#
# Runs the checks of scripts/checks/table.py: all tests, simulator seeds, the lint, the models, fault
# tests, upgrades, minimal roots, packages and sanitizers. NAME selects a check, or all whose names
# begin with it, such as sim/ or faults/shards. A failure does not stop the other checks.
#
# A check is left out if it has passed with the same command, compilers and content of its input
# files, in any working tree. Those records are in ~/.cache/lockstep/checks (see ./dev help deps).
# A pass is not recorded if one of its input files was changed during the run.
#
# --list   names the checks with their states (due, passed, failed, skipped) and commands
# --gate   only the checks of .ci/run, also those that have passed, and prints their output
# --again  also runs the checks that have passed
#
# Checks that need root are skipped without it. The summary names every skip and retry, and ends with
# "N passed, N failed". The exit code is 1 if a check failed, or else 128 + the signal if the run was
# interrupted. Logs are in build/check-logs/.

dev_check() {
    if [[ " $* " == *" --list "* ]]; then
        command -v python3 >/dev/null || run_command deps ci
    else
        # Before the checks, since only one process can install packages at a time.
        if ! "$ROOT/dev" deps ci build raft sync unit test kafka lint fuzz model jepsen bare; then
            echo "0 passed, 1 failed"
            return 1
        fi
        "$ROOT/dev" deps browser || warn "no browser: the tests of the console will be skipped"
        "$ROOT/dev" deps minio || warn "no MinIO: the tests with a real object storage will be skipped"
        "$ROOT/dev" deps peers || warn "no newer Redis and Valkey: the test that loads exports in them will be skipped"
    fi
    unset LOCKSTEPD LOCKSTEP # they would name other programs than those of this working tree
    # With these settings, clones share the compiler's results, and a miss costs no extra run of the preprocessor.
    export CMAKE_C_COMPILER_LAUNCHER=${CMAKE_C_COMPILER_LAUNCHER-ccache}
    export CCACHE_BASEDIR=$ROOT CCACHE_NOHASHDIR=1 CCACHE_DEPEND=1
    exec python3 "$ROOT/scripts/check.py" --packages-s "$SECONDS" "$@"
}
