# Makes the tarballs: static programs for two processors, with the files around them. Sourced by ./dev package.

# shellcheck source=scripts/dev_deps.sh
. "$ROOT/scripts/dev_deps.sh"
# shellcheck source=scripts/tarball/sysroot.sh
. "$ROOT/scripts/tarball/sysroot.sh"

TARBALLS=$BUILD/tarball # has a directory for each processor, with sysroot/, build/ and, for this machine's, training/

# The linker reports only some such names. For the others, a library silently calls Lockstep's function instead of its own.
# With link-time optimisation our archives hold bitcode, which nm reads through the plug-in that comes with clang.
tarball_check_symbols() { # BUILD-DIRECTORY
    local ours theirs shared
    mapfile -t ours < <(find "$1" -name '*.a')
    mapfile -t theirs < <(grep -oh '/sysroot/[^(]*[.]a(' "$1"/*.map | sort -u | sed "s|^|$1/..|; s|($||")
    shared=$(comm -12 <(sysroot_symbols "${ours[@]}") <(sysroot_symbols "${theirs[@]}"))
    [ -z "$shared" ] || die "Lockstep and a library both define: ${shared//$'\n'/ }. Rename them in CMakeLists.txt."
}

tarball_compile() { # BUILD-DIRECTORY PGO-STAGE TARGET...
    local dir=$1 stage=$2 log=$1.log
    shift 2
    say "building for $LOCKSTEP_PROCESSOR in ${dir#"$ROOT"/}/"
    # ccache can make the sysroot's path relative, and CMake would then mistake the compiler's own directories.
    # A profile names a static function by the path of its source, so both stages share the unpacked libraries.
    CCACHE_DISABLE=1 cmake -S "$ROOT" -B "$dir" -G Ninja --toolchain "$ROOT/cmake/tarball-toolchain.cmake" \
        -DCMAKE_BUILD_TYPE=Release -DLOCKSTEP_STATIC=ON -DLOCKSTEP_SYNC=OFF -DBUILD_TESTING=OFF \
        "-DLOCKSTEP_PGO=$stage" "-DLOCKSTEP_UNPACKED=${dir%/*}/build/sources" >"$log" 2>&1 ||
        { cat "$log" >&2 && die "configuring failed"; }
    cmake --build "$dir" --target "$@" >&2 || die "building failed"
}

# Gives BUILD-DIRECTORY a profile of today's server, as `train` in scripts/dev_build.sh does for gcc.
tarball_train() { # BUILD-DIRECTORY
    local training=${1%/*}/training profile=$1/lockstepd.profdata
    tarball_compile "$training" generate lockstepd
    [ "$training/lockstepd" -nt "$profile" ] || return 0
    say "training"
    rm -rf "$training/profiles"
    LLVM_PROFILE_FILE=$training/profiles/%p.profraw LOCKSTEPD=$training/lockstepd \
        python3 "$ROOT/tests/bench/training.py" >&2 || die "the training failed"
    # --sparse leaves out the functions that never ran, so clang optimises them as without a profile, not for size.
    llvm-profdata-22 merge --sparse --output="$profile.new" "$training"/profiles/*.profraw ||
        die "merging the profiles failed"
    find "$1" -name '*.o' -delete # they don't depend on the profile
    mv "$profile.new" "$profile"
}

tarball_build() { # PROCESSOR [PGO-STAGE]
    local dir=$TARBALLS/$1/build stage=${2:-} targets=(lockstepd lockstep)
    local -x LOCKSTEP_PROCESSOR=$1 LOCKSTEP_SYSROOT=$TARBALLS/$1/sysroot
    [ "$1" != "$(uname -m)" ] || targets+=(manual)
    if [ "$1" = x86_64 ]; then sysroot_make amd64; else sysroot_make arm64; fi
    [ "$stage" != use ] || tarball_train "$dir"
    tarball_compile "$dir" "$stage" "${targets[@]}"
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
    local out=$1 native processor
    shift
    native=$(uname -m)
    case $native in x86_64 | aarch64) ;; *) die "the tarballs can be made only on x86-64 or arm64" ;; esac
    run_command deps raft tarball
    # Only this machine's own programs can be trained. They also write the manual pages of each tarball.
    if [[ " $* " == *" $native "* ]]; then tarball_build "$native" use; else tarball_build "$native"; fi
    for processor in "$@"; do [ "$processor" = "$native" ] || tarball_build "$processor"; done
    for processor in "$@"; do tarball_pack "$processor" "$out"; done
}
