# Founds the cluster, unless a volume has its data.

found "$(for number in $(seq 0 $((INITIAL_NODES - 1))); do pod_address "$NAME-$number"; done | paste -sd ,)"
