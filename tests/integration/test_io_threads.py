"""I/O threads in real nodes. LOCKSTEP_TEST_FLAGS runs all other tests on them, too."""
from cluster import Cluster
from harness import expect, expect_equal, test

FLAGS = ["--io-threads", "4", "--io-threads-always-active", "yes"]


def info(client, name):
    lines = client.call("INFO").decode().split("\r\n")
    return int(next(line for line in lines if line.startswith(name + ":")).split(":")[1])


@test
def pipelines_go_on_while_connections_move_between_threads():
    """Writes and reads through a follower keep their order."""
    with Cluster(3, flags=FLAGS) as cluster:
        leader = cluster.wait_leader()
        node = next(node for node in cluster.nodes if node is not leader)
        clients = [node.client() for _ in range(6)]
        with node.client() as admin:
            expect_equal(info(admin, "active_io_threads_num"), 4, "threads at work")
            for turn in range(20):
                for i, client in enumerate(clients):
                    for _ in range(50):
                        client.send("INCR", "n:%d" % i)
                        client.send("GET", "n:%d" % i)
                admin.call("CONFIG", "SET", "io-threads-always-active", "yes" if turn % 2 else "no")
                for client in clients:
                    for n in range(turn * 50 + 1, turn * 50 + 51):
                        expect_equal((client.read(), client.read()), (n, b"%d" % n), "INCR and GET")
            expect(info(admin, "io_threaded_reads_processed") > 0, "no I/O thread has read")
        for client in clients:
            client.close()


@test
def a_client_that_has_left_takes_no_element():
    """It was killed, or has hung up, right before the push; another thread reads the push."""
    with Cluster(1, flags=FLAGS) as cluster:
        node = cluster.nodes[0]
        for turn in range(20):
            with node.client() as blocked, node.client() as writer:
                blocked_id = blocked.call("CLIENT", "ID")
                blocked.send("BLPOP", "jobs", 0)
                while info(writer, "blocked_clients") == 0:
                    pass
                node.pause()
                if turn % 2:
                    writer.send("CLIENT", "KILL", "ID", blocked_id)
                else:
                    blocked.close()
                    writer.send("PING")
                writer.send("RPUSH", "jobs", "job")
                node.resume()
                writer.read()
                writer.read()
                while info(writer, "blocked_clients") > 0:
                    pass
                expect_equal(writer.call("LPOP", "jobs"), b"job", "turn %d: the element" % turn)
