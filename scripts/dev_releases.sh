# releases: upgrades from each release, finds changed behaviour, or records a new release
#
# usage: ./dev releases upgrade [--from VERSION]... [--topology NAME]... [--programs DIR]...
#        ./dev releases walk [--programs DIR]
#        ./dev releases habits [--from VERSION] [--programs DIR]
#        ./dev releases secured [--programs DIR]
#        ./dev releases repository [--programs DIR]
#        ./dev releases ledger [--programs DIR]
#        ./dev releases log [--programs DIR]
#        ./dev releases damage [--programs DIR]
#        ./dev releases topology [--programs DIR]
#        ./dev releases behaviour [--suite NAME]... [--quick] [--part K/N] [-k WORD]... [--jobs N] [--programs DIR]
#        ./dev releases record COMMIT [--programs DIR]
#
# upgrade builds each recorded release from its commit, starts a cluster of it, and replaces one
# node after the other with today's program, under writes and with a killed leader after each step.
# `lockstep restart` runs before and after the feature level rises. From 0.6.0 on, it also
# takes all nodes to today's program and back, before the first step.
# No acknowledged write may be lost or doubled. It takes some minutes.
# The topologies are plain, regions, shards (slots move in each step) and merge (regions write merge
# prefixes, and are cut off in each step). The default is all that a release has. Digests are compared
# after each step. From 0.4.0 on, scripts and transactions also use hash fields and ledger holds that
# expire behind a backlog; once all nodes are new, their replies must match their effects.
#
# walk takes three nodes of the last release through an upgrade, three regions, merge prefixes, two
# shards, a cut, a backup and a restore, under writes. Counters must be exact, and no stock oversold.
#
# habits upgrades the last release, or the one before, beside clients that send and close, and clients
# that shut down their sending side behind a proxy. What the release gives them, each step must give.
#
# secured upgrades two shards of 0.4.0 with a password, certificates and spares under writes. Then
# each shard replaces a node, and the new nodes must ask for the password.
#
# repository continues a backup repository of each release from 0.4.0 on, in a directory and in a bucket,
# through an upgrade of the service and of the cluster. All its points must restore.
#
# ledger lets 0.4.0 and today's program take turns at a ledger's archive, through an upgrade.
#
# log lets 0.4.0 open logs with padded, overlapping writes of today's program, whole and torn by
# power cuts. It needs a file system with O_DIRECT.
#
# damage lets 0.5.0 and today's program take turns at one data directory, after stops and kills. Both
# reuse segments, and neither may lose data or find damage. 0.5.0 must refuse a directory with a vote
# floor, and its nodes must repair a node of today by ordinary replication.
#
# topology changes regions and groups with the command line of 0.4.0 on today's nodes, and the reverse,
# and compares the output. It also interrupts changes of 0.4.0, and finishes them after an upgrade.
#
# behaviour finds what today's programs do otherwise than the last release. It has three suites:
#   server  The release's own integration tests run today's programs. They expect today's version
#           number and highest feature level in place of their own.
#   cli     The same tests, except for guides and planted bugs, run the release's lockstep and
#           lockstep-sync against today's server, which stays at the release's feature level.
#   files   The release's programs open all kinds of data that today's programs have stored at that
#           level. At today's level, its command line reads the files or says that they are newer.
# Mend each difference, or list it in tests/releases/VERSION/differences.toml with the wrong result
# that it corrects. An unlisted difference fails, and so does a listed one that no longer occurs.
# All tests take hours: --quick, --part, -k and --jobs are those of tests/integration/run.py.
#
# record writes tests/releases/VERSION/: the commands, options, flags, fields and metrics of the
# release, and data directories, backups, repositories and archives that it has written. ./dev test
# holds today's programs against them. Run it once for each release, and commit the folder.
# Then put its feature level into tests/integration/released_level.c. record and behaviour need PostgreSQL.
#
# --programs names a directory with the programs of a release, which is then not built.

dev_releases() {
    local targets=(lockstepd lockstep lockstep_faults)
    if [ "${1:-}" = behaviour ]; then
        targets+=(lockstep-sync lockstep_hung_disk lockstepd_{planted,next_level,released_level,level_10} manual manual_sync)
        run_command deps
        [[ " $* " = *" --quick "* ]] || run_command deps kafka
    fi
    run_command build release "${targets[@]}"
    exec python3 "$ROOT/tests/releases/release.py" "$@"
}
