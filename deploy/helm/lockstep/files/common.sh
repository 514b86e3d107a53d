# What the scripts of the Jobs share. _jobs.tpl sets the variables in capitals, and joins the files.
# shellcheck disable=SC2153

LOCKSTEP_PASSWORD=$(printf %s "${LOCKSTEP_PASSWORD-}") # the nodes drop a final newline, too
export LOCKSTEP_PASSWORD

stateful_set() { # SHARD
    if [ "$1" -eq 0 ]; then echo "$NAME"; else echo "$SHARD_STEM$1"; fi
}

pod_address() { # POD
    echo "$1.${1%-*}-nodes.$NAMESPACE.svc:7379"
}

# Of the shard's Service in the first region, which has members from the beginning.
shard_address() { # SHARD
    echo "$(stateful_set "$1").$FIRST_NAMESPACE.svc:7379"
}

cli() {
    lockstep cli --raw --timeout-ms 10000 "$@"
}

# Founds the shard of these nodes if all its founders are empty. Images before 0.5.0 do that by themselves.
found() { # ADDRESSES
    lockstep --help | grep -q '^  init ' || return 0
    until lockstep init --if-new --addr "$1"; do sleep 1; done
}

# Sets $shards, and fails unless the first shard's leader has confirmed it.
get_shards() {
    shards=$(lockstep shard status --json) || [ $? -eq 3 ] || return 1
    [[ $shards != *'"state": "unknown"'* ]]
}

has_shard() { # SHARD
    [[ $shards == *"\"name\": \"shard-$1\""* ]]
}

# Sets $members to lines of "ID ADDRESS ...", and fails unless a quorum has confirmed that the node is current.
get_members() { # SHARD
    members=$(printf 'LOCKSTEP STATUS LINEARIZABLE\nLOCKSTEP MEMBER LIST\n' | cli --addr "$(shard_address "$1")") || return 1
    [[ $members != *'"change_pending":true'* ]] && members=$(sed 1d <<<"$members")
}

# Prints the pod's ids in $members. It has two while it rejoins.
ids_of() { # POD
    awk -v address="$(pod_address "$1")" 'index($2, address) == 1 { print $1 }' <<<"$members"
}

# One CONFIG SET, so that all options take effect or none. The election timeout has a command of its own.
set_options() { # LINES of "NAME VALUE"
    local name value words=()
    while read -r name value; do
        case $name in '' | election-timeout-ms) ;; *) words+=("$name" "$value") ;; esac
    done <<<"$1"
    [ ${#words[@]} -eq 0 ] || cli CONFIG SET "${words[@]}"
}
