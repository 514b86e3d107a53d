"""Operators' mistakes, drawn from a seed, on real processes. A cluster grows, has nodes replaced, or is recovered. Then any
of its present and former nodes come back empty with their first options, from an old copy of their disk, or pointed at
another cluster. The checks are those of docs/reference/histories.md.

--rounds N runs N seeds of each test, from LOCKSTEP_SEED (default 1) on."""

import os
import random
import shutil
import subprocess

from cluster import lockstep_path, wait_for
from harness import expect, test
from sites import Site, found, grow, replace, wait_met
from test_backup import run

MISTAKES = ("empty", "empty", "empty", "old copy", "other cluster", "restart", "down", "none")


class Story:
    def __init__(self, site, seed, waits):
        self.random, self.waits, self.told = random.Random(seed), waits, ["seed %d" % seed]
        self.options = ("--wait-for-init", "yes") if waits else ()
        self.other, *self.unused = site.nodes
        self.has_spare = self.random.random() < 0.5
        self.founders = [self.unused.pop() for _ in range(self.random.choice((1, 3, 3)))]
        self.members, self.hosts = list(self.founders), list(self.founders)
        self.other.configure("--cluster-name", "staging").start()
        self.histories = {found(self.founders, *self.options, spare=self.has_spare)}
        self.first_options = {host: host.options for host in self.founders}
        self.copies = {}
        self.told.append("%d founders, spare: %s" % (len(self.founders), self.has_spare))

    def settle(self):
        for host in self.members:
            host.wait_value("balance", b"100")
        wait_met(self.members)

    def new_host(self):
        self.hosts.append(self.unused.pop())
        return self.hosts[-1]

    def change(self):
        kind, host = self.random.choice(("grow", "replace", "recover", "copy")), self.random.choice(self.members)
        self.told.append("%s at host %d" % (kind, host.id))
        if kind == "grow" or (kind == "replace" and len(self.members) == 1):
            new = self.new_host()
            grow(host, new, max(row["id"] for row in host.status()["members"]) + 20, *self.options)
            self.members.append(new)
        elif kind == "replace":
            self.members.remove(host)
            new = self.new_host()
            replace(host, new, self.members[0])
            self.members.append(new)
        elif kind == "recover":
            self.recover(host)
        else:
            self.copies[host] = host.keep_disk("copy-%d" % len(self.told))
            host.start()
        for each in self.hosts:
            self.first_options.setdefault(each, each.options)
        self.settle()

    def recover(self, host):
        """The others keep their disks."""
        node_id = host.status()["id"]
        for member in self.members:
            member.halt()
        self.copies[host] = host.keep_disk("copy-%d" % len(self.told))
        shutil.rmtree(host.dir)
        run("recover", self.copies[host], "--to", host.dir, "--id", node_id,
            "--nodes", "%d=%s" % (node_id, host.full_address), "--accept-data-loss")
        host.configure("--id", node_id, *self.options).start()
        self.members = [host]
        self.histories.add(wait_for(host.history))

    def blunder(self):
        """All at once, so that the nodes with data may come too late."""
        mistakes = {host: self.random.choice(MISTAKES) for host in self.hosts}
        self.told += ["host %d: %s" % (host.id, mistake) for host, mistake in mistakes.items()]
        for host, mistake in mistakes.items():
            if mistake in ("empty", "other cluster"):
                host.wipe()
            elif mistake == "old copy" and host in self.copies:
                host.put_disk(self.copies[host])
            elif mistake != "none":
                host.halt()
            if mistake == "other cluster":
                host.configure("--id", 99, "--join", self.other.address, *self.options)
            elif mistake == "empty" or (mistake == "old copy" and host in self.copies):
                host.configure(*self.first_options[host])
        self.empty = [host for host in self.founders if mistakes[host] == "empty"]
        self.intact = [host for host in self.members if mistakes[host] in ("none", "restart", "down")]
        for host, mistake in mistakes.items():
            if mistake not in ("down", "none"):
                host.start()
        self.await_decisions()
        for host, mistake in mistakes.items():
            if mistake == "down":
                host.start()

    def await_decisions(self):
        """Until no empty founder is about to elect a leader."""
        def decided():
            stages = [host.stage() or ("started" if host.seen() or not host.alive() or "as a spare" in host.log_text()
                                       else "listening") for host in self.empty]
            return "listening" not in stages and 2 * stages.count("electing") <= len(self.founders)

        wait_for(decided, what="the empty founders to decide")

    def twins(self):
        return [host for host in self.hosts if host.history() not in {None, *self.histories}]

    def check(self):
        if self.waits and self.empty and self.empty != self.founders:
            again = subprocess.run([lockstep_path(), "init", "--addr", self.empty[0].address, "--wait", "0"], check=False,
                                   capture_output=True)
            expect(again.returncode != 0, "init has founded a cluster without an empty disk at every founder")
        self.await_decisions()
        expect(not (self.waits and self.twins()), "a second history at %r", self.twins())
        for host in self.intact:
            wait_for(lambda host=host: host.history() in self.histories, what="%r to keep its history" % host)
        for twin in self.twins():
            self.told.append("a twin at host %d" % twin.id)
            if twin in self.members and self.intact:
                wait_for(lambda twin=twin: not twin.alive() or self.is_reported(), what="the twin to stop or be reported")
        wait_for(lambda: self.other.once("DBSIZE") == 0 and len(self.other.status()["members"]) == 1,
                 what="the other cluster to be as it was")

    def is_reported(self):
        done = subprocess.run([lockstep_path(), "status", "--addr", self.intact[0].address], capture_output=True, text=True,
                              check=False)
        return done.returncode == 3 and ("history" in done.stdout or "another cluster" in done.stdout)


def tell_stories(options, waits):
    first, twins = int(os.environ.get("LOCKSTEP_SEED", "1")), 0
    for seed in range(first, first + options.rounds_or(4)):
        with Site(7) as site:
            story = Story(site, seed, waits)
            try:
                for _ in range(story.random.randint(1, 3)):
                    story.change()
                story.blunder()
                story.check()
            except AssertionError as error:
                raise AssertionError("%s\n%s" % (error, "; ".join(story.told))) from error
            twins += any("twin" in line for line in story.told)
    return "%d seeds, %d with a twin" % (seed + 1 - first, twins)


@test
def after_any_mistake_nodes_that_wait_for_init_have_one_history(options):
    return tell_stories(options, waits=True)


@test
def after_any_mistake_a_twin_stops_or_is_reported(options):
    return tell_stories(options, waits=False)
