"""Who may join a cluster: name, credential, removal, protection and fitness, for spares and for operators' commands."""

import contextlib
import hashlib
import json
import os
import re
import shutil
import signal
import socket
import struct
import threading
import time

from cluster import HOST, Cluster, RespError, free_ports, sanitizer, wait_for
from harness import Skip, cluster_test, expect, expect_equal, expect_error, test
from secured import PASSWORD, operator, secure, stranger
from shards import ShardedCluster
from test_backup import addr, run
from test_members import Joiner, member
from test_spares import Spare, address_of, lose_disk, start_again, voters, wait_log, wait_replaced
from test_tls import Authority, TlsClient, cert, refused, strangers

NEVER = 3600  # as spare-after


@contextlib.contextmanager
def secured_cluster(size=3, password=PASSWORD, tls=False, flags=()):
    """The password is only in the nodes' configuration. Each node has an audit log."""
    cluster = Cluster(size, flags=[*(["--requirepass", password] if password else []), *flags])
    cluster.password, cluster.authority = password, Authority(os.path.join(cluster.dir, "ca"), 0) if tls else None
    for node in cluster.nodes:
        secure(node, password, cluster.authority)
        node.argv = lambda more=(), argv=node.argv, node=node: argv(["--audit-log", node.log_path + ".audit", *more])
    with operator(password, cluster.authority), cluster:
        yield cluster


def spare_of(cluster, node_id, *flags, after=1, name=None):
    spare = Spare(cluster, node_id, cluster.leader(), after=after, flags=flags)
    return secure(spare, cluster.password, cluster.authority, name or 1000 + node_id)


def joiner_of(cluster, node_id):
    node = Joiner(cluster, node_id, free_ports(2))
    cluster.ports += [node.port, node.peer_port]
    node.seed = cluster.leader()
    return secure(node, cluster.password, cluster.authority)


@contextlib.contextmanager
def running(node, *flags):
    try:
        yield node.start(flags)
        node.check_crash()
    finally:
        node.kill()


def admissions(cluster):
    """(event, credential, result) of each line about one, at all nodes."""
    found = []
    for node in cluster.nodes:
        with open(node.log_path + ".audit", encoding="utf-8") as file:
            lines = [json.loads(line) for line in file if line.endswith("\n")]
        found += [(line["event"], line["details"]["credential"], line["details"]["result"])
                  for line in lines if "admission" in line["details"]]
    return found


def member_ids(cluster):
    return {row["id"] for row in cluster.leader().status()["members"]}


def wait_refused(cluster, spare, reason):
    """Both sides say why, the leader does not count it as a spare, and it has stored nothing."""
    wait_log(spare, reason)
    wait_for(lambda: any(reason in row["why"] for row in cluster.leader().status().get("refused_spares", [])), what=reason)
    expect(any(reason in node.log_text() for node in cluster.nodes), "no member's log has %r", reason)
    expect(f":{spare.port}" not in str(cluster.leader().status().get("spares")), "a refused spare is listed")
    expect_equal({"spare", "spare-id", "group-1"} & set(os.listdir(spare.dir)), set(), "the files of a refused spare")


def expect_password(node, authority=None):
    with stranger(node, authority) as client:
        expect_error(client, "NOAUTH", "GET", "k")


def lead(cluster, node):
    if cluster.leader() is not node:
        run("transfer", node.id, "--addr", addr(cluster))


def takes_password(node, password):
    return secure(node, password).call("DBSIZE") == 0


# --- Name and credential


@test
def admission_refuses_a_spare_of_another_cluster():
    """Also when all founders are gone, and no member has the name in its configuration."""
    with secured_cluster(1, password=None, flags=["--cluster-name", "production"]) as cluster:
        with spare_of(cluster, 2) as heir:
            member(cluster, "replace", 1, address_of(heir))
            cluster.nodes[0].kill()
            cluster.nodes = [heir]
            with spare_of(cluster, 3, "--cluster-name", "staging") as spare:
                wait_refused(cluster, spare, "it belongs to the cluster staging, and this is production")
                wait_log(spare.restart(["--cluster-name", "production"]), "waiting as a spare")


@test
def admission_needs_the_password_and_is_audited_once():
    with secured_cluster() as cluster:
        cluster.leader().call("ACL", "SETUSER", "reader", "on", ">readers", "~*", "+@read")
        old = cluster.followers()[0]
        old.kill()
        with spare_of(cluster, 4) as spare:
            wait_refused(cluster, spare, "it has no credential")
            expect("is not admitted" in run("status", "--addr", addr(cluster), code=3), "status has no warning")
            expect("no credential" in member(cluster, "replace", old.id, code=1, wait=0), "replace does not say why")
            for password in ("wrong", "readers"):
                wait_refused(cluster, spare.restart(["--requirepass", password]), "its password is not accepted")
            expect_equal(member_ids(cluster), {1, 2, 3}, "the members")
            wait_replaced(spare.restart(["--requirepass", PASSWORD]), old.id, 4)
        wait_for(lambda: ("cluster", "password", "ok") in admissions(cluster), what="the audit line")
        expect_equal([line for line in admissions(cluster) if line[0] != "refused"], [("cluster", "password", "ok")], "all")
        expect(any("no credential" in line[2] for line in admissions(cluster)), "no refusal is audited")


@test
def admission_asks_a_node_that_lost_its_disk_for_the_password():
    """Its address is no credential."""
    with secured_cluster() as cluster:
        node, other = cluster.followers()
        lose_disk(node)
        node.start(["--spare", address_of(node), "--requirepass", "wrong"])
        wait_log(node, "its password is not accepted")
        expect_equal(voters(other.status()), {1, 2, 3}, "the voters")
        node.kill()
        start_again(node)
        wait_replaced(node, node.id, 4)


class Tap:
    """Passes connections on to a port, and keeps their bytes. With `replay` set, it answers with that instead."""

    def __init__(self, port, target):
        self.listener, self.target = socket.create_server((HOST, port)), target
        self.seen, self.replay = [], None
        threading.Thread(target=self.serve, daemon=True).start()

    @staticmethod
    def read_frame(connection):
        connection.settimeout(5)
        return connection.recv(4096)  # each side writes its one small frame at once

    def serve(self):
        with contextlib.suppress(OSError):
            while True:
                with self.listener.accept()[0] as caller, contextlib.suppress(OSError):
                    question, answer = self.read_frame(caller), self.replay
                    if answer is None:
                        with socket.create_connection((HOST, self.target)) as callee:
                            callee.sendall(question)
                            answer = self.read_frame(callee)
                        self.seen.append((question, answer))
                    caller.sendall(answer)


@test
def admission_sends_no_secret_and_takes_no_old_proof():
    with secured_cluster(2) as cluster:
        token = member(cluster, "token").strip()
        spare, (hidden,) = spare_of(cluster, 3, "--requirepass", PASSWORD, "--join-token", token), free_ports(1)
        cluster.ports.append(hidden)
        tap = Tap(spare.peer_port, hidden)
        with tap.listener, running(spare, "--peer-port", hidden):
            wait_log(spare, "waiting as a spare")
            wire = b"".join(question + answer for question, answer in tap.seen)
            expect(b"LSPROFL1" in wire, "the tap has seen no profile")
            for secret in (PASSWORD.encode(), token.encode()):
                digest = hashlib.sha256(secret)
                expect(not any(form in wire for form in (secret, digest.digest(), digest.hexdigest().encode())), "a secret")
            tap.replay = next(answer for _, answer in tap.seen if b"LSPROFL1" in answer)
            wait_for(lambda: cluster.leader().status().get("refused_spares"), what="the old proofs to be refused")
            expect("spares" not in cluster.leader().status(), "the spare is still listed")


@test
def admission_by_a_token_until_it_expires():
    with secured_cluster() as cluster:
        expect("SECONDS" in member(cluster, "token", 0, code=2), "a token without a life")
        with spare_of(cluster, 4) as spare:
            spare.restart(["--join-token", member(cluster, "token", 1).strip()])
            wait_for(lambda: "join-token has expired" in str(cluster.leader().status().get("refused_spares")))
            wait_log(spare.restart(["--join-token", member(cluster, "token").strip()]), "waiting as a spare")
            member(cluster, "revoke-tokens")
            wait_log(spare, "was revoked")
            spare.restart(["--join-token", json.loads(member(cluster, "token", "--json"))["token"]])
            old = cluster.leader()
            old.kill()
            wait_replaced(spare, old.id, 4)
        wait_for(lambda: ("cluster", "token", "ok") in admissions(cluster), what="the audit line")


@test
def admission_by_a_command_that_names_the_spare():
    with secured_cluster(2) as cluster, spare_of(cluster, 3) as spare:
        wait_refused(cluster, spare, "it has no credential")
        member(cluster, "add", 3, f"{HOST}:{spare.port}")
        member(cluster, "promote", 3)
        expect_password(spare)
        wait_for(lambda: ("cluster", "command", "ok") in admissions(cluster), what="the audit line")
        expect_equal([line for line in admissions(cluster) if line[0] != "refused"], [("cluster", "command", "ok")], "lines")


def choose_stopped_spare(cluster, spare, old):
    """`member replace` chooses the spare, which has stopped and lost its directory."""
    wait_for(lambda: cluster.leader().status().get("spares"), what="the spare to be listed")
    lose_disk(spare)
    wait_for(lambda: cluster.leader().call("LOCKSTEP", "MEMBER", "REPLACE", old.id) == "OK", what="the replacement")
    wait_for(lambda: 4 in member_ids(cluster), what="the learner")


@test
def admission_checks_each_process_of_a_spare():
    with secured_cluster() as cluster, spare_of(cluster, 4, "--requirepass", PASSWORD, after=NEVER) as spare:
        old = cluster.followers()[0]
        choose_stopped_spare(cluster, spare, old)
        wait_refused(cluster, spare.start(["--cluster-name", "staging"]), "it belongs to the cluster staging")
        wait_replaced(spare.restart(["--cluster-name", "lockstep"]), old.id, 4)


@test
def admission_tells_a_chosen_spare_from_a_named_one_under_any_leader():
    with secured_cluster() as cluster, spare_of(cluster, 4, "--requirepass", PASSWORD, after=NEVER) as spare:
        first, (old, second) = cluster.leader(), cluster.followers()
        choose_stopped_spare(cluster, spare, old)
        lead(cluster, second)
        del spare.flags[-2:]
        wait_refused(cluster, spare.start(), "it has no credential")
        spare.kill()
        expect_equal(second.call("LOCKSTEP", "MEMBER", "REPLACE", old.id, address_of(spare)), "OK", "the command")
        second.call("SET", "k", "v")
        lead(cluster, first)
        wait_replaced(spare.start(), old.id, 4)


@test
def admission_needs_a_credential_while_a_member_without_the_password_leads():
    with secured_cluster() as cluster:
        node = cluster.followers()[0]
        wait_for(secure(node.restart(["--requirepass", ""])).status, what="the node to start", check=node.check_alive)
        wait_for(lambda: cluster.leader() is node or cluster.leader().call("LOCKSTEP", "TRANSFER", node.id))
        wait_for(lambda: cluster.leader() is node, what="the node to lead")
        with spare_of(cluster, 4, after=NEVER) as spare:
            wait_refused(cluster, spare, "it has no credential")
            node.call("LOCKSTEP", "MEMBER", "ADD", 4, address_of(spare))
            wait_for(lambda: takes_password(spare, PASSWORD), what="the spare to take the password")
            expect_password(spare)


# --- Protection


@test
def admission_by_a_command_compares_the_password():
    for password in (PASSWORD, None):
        with secured_cluster(1, password) as cluster:
            node = joiner_of(cluster, 2)
            with running(node, "--requirepass", "staging"), spare_of(cluster, 3, "--requirepass", "staging") as spare:
                wait_log(node, "ready")
                wait_log(spare, "can't be used now")
                for other in (node, spare):
                    expect("is not that of the other" in member(cluster, "add", 2, address_of(other), code=1), "why")
                node.restart(["--requirepass", password or ""])
                member(cluster, "add", 2, address_of(node))
                member(cluster, "promote", 2)


@test
def admission_checks_a_node_that_was_down_when_it_was_added():
    """Its directory shows that it has joined already."""
    with secured_cluster(1) as cluster:
        founder, node = cluster.nodes[0], joiner_of(cluster, 2)
        founder.call("SET", "k", "private")
        with running(node, "--own-default-user", "yes"):
            wait_log(node, "ready")
        member(cluster, "add", 2, address_of(node))
        with running(node, "--own-default-user", "yes"):
            wait_log(node, "start it without own-default-user")
            wait_log(founder, "waits for its admission")
            with stranger(node) as client:
                expect_equal(json.loads(client.call("LOCKSTEP", "STATUS"))["applied"], 0, "the entries that it has got")
        with running(node):
            member(cluster, "promote", 2)
            expect_password(node)


@test
def admission_passes_a_new_password_on_while_an_heir_leads():
    """Also the first password, and after CONFIG REWRITE at the heir."""
    with secured_cluster(2, password=None) as cluster:
        heir = joiner_of(cluster, 3)
        path = os.path.join(cluster.dir, "heir.conf")
        with open(path, "w", encoding="utf-8") as file:
            file.write("loglevel info\n")
        heir.argv = lambda flags=(), argv=heir.argv: [argv()[0], path, *argv(flags)[1:]]
        with running(heir):
            member(cluster, "add", 3, address_of(heir))
            member(cluster, "promote", 3)
            lead(cluster, heir)
            for password in ("first", "second"):
                for node in cluster.nodes:
                    node.stop()
                    node.start(["--requirepass", password])
                    wait_for(lambda: takes_password(node, password), what="the founder to serve")
                wait_for(lambda: takes_password(heir, password), what="the heir to take the password")
                expect_equal(heir.call("CONFIG", "REWRITE"), "OK", "the reply")
                with open(path, encoding="utf-8") as file:
                    expect("requirepass" not in file.read(), "the inherited password is in the file")


@test
def admission_checks_every_node_of_a_new_shard():
    with ShardedCluster([1], flags=["--requirepass", PASSWORD], starts=False) as cluster, operator(PASSWORD):
        first = secure(cluster.first.nodes[0], PASSWORD)
        cluster.first.start()
        shard = cluster.empty_shard("blue", 3)
        for node in shard.nodes:
            secure(node, PASSWORD)
        shard.start()
        words, odd = shard.leader().call("LOCKSTEP", "SHARD", "SELF"), shard.followers()[0]
        odd.kill()
        with first.client() as client:
            error = expect_error(client, "TRYAGAIN", "LOCKSTEP", "SHARD", "ADD", "blue", *words)
            expect(f":{odd.port} does not answer" in error, error)
            wait_for(secure(odd.start(["--requirepass", "staging"]), "staging").status, what="the node to start")
            error = expect_error(client, "ERR", "LOCKSTEP", "SHARD", "ADD", "blue", *words)
            expect("is not that of the other" in error, error)
        secure(odd.restart(["--requirepass", PASSWORD]), PASSWORD)
        cluster.admit(shard)


@test
def admission_passes_the_password_on():
    """The node keeps it while it starts alone, and follows when the others get a new one."""
    with secured_cluster(1) as cluster:
        founder, node = cluster.nodes[0], joiner_of(cluster, 2)
        with running(node):
            member(cluster, "add", 2, address_of(node))
            expect_password(node.wait_up())
            founder.stop()
            wait_for(node.restart().status, what="the node to start", check=node.check_alive)
            expect_password(node)
            founder.start(["--requirepass", "changed"])
            wait_for(lambda: secure(node, "changed").call("DBSIZE") == 0, what="the new password")


@test
def admission_refuses_less_protection():
    with secured_cluster(2, tls=True) as cluster, spare_of(cluster, 3) as spare:
        wait_log(spare, "waiting as a spare")
        spare.kill()
        os.remove(os.path.join(spare.dir, "spare"))
        port, = free_ports(1)
        cluster.ports.append(port)
        for flags, remedy in ((["--port", port], "port 0"), (["--tls-auth-clients", "no"], "tls-auth-clients yes"),
                              (["--peer-auth", "optional"], "peer-auth yes"), (["--own-default-user", "yes"], "without own"),
                              (["--requirepass", "other"], "is not that of the other nodes")):
            wait_log(spare.restart(flags), remedy)
            wait_for(lambda remedy=remedy: remedy in str(cluster.leader().status().get("refused_spares")), what=remedy)
            expect("spares" not in cluster.leader().status(), "the spare is listed with %s", flags)


@test
def admission_checks_the_node_of_member_add():
    """Whether it is started before the command or after it."""
    with secured_cluster(1, password=None, flags=["--protected-mode", "yes"]) as cluster:
        node = joiner_of(cluster, 2)
        for flags, reason in (([], "protected-mode yes"), (["--cluster-name", "staging"], "belongs to the cluster staging")):
            with running(node, *flags):
                wait_log(node, "ready")
                node.pause()
                expect("has not answered" in member(cluster, "add", 2, address_of(node), code=1, wait=0), "a slow node")
                node.resume()
                expect(reason in member(cluster, "add", 2, address_of(node), code=1), "the command does not say why")
                wait_log(node, reason)
                expect_equal(member_ids(cluster), {1}, "the members")
        late = joiner_of(cluster, 3)
        member(cluster, "add", 3, address_of(late))
        with running(late):
            wait_log(late, "does not admit this node: it would have less protection")
        expect("protected-mode yes" in cluster.nodes[0].log_text(), "the member's log does not say why")
        with running(late, "--protected-mode", "yes"):
            member(cluster, "promote", 3)


def is_refused_for_good(client, *command):
    try:
        client.once(*command)
    except RespError as error:
        return error.code != "TRYAGAIN"
    raise AssertionError(f"{command} is not refused")


@test
def admission_checks_a_new_shard_and_gives_it_the_password():
    with ShardedCluster([1], starts=False) as cluster, operator(PASSWORD):
        first = secure(cluster.first.nodes[0], PASSWORD)
        cluster.first.start(flags=["--requirepass", PASSWORD, "--cluster-name", "production"])
        shard = cluster.new_shard(flags=["--cluster-name", "staging"])
        node, = shard.nodes
        words = node.once("LOCKSTEP", "SHARD", "SELF")
        with first.client() as client:
            wait_for(lambda: is_refused_for_good(client, "LOCKSTEP", "SHARD", "ADD", "s1", *words),
                     what="the cluster to log its password")
            for peer_port, reason in ((node.peer_port, "cluster staging"), (node.redirect_port, "no node of the shard")):
                error = expect_error(client, "ERR", "LOCKSTEP", "SHARD", "ADD", "s1", *words[:-1], peer_port)
                expect(reason in error, error)
        wait_log(node, "belongs to the cluster staging")
        expect_equal(cluster.status()["shards"], [], "the shards")
        shard.flags[shard.flags.index("staging")] = "production"
        node.restart()
        cluster.admin("ADD", "s1", *wait_for(lambda: node.once("LOCKSTEP", "SHARD", "SELF")))
        wait_for(lambda: secure(node, PASSWORD).call("DBSIZE") == 0, what="the shard to serve with the password")
        expect_password(node)


# --- Removal


@test
def admission_refuses_the_certificate_of_a_removed_node():
    """Of a dead one too, and after a renewal. But not that of a node which a spare has replaced by itself."""
    with secured_cluster(4, tls=True) as cluster:
        old, dead = cluster.followers()[:2]
        wait_for(lambda: old.status()["uptime_ms"] > 1000 and cluster.wait_converged(), what="the node to record its key")
        old.kill()
        member(cluster, "remove", old.id)
        cert("add", cluster.authority.dir, old.id, HOST)
        with spare_of(cluster, 5, "--requirepass", PASSWORD, name=old.id) as spare:
            wait_refused(cluster, spare, f"run `lockstep member allow {old.id}`")
            leader = cluster.leader()
            with TlsClient(leader.peer_port, cluster.authority.context(f"node-{old.id}")) as caller:
                hello = strangers.hello(bytes.fromhex(leader.status()["cluster"]), 5, 1, spare.peer_port)
                caller.socket.sendall(strangers.frame(strangers.HELLO, hello))
                expect(b"a removed node" in strangers.read_frame(caller.socket)[1], "it links under the next id")
            expect("no certificate of node 9" in member(cluster, "allow", 9, code=1), "an unknown node")
            member(cluster, "allow", old.id)
            dead.kill()
            wait_replaced(spare, dead.id, 5)
            cluster.nodes = [*cluster.live(), spare]
            with spare_of(cluster, 6, name=dead.id) as further:
                wait_log(further, "waiting as a spare")


@test
def admission_refuses_a_removed_certificate_without_a_leader():
    """And the cluster forms again after a restart of all nodes."""
    with secured_cluster(3, tls=True) as cluster:
        leader, (old, other) = cluster.leader(), cluster.followers()
        member(cluster, "remove", old.id)
        old.kill()
        cluster.wait_converged()
        other.kill()
        wait_for(lambda: b"no-leader" in leader.call("LOCKSTEP", "WARNINGS"), what="the node to miss a leader")
        with TlsClient(leader.peer_port, cluster.authority.context(f"node-{old.id}")) as caller:
            hello = strangers.hello(bytes.fromhex(leader.status()["cluster"]), 4, 1, old.peer_port)
            caller.socket.sendall(strangers.frame(strangers.HELLO, hello))
            expect(b"a removed node" in strangers.read_frame(caller.socket)[1], "it links under the next id")
        leader.restart()
        other.start()
        cluster.wait_leader()


@test
def admission_deletes_the_records_of_former_members():
    def records():
        """By the log."""
        node.pause()
        copy = shutil.copytree(node.dir, node.dir + "-copy")
        node.resume()
        entries = [json.loads(line) for line in run("dump", copy, "--json").splitlines() if line.startswith("{")]
        shutil.rmtree(copy)
        last = {words[2]: words[1] for entry in entries for words in entry.get("commands", [])
                if words[0] == "lockstep.settings"}
        return {name for name, when in last.items() if when != "remove" and re.search(r"^pending-key|-of-node-[1-3]$", name)}

    with secured_cluster(3, tls=True) as cluster:
        node, (allowed, banned) = cluster.leader(), cluster.followers()
        wait_for(lambda: len(records()) == 9, what="the records of all members")
        for old in (allowed, banned):
            member(cluster, "remove", old.id)
            old.kill()
        cluster.nodes = [node]
        member(cluster, "allow", allowed.id)
        with running(joiner_of(cluster, 900)) as joiner:
            member(cluster, "add", 900, address_of(joiner))
            left = {f"{kind}-of-node-{node.id}" for kind in ("key", "protection", "data-bound")}
            left.add(f"key-of-node-{banned.id}")
            wait_for(lambda: records() == left, what="only the needed records to be left")


@test
def admission_keeps_a_shared_certificate_valid():
    """As in the chart: one pod is removed, and another loses its volume."""
    cluster = Cluster(4)
    authority = Authority(os.path.join(cluster.dir, "ca"))
    for node in cluster.nodes:
        secure(node, authority=authority, name=1)
    with operator(authority=authority), cluster:
        removed, node = cluster.followers()[:2]
        member(cluster, "remove", removed.id)
        removed.kill()
        lose_disk(node)
        start_again(node)
        wait_replaced(node, node.id, 5)


@test
def admission_refuses_a_removed_certificate_in_all_shards():
    """Until an operator adds a node with it."""
    with ShardedCluster([2], starts=False) as cluster:
        first, authority = cluster.first, Authority(os.path.join(cluster.dir, "ca"), 0)
        first.password, first.authority = None, authority
        for node in first.nodes:
            secure(node, authority=authority)
        first.start()
        blue = cluster.empty_shard("blue", 3)
        for node in blue.nodes:
            secure(node, authority=authority, name=f"{node.id}.blue")
        blue.start()
        cluster.admit(blue)
        old = blue.followers()[0]
        with operator(authority=authority):
            member(blue, "remove", old.id)
            old.kill()
            with spare_of(first, 3, name=f"{old.id}.blue") as spare:
                wait_log(spare, f"lockstep member allow {old.id}.blue")
                member(first, "add", 3, address_of(spare))
                member(first, "promote", 3)
            with spare_of(first, 4, name=f"{old.id}.blue", after=NEVER) as spare:
                wait_log(spare, "waiting as a spare")


@test
def revocation_ends_connections_without_a_restart():
    with secured_cluster(3, password=None, tls=True) as cluster:
        authority, leader, (other, revoked) = cluster.authority, cluster.leader(), cluster.followers()
        for name in ("early", "late"):
            cert("client", authority.dir, name)
        early, late = (TlsClient(leader.port, authority.context(name)) for name in ("early", "late"))
        with early, late, leader.client() as client:
            cert("revoke", authority.dir, authority.path("early.crt"))
            for node in cluster.nodes:
                node.call("CONFIG", "SET", "tls-crl-file", authority.path("ca.crl"))
            refused(lambda: early)
            expect("revoked" in refused(lambda: TlsClient(leader.port, authority.context("early"))).lower(), "the reason")
            expect_equal(late.call("PING"), "PONG", "a client that is not revoked")
            with spare_of(cluster, 4) as spare:
                wait_refused(cluster, spare, "give it their tls-crl-file")
            for name in ("late", f"node-{revoked.id}"):
                cert("revoke", authority.dir, authority.path(name + ".crt"))
            for node in (leader, other):
                node.process.signal(signal.SIGHUP)
            wait_log(leader, "certificate revoked")
            wait_log(revoked, "this certificate is revoked")
            refused(lambda: late)
            expect_equal(client.call("SET", "k", "v"), "OK", "a write")
        with open(authority.path(f"node-{revoked.id}.key"), "rb") as file:
            key = file.read()
            cert("add", authority.dir, revoked.id, HOST)
        with open(authority.path(f"node-{revoked.id}.key"), "rb") as file:
            expect(file.read() != key, "the key of a revoked certificate is used again")
        revoked.process.signal(signal.SIGHUP)
        wait_for(lambda: revoked.call("GET", "k") == b"v", what="the node to return with a new certificate")


@test
def revocation_lists_are_checked_when_they_are_read():
    with secured_cluster(1, password=None, tls=True) as cluster:
        own, foreign = cluster.authority, Authority(os.path.join(cluster.dir, "foreign"))
        expect("no certificate that the CA" in run("cert", "revoke", own.dir, foreign.path("app.crt"), code=1), "why")
        cert("revoke", foreign.dir, foreign.path("app.crt"))
        cert("client", own.dir, "gone")
        cert("revoke", own.dir, own.path("gone.crt"))
        with open(own.path("ca.crl"), "rb") as source, open(own.path("saved.crl"), "wb") as saved:
            saved.write(b"\xef\xbb\xbf" + source.read().strip().replace(b"\n", b"\r\n"))
        with cluster.leader().client() as client:
            client.call("CONFIG", "SET", "tls-crl-file", own.path("saved.crl"))
            for path, reason in ((foreign.path("ca.crl"), "no trusted CA has signed it"), (own.ca, "no revocation list"),
                                 (own.path("missing"), "No such file")):
                expect(reason in expect_error(client, "ERR", "CONFIG", "SET", "tls-crl-file", path), "%s", path)
        refused(lambda: TlsClient(cluster.leader().port, own.context("gone")))


# --- Fitness


@test
def admission_checks_memory_disk_and_reachability_while_a_spare_waits():
    if sanitizer():
        raise Skip("a sanitizer needs terabytes of address space")
    with secured_cluster(2, password=None) as cluster, spare_of(cluster, 3, "--disk-reserve", "1048576gb") as spare:
        wait_refused(cluster, spare, "its disk has 0 MB free")
        port, = free_ports(1)
        cluster.ports.append(port)
        wait_refused(cluster, spare.restart(["--disk-reserve", 0, "--peer-port", port]), "does not answer at its peer port")
        spare.kill()
        spare.argv = lambda flags=(), argv=spare.argv: ["prlimit", f"--data={1 << 30}", *argv(flags)]
        wait_refused(cluster, spare.start(["--disk-reserve", 0]), "and maxmemory is")
        expect("and maxmemory is" in run("status", "--addr", addr(cluster)), "status has no warning")
        cluster.leader().call("CONFIG", "SET", "maxmemory", "100mb")
        wait_log(spare, "waiting as a spare")
        expect_equal(cluster.leader().status().get("refused_spares"), None, "the refused spares")


@cluster_test(3, flags=["--spare-after-min", NEVER])
def admission_waits_for_the_least_spare_after_of_the_cluster(cluster):
    old = cluster.followers()[0]
    with Spare(cluster, 4, cluster.leader()) as spare:
        wait_log(spare, "waiting as a spare")
        old.kill()
        since = time.monotonic()
        cluster.leader().call("CONFIG", "SET", "spare-after-min", 4)
        wait_for(lambda: "replacement" in cluster.leader().status(), what="the replacement")
        expect(time.monotonic() - since > 3.5, "the spare's own spare-after has counted")
        wait_replaced(spare, old.id, 4)


@cluster_test(2)
def admission_answers_a_challenge_without_measuring(cluster):
    """That would read files of /proc and /sys in the event loop. Other work only adds reads, so the least count tells."""
    def reads():
        with open(path, encoding="ascii") as file:
            return int(re.search(r"syscr: (\d+)", file.read())[1])

    def reads_of_challenge():
        before = reads()
        with socket.create_connection((HOST, node.peer_port)) as caller:
            caller.sendall(strangers.frame(strangers.HELLO, struct.pack("<8s32xQ176x", b"LSADMIT1", 1)))
            expect_equal(strangers.read_frame(caller)[1][:8], b"LSPROFL1", "the answer")
            return reads() - before

    node = cluster.nodes[0]
    path = "/proc/%d/task/%d/io" % ((node.status()["pid"],) * 2)
    if not os.access(path, os.R_OK):
        raise Skip("this kernel does not count the reads of a thread")
    wait_for(lambda: reads_of_challenge() <= 2, what="a challenge for which the node reads only the socket")
