"""Object storage for tests: MinIO, a real server, and a small one in this process that fails when it is told to."""

import base64
import hashlib
import hmac
import html
import http.client
import http.server
import itertools
import json
import os
import re
import socketserver
import threading
import time
import urllib.parse

from cluster import HOST, Process, free_ports, release_ports, wait_for
from harness import Skip, expect

KEY, SECRET = "an-access-key", "a/secret+key"


def environment(port, secret=SECRET, **more):
    """For the command `lockstep`."""
    clean = {name: value for name, value in os.environ.items()
             if not name.startswith("AWS_") and not name.lower().endswith("_proxy")}
    return dict(clean, AWS_ACCESS_KEY_ID=KEY, AWS_SECRET_ACCESS_KEY=secret, AWS_REGION="eu-central-1",
                AWS_ENDPOINT_URL="http://%s:%d" % (HOST, port), **more)


class MinIO:
    """Has the bucket `backups`, with Object Lock and a default retention. $MINIO names another program than that of
    ./dev deps minio."""

    def __init__(self, directory):
        deps = os.environ.get("LOCKSTEP_DEPS") or os.path.expanduser("~/.cache/lockstep")
        program = os.environ.get("MINIO") or deps + "/minio/bin/minio"
        if not os.path.exists(program):
            raise Skip("there is no MinIO: ./dev deps minio installs it, and needs micromamba")
        (self.port,) = free_ports(1)
        env = {"HOME": directory, "MINIO_ROOT_USER": KEY, "MINIO_ROOT_PASSWORD": SECRET, "MINIO_BROWSER": "off",
               "MINIO_SITE_REGION": "eu-central-1", "MINIO_UPDATE": "off", "MINIO_CALLHOME_ENABLE": "off"}
        self.process = Process([program, "server", "--quiet", "--address", "%s:%d" % (HOST, self.port),
                                os.path.join(directory, "minio")], os.path.join(directory, "minio.log"), env=env)

    def call(self, method, target, body=b"", **more):
        """The status and the text of the answer to a signed request."""
        now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
        headers = {"host": "%s:%d" % (HOST, self.port), "x-amz-date": now, "content-md5": md5_of(body),
                   "x-amz-content-sha256": hashlib.sha256(body).hexdigest(),
                   **{name.replace("_", "-"): value for name, value in more.items()}}
        scope, signed = now[:8] + "/eu-central-1/s3/aws4_request", sorted(headers)
        headers["authorization"] = "AWS4-HMAC-SHA256 Credential=%s/%s, SignedHeaders=%s, Signature=%s" % (
            KEY, scope, ";".join(signed), sign(method, target, headers, signed, scope))
        connection = http.client.HTTPConnection(HOST, self.port, timeout=60)
        try:
            connection.request(method, target, body, headers)
            answer = connection.getresponse()
            return answer.status, answer.read().decode()
        except ConnectionError as error:
            return 0, str(error)
        finally:
            connection.close()

    def __enter__(self):
        try:
            wait_for(lambda: self.call("PUT", "/backups", x_amz_bucket_object_lock_enabled="true")[0] == 200,
                     what="MinIO to serve", timeout=60)
            status, text = self.call("PUT", "/backups?object-lock=", b"<ObjectLockConfiguration><ObjectLockEnabled>Enabled"
                                     b"</ObjectLockEnabled><Rule><DefaultRetention><Mode>COMPLIANCE</Mode><Days>1</Days>"
                                     b"</DefaultRetention></Rule></ObjectLockConfiguration>")
            expect(status == 200, "%s", text)
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *unused):
        self.process.kill()
        release_ports([self.port])


def sign(method, target, headers, signed, scope):
    """What Amazon's documentation of signature version 4 computes for the request."""
    path, _, query = target.partition("?")
    request = [method, path, "&".join(sorted(query.split("&"))),
               *["%s:%s" % (name, " ".join(headers[name].split())) for name in signed], "",
               ";".join(signed), headers["x-amz-content-sha256"]]
    text = ["AWS4-HMAC-SHA256", headers["x-amz-date"], scope, hashlib.sha256("\n".join(request).encode()).hexdigest()]
    key = ("AWS4" + SECRET).encode()
    for word in [*scope.split("/"), "\n".join(text)]:
        key = hmac.digest(key, word.encode(), "sha256")
    return key.hex()


def signature_of(handler):
    """The signature that the request has, and the one that it should have."""
    words = dict(re.findall("(\\w+)=([^, ]+)", handler.headers["Authorization"]))
    signed, scope = words["SignedHeaders"].split(";"), words["Credential"].partition("/")[2]
    expect(signed == sorted(signed) and "host" in signed, "signed: %s", signed)
    return words["Signature"], sign(handler.command, handler.path, handler.headers, signed, scope)


def md5_of(content):
    return base64.b64encode(hashlib.md5(content).digest()).decode()


def etag_of(content):
    return '"%s"' % hashlib.md5(content).hexdigest()


class Storage(http.server.BaseHTTPRequestHandler):
    """Keeps objects in memory, and checks signatures. `faults` are functions that get the handler, and may answer in its
    place."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *unused):
        pass

    def answer(self, status, body=b"", **headers):
        self.send_response(status)
        for name, value in headers.items():
            self.send_header(name.replace("_", "-"), value)
        if "Content_Length" not in headers:
            self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    def refuse(self, status, code):
        self.answer(status, b"<?xml version=\"1.0\"?><Error><Code>%s</Code><Message>so &lt;it&gt; is</Message></Error>" %
                    code.encode())

    def drop(self):
        """The connection breaks."""
        self.close_connection = True
        self.connection.shutdown(2)

    def handle_any(self):
        server = self.server
        path, _, query = self.path.partition("?")
        self.name, self.query = urllib.parse.unquote(path), urllib.parse.parse_qs(query, keep_blank_values=True)
        self.body = self.rfile.read(int(self.headers.get("Content-Length") or 0))
        server.requests.append("%s %s" % (self.command, re.sub("uploadId=[^&]*", "uploadId", self.path)))
        if self.headers["x-amz-content-sha256"] != hashlib.sha256(self.body).hexdigest():
            self.refuse(400, "XAmzContentSHA256Mismatch")
            return
        if self.headers["Content-MD5"] not in (None, md5_of(self.body)):
            self.refuse(400, "BadDigest")
            return
        given, wanted = signature_of(self)
        unsigned = [name for name in map(str.lower, self.headers) if re.match(server.must_be_signed, name) and
                    name not in re.split("[=;,]", self.headers["Authorization"])]
        if unsigned:
            server.unsigned += unsigned
            self.refuse(403, "AccessDenied")
            return
        if given != wanted:
            self.refuse(403, "SignatureDoesNotMatch")
            return
        for fault in server.faults:
            if fault(self):
                return
        self.serve()

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = handle_any

    def listing(self):
        """A page of ListObjectsV2 with the delimiter /."""
        prefix, start = self.query["prefix"][0], self.query.get("continuation-token", ["+/="])[0][3:]
        objects, page, folder = self.server.objects.copy(), self.server.page, self.name + prefix
        names = {"".join(name.removeprefix(folder).partition("/")[:2]) for name in objects if name.startswith(folder)}
        names = sorted(name for name in names if name >= start)
        items = ["<Prefix>%s</Prefix><IsTruncated>%s</IsTruncated>" % (html.escape(prefix), json.dumps(len(names) > page))]
        for name in names[:page]:
            if name.endswith("/"):
                items.append("<CommonPrefixes><Prefix>%s</Prefix></CommonPrefixes>" % html.escape(prefix + name))
            else:
                content = objects[folder + name]
                items.append("<Contents><Key>%s</Key><ETag>%s</ETag><Size>%d</Size></Contents>" %
                             (html.escape(prefix + name), html.escape(etag_of(content)), len(content)))
        if names[page:]:
            items.append("<NextContinuationToken>+/=%s</NextContinuationToken>" % html.escape(names[page]))
        return ("<ListBucketResult>%s</ListBucketResult>" % "".join(items)).encode()

    def exceeds_quota(self, growth):
        server = self.server
        return server.quota is not None and growth > 0 and server.used() + growth > server.quota

    def store(self, upload):
        """PutObject, or CompleteMultipartUpload."""
        objects = self.server.objects
        if self.name in objects and self.headers["If-None-Match"] == "*":
            self.refuse(412, "PreconditionFailed")
        elif upload is not None:
            content = objects[self.name] = b"".join(upload[n] for n in sorted(upload))
            del self.server.uploads[self.query["uploadId"][0]]
            self.answer(200, b"<CompleteMultipartUploadResult><ETag>%s</ETag></CompleteMultipartUploadResult>" %
                        html.escape(etag_of(content)).encode())
        elif self.exceeds_quota(len(self.body) - len(objects.get(self.name, b""))):
            self.refuse(403, "QuotaExceeded")
        else:
            objects[self.name] = self.body
            self.answer(200, ETag=etag_of(self.body))

    def change(self):
        uploads = self.server.uploads
        upload = uploads.get(self.query.get("uploadId", [""])[0])
        if "uploadId" in self.query and upload is None:
            self.refuse(404, "NoSuchUpload")
        elif "partNumber" in self.query:
            number = int(self.query["partNumber"][0])
            if self.exceeds_quota(len(self.body) - len(upload.get(number, b""))):
                self.refuse(403, "QuotaExceeded")
                return
            upload[number] = self.body
            self.answer(200, ETag=etag_of(self.body))
        elif "uploads" in self.query:
            name = "a/b+c%d" % next(self.server.numbers)
            uploads[name] = {}
            self.answer(200, b"<InitiateMultipartUploadResult><UploadId>%s</UploadId></InitiateMultipartUploadResult>" %
                        name.encode())
        elif self.command != "DELETE":
            self.store(upload)
        elif upload is None:
            self.server.objects.pop(self.name, None)
            self.answer(204)
        else:
            del uploads[self.query["uploadId"][0]]
            self.answer(204)

    def serve(self):
        content = self.server.objects.get(self.name)
        if self.command not in ("GET", "HEAD"):
            with self.server.lock:
                self.change()
        elif "list-type" in self.query:
            self.answer(200, self.listing())
        elif content is None:
            self.refuse(404, "NoSuchKey")
        elif self.headers["If-Match"] not in (None, etag_of(content)):
            self.refuse(412, "PreconditionFailed")
        else:
            begin = int((self.headers["Range"] or "bytes=0-")[6:-1])
            self.answer(206 if begin else 200, content[begin:], ETag=etag_of(content))


class FakeStorage(socketserver.ThreadingMixIn, http.server.HTTPServer):
    """Tests may change `objects` ("/BUCKET/KEY": content), `faults`, `page` and `quota` at any time."""

    daemon_threads = True
    request_queue_size = 128
    page = 2  # names in a page of a listing
    must_be_signed = "x-amz-|content-type$"  # headers
    quota = None  # bytes of all objects and parts

    def __init__(self, *faults):
        (self.port,) = free_ports(1)
        super().__init__((HOST, self.port), Storage)
        self.objects, self.uploads, self.requests, self.faults = {}, {}, [], list(faults)
        self.unsigned = []  # headers that need a signature, and came without
        self.lock, self.numbers = threading.RLock(), itertools.count()
        self.thread = threading.Thread(target=self.serve_forever, kwargs={"poll_interval": 0.05}, daemon=True)

    def used(self):
        """The bytes that count for the quota."""
        return sum(len(content) for held in (self.objects, *self.uploads.values()) for content in held.copy().values())

    def handle_error(self, *unused):
        pass  # clients that are killed

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *unused):
        self.shutdown()
        self.server_close()
        release_ports([self.port])
        expect(not self.unsigned, "headers that are not signed: %s", self.unsigned)  # a refused DELETE may go unnoticed


def once(condition, act):
    """A fault that happens the first time that the condition holds."""
    done = []

    def fault(handler):
        if done or not condition(handler):
            return False
        done.append(True)
        act(handler)
        return True
    return fault
