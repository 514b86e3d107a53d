# lint: checks the code without running it
#
# usage: ./dev lint [--quick | --built [COMMIT]]
#
# Checks which layer includes which (docs/internals/ARCHITECTURE.md), the length of functions and files,
# formatting, links between the pages, and more. ruff, mypy, shellcheck, actionlint and gofmt check the
# files that scripts/lint_exempt.txt does not name. Without --quick, go vet checks those too, and
# clang-tidy every C file, which takes many minutes the first time. Later it checks only the files
# that a change affects; scripts/tidy.py FILE... checks single ones. --built: ./dev build has just run.
# With COMMIT, clang-tidy checks only the C files that have changed since the merge base with it, and
# for each changed header one file that includes it. ./dev check lint/operator vets the operator.

# Also the files that are not committed. All of them, if the commit is empty or unknown, or the checks have changed.
sources_changed_since() ( # COMMIT
    cd "$ROOT"
    if ! base=$(git merge-base "$1" HEAD 2>/dev/null) || ! git diff --quiet "$base" -- '*.clang-tidy'; then
        base=$(git hash-object -t tree /dev/null)
    fi
    {
        git diff --name-only --diff-filter=d "$base" -- '*.c' '*.cpp' '*.h'
        git ls-files --others --exclude-standard '*.c' '*.cpp' '*.h'
    } | while read -r file; do
        if [[ $file = *.cpp ]]; then
            echo "$file"
        elif [ -e "${file%.?}.c" ]; then
            echo "${file%.?}.c"
        else
            git grep -lF "#include \"$file\"" -- '*.c' | sed -n 1p || true
        fi
    done | sort -u
)

dev_lint() {
    local failed=0 sources
    case ${1:-} in '' | --quick | --built) ;; *) die "unknown argument '$1'; see ./dev lint --help" ;; esac
    run_command deps test lint
    python3 "$ROOT/scripts/lint.py" || failed=1
    if [ "${1:-}" = '' ]; then run_command build release; fi
    if [ "${1:-}" != --quick ]; then
        python3 "$ROOT/scripts/lint_tools.py" || failed=1
        sources=$(sources_changed_since "${2:-}")
        say "clang-tidy: $(wc -w <<<"$sources") files${2:+, for the changes since $2}"
        (cd "$ROOT" && xargs --no-run-if-empty python3 scripts/tidy.py <<<"$sources") || failed=1
    fi
    [ $failed -eq 0 ] || die "lint found something"
    say "lint: clean"
}
