# deps: installs the packages that building and testing need
#
# usage: ./dev deps [GROUP...]
#
# Groups: build, raft, sync, unit, test (these five are the default), kafka, minio, peers, clients, browser, lint,
# site, fuzz, model, jepsen, adya, ci, bench, bare, machine, tarball, tarball-test, package and package-test.
# scripts/packages.txt lists their packages, and docs/internals/DEPENDENCIES.md says why each is needed.
# It uses sudo if it is not run by root. Without sudo, it prints the command to run instead.
#
# Some groups also put files into ~/.cache/lockstep (LOCKSTEP_DEPS names another directory): raft the
# sources of libraft and yyjson from Debian's archive, tarball those of Lua, test redis-py, lint ruff and mypy,
# site MkDocs (with pip), lint also actionlint (with go), kafka a Kafka broker (with mvn), adya that checker
# (with cargo), minio MinIO, peers newer releases of Redis and Valkey, and clients Ruby with Rails and Dalli
# (these three with micromamba). GCC, CMake, Python, Go and Java go there, too, if the machine's are too old.

# shellcheck source=scripts/debian.sh
. "$ROOT/scripts/debian.sh"
# shellcheck source=scripts/toolchain.sh
. "$ROOT/scripts/toolchain.sh"

packages_of() { # GROUP
    awk -F ' *[|] *' -v g="$1" '$1 == g { print $2 }' "$ROOT/scripts/packages.txt"
}

package_installed() { # PACKAGE
    case $1 in
    pkg-config) command -v pkg-config >/dev/null && return ;;
    golang-go) command -v go >/dev/null && return ;; # from wherever
    default-jre-headless) command -v java >/dev/null && return ;;
    cargo) command -v cargo >/dev/null && return ;;
    maven) command -v mvn >/dev/null && return ;;
    postgresql) compgen -G '/usr/lib/postgresql/*/bin/postgres' >/dev/null && return ;;
    python3-venv) python3 -c 'import ensurepip, venv' 2>/dev/null && return ;;
    esac
    dpkg-query -W -f '${db:Status-Status}\n' "$1" 2>/dev/null | grep -qx installed
}

# Servers that only tests use must not be started by the installation of their packages. Undone by `services_release`.
services_hold() {
    [ -e /usr/sbin/policy-rc.d ] && return
    printf '#!/bin/sh\nexit 101\n' | as_root tee /usr/sbin/policy-rc.d >/dev/null
    as_root chmod 755 /usr/sbin/policy-rc.d
    SERVICES_HELD=1
}

services_release() {
    [ -n "${SERVICES_HELD:-}" ] && as_root rm -f /usr/sbin/policy-rc.d
    SERVICES_HELD=
}

apt_install() { # LOG PACKAGE...
    local log=$1 status=0
    shift
    services_hold
    as_root env DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends \
        -o DPkg::Lock::Timeout=300 "$@" >"$log" 2>&1 || status=$?
    services_release
    return $status
}

install_packages() { # PACKAGE...
    local package log missing=()
    if ! command -v apt-get >/dev/null; then
        warn "no apt-get here, so no package is installed; docs/guides/install.md lists those that the build needs"
        return
    fi
    for package in "$@"; do
        package_installed "$package" || missing+=("$package")
    done
    [ ${#missing[@]} -eq 0 ] && return 0
    say "installing with apt-get: ${missing[*]}"
    can_be_root ||
        die "packages are missing; as root, run:  apt-get update && apt-get install --no-install-recommends ${missing[*]}"
    trap services_release EXIT
    log=$(mktemp)
    if ! apt_install "$log" "${missing[@]}"; then
        say "apt-get update (package lists are missing or old)"
        as_root apt-get update -q >"$log" 2>&1 || { cat "$log" >&2; die "apt-get update failed"; }
        apt_install "$log" "${missing[@]}" || { cat "$log" >&2; die "apt-get install failed"; }
    fi
    rm -f "$log"
    trap - EXIT
}

# Puts pinned sources where CMake looks for them, so that a machine with a Debian mirror needs no other site.
deps_pinned() { # LIBRARY [DEBIAN-SOURCE-PACKAGE]
    local version archive mirror
    version=$(sed -n "s/^set(PIN_$1_VERSION \(.*\))$/\1/p" "$ROOT/cmake/pins.cmake")
    archive=$(realpath -m "$DEPS_ROOT/sources/$1-$version.tar.gz")
    [ -e "$archive" ] && return
    mirror=$(debian_mirror Debian)
    [ -n "$mirror" ] || return 0
    say "fetching the sources of $1 $version with apt-get"
    debian_source "$mirror" trixie "${2:-$1}" "$version" "$archive" ||
        warn "that failed; CMake will download the upstream release"
}

# Only a build for x86-64 can use Debian's Lua: cmake/lua.cmake.
deps_lua() {
    deps_pinned lua lua5.1
    deps_pinned lua-cjson
    deps_pinned LuaBitOp lua-bitop
}

# Debian 12 has no package of ruff, and its mypy does not know today's Python.
deps_python_lint() {
    local venv=$DEPS_ROOT/python-lint packages=(ruff==0.17.9 mypy==2.5.0)
    [ "$(cat "$venv/installed" 2>/dev/null)" = "${packages[*]}" ] && return
    say "installing with pip: ${packages[*]}"
    { python3 -m venv --clear "$venv" && "$venv/bin/pip" install --quiet --disable-pip-version-check "${packages[@]}"; } ||
        die "installing them into $venv failed"
    echo "${packages[*]}" >"$venv/installed"
}

# Debian has no package of actionlint.
deps_actionlint() {
    local folder=$DEPS_ROOT/actionlint version=v1.7.12
    [ "$("$folder/actionlint" -version 2>/dev/null | sed -n 1p)" = "$version" ] && return
    say "installing with go: actionlint $version"
    GOBIN=$(realpath -m "$folder") go install "github.com/rhysd/actionlint/cmd/actionlint@$version" ||
        die "installing actionlint into $folder failed"
}

# Debian has no package of adya.
deps_adya() {
    local folder=$DEPS_ROOT/adya version=0.1.0
    [ "$("$folder/bin/adya" --version 2>/dev/null)" = "adya $version" ] && return
    say "installing with cargo: adya $version"
    cargo install --quiet adya --version "$version" --locked --no-default-features --root "$folder" ||
        die "installing adya into $folder failed; it needs Rust 1.80 or newer, as in Debian 13 or from rustup"
}

# Debian 12's package is four major versions old, and only Debian's own Python finds it.
deps_redis_py() {
    local requirements=$ROOT/tests/conformance/clients/redis-py/requirements.txt folder=$DEPS_ROOT/redis-py
    cmp -s "$requirements" "$folder/requirements.txt" && return
    say "installing with pip: redis-py"
    rm -rf "$folder"
    { python3 -m venv "$folder" && "$folder/bin/pip" install --quiet --disable-pip-version-check \
        --target "$folder/site" -r "$requirements"; } || die "installing redis-py into $folder failed"
    cp "$requirements" "$folder"
}

# Debian 12's MkDocs is too old for scripts/manual/hooks.py.
deps_mkdocs() {
    local requirements=$ROOT/scripts/manual/requirements.txt venv=$DEPS_ROOT/mkdocs
    cmp -s "$requirements" "$venv/requirements.txt" && return
    say "installing with pip: MkDocs"
    rm -rf "$venv"
    { python3 -m venv "$venv" && "$venv/bin/pip" install --quiet --disable-pip-version-check -r "$requirements"; } ||
        die "installing MkDocs into $venv failed"
    cp "$requirements" "$venv"
}

# Debian has no package of Kafka. The folder gets its name when it is complete.
deps_kafka() {
    local pom=$ROOT/scripts/kafka.pom.xml folder
    folder=$DEPS_ROOT/kafka-$(sed -n 's|.*<kafka>\(.*\)</kafka>.*|\1|p' "$pom")
    [ -d "$folder" ] && return
    say "installing with mvn: ${folder##*/}"
    rm -rf "$folder.part"
    mvn --batch-mode --quiet --strict-checksums --file "$pom" -Dmaven.repo.local="$DEPS_ROOT/maven" \
        org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies -DincludeScope=runtime \
        -DoutputDirectory="$folder.part" || die "installing Kafka into $folder failed"
    mv "$folder.part" "$folder"
}

# usage: deps_conda FOLDER PACKAGE VERSION. For programs that Debian lacks, or has in another version.
deps_conda() {
    local folder=$DEPS_ROOT/$1 package=$2 version=$3
    compgen -G "$folder/conda-meta/$package-$version-*" >/dev/null && return
    command -v micromamba >/dev/null || die "$package comes from conda-forge: install micromamba"
    say "installing with micromamba: $package $version"
    rm -rf "$folder"
    micromamba create --yes --quiet --prefix "$folder" --override-channels --channel conda-forge "$package=$version" ||
        die "installing $package into $folder failed"
}

deps_peers() {
    deps_conda peers/redis-7.4 redis-server 7.4.7
    deps_conda peers/redis-8 redis-server 8.8.0
    deps_conda peers/valkey-9 valkey-server 9.1.0
}

# usage: deps_gems FOLDER SUITE PACKAGE... Unpacks Ruby libraries of a release of Debian, whichever this machine runs.
deps_gems() (
    folder=$(realpath -m "$DEPS_ROOT/gems/$1") suite=$2 mirror=$(debian_mirror Debian)
    shift 2
    [ -d "$folder" ] && return
    [ -n "$mirror" ] || die "Rails and Dalli come from Debian's archive, which apt does not have on this machine"
    say "fetching with apt-get: $*"
    dir=$(mktemp -d)
    trap 'rm -rf "$dir"' EXIT
    { cd "$dir" && debian_apt_open "$dir" "$(dpkg --print-architecture)" "deb $mirror $suite" &&
        debian_apt "$dir" download "$@"; } || die "fetching them from Debian $suite failed"
    for package in ./*.deb; do dpkg-deb --extract "$package" root; done
    mkdir -p "${folder%/*}" && mv root/usr/share/rubygems-integration/all "$folder"
)

# Dalli 5 needs a newer Ruby than that of Debian 12.
deps_rails() {
    deps_conda ruby ruby 4.0.6
    deps_gems rails trixie 'ruby-activesupport=2:7.2.*' ruby-concurrent ruby-connection-pool ruby-i18n ruby-tzinfo
    deps_gems dalli-3 trixie 'ruby-dalli=3.2.*'
    deps_gems dalli-5 sid 'ruby-dalli=5.*'
}

dev_deps() {
    local group packages=() groups=("$@") known
    [ $# -eq 0 ] && groups=(build raft sync unit test)
    known=$(awk -F ' *[|] *' '!/^#/ { print $1 }' "$ROOT/scripts/packages.txt" | sort -u)
    for group in "${groups[@]}"; do
        grep -qxF -- "$group" <<<"$known" || die "no group '$group'; there are: ${known//$'\n'/ }"
        # shellcheck disable=SC2207
        packages+=($(packages_of "$group"))
    done
    install_packages "${packages[@]}"
    install_toolchain "${packages[@]}"
    for group in "${groups[@]}"; do
        [ "$group" = raft ] && deps_pinned raft && deps_pinned yyjson
        [ "$group" = raft ] && [ "$(uname -m)" != x86_64 ] && deps_lua
        [ "$group" = tarball ] && deps_lua
        [ "$group" = test ] && deps_redis_py
        [ "$group" = lint ] && deps_python_lint && deps_actionlint
        [ "$group" = site ] && deps_mkdocs
        [ "$group" = adya ] && deps_adya
        [ "$group" = kafka ] && deps_kafka
        [ "$group" = minio ] && deps_conda minio minio-server 2025.01.20.14.49.07
        [ "$group" = peers ] && deps_peers
        [ "$group" = clients ] && deps_rails
    done
    return 0
}
