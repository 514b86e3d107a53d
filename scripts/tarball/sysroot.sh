# The headers and static libraries from which the tarball's programs are built. Sourced by ./dev package.
#
# They are Debian's packages, with its security updates, unpacked into a directory. sysroot/contents/ has two files for
# each package: NAME.control with its fields, and NAME.list with its files. bill_of_materials.py reads them.

SYSROOT_SUITE=trixie
# Beside the packages of the everyday build: what the static libraries need, and the texts of the common licences.
SYSROOT_PACKAGES=(libstdc++-14-dev zlib1g-dev libzstd-dev libunistring-dev base-files)

sysroot_unpack() { # SYSROOT APT-DIRECTORY
    local deb name packages
    # Lua comes from the pinned sources, and the other two from sysroot_build.
    mapfile -t packages < <(packages_of build | grep -e '-dev$' | grep -v 'lua\|libcurl\|libcbor')
    say "sysroot: downloading ${#packages[@]} libraries and what they depend on"
    debian_apt "$2" install --download-only --yes --no-install-recommends "${packages[@]}" "${SYSROOT_PACKAGES[@]}"
    mkdir -p "$1/contents"
    say "sysroot: unpacking $(find "$2/cache/archives" -name '*.deb' | wc -l) packages"
    for deb in "$2"/cache/archives/*.deb; do
        name=$1/contents/$(dpkg-deb --field "$deb" Package)
        dpkg-deb --field "$deb" >"$name.control"
        dpkg-deb --vextract "$deb" "$1" | sed 's|^[.]||' >"$name.list"
    done
    find "$1/usr/lib" \( -name '*.so' -o -name '*.so.*' \) -delete
}

# Builds a library from Debian's source package, with Debian's patches.
sysroot_build() { # SYSROOT APT-DIRECTORY SOURCE-PACKAGE/[FOLDER] CMAKE-OPTION...
    local sysroot=$1 apt=$2 package=${3%%/*} folder=${3#*/} source
    local work=$apt/$package log=$apt/$package.log
    shift 3
    mkdir "$work"
    say "sysroot: building $package from its source (log: ${log#"$ROOT"/})"
    (cd "$work" && debian_apt "$apt" source "$package")
    source=$(echo "$work/$package"-*/)
    {
        cmake -S "$source/$folder" -B "$work/build" -G Ninja --toolchain "$ROOT/cmake/tarball-toolchain.cmake" \
            -DCMAKE_BUILD_TYPE=Release -DBUILD_SHARED_LIBS=OFF -DBUILD_TESTING=OFF -DCMAKE_INSTALL_PREFIX=/usr \
            "-DCMAKE_INSTALL_LIBDIR=lib/$LOCKSTEP_PROCESSOR-linux-gnu" "$@" &&
            cmake --build "$work/build" && DESTDIR=$sysroot cmake --install "$work/build"
    } >"$log" 2>&1 || { cat "$log" >&2 && die "building $package failed"; }
    install -D -m 644 "$source/debian/copyright" "$sysroot/usr/share/doc/$package/copyright"
    cp "$work/build/install_manifest.txt" "$sysroot/contents/$package.list"
    printf 'Package: %s\nVersion: %s\nArchitecture: source\n' "$package" \
        "$(dpkg-parsechangelog --file "$source/debian/changelog" --show-field Version)" >"$sysroot/contents/$package.control"
}

# Debian's GnuTLS can use smart cards through p11-kit, which can't be linked statically. GnuTLS calls it only for keys that
# are named by a URL, and net/http/http_keys.c passes it no names. So a linker script takes the place of that library.
sysroot_leave_out_p11_kit() { # SYSROOT
    local libraries=$1/usr/lib/$LOCKSTEP_PROCESSOR-linux-gnu
    nm --undefined-only --format=just-symbols --quiet "$libraries/libgnutls.a" | sed -n 's/^p11_kit_.*/& = abort;/p' |
        sort -u >"$libraries/libp11-kit.a"
}

sysroot_symbols() { # ARCHIVE...
    nm --defined-only --extern-only --format=just-symbols --quiet "$@" | grep '^[a-z]' | sort -u
}

# GnuTLS and OpenSSL have ciphers in assembly under the same names. Each must call its own.
sysroot_separate_ciphers() { # SYSROOT
    local libraries=$1/usr/lib/$LOCKSTEP_PROCESSOR-linux-gnu
    comm -12 <(sysroot_symbols "$libraries/libgnutls.a") <(sysroot_symbols "$libraries/libcrypto.a") |
        sed 's/.*/& gnutls_own_&/' >"$1/renamed"
    "$LOCKSTEP_PROCESSOR-linux-gnu-objcopy" --redefine-syms="$1/renamed" "$libraries/libgnutls.a"
}

# Makes LOCKSTEP_SYSROOT for LOCKSTEP_PROCESSOR, unless it is less than a week old and was made in the same way.
sysroot_make() { # DEBIAN-ARCHITECTURE
    local sysroot=$LOCKSTEP_SYSROOT apt=$LOCKSTEP_SYSROOT.apt recipe main security sources=() type
    recipe=$(cat "${BASH_SOURCE[0]}" "$ROOT/cmake/tarball-toolchain.cmake" <(packages_of build) | sha256sum)
    [ -n "$(find "$sysroot/recipe" -mtime -7 2>/dev/null)" ] && [ "$(cat "$sysroot/recipe")" = "$recipe" ] && return
    main=$(debian_mirror Debian)
    security=$(debian_mirror Debian-Security)
    if [ -z "$main" ] || [ -z "$security" ]; then
        die "the tarball's libraries come from Debian's archive and its security updates, and apt does not list both here." \
            "Run this command on Debian, or in a container of the image debian:12."
    fi
    say "making the sysroot for $LOCKSTEP_PROCESSOR, from Debian $SYSROOT_SUITE (some minutes)"
    rm -rf "${sysroot%/*}" # with the objects that were compiled from the old one
    for type in deb deb-src; do sources+=("$type $main $SYSROOT_SUITE" "$type $security $SYSROOT_SUITE-security"); done
    say "sysroot: reading the archive's lists of packages"
    debian_apt_open "$apt" "$1" "${sources[@]}"
    sysroot_unpack "$sysroot" "$apt"
    sysroot_leave_out_p11_kit "$sysroot"
    sysroot_separate_ciphers "$sysroot"
    # Debian has no static libcbor.
    sysroot_build "$sysroot" "$apt" libcbor/ -DWITH_EXAMPLES=OFF -DSANITIZE=OFF \
        -DCMAKE_INTERPROCEDURAL_OPTIMIZATION_RELEASE=OFF
    # Only its shared libxxhash uses AVX2 where the processor has it.
    [ "$1" != amd64 ] || sysroot_build "$sysroot" "$apt" xxhash/cmake_unofficial -DDISPATCH=ON -DXXHASH_BUILD_XXHSUM=OFF
    # Debian's libcurl needs Kerberos, which has no static library. This one has only HTTP, and trusts the certificate
    # authorities that OpenSSL trusts.
    sysroot_build "$sysroot" "$apt" curl/ -DHTTP_ONLY=ON -DCURL_USE_OPENSSL=ON -DCURL_USE_PKGCONFIG=ON \
        -DCURL_CA_{BUNDLE,PATH}=none -DCURL_CA_FALLBACK=ON -DCURL_DISABLE_OPENSSL_AUTO_LOAD_CONFIG=ON \
        -DBUILD_{CURL_EXE,EXAMPLES,LIBCURL_DOCS,MISC_DOCS}=OFF -DENABLE_CURL_MANUAL=OFF -DPICKY_COMPILER=OFF \
        -DCURL_{ZLIB,ZSTD,BROTLI,USE_LIBPSL,USE_LIBSSH2}=OFF -DUSE_{NGHTTP2,LIBIDN2}=OFF -DCMAKE_UNITY_BUILD=ON
    rm -rf "$apt"
    echo "$recipe" >"$sysroot/recipe"
}
