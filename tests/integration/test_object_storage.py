"""Backups in object storage: `lockstep backup s3://...`, and back."""

import os
import re
import subprocess
import tempfile

from cluster import Cluster, wait_for
from harness import expect, expect_equal, test
from storage import FakeStorage, MinIO, environment, etag_of, once
from test_backup import LOCKSTEP, addr, wait_settings

MIB = 1 << 20


def run(words, env, code=0):
    done = subprocess.run([LOCKSTEP] + [str(word) for word in words], capture_output=True, text=True, env=env, timeout=300,
                          check=False)
    expect(done.returncode == code, "lockstep %s: status %d, not %d:\n%s%s", words, done.returncode, code,
           done.stdout[-2000:], done.stderr[-2000:])
    return done.stdout + done.stderr


def fill(cluster, megabytes):
    """Content that can't be compressed."""
    cluster.wait_serving()
    wait_settings(cluster)
    node = cluster.leader()
    for i in range(megabytes):
        node.call("SET", "k%d" % i, os.urandom(MIB))


def restore(name, env, digest, directory):
    """The restored directory has the content of that digest."""
    text = run(["restore", name, "--to", directory, "--id", 1, "--nodes", "1=127.0.0.1:21399"], env)
    expect("digest " + digest in text, text)


def digest_of(text):
    return text.split("digest ")[1].split(",")[0]


def expect_no_leftovers(directory):
    expect_equal(os.listdir(directory), [], "temporary files")


@test
def backup_in_a_real_storage_is_restored():
    """A small backup and one in several parts, under names that have to be encoded. The storage checks the signatures."""
    with tempfile.TemporaryDirectory() as directory, MinIO(directory) as storage, Cluster(1) as cluster:
        spool = os.path.join(directory, "spool")
        os.mkdir(spool)
        env = environment(storage.port, TMPDIR=spool)
        fill(cluster, 1)
        for number, name in enumerate(["s3://backups/small.snap", "s3://backups/a b/ö+&=%41~.snap"]):
            digest = digest_of(run(["backup", name, "--addr", addr(cluster)], env))
            run(["verify", name], env)
            restore(name, env, digest, os.path.join(directory, "restored-%d" % number))
            fill(cluster, 9)
        text = run(["backup", "s3://backups/small.snap", "--addr", addr(cluster)], env, code=1)
        expect("never replaces" in text, text)
        text = run(["backup", "s3://backups/y", "--addr", addr(cluster)], environment(storage.port, "wrong"), code=1)
        expect("SignatureDoesNotMatch" in text, text)
        expect_no_leftovers(spool)


@test
def a_locked_backup_in_a_real_storage_comes_back():
    with Cluster(1) as cluster, MinIO(cluster.dir) as storage:
        env, name = environment(storage.port, TMPDIR=cluster.dir), "s3://backups/x.snap"
        fill(cluster, 9)
        digest = digest_of(run(["backup", name, "--addr", addr(cluster)], env))
        storage.call("DELETE", "/backups/x.snap")
        expect("no such object" in run(["verify", name], env, code=4), "the delete marker hides the backup")
        _, listing = storage.call("GET", "/backups?versions=")
        versions = dict(re.findall("<(Version|DeleteMarker)>.*?<VersionId>(.*?)<", listing))
        expect_equal({kind: storage.call("DELETE", "/backups/x.snap?versionId=" + versions[kind])[0] for kind in versions},
                     {"Version": 400, "DeleteMarker": 204}, "the answers to deleting versions")
        restore(name, env, digest, cluster.dir + "/restored")
        storage.call("DELETE", "/backups/x.snap")
        run(["backup", name, "--addr", addr(cluster)], env)  # a delete marker leaves the name free
        text = run(["backup", "s3://nosuch/x.snap", "--addr", addr(cluster)], env, code=1)
        expect("NoSuchBucket" in text, text)


def is_part(number):
    return lambda handler: handler.command == "PUT" and handler.query.get("partNumber") == [str(number)]


def cut_in_half(handler):
    """Promises the whole object, and sends half of it."""
    body = handler.server.objects[handler.name]
    handler.send_response(200)
    handler.send_header("Content-Length", str(len(body)))
    handler.send_header("ETag", etag_of(body))
    handler.end_headers()
    handler.wfile.write(body[:len(body) // 2])
    handler.drop()


def serve_and_drop(handler):
    """Does what was asked, but the answer is lost."""
    handler.wfile, wfile = open(os.devnull, "wb"), handler.wfile
    handler.serve()
    handler.wfile = wfile
    handler.drop()


@test
def names_of_objects_reach_the_storage_unchanged():
    """Dots are no directories there. The signature covers the name as it is sent."""
    with FakeStorage() as storage, Cluster(1) as cluster:
        env = environment(storage.port)
        names = ["x.snap", "a/../x.snap", "./x.snap", "a b//ö+&=%41~.snap"]
        for name in names:
            run(["backup", "s3://backups/" + name, "--addr", addr(cluster)], env)
            run(["verify", "s3://backups/" + name], env)
        expect_equal(sorted(storage.objects), sorted("/backups/" + name for name in names), "the objects")


@test
def transfers_survive_a_bad_connection():
    """Busy storage, broken connections and lost answers. The copies are whole, and nothing is copied twice without need."""
    faults = [once(is_part(1), lambda handler: handler.refuse(503, "SlowDown")),
              once(is_part(2), lambda handler: handler.drop()),
              once(lambda handler: handler.command == "POST" and "uploadId" in handler.query, serve_and_drop),
              once(lambda handler: handler.command == "GET", cut_in_half)]
    with tempfile.TemporaryDirectory() as directory, FakeStorage(*faults) as storage, Cluster(1) as cluster:
        spool = os.path.join(directory, "spool")
        os.mkdir(spool)
        env = environment(storage.port, TMPDIR=spool, AWS_SESSION_TOKEN="a/token+= \t\r\n")  # as pasted
        fill(cluster, 9)
        digest = digest_of(run(["backup", "s3://backups/x.snap", "--addr", addr(cluster)], env))
        expect_equal(storage.uploads, {}, "unfinished uploads")
        storage.faults = [once(bool, cut_in_half)]
        restore("s3://backups/x.snap", env, digest, os.path.join(directory, "restored"))
        expect_equal(storage.requests,
                     ["HEAD /backups/x.snap", "POST /backups/x.snap?uploads=",
                      "PUT /backups/x.snap?partNumber=1&uploadId", "PUT /backups/x.snap?partNumber=1&uploadId",
                      "PUT /backups/x.snap?partNumber=2&uploadId", "PUT /backups/x.snap?partNumber=2&uploadId",
                      "POST /backups/x.snap?uploadId", "POST /backups/x.snap?uploadId", *["GET /backups/x.snap"] * 4],
                     "requests")
        expect_no_leftovers(spool)


@test
def a_conflict_at_the_end_of_an_upload_begins_a_new_one():
    """An upload that has got 409 can never be completed, so it is aborted."""
    def completes(handler):
        return handler.command == "POST" and "uploadId" in handler.query

    def conflict(handler):
        if completes(handler):
            handler.refuse(409, "ConditionalRequestConflict")
        return completes(handler)

    def methods(name, *faults, code=0):
        storage.faults, storage.requests = faults, []
        text = run(["backup", "s3://backups/" + name, "--addr", addr(cluster)], env, code)
        expect(code == 0 or "409 ConditionalRequestConflict" in text and "All 3 uploads" in text, text)
        expect_equal(storage.uploads, {}, "unfinished uploads")
        return " ".join(request.split()[0] for request in storage.requests[1:])

    upload = "POST PUT PUT POST"
    with FakeStorage() as storage, Cluster(1) as cluster:
        env = environment(storage.port, TMPDIR=cluster.dir)
        fill(cluster, 9)
        expect_equal(methods("second", once(completes, conflict)), f"{upload} DELETE {upload}", "requests")
        run(["verify", "s3://backups/second"], env)
        expect_equal(methods("never", conflict, code=1), " ".join([upload + " DELETE"] * 3), "requests")
        # The conflict is with its own first attempt, whose answer was lost. The object is then no stranger's.
        expect_equal(methods("own", once(completes, serve_and_drop), once(completes, conflict)),
                     f"{upload} POST DELETE {upload} GET DELETE", "requests")
        expect_equal(sorted(storage.objects), ["/backups/own", "/backups/second"], "objects")


@test
def half_a_backup_never_appears():
    """The storage refuses a part for good, or the command is stopped during the upload: the parts are deleted."""
    asked = []
    with tempfile.TemporaryDirectory() as spool, FakeStorage() as storage, Cluster(1) as cluster:
        env = environment(storage.port, TMPDIR=spool)
        fill(cluster, 9)
        command = ["backup", "s3://backups/x.snap", "--addr", addr(cluster)]
        storage.faults = [once(is_part(2), lambda handler: handler.refuse(400, "EntityTooSmall"))]
        text = run(command, env, code=1)
        expect("400 EntityTooSmall: so <it> is" in text, text)
        expect_equal((storage.objects, storage.uploads), ({}, {}), "objects and uploads")

        def hang(handler):
            asked.append(handler)
            wait_for(lambda: stopped.poll() is not None or any(request.startswith("DELETE") for request in after()),
                     what="the command to give up")
            handler.drop()

        def after():
            return storage.requests[begun:]
        begun = len(storage.requests)
        storage.faults = [once(is_part(2), hang)]
        stopped = subprocess.Popen([LOCKSTEP, *command], env=env, stderr=subprocess.PIPE, text=True)
        wait_for(lambda: asked, what="the second part")
        stopped.terminate()
        expect("interrupted" in stopped.communicate(timeout=60)[1], "the command says that it was interrupted")
        expect_equal((stopped.returncode, storage.objects, storage.uploads), (1, {}, {}), "status, objects and uploads")
        expect_no_leftovers(spool)


@test
def storage_that_does_not_work_is_explained():
    with tempfile.TemporaryDirectory() as spool, FakeStorage() as storage:
        env = environment(storage.port, TMPDIR=spool)
        to = ["--to", os.path.join(spool, "new"), "--id", 1, "--nodes", "1=127.0.0.1:21399"]
        for words, changes, error in [
                (["restore", "s3://backups/none", *to], {}, "404: there is no such object"),
                (["restore", "s3://backups/folder/", *to], {}, "an object is named s3://BUCKET/NAME"),
                (["restore", "s3://backups/x", *to], {"AWS_SECRET_ACCESS_KEY": ""}, "set AWS_SECRET_ACCESS_KEY"),
                (["restore", "s3://backups/x", *to], {"AWS_ENDPOINT_URL": "http://127.0.0.1:1"}, "127.0.0.1 port 1"),
                (["backup", "s3://backups/x", "--addr", "127.0.0.1:1"], {"TMPDIR": "/nosuch"}, "TMPDIR names another")]:
            text = run(words, dict(env, **changes), code=1)
            expect(error in text, "%s: %s", words, text)
        expect_no_leftovers(spool)


@test
def storage_errors_that_pass_are_retried_and_others_get_advice():
    """Amazon answers a slow upload with 400, and a race of two writers with 409."""
    def is_put(handler):
        return handler.command == "PUT"

    with tempfile.TemporaryDirectory() as spool, FakeStorage() as storage, Cluster(1) as cluster:
        env = environment(storage.port, TMPDIR=spool, AWS_SESSION_TOKEN="token")
        command = ["backup", "s3://backups/x.snap", "--addr", addr(cluster)]
        for fault, advice in [
                (once(bool, lambda handler: handler.answer(301, x_amz_bucket_region="us-west-2")), "AWS_REGION=us-west-2"),
                (once(bool, lambda handler: handler.answer(400)), "AWS_SESSION_TOKEN may have expired"),
                (once(is_put, lambda handler: handler.refuse(400, "ExpiredToken")), "AWS_SESSION_TOKEN has expired")]:
            storage.faults = [fault]
            text = run(command, env, code=1)
            expect(advice in text, text)
        storage.faults = [once(is_put, lambda handler: handler.refuse(400, "RequestTimeout")),
                          once(is_put, lambda handler: handler.refuse(409, "ConditionalRequestConflict"))]
        run(command, env)
        expect_equal(list(storage.objects), ["/backups/x.snap"], "objects")


@test
def a_download_is_one_request_unless_it_is_cut():
    def cut_without_length(handler):
        handler.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n" + storage.objects[handler.name][:10])
        handler.drop()

    with FakeStorage() as storage, Cluster(1) as cluster:
        env, name = environment(storage.port, TMPDIR=cluster.dir), "s3://backups/x.snap"
        run(["backup", name, "--addr", addr(cluster)], env)
        for faults, methods in [([], ["GET"]), ([once(bool, cut_without_length)], ["GET", "HEAD", "GET"])]:
            storage.faults, storage.requests = faults, []
            run(["verify", name], env)
            expect_equal([request.split()[0] for request in storage.requests], methods, "requests")
        storage.faults = [once(bool, cut_in_half), lambda handler: storage.objects.update({handler.name: b"another"})]
        text = run(["verify", name], env, code=4)
        expect("was replaced" in text, text)


@test
def a_listing_that_stays_broken_restores_nothing():
    def cut(handler):
        return handler.query.get("prefix", [""])[0].endswith("points/") and not handler.answer(200, handler.listing()[:-5])

    with FakeStorage() as storage, Cluster(1) as cluster:
        env, name, new = environment(storage.port, TMPDIR=cluster.dir), "s3://backups/all/", cluster.dir + "/new"
        run(["autobackup", name, "--once", "--addr", addr(cluster)], env)
        storage.faults = [cut]
        text = run(["restore", name, "--to", new, "--id", 1, "--nodes", "1=127.0.0.1:21399"], env, code=1)
        expect("malformed listing" in text and not os.path.exists(new), text)
