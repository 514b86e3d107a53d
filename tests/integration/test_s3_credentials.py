"""The sources of credentials for object storage. STS and the container's endpoint are mocks on a loopback port."""

import json
import pathlib
import tempfile
import urllib.parse

from cluster import Cluster
from harness import expect, expect_equal, test
from storage import KEY, SECRET, FakeStorage, Storage, environment
from test_backup import addr
from test_object_storage import run

ROLE, IDENTITY = "arn:aws:iam::123456789012:role/a+b", "identity+token=%d"
FOUND_NOTHING = "there is no such object"  # so the credentials were accepted


class Issuer(Storage):
    """Also answers at /sts and /container."""

    def handle_any(self):
        cloud = self.server
        if self.path not in ("/sts", "/container"):
            super().handle_any()
            return
        form = dict(urllib.parse.parse_qsl(self.rfile.read(int(self.headers["Content-Length"] or 0)).decode()))
        given, keys = form.get("WebIdentityToken") or self.headers["Authorization"], cloud.keys()
        cloud.asked.append(self.path)
        if cloud.outages:
            self.answer(*cloud.outages.pop(0))
        elif given != IDENTITY % cloud.generation:
            self.answer(400, b"<ErrorResponse><Error><Code>InvalidIdentityToken</Code><Message>not %s</Message></Error>"
                        b"</ErrorResponse>" % str(given).encode("utf-8" if form else "latin-1"))
        elif self.path == "/container":
            keys["Token"] = keys.pop("SessionToken")
            self.answer(200, json.dumps(keys).encode())
        else:
            expect_equal((form["Action"], form["RoleArn"]), ("AssumeRoleWithWebIdentity", ROLE), "the request")
            xml = '<{0}Response xmlns="urn:sts"><{0}Result><Credentials>{1}</Credentials></{0}Result></{0}Response>'
            fields = "".join("<%s>%s</%s>" % (name, keys[name], name) for name in keys)
            self.answer(200, xml.format(form["Action"], fields).encode())

    do_GET = do_POST = handle_any


class Cloud(FakeStorage):
    """A storage that accepts only the newest session token. `sources` has the variables for each way to get it."""

    def __init__(self, directory):
        super().__init__(self.check_token)
        self.RequestHandlerClass = Issuer
        self.home, self.generation, self.asked, self.outages, self.regions = pathlib.Path(directory), 0, [], [], set()
        self.env = dict(environment(self.port, TMPDIR=directory), HOME=directory, AWS_ACCESS_KEY_ID="",
                        AWS_SECRET_ACCESS_KEY="", AWS_REGION="")
        url, identity = self.env["AWS_ENDPOINT_URL"], directory + "/identity"
        self.env["AWS_ENDPOINT_URL_STS"] = url + "/sts"
        (self.home / ".aws").mkdir()
        (self.home / ".aws/config").write_text(f"""
[profile files]
region = eu-west-3
credential_process = false
[profile process]
credential_process = cat "{directory}/the keys"
[profile web]
role_arn = {ROLE}
web_identity_token_file = {identity}
[profile sso]
sso_session = company
[profile chained]
role_arn = {ROLE}
source_profile = files
[profile failing]
credential_process = echo {SECRET}; echo {SECRET} >&2; exit 3
[profile babbling]
credential_process = echo {SECRET}
""")
        self.sources = {"sts": {"AWS_WEB_IDENTITY_TOKEN_FILE": identity, "AWS_ROLE_ARN": ROLE},
                        **{name: {"AWS_PROFILE": name} for name in ("files", "process", "web")},
                        "container": {"AWS_CONTAINER_CREDENTIALS_FULL_URI": url + "/container",
                                      "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": identity,
                                      "AWS_CONTAINER_AUTHORIZATION_TOKEN": "the file wins"}}
        self.rotate()

    def keys(self):
        return {"AccessKeyId": KEY, "SecretAccessKey": SECRET, "SessionToken": "session+token=%d" % self.generation,
                "Expiration": "2999-01-01T00:00:00+00:00"}

    def rotate(self):
        self.generation += 1
        (self.home / "identity").write_text(IDENTITY % self.generation + "\r\n", encoding="utf-8-sig")
        (self.home / "the keys").write_text(json.dumps(dict(self.keys(), Version=1)))
        (self.home / ".aws/credentials").write_text(
            "[files]\r\naws_access_key_id = %(AccessKeyId)s\r\naws_secret_access_key = %(SecretAccessKey)s\r\n"
            "aws_session_token = %(SessionToken)s" % self.keys(), encoding="utf-8-sig")

    def check_token(self, handler):
        self.regions.add(handler.headers["Authorization"].split("/")[2])
        is_old = handler.headers["x-amz-security-token"] != self.keys()["SessionToken"]
        if is_old:
            handler.refuse(400, "ExpiredToken")
        return is_old

    def before_first(self, method, *acts):
        waiting = list(acts)

        def fault(handler):
            while waiting and handler.command == method:
                waiting.pop()()
        self.faults.insert(0, fault)

    def read(self, says, *sources, **variables):
        """Tries to restore an object that does not exist. Returns the requests to issuers."""
        env = self.env | {name: value for source in sources for name, value in self.sources[source].items()} | variables
        self.asked = []
        text = run(["restore", "s3://backups/x", "--to", self.home / "new", "--id", 1, "--nodes", "1=127.0.0.1:1"], env, 1)
        expect(says in text and SECRET not in text and "+token=" not in text, "%s %s: %s", sources, variables, text)
        return self.asked


@test
def s3_credentials_are_renewed_after_a_refusal():
    """The refusal of a HEAD has no error code."""
    with Cluster(1) as cluster, Cloud(cluster.dir) as cloud:
        for name, variables in cloud.sources.items():
            cloud.before_first("HEAD", cloud.rotate)
            cloud.before_first("PUT", cloud.rotate)
            cloud.regions.clear()
            run(["backup", "s3://backups/" + name, "--addr", addr(cluster)], cloud.env | variables)
            expect_equal(cloud.regions, {"eu-west-3" if name == "files" else "us-east-1"}, "regions of " + name)
        expect_equal(cloud.asked, ["/sts"] * 6 + ["/container"] * 3, "requests to issuers")


@test
def s3_credentials_are_shared_with_workers():
    with Cluster(1) as cluster, Cloud(cluster.dir) as cloud:
        run(["autobackup", "s3://backups/all/", "--once", "--addr", addr(cluster)], cloud.env | cloud.sources["sts"])
        expect_equal(cloud.asked, ["/sts"], "requests to issuers")


@test
def s3_credentials_come_from_the_first_source_alone():
    with tempfile.TemporaryDirectory() as home, Cloud(home) as cloud:
        expect_equal(cloud.read("AWS_SESSION_TOKEN has expired", "sts", "files", "container", AWS_ACCESS_KEY_ID=KEY,
                                AWS_SECRET_ACCESS_KEY=SECRET, AWS_SESSION_TOKEN="session+token=0"), [], "requests")
        expect_equal(cloud.read(FOUND_NOTHING, "sts", "files", "container"), ["/sts"], "requests")
        expect_equal(cloud.read(FOUND_NOTHING, "process", "container"), [], "requests")
        cloud.read(FOUND_NOTHING, "container", AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE="",
                   AWS_CONTAINER_AUTHORIZATION_TOKEN=IDENTITY % 1)
        for profile, says in [("sso", "has sso_session, which is not supported"), ("chained", "has source_profile"),
                              ("typo", "profile typo is missing"), ("failing", "credential_process exits with 3"),
                              ("babbling", "must print JSON")]:
            expect_equal(cloud.read(says, "container", AWS_PROFILE=profile), [], "requests")


@test
def s3_credentials_that_fail_are_explained():
    with tempfile.TemporaryDirectory() as home, Cloud(home) as cloud:
        cloud.read("set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
        cloud.read("set AWS_ROLE_ARN", "sts", AWS_ROLE_ARN="")
        cloud.read("can't read %s/none" % home, "sts", AWS_WEB_IDENTITY_TOKEN_FILE=home + "/none")
        cloud.generation += 1
        cloud.read("STS answers 400 InvalidIdentityToken", "sts")
        cloud.read("has only expired ones", "files")
        (cloud.home / "identity").write_text("two\nlines")
        cloud.read("must be one line", "container")
        (cloud.home / "wide").write_text("[default]\n", encoding="utf-16")
        cloud.read("save it as UTF-8", AWS_SHARED_CREDENTIALS_FILE="~/wide")


@test
def s3_credentials_survive_an_outage_of_their_issuer():
    with tempfile.TemporaryDirectory() as home, Cloud(home) as cloud:
        cloud.before_first("GET", cloud.rotate, lambda: cloud.outages.extend([(503,), (200, b"<Assume"), (200,)]))
        expect_equal(cloud.read(FOUND_NOTHING, "sts"), ["/sts"] * 5, "requests")


@test
def s3_credentials_are_read_as_people_save_them():
    with tempfile.TemporaryDirectory() as home, Cloud(home) as cloud:
        def save(key, secret):
            (cloud.home / ".aws/credentials").write_text(
                f"[files]\naws_access_key_id = {key}\n \t\naws_secret_access_key = {secret}\nregion = 'eu-west-1'\n"
                'aws_session_token = "session+token=1"\n')

        save(f'"{KEY}"', f'"{SECRET}"')
        cloud.read(FOUND_NOTHING, "files", AWS_ENDPOINT_URL='"%s"' % cloud.env["AWS_ENDPOINT_URL"])
        cloud.read(FOUND_NOTHING, "files", AWS_REGION="eu-west-1\n")
        expect_equal(cloud.regions, {"eu-west-1"}, "regions")
        save(KEY, f'"{SECRET}"')
        cloud.read("The secret access key has quotes around it", "files")
        cloud.read("has a byte order mark", AWS_ACCESS_KEY_ID=KEY, AWS_SECRET_ACCESS_KEY="\ufeff" + SECRET)
        cloud.read(FOUND_NOTHING, "container", AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE="",
                   AWS_CONTAINER_AUTHORIZATION_TOKEN=IDENTITY % 1 + " \n")
        for source in ("sts", "container"):
            (cloud.home / "identity").write_text(" \n %s \n \n" % IDENTITY % 1)
            cloud.read(FOUND_NOTHING, source)
            (cloud.home / "identity").write_text(IDENTITY % 1 + "\u200b")
            cloud.read("the token has an invisible character", source)
        (cloud.home / "identity").write_text(" \n")
        cloud.read("identity is empty", "sts")
