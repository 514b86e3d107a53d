# package: makes the tarballs, the Debian packages and a container image
#
# usage: ./dev package [--processor x86_64 | aarch64] [tarball | test-tarball | deb | image | test]...
#
# tarball build/package/lockstep-VERSION-linux-PROCESSOR.tar.gz for x86_64 and aarch64, with static
#         programs that run on any Linux. It needs apt with Debian's archive, from which it takes the
#         libraries. They are kept in build/tarball/ for a week; delete it to get newer ones.
#         It needs root or sudo to install missing build tools. --processor makes only that tarball.
#         The programs of this machine's processor are always built, since they write the manual pages.
#         Only that processor's tarball gets profile-guided and link-time optimisation.
# test-tarball
#         makes them, runs clusters from them in an empty root, and mixes both processors. It needs root.
# deb     build/package/lockstep_VERSION_ARCHITECTURE.deb, and lockstep-sync_... with the connector,
#         for the release of Debian that runs here
# image   build/package/lockstep_VERSION_ARCHITECTURE.oci.tar, an OCI image of Debian 13 with both
#         packages. It needs no container runtime, but root or user namespaces. On another system
#         than Debian 13 it needs root or sudo, and builds the programs again (./dev bare dockerfile).
# test    makes the packages and the image, runs clusters from them,
#         runs the image on the test bed of ./dev kubernetes,
#         and checks the alerts and the dashboard in deploy/. It takes many minutes. ./dev test --preset
#         pgo runs the process tests on their build, and ./dev check runs both.
#
# Without an argument, makes the packages and the image. They have the programs of ./dev build pgo.
# That build and the tarball's train the server on loopback whenever it has changed. Each training gives
# a slightly different profile, and so different programs. Equal programs give equal files: their times
# are those of the last commit, or SOURCE_DATE_EPOCH. The image's base is kept in build/package/image/
# for a week; delete base.tar to get newer packages of Debian.

# shellcheck source=scripts/debian.sh
. "$ROOT/scripts/debian.sh"
# shellcheck source=scripts/dev_kubernetes.sh
. "$ROOT/scripts/dev_kubernetes.sh"
# shellcheck source=scripts/tarball/tarball.sh
. "$ROOT/scripts/tarball/tarball.sh"

PACKAGES=$BUILD/package
IMAGE=$PACKAGES/image # what the image is made of
IMAGE_SUITE=trixie    # as in the Dockerfile. With the librdkafka of Debian 12, SCRAM fails against Kafka 4.

# Debian with the libraries that the packages depend on, and the image's user. Comes from the archives that this machine
# is configured with.
package_base() { # DEB...
    local base=$IMAGE/base.tar depends file
    depends=$(for file in "$@"; do dpkg-deb --field "$file" Depends; done | sed 's/ *([^)]*)//g; s/ //g' | paste -sd ,)
    [ -n "$(find "$base" -mtime -7 2>/dev/null)" ] && [ "$(cat "$base.depends" 2>/dev/null)" = "$depends" ] && return
    say "making the image's base, Debian $IMAGE_SUITE (some minutes)"
    # shellcheck disable=SC2016
    debian_bootstrap "$IMAGE_SUITE" "$base.new" --format=tar --variant=essential --include="$depends" \
        --dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-include=/usr/share/doc/*/copyright' \
        --dpkgopt='path-exclude=/usr/share/man/*' --dpkgopt='path-exclude=/usr/share/locale/*' \
        --customize-hook='echo "lockstep:x:7379:7379::/data:/usr/sbin/nologin" >>"$1/etc/passwd"' \
        --customize-hook='echo "lockstep:x:7379:" >>"$1/etc/group"' \
        --customize-hook='rm -f "$1"/etc/apt/sources.list "$1"/etc/apt/sources.list.d/* "$1"/etc/resolv.conf' \
        --customize-hook='rm -f "$1"/etc/hostname "$1"/var/log/*.log "$1"/var/log/apt/*' \
        --customize-hook='rm -f "$1"/etc/apt/apt.conf.d/99mmdebstrap'
    echo "$depends" >"$base.depends"
    mv "$base.new" "$base"
}

package_image() { # NAME SYNC-DEB
    local debs=("$IMAGE/${1##*/}.deb" "$IMAGE/${2##*/}")
    mkdir -p "$IMAGE"
    if [ "$(os_release VERSION_CODENAME)" = "$IMAGE_SUITE" ]; then
        cp "$1.deb" "$2" "$IMAGE"
    else
        run_command bare --packages "$IMAGE" dockerfile
    fi
    package_base "${debs[@]}"
    python3 "$ROOT/deploy/image/make.py" "$IMAGE/base.tar" "${debs[@]}" "$1.oci.tar"
    ln -f "$1.oci.tar" "$IMAGE" # the tests expect it beside its packages
    say "made ${1#"$ROOT"/}.oci.tar"
}

package_test() { # NAME
    run_command deps test package-test
    kubernetes_tools
    LOCKSTEPD=$BUILD/pgo/lockstepd exec "$KUBERNETES_PYTHON" "$ROOT/tests/package/run.py" "$1"
}

package_test_tarball() {
    run_command deps test tarball-test
    run_command build --programs release lockstepd lockstep
    python3 "$ROOT/tests/package/run_tarball.py" "$PACKAGES"
}

dev_package() {
    local name sync parts=() processors=(x86_64 aarch64) tarball='' debs='' image=''
    [ $# -gt 0 ] || set -- image
    while [ $# -gt 0 ]; do
        case $1 in
        --processor)
            [ ${#processors[@]} -gt 1 ] || die "give --processor once, or leave it out for both processors"
            case ${2:-} in
            x86_64 | amd64) processors=(x86_64) ;;
            aarch64 | arm64) processors=(aarch64) ;;
            *) die "--processor takes x86_64 or aarch64, not '${2:-}'" ;;
            esac
            shift
            ;;
        tarball | test-tarball) tarball=1 ;;
        deb) debs=1 ;;
        image | test) debs=1 image=1 ;;
        *) die "unknown argument '$1'; see ./dev package --help" ;;
        esac
        parts+=("$1")
        shift
    done
    set -- "${parts[@]}"
    if [ ${#processors[@]} -eq 1 ] && [[ -n $debs || -z $tarball || " $* " == *" test-tarball "* ]]; then
        die "--processor goes with tarball alone. test-tarball needs both processors, and packages are for this machine's."
    fi
    SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git -C "$ROOT" log -1 --format=%ct 2>/dev/null || echo 0)}
    export SOURCE_DATE_EPOCH
    [ -z "$tarball" ] || tarball_make "$PACKAGES" "${processors[@]}"
    case " $* " in *" test-tarball "*) package_test_tarball ;; esac
    [ -n "$debs" ] || return 0
    run_command deps sync package
    run_command build --programs pgo lockstepd lockstep manual manual_sync
    name=$("$ROOT/scripts/deb.sh" "$BUILD/pgo" lockstep "$PACKAGES")
    say "made ${name#"$ROOT"/}"
    sync=$("$ROOT/scripts/deb.sh" "$BUILD/pgo" lockstep-sync "$PACKAGES")
    say "made ${sync#"$ROOT"/}"
    name=${name%.deb}
    [ -z "$image" ] || package_image "$name" "$sync"
    case " $* " in *" test "*) package_test "$IMAGE/${name##*/}" ;; esac
}
