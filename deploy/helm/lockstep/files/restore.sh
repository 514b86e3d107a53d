# Restores a backup to the volume of each shard's first pod, as that shard's only node. The other pods join later.
# shellcheck disable=SC2153

id=$((INITIAL_NODES + 1)) # no founder's, so that the node gets no member lines
names=() nodes='' same=()
for ((shard = 0; shard < SHARDS; shard++)); do
    pod=$(stateful_set $shard)-0
    if [ -e /volumes/$shard/node ]; then
        echo "The claim data-$pod has data, which a restore never replaces. Delete the claim first." >&2
        exit 1
    fi
    if [ $shard -eq 0 ]; then names+=("$id"); else names+=("$id.shard-$shard"); fi
    nodes+=,${names[shard]}=$(pod_address "$pod")${REGION:+/$REGION}
done

field() { sed -n "s/^  \"$1\": \"\(.*\)\".*/\1/p" <<<"$result"; }

for ((shard = 0; shard < SHARDS; shard++)); do
    rm -rf /volumes/$shard/restored
    result=$(lockstep restore "$FROM" ${TIME:+--to-time "$TIME"} --to /volumes/$shard/restored --id "${names[shard]}" \
        --nodes "${nodes#,}" --json "${same[@]}") || { echo "$result" && exit 1; }
    echo "$result"
    [ $shard -gt 0 ] || same=(--uuid "$(field uuid)" --data "$(field data)")
done

# Only now, so that a restore that has failed can be repeated.
for ((shard = 0; shard < SHARDS; shard++)); do
    echo $id >/volumes/$shard/id
    mv /volumes/$shard/restored /volumes/$shard/node
    sync -f /volumes/$shard
done
