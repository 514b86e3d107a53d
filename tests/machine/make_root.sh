#!/usr/bin/env bash
# Makes the guest's disk and kernel, DIRECTORY/root.img and vmlinuz, unless they are up to date:
#     make_root.sh DIRECTORY PACKAGE.deb
# The guest has this machine's release of Debian, and what the package depends on. It has no udev, which boots slowly.
set -euo pipefail

HERE=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=scripts/debian.sh
. "$HERE/../../scripts/debian.sh"
die() { echo "error: $*" >&2 && exit 1; }

out=$1 tree=$1/tree
packages='systemd,systemd-sysv,dbus,kmod,iproute2,procps,python3,logrotate,e2fsprogs,xfsprogs,redis-tools,'
packages+='openssh-server,iptables,docker.io,?exact-name(docker-cli),' # the last is a package of its own since Debian 13
packages+=$(dpkg-deb --field "$2" Depends | sed 's/ *([^)]*)//g; s/ //g')
inputs=$(cat - "$0" "$HERE/guest/terminals"* <<<"$packages" | sha256sum)
[ "$(cat "$out/root.inputs" 2>/dev/null)" != "$inputs" ] || exit 0

echo "==> making the guest's disk (some minutes)" >&2
rm -rf "$tree" "$out"/root.{img,inputs}
# The cloud kernel has NVMe and ext4 built in. It is only unpacked, since it needs no initrd.
# shellcheck disable=SC2016
debian_bootstrap "$(os_release VERSION_CODENAME)" "$tree" --variant=apt --include="$packages" \
    --chrooted-customize-hook='cd /tmp &&
        apt-get -qq download $(apt-cache depends linux-image-cloud-amd64 | sed -n "s/^ *Depends: //p") &&
        for deb in *.deb; do dpkg-deb --fsys-tarfile $deb | tar -x --keep-directory-symlink -C /; done &&
        rm *.deb && depmod $(ls /lib/modules)'
mv "$tree"/boot/vmlinuz-* "$out/vmlinuz"
install -m 755 "$HERE/guest/terminals" "$tree/usr/local/bin"
install -m 644 "$HERE/guest/terminals.service" "$tree/etc/systemd/system"
echo guest >"$tree/etc/hostname"
echo '127.0.0.1 localhost guest' >"$tree/etc/hosts"
truncate --size=0 "$tree/etc/resolv.conf" "$tree/etc/apt/sources.list"
{
    systemctl=(chroot "$tree" systemctl --quiet)
    "${systemctl[@]}" enable terminals
    "${systemctl[@]}" disable ssh docker.service docker.socket containerd e2scrub_reap
    "${systemctl[@]}" mask getty.target timers.target ldconfig systemd-journal-catalog-update
} 2>"$out/root.log"
mke2fs -q -t ext4 -d "$tree" "$out/root.img" 8G >>"$out/root.log"
rm -rf "$tree"
echo "$inputs" >"$out/root.inputs"
