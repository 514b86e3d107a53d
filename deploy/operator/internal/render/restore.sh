#!/bin/sh
# Fills an empty volume from the repository in the arguments, and reports the result. It may be interrupted anywhere.
set -eu
if [ ! -s /data/restored.json ]; then
    if [ -e /data/node ]; then
        echo "this volume has the data of a node" >&2
        exit 1
    fi
    if [ -n "$RESTORE_UUID" ]; then
        set -- "$@" --uuid "$RESTORE_UUID" --data "$RESTORE_DATA"
    elif [ -n "$RESTORE_TIME" ]; then
        set -- "$@" --to-time "$RESTORE_TIME"
    fi
    rm -rf /data/restoring
    lockstep restore "$@" --to /data/restoring --id $((${POD_NAME##*-} + 1)) --json >/data/restored.new
    sync /data/restored.new
    mv /data/restored.new /data/restored.json
fi
[ -e /data/node ] || mv /data/restoring /data/node
sync /data
cat /data/restored.json >/tmp/result
