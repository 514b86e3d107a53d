#!/usr/bin/env bash
# Makes a Debian package from a finished build, and prints its path:
#     deb.sh BUILD-DIRECTORY [lockstep | lockstep-sync] [OUTPUT-DIRECTORY]
# Times are those of the last commit, or SOURCE_DATE_EPOCH, so equal programs give an equal package.
set -euo pipefail
umask 022

BUILD=$(cd "$1" && pwd)
ROOT=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
NAME=${2:-lockstep}
OUTPUT=${3:-$BUILD/package}
case $NAME in
lockstep) FILES=$ROOT/deploy/debian COMPONENT=() ;;
lockstep-sync) FILES=$ROOT/deploy/debian/sync COMPONENT=(--component sync) ;;
*) echo "deb.sh: the packages are lockstep and lockstep-sync, not '$NAME'" >&2 && exit 2 ;;
esac
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git -C "$ROOT" log -1 --format=%ct 2>/dev/null || echo 0)}
export SOURCE_DATE_EPOCH
WORK=$(mktemp -d)
trap 'rm -rf "$WORK"' EXIT
TREE=$WORK/tree

add_lockstep() { # DOC-DIRECTORY
    mkdir -p "$TREE/etc/logrotate.d"
    install -m 644 "$ROOT/docs/lockstep.conf" "$TREE/etc/lockstep.conf"
    install -m 644 "$FILES/logrotate" "$TREE/etc/logrotate.d/lockstep"
    python3 "$ROOT/scripts/copy_manual.py" "$1" README.md CHANGELOG.md docs deploy/{grafana,otel,prometheus}
    printf '/etc/lockstep.conf\n/etc/logrotate.d/lockstep\n' >"$TREE/DEBIAN/conffiles"
}

add_sync() { # DOC-DIRECTORY
    install -D -m 644 "$ROOT/docs/lockstep-sync.conf" "$1/examples/users.conf"
    python3 "$ROOT/scripts/copy_manual.py" "$1" docs/{guides,reference}/sync.md
}

fill_tree() {
    local doc=$TREE/usr/share/doc/$NAME
    DESTDIR=$TREE cmake --install "$BUILD" --prefix /usr --strip "${COMPONENT[@]}" >/dev/null
    mv "$TREE/usr/lib" "$TREE/lib" # where systemd looks, also without a merged /usr
    find "$TREE/usr/share/man" -type f -exec gzip -9n {} +
    mkdir -p "$doc" "$TREE/DEBIAN"
    install -m 644 "$FILES/copyright" "$doc/copyright"
    install -m 755 "$FILES"/{postinst,prerm,postrm} "$TREE/DEBIAN/"
    if [ "$NAME" = lockstep ]; then add_lockstep "$doc"; else add_sync "$doc"; fi
}

# The packages with the libraries that the programs use.
depends() {
    mkdir "$WORK/debian"
    printf 'Source: lockstep\n\nPackage: lockstep\nArchitecture: any\n' >"$WORK/debian/control"
    (cd "$WORK" && dpkg-shlibdeps -O "$TREE"/usr/bin/*) | sed -n 's/^shlibs:Depends=//p'
}

fill_control() { # VERSION ARCHITECTURE
    local depends size
    depends=$(depends)
    size=$(du -sk --apparent-size --exclude=DEBIAN "$TREE" | cut -f 1)
    sed -e "s/@VERSION@/$1/" -e "s/@ARCHITECTURE@/$2/" -e "s/@SIZE@/$size/" -e "s/@DEPENDS@/$depends/" \
        "$FILES/control.in" >"$TREE/DEBIAN/control"
    (cd "$TREE" && find lib usr -type f -print0 | LC_ALL=C sort -z | xargs -0 md5sum) >"$TREE/DEBIAN/md5sums"
}

version=$("$BUILD/lockstep" --version)
version=${version#lockstep }
architecture=$(dpkg --print-architecture)
package=$OUTPUT/${NAME}_${version}_$architecture.deb
fill_tree
fill_control "$version" "$architecture"
mkdir -p "$OUTPUT"
dpkg-deb --root-owner-group -Zxz --build "$TREE" "$WORK/package.deb" >/dev/null
mv "$WORK/package.deb" "$package"
echo "$package"
