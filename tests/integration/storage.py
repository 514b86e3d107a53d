"""Object storage for tests: SeaweedFS, a real server, and a small one in this process that fails when it is told to."""

import hashlib
import hmac
import html
import http.server
import itertools
import json
import os
import re
import shutil
import socketserver
import threading
import urllib.parse

from cluster import HOST, Process, free_ports, release_ports
from harness import Skip, expect

KEY, SECRET = "an-access-key", "a/secret+key"


def environment(port, secret=SECRET, **more):
    """For the command `lockstep`."""
    clean = {name: value for name, value in os.environ.items() if not name.startswith("AWS_")}
    return dict(clean, AWS_ACCESS_KEY_ID=KEY, AWS_SECRET_ACCESS_KEY=secret, AWS_REGION="eu-central-1",
                AWS_ENDPOINT_URL="http://%s:%d" % (HOST, port), **more)


class SeaweedFS:
    """Checks every signature. The program `weed` is looked for in $WEED and in the PATH."""

    def __init__(self, directory):
        weed = os.environ.get("WEED") or shutil.which("weed")
        if weed is None:
            raise Skip("there is no weed, the program of SeaweedFS: docs/internals/DEPENDENCIES.md says how to install it")
        self.ports = free_ports(8)
        self.port, *ports = self.ports
        flags = ["-master.port", "-master.port.grpc", "-volume.port", "-volume.port.grpc", "-filer.port",
                 "-filer.port.grpc", "-s3.port.grpc"]
        config = os.path.join(directory, "s3.json")
        with open(config, "w", encoding="utf-8") as file:
            json.dump({"identities": [{"name": "test", "credentials": [{"accessKey": KEY, "secretKey": SECRET}],
                                       "actions": ["Admin", "Read", "Write", "List", "Tagging"]}]}, file)
        self.process = Process([weed, "server", "-dir", directory, "-ip", HOST, "-ip.bind", HOST, "-s3", "-s3.port",
                                self.port, "-s3.config", config, "-s3.port.iceberg", 0, "-volume.max", 20,
                                "-master.volumeSizeLimitMB", 64,
                                *[word for pair in zip(flags, ports) for word in pair]],
                               os.path.join(directory, "weed.log"))

    def __enter__(self):
        return self

    def __exit__(self, *unused):
        self.process.kill()
        release_ports(self.ports)


def signature_of(handler):
    """What Amazon's documentation of signature version 4 computes for the request."""
    words = dict(re.findall("(\\w+)=([^, ]+)", handler.headers["Authorization"]))
    path, _, query = handler.path.partition("?")
    signed = words["SignedHeaders"].split(";")
    expect(signed == sorted(signed) and "host" in signed, "signed: %s", signed)
    unsigned = [name for name in handler.headers if name.lower().startswith("x-amz-") and name.lower() not in signed]
    expect(not unsigned, "headers that are not signed: %s", unsigned)
    request = [handler.command, path, "&".join(sorted(query.split("&"))),
               *["%s:%s" % (name, " ".join(handler.headers[name].split())) for name in signed], "",
               words["SignedHeaders"], handler.headers["x-amz-content-sha256"]]
    scope = words["Credential"].partition("/")[2]
    text = ["AWS4-HMAC-SHA256", handler.headers["x-amz-date"], scope,
            hashlib.sha256("\n".join(request).encode()).hexdigest()]
    key = ("AWS4" + SECRET).encode()
    for word in [*scope.split("/"), "\n".join(text)]:
        key = hmac.digest(key, word.encode(), "sha256")
    return words["Signature"], key.hex()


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
        given, wanted = signature_of(self)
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
    quota = None  # bytes of all objects and parts

    def __init__(self, *faults):
        (self.port,) = free_ports(1)
        super().__init__((HOST, self.port), Storage)
        self.objects, self.uploads, self.requests, self.faults = {}, {}, [], list(faults)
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
