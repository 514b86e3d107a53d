"""The operator's console: who sees it, what it tells while a node is dead, and the page in a real browser.

With LOCKSTEP_SCREENSHOTS=DIRECTORY the browser's pictures stay there.
"""

import base64
import hashlib
import http.client
import json
import os
import subprocess
import tempfile

import browser
from cluster import HOST, wait_for
from harness import Skip, expect, expect_equal, test
from test_cli import lockstep
from test_health import HealthCluster, metrics, page
from test_tls import TlsCluster

PASSWORD = "open: sesame"


def ask(port, path, user=None, password="", cookie="", method="GET"):
    """(status, text, cookie)"""
    headers = {"Cookie": cookie} if cookie else {}
    if user is not None:
        headers["Authorization"] = "Basic " + base64.b64encode(("%s:%s" % (user, password)).encode()).decode()
    connection = http.client.HTTPConnection(HOST, port, timeout=30)
    try:
        connection.request(method, path, headers=headers)
        response = connection.getresponse()
        return response.status, response.read().decode(), (response.getheader("Set-Cookie") or "").split(";")[0]
    finally:
        connection.close()


def document(port):
    status, text = page(port, "/console.json")
    expect_equal(status, 200, "the status of /console.json")
    return json.loads(text)


def codes(port):
    return [warning["code"] for warning in document(port)["warnings"]]


@test
def the_console_is_for_users():
    """Nothing is told without a password. A login is valid at its node until the user logs out or is changed."""
    with HealthCluster(2) as cluster:
        node, other = cluster.nodes
        port = cluster.health_ports[node.id]
        node.call("SET", "secret-key", "secret-value")
        expect_equal(page(port, "/console.json")[0], 200, "/console.json without a password")
        with node.client() as client:
            client.call("ACL", "SETUSER", "ann", "on", ">pw", "+lockstep|status")
            client.call("ACL", "SETUSER", "bob", "on", ">pw", "+get", "~*")
            client.call("CONFIG", "SET", "requirepass", PASSWORD)
            client.call("AUTH", PASSWORD)
            for path in ("/", "/console.js", "/console.css", "/console.json", "/login", "/logout"):
                status, text, cookie = ask(port, path)
                expect("secret" not in text and "127.0.0.1" not in text and cookie == "", "%s leaks: %r", path, text[:200])
                expect_equal(status, 200 if path in ("/", "/console.js", "/console.css") else
                             401 if path == "/console.json" else 400, "the status of %s" % path)
            expect_equal(ask(port, "/login", "default", "wrong", method="POST")[0], 401, "a wrong password")
            expect_equal(ask(port, "/login", "bob", "pw", method="POST")[0], 403, "a user without the right")
            expect_equal(ask(port, "/console.json", "default", PASSWORD)[0], 200, "a password with each request")
            status, _, cookie = ask(port, "/login", "ann", "pw", method="POST")
            expect_equal(status, 200, "a login")
            status, text, _ = ask(port, "/console.json", cookie=cookie)
            expect(status == 200 and "slow" not in json.loads(text), "ann sees slow commands, or nothing: %d", status)
            wait_for(lambda: ask(cluster.health_ports[other.id], "/console.json", cookie=cookie)[0] == 401,
                     what="another node to know the password, and not the login")
            client.call("ACL", "SETUSER", "ann", "resetpass", ">new")
            expect_equal(ask(port, "/console.json", cookie=cookie)[0], 401, "a login with the former password")
            _, _, cookie = ask(port, "/login", "ann", "new", method="POST")
            expect_equal(ask(port, "/console.json", cookie=cookie)[0], 200, "a new login")
            ask(port, "/logout", cookie=cookie, method="POST")
            expect_equal(ask(port, "/console.json", cookie=cookie)[0], 401, "after the logout")
            client.call("CONFIG", "SET", "requirepass", "")


@test
def every_node_knows_all_nodes():
    """Their figures, and what is wrong: in the console, in LOCKSTEP WARNINGS, in /metrics, and in lockstep status."""
    with HealthCluster(3) as cluster:
        ports = cluster.health_ports
        for port in ports.values():
            wait_for(lambda port=port: all("now" in node for node in document(port)["nodes"]), what="all figures")
            wait_for(lambda port=port: codes(port) == [], what="a healthy cluster without warnings")
        seen = document(ports[1])["nodes"]
        expect_equal([node["now"]["health_port"] for node in seen], [ports[1], ports[2], ports[3]], "the health ports")
        expect_equal(document(ports[1])["backup_s"], None, "the time of a backup")
        run = lockstep("backup", os.path.join(cluster.dir, "b.snap"), "--addr", "%s:%d" % (HOST, cluster.nodes[0].port))
        expect_equal(run.returncode, 0, run.stderr)
        for port in ports.values():
            wait_for(lambda port=port: document(port)["backup_s"], what="all nodes to know of the backup")
        victim = cluster.followers()[0]
        survivor = next(node for node in cluster.live() if node is not victim)
        port = ports[survivor.id]
        victim.kill()
        wait_for(lambda: codes(port) == ["node-down"], what="a warning about the dead node")
        warning = json.loads(survivor.call("LOCKSTEP", "WARNINGS"))[0]
        expect_equal((warning["severity"], warning["node"]), ("warning", victim.id), "the warning")
        expect_equal(metrics(port)['lockstep_warnings{severity="warning"}'], 1, "the metric")
        address = "%s:%d" % (HOST, survivor.port)  # which names the leader, and that one may notice later
        wait_for(lambda: "warning: Node %d does not answer." % victim.id in lockstep("status", "--addr", address).stdout,
                 what="lockstep status to say it")
        run = lockstep("status", "--json", "--addr", address)
        expect_equal([each["code"] for each in json.loads(run.stdout)["warnings"]], ["node-down"], "the same as JSON")
        expect("down" in [event["kind"] for event in document(port)["events"]], "no event")
        cluster.start_node(victim)
        wait_for(lambda: codes(port) == [], what="the warning to go")


@test
def a_minority_says_that_writes_fail():
    """Two of three nodes are dead."""
    with HealthCluster(3) as cluster:
        survivor, *others = cluster.nodes
        wait_for(lambda: all("now" in node for node in document(cluster.health_ports[1])["nodes"]), what="all figures")
        for node in others:
            node.kill()
        wait_for(lambda: codes(cluster.health_ports[survivor.id]) == ["no-leader"], what="a warning about the leader")
        warning = document(cluster.health_ports[survivor.id])["warnings"][0]
        expect(warning["hurts"] and len(warning["steps"]) == 2, "the warning says: %r", warning)


# --- The page -----------------------------------------------------------------------------------------------------------


def photograph(window, name):
    """The page as a desk and as a phone show it. It must fit into the width of both."""
    keep = os.environ.get("LOCKSTEP_SCREENSHOTS")
    with tempfile.TemporaryDirectory() as scratch:
        for width in (1280, 390):
            window.resize(width, 900)
            wait_for(lambda width=width: window.run("return innerWidth") == width, what="the width")
            expect_equal(window.run("return document.documentElement.scrollWidth"), width, "the width of %s" % name)
            window.screenshot(os.path.join(keep or scratch, "%s-%d.png" % (name, width)))
    window.resize(1280, 900)


def headline(window):
    return window.run("return document.querySelector('h1')?.innerText ?? ''")


@test
def the_page_in_a_browser():
    """Log in, look at a healthy cluster, kill a node, copy the command that helps, and log out."""
    missing = browser.missing()
    if missing:
        raise Skip("%s is not installed: ./dev deps browser" % missing)
    with HealthCluster(3) as cluster, browser.Browser() as window:
        survivor, victim = cluster.leader(), cluster.followers()[0]
        with survivor.client() as client:
            client.call("SET", "<img src=x onerror=alert(1)>", "v")
            client.call("CONFIG", "SET", "slowlog-log-slower-than", 0)
            client.call("GET", "<img src=x onerror=alert(1)>")
            client.call("CONFIG", "SET", "slowlog-log-slower-than", 10000)
            client.call("CONFIG", "SET", "requirepass", PASSWORD)
            client.call("AUTH", PASSWORD)
            window.open("http://%s:%d/" % (HOST, cluster.health_ports[survivor.id]))
            wait_for(lambda: headline(window) == "Lockstep", what="the form to log in")
            photograph(window, "login")
            window.type("input[name=password]", "wrong\n")
            wait_for(lambda: "Wrong user or password" in window.text(), what="the refusal")
            window.type("input[name=password]", "\ue009a\ue000" + PASSWORD)  # instead of what stands there
            window.click("button[type=submit]")
            wait_for(lambda: headline(window) == "Clients are served. All is well.", what="a healthy cluster")
            wait_for(lambda: "<img src=x" in window.text(), what="the slow command, as text")
            photograph(window, "healthy")
            victim.kill()
            wait_for(lambda: headline(window) == "Clients are served. Node %d does not answer." % victim.id,
                     what="the dead node on the page")
            window.type("#host", "10.0.0.4")
            wait_for(lambda: "--bind 10.0.0.4" in window.text(), what="the address in the commands")
            window.click("[data-copy$='replace %d']" % victim.id)
            wait_for(lambda: "Copied" in window.text(), what="the command to be copied")
            photograph(window, "dead-node")
            window.click("[data-do=theme]")
            expect_equal(window.run("return document.documentElement.dataset.theme"), "dark", "the other theme")
            photograph(window, "dark")
            window.click("[data-do=logout]")
            wait_for(lambda: headline(window) == "Lockstep", what="the form after the logout")
            window.type("input[name=password]", PASSWORD + "\n")
            wait_for(lambda: headline(window).startswith("Clients are served."), what="the second login")
            survivor.kill()
            wait_for(lambda: "no answer for" in window.text(), what="the page to say that its node is gone")
            known = (" 401 ", "ERR_CONNECTION")
            complaints = [text for text in window.complaints() if not any(word in text for word in known)]
            expect_equal(complaints, [], "errors in the browser")


@test
def the_page_shows_a_rise_and_names_its_measures():
    """The page draws a node's document with known numbers in it: 300 requests per second after minutes with 3."""
    missing = browser.missing()
    if missing:
        raise Skip("%s is not installed: ./dev deps browser" % missing)
    with HealthCluster(1) as cluster, browser.Browser() as window:
        port = cluster.health_ports[cluster.leader().id]
        wait_for(lambda: document(port)["nodes"][0].get("history"), what="the node's metrics")
        data = document(port)
        data["nodes"][0]["now"].update(resident=15 << 20, disk_total=40 << 30, disk_free=10 << 30)
        data["nodes"][0]["history"].update(requests=[3] * 12 + [300] * 2, write_us=[1000] * 12 + [70000] * 2)
        window.open("http://%s:%d/" % (HOST, port))
        wait_for(lambda: "Nodes" in window.text(), what="the page")
        window.run("window.fetch = async () => Response.json(arguments[0])", {**data, "cluster": "made-up"})
        wait_for(lambda: "made-up" in window.text(), what="the page to show that document")
        tops, cells, bar = window.run("""
            const all = css => [...document.querySelectorAll(css)];
            return [all(".curve .values :first-child").map(tick => tick.textContent),
                    Object.fromEntries(all("td[data-head]").map(cell => [cell.dataset.head, cell.textContent])),
                    document.querySelector("td[data-head^=Disk] rect").getAttribute("width")];""")
        expect_equal((tops[0], tops[3]), ("400", "80 ms"), "the tops of the axes of requests and of writes")
        expect_equal(cells.get("RSS"), "15.0 MiB", "the memory of the process, in the unit of `lockstep top`")
        expect_equal((cells.get("Disk used"), bar), ("75 % (10.0 GiB free)", "75"), "the disk and its bar")


class SecureCluster(HealthCluster, TlsCluster):
    """All ports speak TLS."""

    def keys(self):
        """Those of the nodes' certificates, as Browser takes them."""
        for node in self.nodes:
            certificate = self.authority.pair("node-%d" % node.id)[0]
            pem = subprocess.run(["openssl", "x509", "-pubkey", "-noout", "-in", certificate], capture_output=True,
                                 check=True, text=True).stdout
            der = base64.b64decode("".join(line for line in pem.splitlines() if "-----" not in line))
            yield base64.b64encode(hashlib.sha256(der).digest()).decode()


@test
def the_page_over_https():
    """A browser that does not know the certificates is warned. With them, a login works, and so do links to other nodes."""
    missing = browser.missing()
    if missing:
        raise Skip("%s is not installed: ./dev deps browser" % missing)
    with SecureCluster(3) as cluster:
        node, other = cluster.nodes[:2]
        with node.client() as client:
            client.call("CONFIG", "SET", "requirepass", PASSWORD)
        address = "https://%s:%d/" % (HOST, cluster.health_ports[node.id])
        with browser.Browser() as window:
            window.open(address)
            expect("ERR_CERT_AUTHORITY_INVALID" in window.text(), "the browser shows: %s", window.text())
        with browser.Browser(keys=cluster.keys()) as window:
            window.open(address)
            wait_for(lambda: headline(window) == "Lockstep", what="the form to log in")
            window.type("input[name=password]", PASSWORD + "\n")
            wait_for(lambda: headline(window).startswith("Clients are served."), what="the page after the login")
            link = "a[href='https://%s:%d/']" % (HOST, cluster.health_ports[other.id])
            wait_for(lambda: window.run("return document.querySelector(arguments[0]) !== null", link), what="the link")
            window.open(window.run("return document.querySelector(arguments[0]).href", link))
            wait_for(lambda: headline(window) == "Lockstep", what="the form of the other node")
            complaints = [text for text in window.complaints() if " 401 " not in text]
            expect_equal(complaints, [], "errors in the browser")
