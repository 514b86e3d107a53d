#!/bin/sh
# Takes the volume through the shard's last recovery, once. The pod RECOVER_FROM makes a new shard of one node from its
# data. The others are held until the operator replaces them, and then join it without data.
# It may be interrupted anywhere.
set -eu
recover() (
    # Only here: the node's own temporary files hold the password, and stay in memory.
    [ -z "${LOCKSTEPD_TIER_DIR-}" ] || export TMPDIR=/tier
    id=$(cat /data/id)
    set -- --to /data/recovered --id "$id" --nodes "$id=$SPARE"
    if [ -n "$OTHER_SHARDS" ]; then
        lockstep shard recover "$SHARD" --from /data/node "$@" --yes --addr "$OTHER_SHARDS"
    else
        lockstep recover /data/node "$@" --accept-data-loss
    fi
)
if [ "${RECOVER_FROM:-$POD_NAME}" != "$POD_NAME" ]; then
    echo "this pod runs no node while its shard is being recovered"
    trap exit TERM # the first process of a container ignores it otherwise
    while :; do sleep 1; done
fi
if [ "$(cat /data/recovery 2>/dev/null || echo 0)" -lt "$RECOVERY" ]; then
    old=/data/old-$RECOVERY
    if [ ! -e "$old" ]; then
        rm -rf /data/recovered
        [ -z "${RECOVER_FROM-}" ] || recover
        [ ! -e /data/node ] || mv /data/node "$old"
    fi
    [ ! -e /data/recovered ] || mv /data/recovered /data/node
    echo "$RECOVERY" >/data/recovery.new
    sync /data/recovery.new /data
    mv /data/recovery.new /data/recovery
    sync /data
fi
