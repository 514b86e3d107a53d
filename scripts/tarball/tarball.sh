# Makes the tarballs: static programs for two processors, with the files around them. Sourced by ./dev package.

# shellcheck source=scripts/dev_deps.sh
. "$ROOT/scripts/dev_deps.sh"
# shellcheck source=scripts/tarball/sysroot.sh
. "$ROOT/scripts/tarball/sysroot.sh"

TARBALLS=$BUILD/tarball # has a directory for each processor, with sysroot/ and build/

# The linker reports only some such names. For the others, a library silently calls Lockstep's function instead of its own.
tarball_check_symbols() { # BUILD-DIRECTORY
    local ours theirs shared
    mapfile -t ours < <(find "$1" -name '*.a')
    mapfile -t theirs < <(grep -oh '/sysroot/[^(]*[.]a(' "$1"/*.map | sort -u | sed "s|^|$1/..|; s|($||")
    shared=$(comm -12 <(sysroot_symbols "${ours[@]}") <(sysroot_symbols "${theirs[@]}"))
    [ -z "$shared" ] || die "Lockstep and a library both define: ${shared//$'\n'/ }. Rename them in CMakeLists.txt."
}

tarball_build() { # PROCESSOR
    local dir=$TARBALLS/$1/build log=$TARBALLS/$1/configure.log targets=(lockstepd lockstep)
    local -x LOCKSTEP_PROCESSOR=$1 LOCKSTEP_SYSROOT=$TARBALLS/$1/sysroot
    [ "$1" != "$(uname -m)" ] || targets+=(manual)
    if [ "$1" = x86_64 ]; then sysroot_make amd64; else sysroot_make arm64; fi
    say "building for $1 in ${dir#"$ROOT"/}/"
    # ccache can make the sysroot's path relative, and CMake would then mistake the compiler's own directories.
    CCACHE_DISABLE=1 cmake -S "$ROOT" -B "$dir" -G Ninja --toolchain "$ROOT/cmake/tarball-toolchain.cmake" \
        -DCMAKE_BUILD_TYPE=Release -DLOCKSTEP_STATIC=ON -DLOCKSTEP_SYNC=OFF -DBUILD_TESTING=OFF >"$log" 2>&1 ||
        { cat "$log" >&2 && die "configuring failed"; }
    cmake --build "$dir" --target "${targets[@]}" >&2 || die "building failed"
    tarball_check_symbols "$dir"
}

tarball_fill() { # TREE PROCESSOR VERSION
    local tree=$1 from=$TARBALLS/$2
    # Only this machine's own programs can run here, to write the manual pages.
    DESTDIR=$tree.installed cmake --install "$TARBALLS/$(uname -m)/build" --prefix /usr/local >/dev/null
    mv "$tree.installed/usr/local" "$tree"
    install -m 755 "$from"/build/{lockstepd,lockstep} "$tree/bin"
    install -m 755 "$ROOT/deploy/tarball/install.sh" "$tree"
    install -m 644 "$ROOT/LICENSE" "$ROOT/deploy/tarball/README" "$tree"
    install -D -m 644 "$ROOT/deploy/debian/logrotate" "$tree/etc/logrotate.d/lockstep"
    cat "$ROOT/docs/lockstep.conf" "$ROOT/deploy/tarball/first-options.conf" >"$tree/etc/lockstep.conf"
    python3 "$ROOT/scripts/copy_manual.py" "$tree/share/doc/lockstep" README.md CHANGELOG.md docs \
        deploy/{grafana,otel,prometheus}
    python3 "$ROOT/scripts/tarball/bill_of_materials.py" "$from" "$DEPS_ROOT/sources" "$3" "$tree"
    (cd "$tree" && find . -type f -printf '%P\0' | LC_ALL=C sort -z | xargs -0 sha256sum) >"$tree.sums"
    mv "$tree.sums" "$tree/SHA256SUMS"
}

tarball_pack() ( # PROCESSOR OUTPUT-DIRECTORY
    umask 022
    version=$("$TARBALLS/$(uname -m)/build/lockstep" --version)
    version=${version#lockstep }
    name=lockstep-$version-linux-$1
    work=$(mktemp -d)
    trap 'rm -rf "$work"' EXIT
    tarball_fill "$work/$name" "$1" "$version"
    tar --create --directory "$work" --sort=name --owner=0 --group=0 --numeric-owner --mode=u+rw,go=u,go-w \
        --mtime="@$SOURCE_DATE_EPOCH" "$name" | gzip -n >"$work/archive"
    install -D -m 644 "$work/archive" "$2/$name.tar.gz"
    (cd "$2" && sha256sum "$name.tar.gz" >"$name.tar.gz.sha256")
    say "made ${2#"$ROOT"/}/$name.tar.gz"
)

tarball_make() { # OUTPUT-DIRECTORY PROCESSOR...
    local out=$1 processor
    shift
    case $(uname -m) in x86_64 | aarch64) ;; *) die "the tarballs can be made only on x86-64 or arm64" ;; esac
    run_command deps raft tarball
    # This machine's own programs write the manual pages of each tarball.
    for processor in $(printf '%s\n' "$(uname -m)" "$@" | sort -u); do tarball_build "$processor"; done
    for processor in "$@"; do tarball_pack "$processor" "$out"; done
}
