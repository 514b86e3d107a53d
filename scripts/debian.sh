# Root's rights, and the Debian mirrors that this machine is configured with. Sourced by the commands of ./dev.

as_root() { # COMMAND...
    if [ "$(id -u)" -eq 0 ]; then "$@"; else sudo "$@"; fi
}

# May ask for the user's password.
can_be_root() {
    [ "$(id -u)" -eq 0 ] || { command -v sudo >/dev/null && sudo true; }
}

os_release() { # FIELD
    sed -n "s/^$1=//p" /etc/os-release 2>/dev/null | tr -d '"'
}

# Prints nothing if apt has no such archive, as on Ubuntu.
# shellcheck disable=SC2016
debian_mirror() { # Debian | Debian-Security
    local suffix=updates
    [ "$1" = Debian ] || suffix=security
    command -v apt-get >/dev/null || return 0
    {
        apt-get indextargets --format '$(REPO_URI)' "Label: $1"
        # Labels are in the package lists, which container images lack.
        [ "$(os_release ID)" != debian ] ||
            apt-get indextargets --no-release-info --format '$(REPO_URI)' "Release: $(os_release VERSION_CODENAME)-$suffix"
    } | sed -n 1p
}

# Makes a Debian from this machine's mirrors, or without any from mmdebstrap's default.
debian_bootstrap() { # SUITE TARGET MMDEBSTRAP-OPTION...
    local suite=$1 target=$2 main security sources=()
    shift 2
    main=$(debian_mirror Debian)
    security=$(debian_mirror Debian-Security)
    if [ -n "$main" ]; then
        sources=("deb $main $suite main" ${security:+"deb $security $suite-security main"})
    fi
    mmdebstrap --quiet "$@" \
        --aptopt="$(apt-config dump Acquire::http Acquire::https Acquire::Check-Date Acquire::Check-Valid-Until)" \
        "$suite" "$target" "${sources[@]}" </dev/null || die "mmdebstrap could not make a root of Debian $suite"
}

# Runs apt-get with the state in DIRECTORY, which debian_apt_open makes. It needs no root.
debian_apt() { # DIRECTORY ARGUMENT...
    local dir=$1
    shift
    apt-get -qq -o "Dir::State::lists=$dir/lists" -o "Dir::State::status=$dir/status" -o "Dir::Cache=$dir/cache" \
        -o "Dir::Etc::sourceparts=$dir/none" -o "Dir::Etc::sourcelist=$dir/sources.list" -o "APT::Sandbox::User=$(id -un)" \
        -o "APT::Architecture=$(cat "$dir/architecture")" -o "APT::Architectures=$(cat "$dir/architecture")" \
        "$@" >"$dir/log" 2>&1 || { cat "$dir/log" >&2 && return 1; }
}

debian_apt_open() { # DIRECTORY ARCHITECTURE "TYPE URI SUITE"...
    local dir=$1 source
    mkdir -p "$dir"/{lists/partial,cache/archives/partial,none}
    echo "$2" >"$dir/architecture"
    shift 2
    : >"$dir/status"
    for source in "$@"; do
        echo "${source%% *} [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] ${source#* } main"
    done >"$dir/sources.list"
    debian_apt "$dir" update --error-on=any
}

# Saves the upstream archive of a source package as FILE. Debian may have repacked the archive, with a suffix to the
# version and with xz; CMake recognises the compression by the content.
debian_source() ( # MIRROR SUITE PACKAGE VERSION FILE
    dir=$(mktemp -d)
    trap 'rm -rf "$dir"' EXIT
    cd "$dir" && debian_apt_open "$dir" "$(dpkg --print-architecture)" "deb-src $1 $2" &&
        debian_apt "$dir" source --download-only --tar-only "$3" &&
        install -D -m 644 "$3_$4"*.orig.tar.[gx]z "$5.$$" && mv "$5.$$" "$5"
)
