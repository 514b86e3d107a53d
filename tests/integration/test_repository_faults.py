"""A backup service under faults that are drawn from a seed: kills, a second service, lost and damaged files, lost keys,
objects that are cold or forbidden, a full storage, restores and rehearsals meanwhile, a shard that goes and returns, and
at last a cluster that begins anew. Two checks follow each:

- If the status is good, a restore succeeds, and each point that it offers restores the dataset that the cluster had at
  that time.
- A point within the retention stays on offer, unless the test has harmed a file since.

--rounds N runs N seeds of each test, from LOCKSTEP_SEED (default 1) on."""

import collections
import contextlib
import json
import os
import random
import signal
from pathlib import Path

from cluster import wait_for
from harness import expect, expect_equal, test
from places import Bucket, Directory, signal_all
from shards import ShardedCluster
from test_autobackup import now_ms
from test_backup import run
from test_continuity import set_up_anew, wait_histories
from test_repository import bring_back

KEEP, STEPS = 3, 10
OPTIONS = ("--every", "2s", "--keep", KEEP, "--point-every", "150ms", "--upload-every", "300ms",
           "--rehearse-every", "3s")
TARGETS = ["entries-"] * 3 + ["snapshot-"] * 2 + ["points/", "run-", "log.json", "status", "lockstep-r"]
SMALL_FILES = ("lockstep-repository.json", "log.json", "run-")
PRUNED = (KeyError, FileNotFoundError)


class Story:
    def __init__(self, cluster, place, seed, counts):
        self.cluster, self.place, self.random, self.counts = cluster, place, random.Random(seed), counts
        self.told, self.shard = ["seed %d" % seed], cluster.shards[1]
        self.datasets = [(0, 0, {})]  # after each write: when it was sent, when it was acknowledged, and all keys
        self.backups, self.offered, self.harmed = set(), set(), set()
        self.keys = Path(cluster.dir, "keys") if seed % 2 == 1 else None
        if self.keys:
            place.env["LOCKSTEP_ENCRYPTION_KEY_FILE"] = str(self.keys)
            run("key", "new", self.keys)
        self.service = place.service(*OPTIONS)

    def write(self):
        number, sent_ms = len(self.datasets), now_ms() - 1
        key = "k%d" % (number % 17)
        self.cluster.first.leader().call("SET", key, number)
        self.datasets.append((sent_ms, now_ms(), {**self.datasets[-1][2], key: str(number)}))

    def is_retained(self, time_ms):
        self.backups |= {int(Path(name).stem) for name in self.place.files("backups/")}
        return len(self.backups) < KEEP or time_ms > sorted(self.backups)[-KEEP] + 1

    def points(self):
        """By time: the time of the point before, and the entries at which the logs end."""
        points = {}
        for name in set(self.place.files("points/")) - self.harmed:
            with contextlib.suppress(*PRUNED):
                batch = json.loads(self.place.read(name))
                for before_ms, row in zip([batch["previous_ms"], *(row[0] for row in batch["points"])], batch["points"]):
                    points[row[0]] = before_ms, str((batch["logs"], row[1:]))
        return points

    def expect_dataset(self, found, before_ms, time_ms):
        first = max(i for i, (_, acknowledged_ms, _) in enumerate(self.datasets) if acknowledged_ms < max(before_ms, 1))
        expect(found in [keys for sent_ms, _, keys in self.datasets[first:] if sent_ms < time_ms],
               "the point %d restores %r", time_ms, found)

    def check(self, status):
        """The service prunes meanwhile. Points with the same entries are restored once."""
        def is_offered(time_ms):
            return any(period["from_ms"] <= time_ms <= period["to_ms"] for period in status["restorable"])

        points, restored = self.points(), {}
        for time_ms in self.offered:
            expect(is_offered(time_ms) and time_ms in points or not self.is_retained(time_ms), "%d is gone: %r", time_ms,
                   status)
        for name in self.harmed:
            expect("points/" not in name or not is_offered(int(Path(name).stem)), "%s is offered", name)
        self.offered = set(filter(is_offered, points))
        for time_ms in sorted(self.offered):
            before_ms, entries = points[time_ms]
            found = restored[entries] if entries in restored else self.place.restore("--to-time", time_ms)
            if isinstance(found, dict):
                self.counts["restores"] += entries not in restored
                self.counts["points"] += 1
                restored[entries] = found
                self.expect_dataset(found, before_ms, time_ms)
            else:
                expect("oldest restore point" in found and not self.is_retained(time_ms), "%d: %s", time_ms, found)

    def expect_restore(self, status):
        """A good status does not vouch for a point that the service has stored since."""
        time_ms, found = status["newest_point_ms"], self.place.restore()
        if not isinstance(found, dict) and max(self.points()) > time_ms:
            found = self.place.restore("--to-time", time_ms)
        expect(isinstance(found, dict) or not self.is_retained(time_ms), "the status is good, and restore says: %s", found)

    def check_now(self):
        status = self.place.status(code=None)
        if status and status["ok"]:
            self.expect_restore(status)
            self.check(status)
        self.counts["good statuses under faults" if status and status["ok"] else "bad statuses"] += 1

    def recover(self):
        self.write()
        self.service.wait_point()
        self.check(self.service.wait_status(lambda status: status["ok"], "a good status"))

    def kill(self):
        """Right after some change of the files."""
        self.write()
        for _ in range(self.random.randint(1, 12)):
            wait_for(lambda before=self.place.names(): self.place.names() != before, what="a change", interval=0.002)
        if self.random.random() < 0.2:
            signal_all(self.service.process, signal.SIGKILL)
        self.service.process.kill()
        self.check_now()
        self.write()
        self.service.start()

    def second_service(self):
        self.place.once("--keep", 1, env=self.place.other_host(), code=1)

    def harm(self):
        part = self.random.choice(TARGETS)
        how, at, offset = self.random.choice(("remove", "flip", "cut")), self.random.random(), self.random.getrandbits(20)
        is_down = self.random.random() < 0.4
        if is_down:
            self.service.process.kill()
        names = [name for name in self.place.files(part) if name not in self.harmed]
        for name in names[int(at * len(names)):][:1]:
            self.told.append("%s %s" % (how, name))
            self.harmed.add(name)
            self.offered = set()
            with contextlib.suppress(*PRUNED):
                content = self.place.read(name)
                if how == "remove":
                    self.place.remove(name)
                elif how == "flip":
                    self.place.flip(name, offset)
                else:
                    self.place.write(name, content[:offset % len(content)])
        self.check_now()
        if is_down:
            self.service.start()

    @contextlib.contextmanager
    def unreadable_files(self):
        """The status is checked at once, when the service may not have noticed anything."""
        is_down = self.random.random() < 0.4
        if is_down:
            self.service.process.kill()
        self.offered = set()
        yield
        self.offered = set()
        if is_down:
            self.service.start()

    def small_files_expire(self):
        with self.unreadable_files():
            for name in [name for part in SMALL_FILES for name in self.place.files(part)]:
                self.place.remove(name)
            self.check_now()
            if not self.harmed:
                expect(isinstance(found := self.place.restore(), dict), "without the small files: %s", found)
        if self.harmed:  # without its oldest points, the place might have been emptied
            self.service.process.kill()
            self.place.once("--new", "--timeout-ms", 300, code=None)
            self.service.start()

    def set_keys(self, lines):
        part = self.keys.with_suffix(".new")
        part.write_text("".join(lines))
        part.replace(self.keys)

    def key_is_lost(self):
        """After a rotation: the new key, as when the former key file comes back, or another one."""
        run("key", "new", self.keys)
        self.recover()
        lines = self.keys.read_text().splitlines(keepends=True)
        lost = self.random.choice((0, self.random.randrange(len(lines))))
        with self.unreadable_files():
            self.set_keys(lines[:lost] + lines[lost + 1:])
            self.write()
            self.check_now()
            self.set_keys(lines)

    def access_is_lost(self):
        """To one object, or by age to the oldest of a kind."""
        code, at = self.random.choice(("AccessDenied", "InvalidObjectState")), self.random.random()
        part = self.random.choice(("snapshot-", "entries-"))
        with self.unreadable_files():
            names = self.place.files(part)
            end = int(at * len(names)) + 1
            self.place.denied = dict.fromkeys(names[0 if code == "InvalidObjectState" else end - 1:end], code)
            self.told.append(str(self.place.denied))
            status = self.place.status(code=None)
            if status and status["ok"]:
                self.expect_restore(status)
            self.place.denied = {}

    def full_storage(self):
        def has_failed():
            self.place.fill()
            return any(word in self.service.process.log_text()[said:] for word in ("QuotaExceeded", "No space"))

        said = len(self.service.process.log_text())
        self.place.fill()
        self.write()
        wait_for(has_failed, what="a write to fail")
        self.check_now()
        self.place.enlarge()

    def shard_goes_or_returns(self):
        if self.shard in self.cluster.shards:
            self.cluster.remove_shard(self.shard)
        else:
            bring_back(self.cluster, self.shard)
            self.cluster.move("8192-16383", self.shard)

    def begin_anew(self):
        self.shard.kill_all()
        set_up_anew(self.cluster.first)
        self.service.wait_status(lambda status: "another cluster" in str(status["problems"]), "the refusal")
        self.service.stop()
        before = self.place.files("/")
        self.cluster.first.leader().call("SET", "new", "v")
        self.place.once("--every", "10ms", "--keep", 1, "--timeout-ms", 300, code=1)
        expect_equal(self.place.files("/"), before, "the files")
        self.check(self.place.status(code=3))

    def tell(self):
        steps = [self.kill, self.kill, self.harm, self.harm, self.harm, self.second_service, self.full_storage,
                 self.shard_goes_or_returns, self.shard_goes_or_returns]
        withdrawals = [self.small_files_expire, *[self.key_is_lost] * bool(self.keys),
                       *[self.access_is_lost] * 2 * isinstance(self.place, Bucket)]
        steps = self.random.choices(steps + withdrawals, k=STEPS) + withdrawals
        self.random.shuffle(steps)
        self.recover()
        for step in steps:
            self.told.append(step.__name__)
            self.counts[step.__name__] += 1
            step()
            self.recover()
        self.begin_anew()


def tell_stories(options, kind):
    first, counts = int(os.environ.get("LOCKSTEP_SEED", "1")), collections.Counter()
    for seed in range(first, first + options.rounds_or(1)):
        with ShardedCluster((2, 2)) as cluster, kind(cluster.first, is_small=True) as place:
            wait_histories(cluster)
            story = Story(cluster, place, seed, counts)
            try:
                story.tell()
            except Exception as error:
                raise AssertionError("%r\n%s" % (error, "; ".join(story.told))) from error
    expect(counts["restores"] > 0, "nothing was restored")
    return ", ".join("%d %s" % (count, name) for name, count in sorted(counts.items()))


@test
def under_random_faults_a_directory_restores_what_it_offers(options):
    return tell_stories(options, Directory)


@test
def under_random_faults_a_bucket_restores_what_it_offers(options):
    return tell_stories(options, Bucket)
