"""`lockstep prefix give` in a cluster with two shards. Each has one node in eu, and one in us."""

import subprocess

from cluster import CALM, HOST, RespError, lockstep_path, wait_for
from faults import FaultyDisks
from harness import expect, expect_equal
from shards import sharded_test
from test_backup import run, run_json
from test_prefixes import expect_gift_is_followed
from test_shard_backup import address
from test_shard_regions import REGIONS, counting, expect_values, fill, groups_of, tool, tool_json


def state_at(node, prefix):
    """(group, state) as this node sees it, or None."""
    rows = run_json("prefix", "list", "--addr", address(node))["prefixes"]
    return next(((row["group"], row["state"]) for row in rows if row["prefix"] == prefix), None)


def await_state(nodes, prefix, state):
    for node in nodes:
        wait_for(lambda node=node: state_at(node, prefix) == state, what="%s to be %r at %r" % (prefix, state, node))


def keys_of(cluster, group):
    """In each shard."""
    return [row["keys"] for (_, name), row in groups_of(tool_json(cluster, "shard", "status")).items() if name == group]


def give_in_background(node, prefix):
    return subprocess.Popen([lockstep_path(), "prefix", "give", prefix, "us", "--addr", "%s:%d" % (HOST, node.port)],
                            stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)


@sharded_test((2, 2), regions=REGIONS, flags=CALM)
def a_prefix_is_given_in_all_shards_under_writes(cluster):
    near, second = cluster.first.nodes[0], cluster.shards[1]
    used = "used:{%s}" % cluster.key_in(second)
    near.call("SET", used, 1)
    refusal = tool(cluster, "prefix", "give", "used:", "us", code=1)
    expect("there are keys" in refusal and "(shard s1)" in refusal, "the refusal: %s", refusal)
    await_state(cluster.nodes, "used:", None)
    expect_equal(near.call("DEL", used), 1, "the key of a prefix that has stayed")

    values, jobs = {}, "cart:{%s}" % cluster.key_in(second)
    with counting(cluster.nodes, values), near.client() as blocked, near.client() as watcher:
        blocked.send("BLPOP", jobs, 0)
        watcher.call("WATCH", jobs)
        wait_for(lambda: sum(int(node.info("clients")["blocked_forwarded"]) for node in second.nodes) > 0, what="BLPOP")
        run("prefix", "give", "cart:", "us", "--addr", address(second.nodes[1]))
        second.nodes[0].once("RPUSH", jobs, "job")
        expect_equal(blocked.read(), [jobs.encode(), b"job"], "the reply of a client that blocked in the old group")
        watcher.pipeline([("MULTI",), ("SET", jobs, "overwritten"), ("EXEC",)])
        expect_equal(near.call("EXISTS", jobs), 0, "a key that was watched in the old group, and has changed")
    before = keys_of(cluster, "us")
    values.update(fill(second.nodes[0], ("cart:",)))
    added = [now - then for now, then in zip(keys_of(cluster, "us"), before)]
    expect(sum(added) == 200 and min(added) > 0, "new keys of the group us in each shard: %r", added)

    tool(cluster, "prefix", "give", "cart:eu:", "eu")
    values.update(fill(second.nodes[1], ("cart:eu:",)))
    cluster.move("0-4999", cluster.add_shard(size=2))
    await_state(cluster.nodes, "cart:", ("us", "open"))
    await_state(cluster.nodes, "cart:eu:", ("eu", "open"))
    expect_values(cluster.nodes, values)


@sharded_test((2, 2), regions=REGIONS, flags=CALM)
def scans_and_watches_follow_a_gift_in_all_shards(cluster):
    await_state(cluster.nodes, "us:", ("us", "open"))
    expect_gift_is_followed(cluster.first.nodes[0])


@sharded_test((2, 2), regions=REGIONS, flags=CALM)
def an_interrupted_gift_of_a_prefix_is_repeated(cluster):
    """The second shard's disk stalls, so the first one has frozen the prefix, and waits. Then the command and that leader
    are killed, and the second shard freezes the prefix for nobody."""
    near, far = cluster.first.nodes[0], cluster.shards[1].nodes[0]
    disks = FaultyDisks(cluster.shards[1])
    disks.restart(far)
    cluster.wait_up()
    values = fill(near, ("", "us:"), 20)
    disks[far].set("STALL", 1)
    with give_in_background(near, "cart:") as command:
        wait_for(lambda: [b"cart:", b"eu", b"waits"] in near.call("LOCKSTEP", "PREFIX", "LIST"), what="the freeze")
        command.kill()
    near.kill()
    disks[far].heal()
    await_state([far], "cart:", ("eu", "waits"))
    refusal = run("prefix", "give", "cart:", "us", "--wait", 0, "--addr", address(far), code=1)
    expect("the shard first has no leader for the group eu" in refusal, "the refusal: %s", refusal)
    near.start()
    run("prefix", "give", "cart:", "us", "--addr", address(far))
    await_state(cluster.nodes, "cart:", ("us", "open"))
    values.update(fill(far, ("cart:",), 20))

    far.kill()
    wait_for(lambda: "the shard s1 has no leader for the group eu" in
             tool(cluster, "prefix", "give", "late:", "us", "--wait", 0, code=1), what="a refusal that names the shard")
    with give_in_background(near, "late:") as command:
        far.start()
    expect_equal(command.returncode, 0, "the exit code of a command that has waited for a shard")
    cluster.wait_up()
    expect_values(cluster.nodes, values)


@sharded_test((2, 2), regions=REGIONS, flags=CALM)
def a_recovered_shard_waits_for_the_prefixes_that_it_has_missed(cluster):
    """The second shard's group eu resumes from a copy that is older than a gift, while the first shard is down. Its
    revision is far ahead of the first shard's."""
    near, second = cluster.first.nodes[0], cluster.shards[1]
    lost, heir = second.nodes
    tag = "{%s}" % cluster.key_in(second)
    values = fill(near, (tag,), 1000)
    expect_values([heir], values)  # so its copy has them
    heir.stop()
    tool(cluster, "prefix", "give", "cart:", "us")
    lost.kill()
    cluster.first.kill_all()
    heir.start()
    wait_for(heir.status, what="the node to answer")
    run("region", "recover", "--yes", "--without", lost.id, "--addr", address(heir))
    run("shard", "confirm", "--addr", address(heir))
    try:
        reply = heir.once("SET", "cart:" + tag, "lost")
    except RespError as error:
        reply = error.code
    expect_equal(reply, "TRYAGAIN", "a write to the old group of a prefix")

    for node in cluster.first.nodes:
        node.start()
    cluster.wait_up()
    await_state([heir], "cart:", ("us", "open"))
    tool(cluster, "prefix", "give", "late:", "us")
    values.update(fill(heir, ("", "cart:", "late:"), 20))
    expect_values(cluster.live(), values)
