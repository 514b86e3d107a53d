# Makes the cluster follow a revision: sets its options, admits new shards, and makes a voter of every pod.
# Each step can be repeated, and waits for as long as the cluster is down.
# shellcheck disable=SC2154,SC2153 # common.sh sets $shards and $members

# A Job that was interrupted after its last admission has left the last shard without slots, and the balancer idle.
was_interrupted() {
    awk -v last="\"shard-$((SHARDS - 1))\"," '
        /"state": "idle"/ { idle = 1 }
        $1 == "\"name\":" { name = $2 }
        $1 == "\"slots\":" && name == last { slots += $2 }
        END { exit !(idle && slots == 0) }' <<<"$shards"
}

# Slots move only if a shard is new, so that other upgrades leave them where the administrator has put them.
admit_shards() {
    local shard address added=
    until get_shards; do sleep 1; done
    if was_interrupted; then added=yes; fi
    for ((shard = 1; shard < SHARDS; shard++)); do
        if has_shard $shard; then continue; fi
        address=$(pod_address "$(stateful_set $shard)-0")
        found "$address"
        until lockstep shard add "shard-$shard" "$address" --yes "${TOGETHER[@]}"; do
            [ $? -ne 2 ] || exit 2 # a prefix is not valid
            sleep 5
        done
        added=yes
    done
    [ -z "$added" ] || until lockstep shard rebalance --detach; do sleep 5; done
}

add_learner() { # SHARD POD
    local address answer id
    address=$(pod_address "$2")
    answer=$(cli --addr "$address" LOCKSTEP STATUS 2>&1)
    case $answer in
    *'Connection refused'* | *'"members":[]'*) ;; # it waits to be added
    *'"role":"removed"'*)
        echo "$2 has the volume of a removed node. Lower replicas, or delete the claim data-$2 and the pod."
        return 1
        ;;
    *)
        echo "Waiting for $2: ${answer:0:200}"
        return 1
        ;;
    esac
    id=$(awk '$1 > id { id = $1 } END { print id + 1 }' <<<"$members")
    until answer=$(lockstep member --addr "$(shard_address "$1")" add "$id" "$address" ${REGION:+"$REGION"} 2>&1); do
        echo "$answer"
        [[ $answer =~ give\ ([0-9]+) ]] || return 1 # a removed node had that id
        id=${BASH_REMATCH[1]}
    done
    echo "Added $2 as node $id."
}

# Fails if something is left to do.
admit_pods() { # SHARD
    local pod pods id left=0
    get_members "$1" || { echo "Waiting for $(stateful_set "$1") to confirm its members. ${members:0:100}" && return 1; }
    # The first pods of a further region join through `lockstep region add`.
    [[ $NAMESPACE == "$FIRST_NAMESPACE" || $members == *"-nodes.$NAMESPACE.svc:"* ]] || return 0
    pods=$(seq -f "$(stateful_set "$1")-%g" 0 $((REPLICAS - 1)))
    for pod in $pods; do
        [ -z "$(ids_of "$pod")" ] || continue
        add_learner "$1" "$pod" || left=1
        get_members "$1" || return 1
    done
    [ -z "$REGION" ] || return $left # each group chooses its voters
    for pod in $pods; do
        id=$(ids_of "$pod")
        if [[ $id =~ ^[0-9]+$ ]] && grep -q "^$id .* learner" <<<"$members"; then
            lockstep member --addr "$(shard_address "$1")" promote "$id" || left=1
        fi
    done
    return $left
}

until set_options "$OPTIONS"; do sleep 1; done
if [ "$SHARDS" -gt 1 ] && [ "$NAMESPACE" = "$FIRST_NAMESPACE" ]; then admit_shards; fi
for ((shard = 0; shard < SHARDS; shard++)); do
    until admit_pods $shard; do sleep 1; done
done
