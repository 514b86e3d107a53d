"""The part "queues" of the scenario "clients": Sidekiq and Celery in Sentinel mode, while the leader is killed ten times.

Both take jobs with BRPOP. If their node dies between executing it and replying, that job is gone, and no server can help it.
Workers mostly wait here, so only a job that was added just before a kill can meet that fate. No other job may be lost."""

import collections
import concurrent.futures
import contextlib
import itertools
import os
import signal
import subprocess
import threading
import time

from client_setups import Sentinel
from cluster import wait_for
from failover import relay_command

QUEUES = ("sidekiq", "celery")
KILLS = 10
PACE_S = 0.05
IN_DELIVERY_S = 0.1
DRAIN_S = 30  # for the last jobs


class Queue:
    """A producer and a worker."""

    def __init__(self, name, setup, log):
        self.name, self.notes = name, os.path.join(setup.dir, name + ".ran")
        open(self.notes, "w", encoding="utf-8").close()
        self.worker = subprocess.Popen(relay_command(name, "worker", self.notes, setup.addresses), stdin=subprocess.DEVNULL,
                                       stdout=log, stderr=log, start_new_session=True)
        self.producer = subprocess.Popen(relay_command(name, "producer", self.notes, setup.addresses), stdin=subprocess.PIPE,
                                         stdout=subprocess.PIPE, stderr=log, text=True)
        self.added = {}  # job -> when its producer began to add it; only jobs that were acknowledged
        self.errors = 0

    def close(self):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.worker.pid, signal.SIGKILL)  # Celery's worker has children
        self.producer.kill()
        self.worker.wait()
        self.producer.wait()

    def produce(self, stop):
        for job in itertools.takewhile(lambda _: not stop.wait(PACE_S), itertools.count()):
            began = time.monotonic()
            print(job, file=self.producer.stdin, flush=True)
            reply = self.producer.stdout.readline()
            if not reply:
                raise RuntimeError("the producer of %s has ended; see its messages" % self.name)
            if reply.startswith("-"):
                self.errors += 1
            else:
                self.added[job] = began

    def ran(self):
        if self.worker.poll() is not None:
            raise RuntimeError("the worker of %s has ended; see its messages" % self.name)
        with open(self.notes, encoding="utf-8") as file:
            return collections.Counter(map(int, file.read().split()))

    def works_since(self, moment):
        """Ten jobs have run that were added after that moment, and the worker has caught up."""
        ran, added = self.ran(), [job for job, began in self.added.copy().items() if began > moment]
        return len(added) >= 10 and any(job in ran for job in added[-2:])


def wait_working(queues, moment, producers):
    wait_for(lambda: all(queue.works_since(moment) for queue in queues), what="jobs to run", interval=0.1,
             check=lambda: [producer.result() for producer in producers if producer.done()])


def judge(queue, kills):
    """Prints a line. Returns what went wrong."""
    deadline = time.monotonic() + DRAIN_S
    wait_for(lambda: not queue.added.keys() - queue.ran().keys() or time.monotonic() > deadline, interval=0.2)
    ran = queue.ran()
    lost = sorted(queue.added.keys() - ran.keys())
    bad = [job for job in lost if not any(0 <= kill - queue.added[job] <= IN_DELIVERY_S for kill in kills)]
    twice = sum(times > 1 for times in ran.values())
    print("%s, %d kills: %d jobs, %d lost in delivery, %d lost otherwise, %d ran twice, %d errors of the producer" % (
        queue.name, len(kills), len(queue.added), len(lost) - len(bad), len(bad), twice, queue.errors))
    return ["%s has lost the jobs %s" % (queue.name, bad)] if bad else []


def run(args, say):
    """Returns what went wrong."""
    stop, kills = threading.Event(), []
    with concurrent.futures.ThreadPoolExecutor() as pool, contextlib.ExitStack() as stack:
        setup = stack.enter_context(contextlib.closing(Sentinel(args)))
        setup.start()
        log = stack.enter_context(open(os.path.join(args.dir, "clients-queues.log"), "w", encoding="utf-8"))
        say("queues: their messages are in " + log.name)
        queues = [stack.enter_context(contextlib.closing(Queue(name, setup, log))) for name in QUEUES]
        producers = [pool.submit(queue.produce, stop) for queue in queues]
        wait_working(queues, 0, producers)
        for number in range(KILLS):
            setup.cluster.leader().kill()
            kills.append(time.monotonic())
            wait_working(queues, kills[-1], producers)  # without the dead node
            say("queues, kill %d of %d: all had caught up after %.1f s" % (number + 1, KILLS, time.monotonic() - kills[-1]))
            setup.restart()
            wait_working(queues, time.monotonic(), producers)
        stop.set()
        for producer in producers:
            producer.result()
        return [failure for queue in queues for failure in judge(queue, kills)]
