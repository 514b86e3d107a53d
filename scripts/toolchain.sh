# Gives ./dev the versions of GCC, CMake, Python, Go and Java that the project needs, where the machine's own are older.
# They go to $TOOLCHAIN, whose bin/ is first in the PATH of ./dev. Sourced by dev_deps.sh.

GCC_VERSION=16 CMAKE_VERSION=4.4 GO_VERSION=1.27.5 JAVA_VERSION=25 RATTLER_VERSION=0.30.2
PYTHON_VERSION=$(cat "$ROOT/.python-version")

is_at_least() { # WANTED COMMAND...: the command prints its version
    local found
    found=$("${@:2}" 2>/dev/null | grep -oE '[0-9]+(\.[0-9]+)*' | sed -n 1p) || return 1
    printf '%s\n' "$1" "$found" | sort --version-sort --check=quiet
}

# Each program gets a folder of its own, so that the compiler does not find the libraries that come with the others.
toolchain_fetch() { # FOLDER PACKAGE...
    local venv=$TOOLCHAIN/rattler-$RATTLER_VERSION
    say "installing from conda-forge: ${*:2}"
    install_packages python3-venv ca-certificates
    mkdir -p "$TOOLCHAIN/bin"
    if [ ! -e "$venv/ready" ]; then
        { python3 -m venv --clear "$venv" &&
            "$venv/bin/pip" install --quiet --disable-pip-version-check "py-rattler==$RATTLER_VERSION"; } ||
            die "installing py-rattler into $venv failed"
        touch "$venv/ready"
    fi
    rm -rf "${TOOLCHAIN:?}/$1"
    "$venv/bin/python" "$ROOT/scripts/conda_install.py" "$TOOLCHAIN/$1" "${@:2}" ||
        die "that failed; try again, or install that version yourself, and put it into PATH"
}

toolchain_link() { # PROGRAM...
    mkdir -p "$TOOLCHAIN/bin"
    ln -sf --target-directory "$TOOLCHAIN/bin" "$@"
    hash -r
}

# This GCC is made for conda-forge's libraries. It is turned to the machine's, and its programs get its own run-time
# libraries statically, so that they run without it.
toolchain_gcc() {
    local processor platform=64 name program folder=$TOOLCHAIN/gcc
    is_at_least "$GCC_VERSION" gcc -dumpfullversion && is_at_least "$GCC_VERSION" g++ -dumpfullversion && return
    processor=$(uname -m)
    [ "$processor" = x86_64 ] || platform=$processor
    toolchain_fetch gcc "gcc_impl_linux-$platform=$GCC_VERSION" "gxx_impl_linux-$platform=$GCC_VERSION"
    find "$folder" \( -name specs -o -name libstdc++.so \) -delete
    for name in gcc-ar gcc-ranlib cc c++ gcc g++; do
        program=("$folder/bin/$processor-conda-linux-gnu-$name")
        [[ $name == gcc-* ]] || program+=(--sysroot=/ "-B/usr/lib/$processor-linux-gnu"
            -idirafter "/usr/include/$processor-linux-gnu" -static-libasan -static-libubsan -static-libtsan)
        printf '#!/usr/bin/env bash\nexec %s "$@"\n' "${program[*]@Q}" >"$TOOLCHAIN/bin/$name"
        chmod +x "$TOOLCHAIN/bin/$name"
    done
    hash -r
}

toolchain_cmake() {
    is_at_least "$CMAKE_VERSION" cmake --version && return
    toolchain_fetch cmake "cmake=$CMAKE_VERSION"
    toolchain_link "$TOOLCHAIN"/cmake/bin/{cmake,ctest}
}

toolchain_python() {
    is_at_least "$PYTHON_VERSION" python3 --version && return
    toolchain_fetch python "python=$PYTHON_VERSION"
    toolchain_link "$TOOLCHAIN/python/bin/python3"
}

# Debian's Maven is too old for the plug-ins, so it is replaced together with Java.
toolchain_java() {
    is_at_least "$JAVA_VERSION" javac --version && return
    toolchain_fetch java "openjdk=$JAVA_VERSION" maven
    [ ! -e /etc/ssl/certs/java/cacerts ] || # it trusts the authorities that the machine trusts
        ln -sf /etc/ssl/certs/java/cacerts "$TOOLCHAIN/java/lib/jvm/lib/security/cacerts"
    toolchain_link "$TOOLCHAIN"/java/bin/{java,javac,mvn}
}

# Go's releases are modules, which any older Go can download and verify.
toolchain_go() (
    is_at_least "${GO_VERSION%.*}" go env GOVERSION && return
    say "installing with go: Go $GO_VERSION"
    module=golang.org/toolchain@v0.0.1-go$GO_VERSION.linux-$(go env GOHOSTARCH)
    rm -rf "$TOOLCHAIN/go"
    { cd / && GOMODCACHE=$TOOLCHAIN/go GOFLAGS=-modcacherw go mod download "$module"; } || die "downloading Go failed"
    chmod -R +x "$TOOLCHAIN/go/$module"/{bin,pkg/tool}
    toolchain_link "$TOOLCHAIN/go/$module"/bin/{go,gofmt}
)

# Completes the Debian packages of these names.
install_toolchain() { # PACKAGE...
    local package
    for package in "$@"; do
        case $package in
        gcc | cmake) "toolchain_$package" ;;
        python3 | python3-venv) toolchain_python ;;
        maven) toolchain_java ;;
        golang-go) toolchain_go && hash -r ;;
        esac
    done
}
