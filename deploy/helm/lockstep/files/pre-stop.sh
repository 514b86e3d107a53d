# Delays the end of a deleted pod until the cluster can spare it, also while that can't be told.
id=$(cat /data/node/spare-id 2>/dev/null || cat /data/id)
nodes=${LOCKSTEP_ADDR:-127.0.0.1:7379},$PEERS # if this node hangs, another one answers for it
may_stop() { LOCKSTEP_PASSWORD=$1 lockstep status --may-stop "$id" --addr "$nodes" >/dev/null 2>&1; }
is_spare() { timeout 2 lockstep cli --addr 127.0.0.1:7379 PING 2>&1 | grep -q 'Connection refused'; }
# True if all pods of the shard are deleted or not ready. A name server that does not answer gives another message.
none_stays() {
    for service in $READY_SERVICES; do
        LC_ALL=C timeout 5 bash -c ": </dev/tcp/$service/7379" 2>&1 | grep -q -e 'not known' -e 'No address' || return 1
    done
}
rounds=0
# The variable has the password of the pod's start, and the file follows the secret.
until may_stop "$(printf %s "${LOCKSTEP_PASSWORD-}")" || is_spare || may_stop "$(cat /password/password 2>/dev/null)"; do
    if none_stays; then rounds=$((rounds + 1)); else rounds=0 && since=$SECONDS; fi
    # The whole shard is stopping. An election makes pods unready for less time.
    [ $rounds -lt 2 ] || [ $((SECONDS - ${since:-0})) -lt 8 ] || break
    sleep 1
done
sleep 3 # lets clients move away, and lets pods that are deleted together all pass the check
