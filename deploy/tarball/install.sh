#!/bin/sh
# Installs or upgrades Lockstep from this directory: the programs, the manual and the systemd units in /usr/local, the
# user lockstep, and /etc/lockstep.conf if there is none.
#
# The node is not started: it must be configured first. An upgrade does not restart it either, so that not all nodes of
# a cluster restart at the same time.
set -eu
umask 022
PATH=$PATH:/usr/sbin:/sbin
PREFIX=/usr/local # as in the units

fail() {
    echo "install.sh: $*" >&2
    exit 1
}

check() {
    [ "$(id -u)" = 0 ] || fail "run it as root. Without root, the programs in bin/ work where they are"
    sha256sum -c SHA256SUMS >/dev/null || fail "files are missing or damaged: unpack the tarball again"
    # Its upgrades would have no effect, and purging it later would delete the configuration.
    case $(dpkg-query --show --showformat='${db:Status-Status}' lockstep 2>/dev/null) in
    '' | not-installed) ;;
    *) fail "this host has the Debian package lockstep, or its configuration. Upgrade that, or replace it, which stops" \
        "the node and keeps its data: save /etc/lockstep.conf with cp -p, run apt-get purge lockstep, put the file back," \
        "run install.sh, and then systemctl enable --now lockstepd, and any backup service or ledger archiver that ran" ;;
    esac
}

add_user() {
    if ! { getent group lockstep || grep '^lockstep:' /etc/group; } >/dev/null 2>&1; then
        if command -v groupadd >/dev/null; then groupadd --system lockstep; else addgroup -S lockstep; fi
    fi
    if id lockstep >/dev/null 2>&1; then
        id -nG lockstep | tr ' ' '\n' | grep -qx lockstep ||
            fail "the user lockstep could not read its configuration. Run: usermod --append --groups lockstep lockstep"
    elif command -v useradd >/dev/null; then
        useradd --system --gid lockstep --no-create-home --home-dir /var/lib/lockstep --shell /sbin/nologin lockstep
    else # BusyBox
        adduser -S -D -H -G lockstep -h /var/lib/lockstep -s /sbin/nologin lockstep
    fi
}

# A running node may start the program at any time, so the file gets its name when it is complete.
copy() { # FILE TARGET
    mkdir -p "${2%/*}"
    cp "$1" "$2.new"
    case $1 in bin/*) chmod 755 "$2.new" ;; *) chmod 644 "$2.new" ;; esac
}

# This directory may be on a file system that runs no programs.
copy_programs() {
    copy bin/lockstepd $PREFIX/bin/lockstepd
    copy bin/lockstep $PREFIX/bin/lockstep
    if ! $PREFIX/bin/lockstep.new --version >/dev/null 2>&1; then
        rm $PREFIX/bin/lockstepd.new $PREFIX/bin/lockstep.new
        fail "these programs don't run here. This machine needs the tarball for linux-$(uname -m)"
    fi
    sync $PREFIX/bin/lockstepd.new $PREFIX/bin/lockstep.new
    mv $PREFIX/bin/lockstep.new $PREFIX/bin/lockstep
    mv $PREFIX/bin/lockstepd.new $PREFIX/bin/lockstepd
}

copy_other_files() {
    rm -rf $PREFIX/share/doc/lockstep
    cut -c 67- SHA256SUMS | while read -r file; do
        case $file in
        lib/* | share/*) target=$PREFIX/$file ;;
        LICENSE | licenses/* | sbom.cdx.json) target=$PREFIX/share/doc/lockstep/$file ;;
        *) continue ;;
        esac
        copy "$file" "$target"
        mv "$target.new" "$target"
    done
}

configure() {
    if [ ! -e /etc/lockstep.conf ]; then # it may get a password, and CONFIG REWRITE writes to it
        install -o root -g lockstep -m 660 etc/lockstep.conf /etc/lockstep.conf
    fi
    if [ -d /etc/logrotate.d ] && [ ! -e /etc/logrotate.d/lockstep ]; then
        install -m 644 etc/logrotate.d/lockstep /etc/logrotate.d/lockstep
    fi
    if [ -d /run/systemd/system ]; then
        systemctl daemon-reload
        # They must be able to read what upgraded nodes write.
        systemctl try-restart lockstep-backup 'lockstep-ledger-archive@*'
    fi
}

[ $# = 0 ] || fail "it takes no arguments, and installs into $PREFIX. For another place, copy the two programs in bin/"
cd "$(dirname "$0")"
check
add_user
copy_programs
copy_other_files
configure
echo "Installed $($PREFIX/bin/lockstep --version) in $PREFIX."
