#!/bin/sh
# A drain trusts readiness, but a ready node may lag. So a deleted pod votes on while its shard needs it, until
# its grace period ends. The pause lets clients move away, and lets pods that are deleted together all pass the check.
id=$(cat /data/node/spare-id 2>/dev/null || cat /data/id)
is_spare() { timeout 2 lockstep cli --addr 127.0.0.1:7379 PING 2>&1 | grep -q 'Connection refused'; }
# If this node hangs, another one answers for it.
may_stop() { lockstep status --may-stop "$id" --addr "$LOCKSTEP_ADDR,$PEERS" >/dev/null 2>&1; }
# A shard that has not joined lacks the operator's user.
may_stop_as_default() { LOCKSTEP_USER=default LOCKSTEP_PASSWORD=${LOCKSTEPD_REQUIREPASS-} may_stop; }
until may_stop || is_spare || (may_stop_as_default); do sleep 1; done
sleep 3
