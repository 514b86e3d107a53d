#!/bin/sh
set -eu
# The id with which a volume begins. One that the cluster gives later is in /data/node/spare-id, and overrides it.
if [ ! -s /data/id ]; then echo $((${POD_NAME##*-} + 1)) >/data/id; fi
read -r LOCKSTEPD_ID </data/id
export LOCKSTEPD_ID LOCKSTEPD_SPARE="$SPARE"
# Once a shard serves, it has no founders any more: an empty volume can only join.
if [ -n "$FOUNDERS" ]; then
    export LOCKSTEPD_MEMBER="$FOUNDERS" LOCKSTEPD_SHARD_OF="${SHARD_OF-}"
else
    export LOCKSTEPD_JOIN="$JOIN"
fi
# Images before 0.5.0 lack this option.
if lockstepd --help | grep -q -e --wait-for-init; then export LOCKSTEPD_WAIT_FOR_INIT=yes; fi
# Images up to 0.6.0 lack these options. A label has at most 64 characters, and the name of a Kubernetes node 253.
if lockstepd --help | grep -q -e --host-name; then
    if [ ${#POD_HOST} -gt 64 ]; then POD_HOST=$(printf %.53s-%s "$POD_HOST" "$(echo "$POD_HOST" | cksum | cut -d' ' -f1)"); fi
    export LOCKSTEPD_HOST_NAME="${LOCKSTEPD_HOST_NAME-$POD_HOST}"
    export LOCKSTEPD_AVAILABILITY_ZONE="${LOCKSTEPD_AVAILABILITY_ZONE-$POD_ZONE}"
fi
exec lockstep-start
