"""Who uses what: the users in INFO, /metrics, `lockstep top`, the console and `lockstep status`."""

import contextlib
import json
import os
import subprocess
import threading

import browser
from cluster import HOST, wait_for
from harness import Skip, expect, expect_equal, test
from test_backup import LOCKSTEP, addr, run
from test_console import document
from test_health import HealthCluster, metrics

ODD, ODD_LABEL = 'a:b,c="\\<i>%é', "a%3Ab%2Cc%3D%22%5C%3Ci%3E%25%C3%A9"
PATIENT = ("--timeout-ms", 30000)


def log_in(node, user):
    node.call("ACL", "SETUSER", user, "on", ">secret", "~*", "+@all")
    client = node.client()
    wait_for(lambda: client.once("AUTH", user, "secret"), what="the login of %r" % user)
    return client


def users(node):
    return {name.removeprefix("userstat_"): {key: int(n) for key, n in (pair.split("=") for pair in line.split(","))}
            for name, line in node.info("userstats").items() if name.startswith("userstat_")}


@contextlib.contextmanager
def repeating(client, *command):
    ended = threading.Event()

    def repeat():
        while not ended.is_set():
            client.pipeline([command])

    thread = threading.Thread(target=repeat)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()


@test
def every_view_shows_the_users_with_escaped_names():
    with HealthCluster(3) as cluster:
        node = cluster.followers()[0]
        port = cluster.health_ports[node.id]
        with log_in(node, ODD) as client:
            client.pipeline([("SET", i, i) for i in range(500)])
            row, values = users(node)[ODD_LABEL], metrics(port)
            expect_equal([row["connections"], row["requests"]], [1, 500], "INFO")
            expect(any(users(other).get(ODD_LABEL, row)["work_usec"] > 0 for other in cluster.nodes), "no work counted")
            expect_equal([values['lockstep_user_%s{user="%s"}' % (name, ODD_LABEL)]
                          for name in ("connections", "requests_total")], [1, 500], "/metrics")
            shown = next(user for user in document(port)["users"] if user["name"] == ODD_LABEL)
            expect_equal([shown["connections"], shown["requests"]], [1, 500], "the console's document")
            top = ("top", "--interval", 0.2, *PATIENT, "--addr", addr(cluster))
            with repeating(client, "INCR", "n"):
                wait_for(lambda: any(user["user"] == ODD_LABEL and user["clients"] == 1 and user["requests_per_s"] > 0 and
                                     user["work_ms_per_s"] > 0 for user in json.loads(run(*top, "--json"))["users"]),
                         what="top to show the follower's requests and the leader's work")
            expect(ODD_LABEL in run(*top), "top lacks the user")
            path = os.path.join(cluster.dir, "support.json")
            run("support", path, *PATIENT, "--addr", addr(cluster))
            with open(path) as bundle:
                expect(ODD_LABEL not in bundle.read(), "the support bundle names the user")


@test
def only_the_heaviest_users_have_series():
    with HealthCluster(1) as cluster:
        node = cluster.nodes[0]
        for i in range(70):
            with log_in(node, "light%d" % i) as client:
                client.call("PING")
        longest = "~" * 123
        with log_in(node, longest):
            wait_for(lambda: users(node)["default"]["connections"] <= 2 and "%7E" * 123 in users(node), what="the idle user")
            values = metrics(cluster.health_ports[1])
            expect_equal([len(users(node)), node.info("userstats")["users_left_out"]], [64, "8"], "INFO")
            expect_equal([sum(name.startswith("lockstep_user_connections{") for name in values),
                          values['lockstep_user_connections{user="%s"}' % ("%7E" * 123)], values["lockstep_users_left_out"]],
                         [64, 1, 8], "/metrics")


@test
def status_names_a_user_that_keeps_others_waiting():
    """Only a wait of 10 ms counts. The script takes about 40 ms on the fastest processors."""
    long_script = "for i = 1, 2e7 do end return redis.call('INCR', KEYS[1])"
    with HealthCluster(3, flags=["--election-timeout-ms", "1000"]) as cluster:
        node = cluster.followers()[0]

        def status():
            done = subprocess.run([LOCKSTEP, "status", "--addr", addr(cluster), *map(str, PATIENT)], capture_output=True,
                                  text=True, check=False)
            return done.returncode == 0 and done.stdout

        with log_in(node, "batch") as batch, log_in(node, "web") as web, repeating(web, "INCR", "visits"):
            expect("waiting" not in wait_for(status, what="a healthy cluster"), "a warning without a busy user")
            with repeating(batch, "EVAL", long_script, 1, "runs"):
                wait_for(lambda: "User batch keeps others waiting" in (status() or ""), what="status to name the user")
                wait_for(lambda: metrics(cluster.health_ports[node.id])['lockstep_warnings_by_code{code="busy-user"}'] > 0,
                         what="the warning at a follower")
        expect(any(users(other).get("web", {}).get("waited_usec", 0) >= 30000 for other in cluster.nodes), "no waiting time")


@test
def the_console_shows_the_users():
    if missing := browser.missing():
        raise Skip("%s is not installed: ./dev deps browser" % missing)
    rate = ("return parseFloat([...document.querySelectorAll('tr')].find(row => row.cells[0].textContent === '%s')"
            "?.cells[2].textContent) > 0" % ODD_LABEL)
    with HealthCluster(1) as cluster, browser.Browser() as window, log_in(cluster.nodes[0], ODD) as client:
        window.open("http://%s:%d/" % (HOST, cluster.health_ports[1]))
        with repeating(client, "INCR", "n"):
            wait_for(lambda: window.run(rate), what="the user's requests per second")
        expect_equal(window.complaints(), [], "errors in the browser")
