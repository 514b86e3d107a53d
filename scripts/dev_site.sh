# site: builds the manual as a web site with search, or serves it
#
# usage: ./dev site [serve [PORT]]
#
# Writes the site to build/site, from README.md and all pages that its links lead to. docs/README.md
# is its navigation. A broken link or anchor is an error. `serve` shows the site at
# http://127.0.0.1:PORT (default 8000) until Ctrl-C, and rebuilds it when a page changes.

dev_site() {
    local command=(build)
    case ${1:-} in
    '') ;;
    serve) command=(serve --dev-addr "127.0.0.1:${2:-8000}") ;;
    *) die "unknown argument '$1'; see ./dev site --help" ;;
    esac
    run_command deps site
    # The theme warns that its support ends in May 2027. It is pinned with all that it needs, so the site still builds then.
    export NO_MKDOCS_2_WARNING=1
    exec "$DEPS_ROOT/mkdocs/bin/mkdocs" "${command[@]}" --config-file "$ROOT/scripts/manual/mkdocs.yml"
}
