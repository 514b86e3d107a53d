"""`lockstep restart`, and the hooks that ask whether a pod may stop."""

import contextlib
import json
import os
import subprocess
import tempfile
from pathlib import Path

from cluster import HOST, PATIENCE, ROOT, Cluster, Process, lockstep_path, lockstepd_path, wait_for
from faults import BUILD
from harness import Load, Skip, expect, expect_equal, test
from merge import Merged
from pool import Pool
from shards import ShardedCluster
from test_cli import lockstep
from test_hung_disk import restarted
from test_jobs import begin, records
from test_spares import Spare

RESTARTS = "restarting into the installed program"


def run(cluster, *words, code=0):
    done = lockstep(*words, "--addr", ",".join(f"{HOST}:{node.port}" for node in cluster.nodes))
    expect_equal(done.returncode, code, done.stdout + done.stderr)
    return done.stdout + done.stderr


def restarts(cluster):
    return [Path(node.log_path).read_text().count(RESTARTS) for node in cluster.nodes]


def install(path, script):
    """As a package does it: the old file stays with its processes. `script` None: the real program."""
    new = path.with_suffix(".new")
    if script is None:
        new.symlink_to(os.path.abspath(lockstepd_path()))
    else:
        new.write_text(f"#!/bin/bash\n{script}\n")
        new.chmod(0o755)
    new.rename(path)


def wrapper(path, first):
    """A program that runs `first` unless it only checks, and then becomes the real one."""
    return f'[[ $* = *--check-config ]] || {first}\nexec -a {path} {os.path.abspath(lockstepd_path())} "$@"'


@contextlib.contextmanager
def installed_cluster():
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder, "lockstepd")
        install(path, None)
        with Cluster(3, binary=str(path), flags=["--hand-over-when-slow", "no"]) as cluster:
            yield cluster, path


@contextlib.contextmanager
def cluster_below_level_11(**options):
    """Its nodes run today's program, so `lockstep restart` runs in the command line."""
    older = os.path.join(BUILD, "tests", "integration", "lockstepd_level_10")
    if not os.path.exists(older):
        raise Skip("no %s" % older)
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder, "lockstepd")
        path.symlink_to(os.path.abspath(older))
        with Cluster(3, binary=str(path), **options) as cluster:
            install(path, None)
            for node in cluster.nodes:
                node.restart()
                cluster.wait_serving()
            yield cluster, path


def spawn_restart(cluster):
    return Process([lockstep_path(), "restart", "--addr", ",".join(f"{HOST}:{node.port}" for node in cluster.nodes)],
                   os.path.join(cluster.dir, "command.log"))


def expect_success(*commands):
    for command in commands:
        wait_for(lambda command=command: not command.alive(), timeout=4 * PATIENCE, what="the end of the command")
        expect_equal(command.exit_status(), 0, Path(command.log_path).read_text())


@test
def two_restart_commands_never_stop_two_nodes_at_once():
    with cluster_below_level_11() as (cluster, path):
        down, overlap = path.with_name("down"), path.with_name("overlap")
        install(path, wrapper(path, f"{{ mkdir {down} || touch {overlap}; sleep 1; rmdir {down}; }}"))  # a slow start
        first = spawn_restart(cluster)
        wait_for(lambda: any(restarts(cluster)), what="the first restart")
        expect_success(first, spawn_restart(cluster))
        expect(not overlap.exists(), "two nodes were down at once")


@test
def a_node_restarts_only_for_the_last_claim_on_its_process():
    with Cluster(1) as cluster:
        node, mine, theirs = cluster.nodes[0], "a" * 32, "b" * 32
        process = node.status()["process"]
        for token in mine, theirs:
            expect_equal(node.call("LOCKSTEP", "RECOVER", "CLAIM", token, process), "OK", "a claim")
        for words in ("CLAIM", mine, process + 1), ("EXEC", mine):
            expect("another restart" in node.call("LOCKSTEP", "RECOVER", *words), "%s was accepted", words)
        expect_equal(node.call("LOCKSTEP", "RECOVER", "EXEC", theirs), "OK this node restarts", "the last claim")


@test
def a_restart_in_the_command_line_yields_to_a_job():
    with cluster_below_level_11(regions=("eu",)) as (cluster, _):
        expect_equal({node.call("LOCKSTEP", "STATUS", "HOLD") for node in cluster.nodes}, {"OK"}, "the holds")
        begin(cluster, "group", "add", "carts", "eu").kill()
        wait_for(lambda: "restarts in a moment" in run(cluster, "job", "list"), what="the job to wait for a hold")
        expect("job 1 (group add) comes first" in run(cluster, "restart", "--wait", 1, code=1), "it has not yielded")


@test
def restart_starts_the_installed_program_on_the_leader_last():
    with installed_cluster() as (cluster, path), Load(cluster) as load:
        started, leader = path.with_name("started"), cluster.leader()
        install(path, wrapper(path, f"echo $2 >>{started}"))
        planned = [row["node"] for row in json.loads(run(cluster, "restart", "--dry-run", "--json"))["nodes"]]
        expect_equal((planned[-1], restarts(cluster), records(leader)), (str(leader.id), [0] * 3, []), "the dry run")
        load.wait_acks(50)
        expect("node 3 runs" in run(cluster, "restart"), "no list of the nodes")
        expect_equal(started.read_text().split(), planned, "the order")
        expect("done       restart" in run(cluster, "job", "list"), "no job")
        load.wait_acks(50)
        load.verify(leader)


@test
def restart_stops_no_node_for_a_program_that_does_not_work():
    with installed_cluster() as (cluster, path):
        for script, problem in (("echo unknown option; exit 78", "exits with 78"), ("kill -KILL $$", "ends with signal 9"),
                                ("true", "does not confirm"), ("exec sleep 600", "hangs")):
            install(path, script)
            said = run(cluster, "restart", code=1)
            expect(f"no node was restarted: node 1: the installed program {problem}" in said, "%s", said)
            path.unlink()
            if problem != "hangs":
                expect("can't be run (No such file" in run(cluster, "restart", "--dry-run", code=1), "a missing program")
        expect("unknown option" in cluster.nodes[0].log_text(), "the log lacks the program's message")
        expect_equal(restarts(cluster), [0] * 3, "restarts")


@test
def restart_goes_no_further_than_a_node_that_stays_down():
    with installed_cluster() as (cluster, path):
        install(path, wrapper(path, "exit 0"))
        begin(cluster, "restart").kill()
        lost = wait_for(lambda: next((node for node in cluster.nodes if not node.alive()), None), what="the first restart")
        wait_for(lambda: "since its restart" in run(cluster, "job", "list"), what="the job to wait")
        said = run(cluster, "restart", "--wait", 0, code=1)
        expect("restart no other node" in said and "--without" not in said, "the advice: %s", said)
        expect_equal(sum(restarts(cluster)), 1, "restarts")
        install(path, None)
        lost.start()
        run(cluster, "job", "wait", 1)
        expect_equal(restarts(cluster), [1] * 3, "restarts")


@test
def restart_covers_all_shards_and_outlives_its_command_and_its_runner():
    with ShardedCluster([3, 3]) as cluster, Load(cluster) as load:
        runner = cluster.first.leader()
        begin(cluster.first, "restart").kill()
        wait_for(lambda: any(restarts(cluster)), what="the first restart")
        runner.kill()
        runner.start()
        run(cluster, "job", "wait", 1)
        counts = dict(zip(cluster.nodes, restarts(cluster)))
        expect(counts.pop(runner) <= 1, "the runner has restarted twice")  # the kill may have come in its turn
        expect_equal(list(counts.values()), [1] * 5, "restarts")
        load.wait_acks(50)
        load.verify(runner)


@contextlib.contextmanager
def cluster_on_three_hosts():
    """Three shards. Node N of each is on the host hN, and runs the program hosts[N]."""
    with tempfile.TemporaryDirectory() as folder, ShardedCluster([3], starts=False) as cluster:
        hosts = {n: Path(folder, f"h{n}") for n in (1, 2, 3)}
        for path in hosts.values():
            install(path, None)
        for i in range(3):
            shard = cluster.empty_shard(size=3) if i > 0 else cluster.first
            for node in shard.nodes:
                node.argv = lambda flags=(), node=node, argv=node.argv: [
                    hosts[node.id], *argv(flags)[1:], "--host-name", f"h{node.id}"]
            shard.start()
            if i > 0:
                cluster.admit(shard)
        for shard in cluster.shards:
            wait_for(lambda shard=shard: {m["host"] for m in shard.leader().status()["members"]} == {"h1", "h2", "h3"},
                     what="the names of the hosts")
        yield cluster, hosts


@test
def restart_goes_host_by_host():
    with cluster_on_three_hosts() as (cluster, hosts), Load(cluster) as load:
        order = hosts[1].with_name("order")
        for n, path in hosts.items():  # no node comes back before the host's others have stopped
            gate = f"until [ $(grep -c {n} {order}) = 3 ]; do sleep 0.05; done"
            install(path, wrapper(path, f"{{ echo {n} >>{order}; {gate}; }}"))
        planned = [row["node"][0] for row in json.loads(run(cluster, "restart", "--dry-run", "--json"))["nodes"]]
        run(cluster, "restart")
        for nodes in planned, order.read_text().split():
            expect_equal(sorted("".join(nodes[i:i + 3]) for i in (0, 3, 6)), ["111", "222", "333"], "the rounds")
        expect_equal(restarts(cluster), [1] * 9, "restarts")
        load.wait_acks(50)
        load.verify(cluster.first.leader())


@test
def restart_goes_to_no_further_host_after_a_casualty():
    with cluster_on_three_hosts() as (cluster, hosts):
        for path in hosts.values():  # only the last shard's node stays down
            install(path, wrapper(path, f"[[ $* != *{cluster.shards[2].dir}* ]] || exit 0"))
        begin(cluster.first, "restart").kill()
        lost = wait_for(lambda: next((node for node in cluster.nodes if not node.alive()), None), what="a casualty")
        wait_for(lambda: f"{lost.id}.s2 does not answer since its restart" in run(cluster, "job", "list"), what="the wait")
        run(cluster, "restart", "--without", f"{lost.id}.s2", code=1)
        expect("was given up after its restart" in run(cluster, "job", "wait", 1, code=1), "the job has not failed")
        expect_equal(restarts(cluster), [int(node.id == lost.id) for node in cluster.nodes], "restarts")


@test
def restart_covers_all_regions():
    with Merged("cart:") as cluster:
        run(cluster, "restart")
        expect_equal(restarts(cluster), [1] * 3, "restarts")
        expect_equal([node.call("INCR", "key") for node in cluster.nodes], [1, 2, 3], "writes")


@test
def restart_does_not_wait_for_a_group_whose_voters_are_left_out():
    with Cluster(4, regions=("eu", "eu", "eu", "us")) as cluster:
        wait_for(lambda: lockstep("status", "--addr", f"{HOST}:{cluster.nodes[0].port}").returncode == 0, what="all leaders")
        cluster.nodes[3].kill()
        run(cluster, "restart", "--without", 4, "--wait", int(PATIENCE / 2))
        expect_equal(restarts(cluster), [1, 1, 1, 0], "restarts")


@test
def restart_takes_a_node_whose_disk_hangs_for_down():
    with Cluster(3) as cluster:
        leader = cluster.nodes[2]
        disk = restarted(cluster, leader)
        disk.hang()
        wait_for(lambda: leader.call("INCR", "n") and disk.node.status()["health"] == "hung-disk", what="the hung disk")
        said = run(cluster, "restart", "--wait", 1, code=1)
        expect("node 1 has a disk that hangs" in said and "--without 1" in said, "%s", said)
        run(cluster, "restart", "--without", 1)
        disk.hang(False)
        expect_equal(restarts(cluster), [0, 1, 1], "restarts")


@test
def restart_fails_if_a_node_that_it_has_restarted_is_given_up():
    for words, code in (("restart", "--without"), 1), (("member", "remove"), 0):
        with installed_cluster() as (cluster, path):
            install(path, wrapper(path, "exit 0"))
            begin(cluster, "restart").kill()
            lost = wait_for(lambda: next((node for node in cluster.nodes if not node.alive()), None), what="a restart")
            run(cluster, *words, lost.id, code=code)
            said = run(cluster, "job", "wait", 1, code=1)
            expect(f"node {lost.id} was given up after its restart" in said, "%s", said)
            expect_equal(sum(restarts(cluster)), 1, "restarts")


@test
def restart_does_not_advise_leaving_out_the_node_that_it_has_lost():
    """Below level 11 there is no job that could fail when the advice is followed."""
    with cluster_below_level_11() as (cluster, path):
        install(path, wrapper(path, "exit 0"))
        said = run(cluster, "restart", "--wait", 10, code=1)
        expect("restart no other node" in said and "--without" not in said, "%s", said)


@test
def restart_refuses_a_program_that_is_too_old_for_the_feature_level():
    def release(version):
        return f'[[ $* = *--version* ]] && echo lockstepd {version} || echo configuration is good'

    with cluster_below_level_11() as (cluster, path):
        install(path, release("0.4.0"))
        expect("is version 0.4.0, but feature level 10 needs 0.5.0" in run(cluster, "restart", code=1), "at level 10")
        install(path, release("0.5.0"))
        run(cluster, "restart", "--dry-run")
        run(cluster, "upgrade", 11)
        expect("is version 0.5.0, but feature level 11 needs 0.6.0" in run(cluster, "restart", code=1), "at level 11")
        install(path, release("0.10.0"))
        run(cluster, "restart", "--dry-run")
        expect_equal(restarts(cluster), [0] * 3, "restarts")


@test
def a_second_restart_starts_its_own_installation_on_all_nodes():
    with installed_cluster() as (cluster, path):
        started, gate = path.with_name("started"), path.with_name("gate")
        install(path, wrapper(path, f"{{ touch {started}; until [ -e {gate} ]; do sleep 0.05; done; }}"))
        begin(cluster, "restart").kill()
        wait_for(started.exists, what="a start of the first installation")
        install(path, wrapper(path, f"echo $2 >>{started}"))
        witness = cluster.nodes[restarts(cluster).index(0)]
        token = records(witness)[0]["token"]
        command = spawn_restart(cluster)
        wait_for(lambda: records(witness)[0]["token"] != token, what="the command to join the job")
        gate.touch()
        expect_success(command)
        expect_equal(set(started.read_text().split()), {"1", "2", "3"}, "the nodes that run the second installation")


@test
def restart_names_the_spares_that_it_leaves_out():
    with Cluster(3) as cluster, Spare(cluster, 4, cluster.leader(), after=600) as spare:
        wait_for(lambda: cluster.leader().status().get("spares"), what="the spare")
        address = f"{HOST}:{spare.port}"
        expect_equal(json.loads(run(cluster, "restart", "--dry-run", "--json"))["spares"], [address], "the spares")
        expect(f"The spare {address} is left out" in run(cluster, "restart"), "no word of the spare")


@test
def the_hooks_of_a_pod_end_although_its_node_hangs():
    with Cluster(3) as cluster:
        hung = cluster.followers()[0]
        own = f"{HOST}:{hung.port}"
        Path(cluster.dir, "id").write_text(f"{hung.id}\n")
        hung.pause()
        env = {**os.environ, "LOCKSTEP_ADDR": own, "PEERS": ",".join(f"{HOST}:{node.port}" for node in cluster.nodes),
               "READY_SERVICES": "", "PATH": os.path.dirname(lockstep_path()) + os.pathsep + os.environ["PATH"]}
        for shell, script in ("bash", "helm/lockstep/files/pre-stop.sh"), ("sh", "operator/internal/render/stop.sh"):
            text = Path(ROOT, "deploy", script).read_text().replace("127.0.0.1:7379", own)
            text = text.replace("/data/", cluster.dir + "/").replace("none_stays;", "false;")  # the other pods stay
            subprocess.run([shell, "-c", text], env=env, timeout=PATIENCE, check=True)
        hung.resume()


@test
def the_free_nodes_of_a_pool_are_reported_as_left_out():
    with Pool(3, 2, [], election_timeout_ms=300) as pool:
        pool.run("init", "--shards", 1)
        wait_for(lambda: pool.counts("free") == {1: 1, 2: 1, 3: 1}, what="the free nodes")
        shown = pool.run("restart", "--dry-run")
        expect("free nodes are left out (3)" in shown, "the output is %r", shown)
