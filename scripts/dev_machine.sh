# machine: tests with a real kernel, systemd and Docker, in a virtual machine
#
# usage: ./dev machine [--list] [--package FILE] [--old-package FILE] [--tarball FILE] [--image FILE] [CHECK]...
#
# Each check boots this machine's release of Debian under QEMU, without KVM and without a network card,
# and takes some minutes. The default is all checks. It needs root, and Debian on x86-64.
# build/machine/ keeps the guest's disk, and in CHECK.log the commands with what they printed.
#
# --list          names and describes the checks
# --package       the Debian package to test; by default it is made from the release build, without PGO
# --old-package   the package of 0.5.0, for the check upgrade; by default it is built from its commit
# --tarball       the tarball for x86-64, beside its checksum; by default ./dev package tarball makes it
# --image         the container image, for the check compose, such as that of ./dev package image;
#                 by default it is made the same way from the package, on this release of Debian
#
# For compose, micromamba installs Docker Compose from conda-forge into ~/.cache/lockstep.

# shellcheck source=scripts/dev_package.sh
. "$ROOT/scripts/dev_package.sh"
# shellcheck source=scripts/dev_deps.sh
. "$ROOT/scripts/dev_deps.sh"

machine_image() { # PACKAGE IMAGE
    local IMAGE=${2%/*} IMAGE_SUITE
    IMAGE_SUITE=$(os_release VERSION_CODENAME)
    package_base "$1"
    python3 "$ROOT/deploy/image/make.py" "$IMAGE/base.tar" "$1" "$2"
}

dev_machine() {
    local out=$BUILD/machine run=(python3 "$ROOT/tests/machine/run.py") known checks=() package='' image='' tarball=''
    known=$("${run[@]}" --list | cut -d ' ' -f 1)
    while [ $# -gt 0 ]; do
        case $1 in
        --package | --old-package | --tarball | --image) [ -f "${2:-}" ] || die "$1 needs a file that exists" ;;
        esac
        case $1 in
        --list) exec "${run[@]}" --list ;;
        --package) package=$2 && shift ;;
        --tarball) tarball=$2 && shift ;;
        --image) image=$2 && shift ;;
        --old-package) run+=("$1" "$2") && shift ;;
        *)
            grep -qxF -- "$1" <<<"$known" || die "no check or option '$1'; the checks are: ${known//$'\n'/ }"
            checks+=("$1")
            ;;
        esac
        shift
    done
    [ ${#checks[@]} -gt 0 ] || mapfile -t checks <<<"$known"
    [ "$(id -u) $(uname -m) $(os_release ID)" = "0 x86_64 debian" ] || die "this needs root, and Debian on x86-64"
    run_command deps machine package
    mkdir -p "$out"
    if [ -z "$package" ]; then
        run_command build release lockstepd lockstep manual
        package=$(DPKG_DEB_COMPRESSOR_LEVEL=1 "$ROOT/scripts/deb.sh" "$BUILD" lockstep "$out")
    fi
    "$ROOT/tests/machine/make_root.sh" "$out" "$package"
    if [[ -z $tarball && " ${checks[*]} " = *" tarball "* ]]; then
        run_command package tarball
        tarball=$PACKAGES/lockstep-$(dpkg-deb --field "$package" Version)-linux-x86_64.tar.gz
    fi
    if [[ " ${checks[*]} " = *" compose "* ]]; then
        deps_conda compose docker-compose 5.5.1
        [ -n "$image" ] || machine_image "$package" "${image:=$out/image.tar}"
        run+=(--image "$image" --compose "$DEPS_ROOT/compose/bin/docker-compose")
    fi
    exec "${run[@]}" --package "$package" --tarball "$tarball" "${checks[@]}"
}
