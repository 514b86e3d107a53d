#!/usr/bin/env bash
# Smoke tests of unmodified Redis clients, RESP2 and RESP3: connect, set/get, pipeline, transaction, money, expire.
#
# usage: tests/conformance/clients/run.sh HOST:PORT [CLIENT...]
#        tests/conformance/clients/run.sh --install CLIENT
#        tests/conformance/clients/run.sh --memcached CLIENT HOST PORT
#        tests/conformance/clients/run.sh --relay CLIENT MODE KEY HOST:PORT...
#        tests/conformance/clients/run.sh --relay QUEUE producer|worker FILE HOST:PORT...
#
# Installs the pinned versions of redis-py, go-redis, ioredis, jedis and redis-rs from their registries into build/clients/
# and runs each against the server. A client whose tool chain this machine lacks is named as skipped. Ends with
# "N passed, N failed"; the exit status is 1 if anything failed.
#
# With --relay, it runs an installed client for another program. Each folder here is a client. MODE is sentinel, cluster or
# balancer, with the settings of docs/guides/clients.md. Each line of input is INCR, of the key. Each reply is a line: a
# number, or "-" and an error. redis-py, go-redis, ioredis and lettuce also take GET; several commands on a line are a
# pipeline. These four, jedis, rueidis and valkey-glide have the modes default and default-cluster, with the library's
# default options, and take a suffix for the key: INCR:7 increments KEY:7. redis-py's mode idmp retries with IDMP.
# predis and phpredis take GET, and have no cluster mode.
#
# A QUEUE is sidekiq or celery, in Sentinel mode. The producer adds a job for each number that it reads, and replies with
# that number. The worker appends the numbers of its jobs to FILE. Ruby's clients are Debian's ruby-redis and ruby-sidekiq.
#
# With --memcached, it runs an installed client of Memcached for ../memcached_clients.py.
#
# Environment, all optional:
#   SMOKE_USER, SMOKE_PASSWORD  log in
#   SMOKE_CACERT                connect with TLS; the server's certificate is of this authority
#   SMOKE_CERT, SMOKE_KEY       the client's own certificate
#   SMOKE_REFUSED               the server must refuse all clients, and each must say why in words that match this
#                               extended regular expression
#   SMOKE_INSTALLED             the clients are installed already
set -uo pipefail

HERE=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
OUT=${LOCKSTEP_CLIENTS_BUILD:-$HERE/../../../build/clients}
DEPS=${LOCKSTEP_DEPS:-$HOME/.cache/lockstep}
CLIENTS="redis-py go-redis ioredis jedis redis-rs"

tool_of() {
    case $1 in
    redis-py) echo python3 ;; go-redis) echo go ;; ioredis) echo npm ;; jedis) echo mvn ;; redis-rs) echo cargo ;;
    esac
}

# Copies the sources, so that tools leave nothing in the tree, and installs what the client needs.
install_client() { # NAME
    mkdir -p "$OUT/$1" && cp -R "$HERE/$1/." "$OUT/$1/" && cd "$OUT/$1" || return 1
    case $1 in
    redis-py | valkey-glide | celery | pymemcache | django)
        python3 -m pip install -q --disable-pip-version-check --target site --upgrade -r requirements.txt
        ;;
    go-redis) go build -mod=readonly -o smoke . && go build -mod=readonly -o relay/relay ./relay ;;
    gomemcache) go build -mod=readonly -o smoke . ;;
    php-memcached | rails) "$HERE/../../../dev" deps clients ;;
    rueidis) go build -mod=readonly -o relay . ;;
    ruby) ruby -e 'require "redis"' || { echo "install Debian's package ruby-redis" && false; } ;;
    predis) php -r 'require "Predis/Autoloader.php";' || { echo "install Debian's package php-predis" && false; } ;;
    phpredis) php -r 'new Redis();' || { echo "install Debian's package php-redis" && false; } ;;
    sidekiq) ruby -e 'require "sidekiq"' || { echo "install Debian's package ruby-sidekiq" && false; } ;;
    ioredis | node-redis) npm ci --no-audit --no-fund --loglevel=error ;;
    jedis | lettuce) mvn -q -B -Dbuild.place="$PWD/target" compile dependency:copy-dependencies ;;
    redis-rs) cargo build --quiet --locked ;;
    esac
}

# Java takes no PEM files. STORES names the files that it takes.
java_stores() {
    STORES=()
    [ -n "${SMOKE_CACERT:-}" ] || return 0
    rm -f trust.p12 own.p12
    keytool -importcert -noprompt -alias ca -file "$SMOKE_CACERT" -keystore trust.p12 -storepass smokes || return 1
    STORES+=(-Djavax.net.ssl.trustStore=trust.p12 -Djavax.net.ssl.trustStorePassword=smokes)
    [ -n "${SMOKE_CERT:-}" ] || return 0
    openssl pkcs12 -export -in "$SMOKE_CERT" -inkey "$SMOKE_KEY" -out own.p12 -passout pass:smokes || return 1
    STORES+=(-Djavax.net.ssl.keyStore=own.p12 -Djavax.net.ssl.keyStorePassword=smokes)
}

run_client() { # NAME HOST PORT PROTOCOL
    local name=$1
    shift
    cd "$OUT/$name" || return 1
    case $name in
    redis-py) PYTHONPATH=site timeout 60 python3 smoke.py "$@" ;;
    go-redis) timeout 60 ./smoke "$@" ;;
    ioredis) timeout 60 node smoke.js "$@" ;;
    jedis) java_stores && timeout 60 java "${STORES[@]}" -cp "target/classes:target/dependency/*" Smoke "$@" ;;
    redis-rs) timeout 60 target/debug/lockstep-smoke-redis-rs "$@" ;;
    esac
}

relay() { # NAME MODE KEY HOST:PORT...
    local name=$1
    shift
    cd "$OUT/$name" || exit 1
    export PYTHONPATH=site NOTES=$2 SENTINELS=${*:3}
    case $name:$1 in
    celery:worker) exec python3 -m celery -A relay worker --concurrency 2 ;;
    sidekiq:worker) exec sidekiq -r ./relay.rb -c 2 ;;
    redis-py:* | valkey-glide:* | celery:*) exec python3 relay.py "$@" ;;
    go-redis:*) exec relay/relay "$@" ;;
    rueidis:*) exec ./relay "$@" ;;
    ioredis:* | node-redis:*) exec node relay.js "$@" ;;
    jedis:* | lettuce:*) exec java -XX:TieredStopAtLevel=1 -cp "target/classes:target/dependency/*" Relay "$@" ;;
    redis-rs:*) exec target/debug/relay "$@" ;;
    predis:* | phpredis:*) exec php relay.php "$@" ;;
    ruby:* | sidekiq:*) exec ruby relay.rb "$@" ;;
    esac
    exit 1
}

memcached_client() { # NAME[:GEM] HOST PORT
    local name=$1
    shift
    cd "$OUT/${name%:*}" || exit 1
    case $name in
    pymemcache | django) PYTHONPATH=site exec python3 smoke.py "$@" ;;
    gomemcache) exec ./smoke "$@" ;;
    php-memcached) exec php smoke.php "$@" ;;
    rails:*) GEM_PATH=$DEPS/gems/rails:$DEPS/gems/${name#*:}: exec "$DEPS/ruby/bin/ruby" smoke.rb "$@" ;;
    esac
    exit 1
}

# Succeeds if the client did what it should, whose output is in the file.
judge() { # STATUS FILE
    if [ -n "${SMOKE_REFUSED:-}" ]; then
        [ "$1" -ne 0 ] && grep -Eiq "$SMOKE_REFUSED" "$2"
    else
        [ "$1" -eq 0 ]
    fi
}

main() {
    local address=${1:-} name protocol log passed=0 failed=0
    case $address in
    --install) install_client "$2" </dev/null; exit ;;
    --relay) relay "${@:2}" ;;
    --memcached) memcached_client "${@:2}" ;;
    *:*) ;;
    *)
        sed -n '2,/^[^#]/{s/^# \{0,1\}//p}' "$HERE/run.sh"
        exit 2
        ;;
    esac
    shift
    [ $# -gt 0 ] || set -- $CLIENTS
    mkdir -p "$OUT"
    for name in "$@"; do
        [ -n "$(tool_of "$name")" ] || { echo "no client '$name'; there are: $CLIENTS" >&2; exit 2; }
        if ! command -v "$(tool_of "$name")" >/dev/null; then
            echo "skipped: $name: this machine has no $(tool_of "$name")"
            continue
        fi
        log=$OUT/$name.log
        if [ -z "${SMOKE_INSTALLED:-}" ] && ! (install_client "$name") >"$log" 2>&1; then
            echo "FAIL $name: not installed"
            tail -n 20 "$log"
            failed=$((failed + 1))
            continue
        fi
        for protocol in 2 3; do
            (run_client "$name" "${address%:*}" "${address##*:}" "$protocol") >"$log" 2>&1
            if judge $? "$log"; then
                echo "ok   $name RESP$protocol"
                passed=$((passed + 1))
            else
                echo "FAIL $name RESP$protocol"
                tail -n 20 "$log"
                failed=$((failed + 1))
            fi
        done
    done
    echo "$passed passed, $failed failed"
    [ "$failed" -eq 0 ]
}

main "$@"
