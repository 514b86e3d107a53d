# model: proves the protocol of leases with a model checker
#
# usage: ./dev model [--deep] [--trace] [--list] [NAME...]
#
# Visits every state of the protocol within its bounds: no read may miss a write that was shown to
# anybody. Then it breaks one rule at a time, and must find an example of what goes wrong. Takes
# about a minute.
#
# --deep widens the bounds and takes several minutes. --trace prints the examples. NAME selects
# searches, and --list names them. docs/internals/PROOFS.md says what the model covers.

dev_model() {
    run_command deps model
    exec python3 "$ROOT/tests/model/run.py" "$@"
}
