#!/bin/sh
# What `lockstep host` does on a host. It runs in a temporary directory, beside the files that bundle.c has sent. The
# file `request` has one value on each line: the action, the first node's port, the number of nodes, and the action's
# arguments. Every action can be repeated after an interruption.
#
# The CA's certificate is the first file to be installed, so it shows which cluster has made the others.
set -eu
umask 022
PATH=$PATH:/usr/sbin:/sbin
BIN=/usr/local/bin
UNIT=/usr/local/lib/systemd/system/lockstepd@.service
ETC=/etc/lockstep
DATA=/var/lib/lockstep-pool
DIGEST=$ETC/pool.digest # a hash of the programs and files with which all nodes have been started

fail() {
    echo "$*" >&2
    exit 1
}

report() { # NAME VALUE
    printf 'lockstep %s=%s\n' "$1" "$2"
}

hash_of() { # FILE
    [ ! -e "$1" ] || sha256sum <"$1" | cut -c 1-64
}

units() { # [INDEX...]
    # shellcheck disable=SC2046
    [ $# -gt 0 ] || set -- $(seq "$nodes")
    for k; do echo "lockstepd@$k"; done
}

is_running() { # INDEX
    systemctl is-active --quiet "lockstepd@$1"
}

is_listening() { # PORT
    grep -qs "^ *[0-9]*: [0-9A-F]*:$(printf %04X "$1") [0-9A-F:]* 0A " /proc/net/tcp /proc/net/tcp6
}

# The nodes that have the files of a member, whatever the request says of their number and ports.
members() {
    for dir in "$DATA"/*; do
        if [ -n "$(find "$dir" -maxdepth 1 -name 'group-*' 2>/dev/null)" ] && [ ! -e "$dir/spare" ]; then
            printf '%s ' "${dir##*/}"
        fi
    done
}

serving() {
    for k in $(members); do
        if is_running "$k"; then printf '%s ' "$k"; fi
    done
}

value_of() { # OPTION FILE
    sed -n "s/^$1 //p" "$2"
}

refuse_foreign_file() { # PATH [HASH THAT IS ACCEPTED]
    [ ! -e "$1" ] || [ "$(hash_of "$1")" = "${2:-}" ] || fail "$1 exists, and lockstep host add has not made it"
}

check_owner() {
    if [ -e $ETC/pool-ca.crt ]; then
        cmp -s $ETC/pool-ca.crt .$ETC/pool-ca.crt ||
            fail "it belongs to another cluster: $ETC/pool-ca.crt is not the CA of the operator's directory"
        return
    fi
    [ ! -e /usr/bin/lockstepd ] ||
        fail "it has the Debian package, whose programs these would hide. Remove it, or use --output"
    for dir in $DATA /var/lib/lockstep; do
        [ -z "$(find "$dir" -type f 2>/dev/null | head -n 1)" ] || fail "$dir has a node that lockstep host add has not made"
    done
    for file in $ETC/pool.conf $ETC/pool-options.conf $ETC/pool.crt $ETC/pool.key /etc/systemd/system/lockstepd@.service; do
        refuse_foreign_file "$file"
    done
    refuse_foreign_file $UNIT "$(hash_of .$UNIT)"
    refuse_foreign_file $BIN/lockstepd "$server_hash"
    refuse_foreign_file $BIN/lockstep "$client_hash"
}

# Members have their addresses for good. The operator's directory may be outdated, or may name this host twice.
check_identity() {
    [ -e $DIGEST ] && [ -e $ETC/pool.conf ] || return 0
    had=$(value_of pool $ETC/pool.conf)
    [ "$had" = "$(value_of pool .$ETC/pool.conf)" ] || fail "it was added as $had: use that, or remove the host first"
    had=$(value_of pool-nodes $ETC/pool.conf)
    [ "$had" -le "$nodes" ] || fail "it has $had nodes: give --nodes $had, or remove the host first"
    report nodes "$had"
    [ "$(value_of requirepass $ETC/pool.conf)" = "$(value_of requirepass .$ETC/pool.conf)" ] || report password other
}

check_ports() {
    for k in $(seq "$nodes"); do
        for each in $((port + k - 1)) $((port + k + 999)) $((port + k + 1999)) $((port + k + 9999)); do
            ! is_listening $each || is_running "$k" || fail "port $each is taken: free it, or choose others with --port"
        done
    done
}

# The temporary directory may be on a file system that runs no programs. The certificates may not exist yet.
check_programs() {
    programs=$BIN
    if [ -e .$BIN ]; then
        programs=$(mktemp -d /usr/local/.lockstep.XXXXXX)
        trap 'rm -rf "$programs"' EXIT
        trap exit HUP PIPE TERM
        install -m 700 .$BIN/* "$programs"
    fi
    for program in lockstepd lockstep; do
        "$programs/$program" --version >/dev/null || fail "$program does not run there. The tarball's static programs do"
    done
    sed "/^tls-/d; /^requirepass/d; s,^include ,&$PWD,; s,^dir .*,dir $PWD," .$ETC/pool.conf >trial.conf
    "$programs/lockstepd" trial.conf --check-config >trial.out 2>&1 || fail "$(cat trial.out)"
}

# Changes nothing. Arguments: the processor, and the hashes of lockstepd and lockstep.
action_check() {
    read -r processor && read -r server_hash && read -r client_hash
    [ "$(uname -sm)" = "Linux $processor" ] ||
        fail "it is $(uname -sm), and these programs are for Linux $processor. Use lockstep on such a machine, or --output"
    systemctl show-environment >/dev/null || fail "it does not run systemd"
    for dir in /etc /usr/local /var/lib; do [ -w $dir ] || fail "$dir is read-only"; done
    check_owner
    check_identity
    check_ports
    report serving "$(serving)"
    if [ ! -e .$BIN ] && [ "$(hash_of $BIN/lockstepd) $(hash_of $BIN/lockstep)" != "$server_hash $client_hash" ]; then
        report needs programs
        return
    fi
    check_programs
    [ ! -e $DIGEST ] || report digest "$(cat $DIGEST)"
    [ ! -e $BIN/lockstepd ] || report version "$($BIN/lockstepd --version | cut -d ' ' -f 2)"
}

add_user() {
    getent group lockstep >/dev/null || groupadd --system lockstep
    id lockstep >/dev/null 2>&1 ||
        useradd --system --gid lockstep --no-create-home --home-dir /var/lib/lockstep --shell /sbin/nologin lockstep
}

# A node may start at any time, so a file gets its name when it is complete.
put() { # PATH MODE GROUP
    [ -e ".$1" ] || return 0
    mkdir -p "${1%/*}"
    install -m "$2" -g "$3" ".$1" "$1.new"
    sync "$1.new"
    mv "$1.new" "$1"
}

action_members() {
    report members "$(members)"
}

# Installs the files, and starts the nodes that don't run. Argument: the digest.
action_install() {
    read -r digest
    put $ETC/pool-ca.crt 644 root
    # From here on, a node that starts has other files than the rest.
    grep -qsx "$digest" $DIGEST || echo mixed >$DIGEST
    add_user
    put $BIN/lockstepd 755 root
    put $BIN/lockstep 755 root
    put $UNIT 644 root
    for file in pool.key pool.crt pool-options.conf pool.conf; do put $ETC/$file 640 lockstep; done
    running=
    for k in $(seq "$nodes"); do
        if is_running "$k"; then running=yes; fi
    done
    [ -n "$running$(members)" ] || echo "$digest" >$DIGEST
    action_members
    report running "$running"
    report digest "$(cat $DIGEST)"
    systemctl daemon-reload
    # shellcheck disable=SC2046
    systemctl enable --now $(units) || fail "its nodes don't start: see journalctl -u 'lockstepd@*' there"
}

# Argument: the indexes of the nodes.
action_restart() {
    read -r indexes
    # shellcheck disable=SC2046,SC2086
    systemctl restart $(units $indexes) || fail "its nodes don't start: see journalctl -u 'lockstepd@*' there"
}

# Argument: the digest, with which all nodes have started and caught up.
action_confirm() {
    read -r digest
    echo "$digest" >$DIGEST
}

# Stops nothing while a member runs here, whatever a cluster has said.
action_stop() {
    running=$(serving)
    report serving "$running"
    [ -z "$running" ] || return 0
    # shellcheck disable=SC2046
    [ ! -e $UNIT ] || systemctl disable --now $(units)
    rm -f $DIGEST
}

if [ "$(id -u)" != 0 ]; then
    sudo -n true 2>/dev/null || fail "the user $(id -un) has no permission: log in as root, or allow sudo without a password"
    exec sudo -n sh "$0"
fi
exec <request
read -r action && read -r port && read -r nodes
"action_$action"
report "done" yes
