# Runs before an upgrade or a rollback, and fails if the cluster can't follow it. A change that takes nothing away passes
# also while the cluster is down, since it may be the repair.
# shellcheck disable=SC2154,SC2153 # common.sh sets $members

refuse() {
    printf '%s\n' "Refused: $*" ${AFTER_REFUSAL:+"$AFTER_REFUSAL"} >&2
    exit 1
}

# A fact about the revision that is being replaced: see _revision.tpl. Helm renders a rollback's hook long before it
# runs, so that hook reads the release's ConfigMap.
current() { # KEY FALLBACK
    if [ -v "CURRENT[$1]" ]; then echo "${CURRENT[$1]}"; else cat "/current/$1" 2>/dev/null || echo "$2"; fi
}

# Outlasts an election, and the delay until a Service has its endpoints.
insist() { # COMMAND...
    local end=$((SECONDS + 5))
    until "$@"; do
        [ $SECONDS -lt $end ] || return 1
        sleep 1
    done
}

# For upgrades, checks.yaml has tested this already.
check_settings() {
    [ "$(current storage "$STORAGE")" = "$STORAGE" ] ||
        refuse "storage.size or storage.className differs, and a StatefulSet's claim template is immutable."
    [ "$REPLICAS" -eq 0 ] || [ "$(current stopped false)" = true ] || [ "$(current tls "$TLS")" = "$TLS" ] ||
        refuse "tls.enabled differs. First stop all pods with replicas=0."
}

check_image() {
    local version level_max
    lockstep-start --check-config || refuse "lockstepd does not accept these options."
    version=$(lockstepd --version)
    case $version in
    *' 0.3.'*) level_max=8 ;;
    *' 0.4.'*) level_max=9 ;;
    *' 0.5.'*) level_max=10 ;;
    *' 0.6.'*) level_max=11 ;;
    *' 0.7.'*) level_max=12 ;;
    *) return ;;
    esac
    if [[ $status =~ \"feature_level\":([0-9]+) ]] && [ "${BASH_REMATCH[1]}" -gt $level_max ]; then
        refuse "the cluster has feature level ${BASH_REMATCH[1]}, at which $version can't start."
    fi
}

check_password() {
    local old
    old=$(current password "$PASSWORD_SOURCE")
    [ "$old" != "$PASSWORD_SOURCE" ] || return 0
    if [ -z "$old" ] && [ "$REPLICAS" -gt 0 ] && [ "$(current stopped false)" != true ]; then
        refuse "pods without a password can't ask those with one whether they may stop. First set replicas=0."
    fi
    [[ ! $status =~ WRONGPASS|NOAUTH ]] ||
        refuse "the cluster keeps its password. First change it with CONFIG SET requirepass, and in the old secret."
}

check_shards() {
    local shard left=
    [ "$SHARDS" -lt "$old_shards" ] || return 0
    insist get_shards || refuse "shards can't be lowered while the first shard has no leader that answers."
    for ((shard = SHARDS; shard < old_shards; shard++)); do
        if has_shard $shard; then left+=" shard-$shard"; fi
    done
    [ -z "$left" ] || refuse "these shards are not retired. First run: lockstep shard remove$left"
}

check_replicas() {
    local shard set number id commands=
    [ "$REPLICAS" -gt 0 ] && [ "$REPLICAS" -lt "$old_replicas" ] || return 0
    for ((shard = 0; shard < SHARDS && shard < old_shards; shard++)); do
        set=$(stateful_set $shard)
        insist get_members $shard ||
            refuse "replicas can't be lowered while $set does not confirm its members. Run it with replicas=$old_replicas."
        for ((number = old_replicas - 1; number >= REPLICAS; number--)); do
            for id in $(ids_of "$set-$number"); do
                commands+=$'\n'"    kubectl exec -n $NAMESPACE $set-0 -- lockstep member remove $id"
            done
        done
    done
    [ -z "$commands" ] || refuse "replicas=$REPLICAS would delete the pods of members. First run:$commands"
}

# A removed node or shard can't join again with its old volume.
check_claims() {
    local claim shard pod stale=
    for claim in $REUSED_CLAIMS; do # SHARD/POD
        shard=${claim%/*} pod=${claim#*/}
        if [ "$shard" -ge "$old_shards" ]; then
            if get_shards && ! has_shard "$shard"; then stale+=" data-$pod"; fi
        elif get_members "$shard" && [ -z "$(ids_of "$pod")" ]; then
            stale+=" data-$pod"
        fi
    done
    [ -z "$stale" ] || refuse "new pods need empty volumes. First run: kubectl delete pvc -n $NAMESPACE$stale"
}

# The last step, since it changes the cluster. Only this script knows which options the revision drops.
change_options() {
    local old name default before after changes='' timeout_ms='' must_answer=''
    old=$(current options "$OPTIONS")
    while read -r name default; do
        before=$(sed -n "s/^$name //p" <<<"$old") after=$(sed -n "s/^$name //p" <<<"$OPTIONS")
        [ "$before" != "$after" ] || continue
        changes+="$name ${after:-$default}"$'\n'
        [ "$name" != election-timeout-ms ] || timeout_ms=${after:-$default}
        [ -n "$after" ] && [ "$name" != election-timeout-ms ] || must_answer=$name
    done <<<"$DEFAULTS"
    if [ -n "$must_answer" ]; then
        insist get_members 0 || refuse "options.$must_answer can only be changed or dropped while the cluster answers."
    elif [[ -n $changes && $status =~ WRONGPASS|NOAUTH ]]; then
        refuse "options can't be set, since the secret's password is outdated."
    elif [[ $status != '{'* ]]; then
        return # admit.sh sets them when the cluster is back
    fi
    if [ -n "$timeout_ms" ] && [[ $status != *"\"election_timeout_next_ms\":$timeout_ms,"* ]]; then
        lockstep group set election-timeout "$timeout_ms" ||
            refuse "options.election-timeout-ms can't be set. With regions, first run lockstep group set for each group."
    fi
    insist set_options "$changes" || refuse "the cluster does not accept these options."
}

[ -z "$REFUSAL" ] || refuse "$REFUSAL"
old_shards=$(current shards "$SHARDS") old_replicas=$(current replicas "$REPLICAS")
status=$(timeout 15 lockstep cli --raw LOCKSTEP STATUS 2>&1) || echo "The cluster does not answer: $status"
check_settings
check_image
check_password
check_shards
check_replicas
check_claims
change_options
