"""Passwords and keys as people save them. No password that has worked changes: a message names what is odd about it."""

import os

from cluster import HOST, ROOT, Client, free_ports, lockstep_path, lockstepd_path
from harness import cluster_test, expect, expect_equal, expect_error, test
from test_configuration import run, running, scratch
from test_import import Redis

START = os.path.join(ROOT, "deploy", "image", "lockstep-start")


def container(folder, port, **variables):
    return {"PATH": os.path.dirname(lockstepd_path()) + ":" + os.environ["PATH"], "TMPDIR": str(folder),
            "LOCKSTEPD_PORT": str(port), "LOCKSTEPD_PEER_PORT": "1", **variables}


@test
def saved_password_files_of_the_container():
    with scratch() as folder:
        secret, (port,) = folder / "secret", free_ports(1)
        env = container(folder, port, LOCKSTEPD_REQUIREPASS_FILE=str(secret))
        for encoding in ("utf-16", "utf-16-be"):
            secret.write_text("horse\n", encoding=encoding)
            code, _, text = run(START, "--check-config", "--dir", folder / "data", env=env)
            expect(code == 78 and "UTF-16" in text and "horse" not in text, "%s: %d, %s", encoding, code, text)
        code, _, text = run(START, "--check-config", env=container(folder, port, LOCKSTEPD_REQUIREPASS="\r\n"))
        expect(code == 78 and "only a line break" in text, "a node without a password: %d, %s", code, text)
        secret.write_bytes(b" \r\nhorse\r\n\t\r\n")
        with running(folder, START, env=env) as node, Client(port) as client:
            client.call("AUTH", "horse")
            expect("requirepass has" not in node.log_text(), "%s", node.log_text())


@test
def saved_password_files_that_the_container_accepts():
    """A byte order mark, which clients that read the same file send too, and random bytes that begin like UTF-16."""
    with scratch() as folder:
        secret, (port,) = folder / "secret", free_ports(1)
        env = container(folder, port, LOCKSTEPD_REQUIREPASS_FILE=str(secret))
        secret.write_text("horse\n", encoding="utf-8-sig")
        with running(folder, START, env=env) as node, Client(port) as client:
            client.call("AUTH", secret.read_bytes().rstrip(b"\n"))
            expect("requirepass has a byte order mark" in node.log_text(), "%s", node.log_text())
        secret.write_bytes(b"\xff\xfea\x93b")
        with running(folder, START, env=env) as node, Client(port) as client:
            client.call("AUTH", secret.read_bytes())
            expect("UTF-16" not in node.log_text(), "%s", node.log_text())


@test
def saved_passwords_that_are_in_use_stay():
    """The node is started from a variable first, and then from a file with the same content."""
    for password, cause in (("\ufeffhorse", "a byte order mark"), ("horse ", "a blank"), ('"horse"', "quotes")):
        with scratch() as folder:
            (port,) = free_ports(1)
            (folder / "secret").write_text(password + "\n")
            for variables in ({"LOCKSTEPD_REQUIREPASS": password + "\r\n"},
                              {"LOCKSTEPD_REQUIREPASS_FILE": str(folder / "secret")}):
                (folder / "log").unlink(missing_ok=True)
                with running(folder, START, env=container(folder, port, **variables)) as node, Client(port) as client:
                    expect_error(client, "WRONGPASS", "AUTH", "hors")
                    if password.startswith("\ufeff"):
                        client.call("AUTH", "horse")
                    else:
                        expect_error(client, "WRONGPASS", "AUTH", "horse")
                    client.call("AUTH", password)
                    expect("requirepass has " + cause in node.log_text(), "%s", node.log_text())


@cluster_test(1)
def saved_passwords_of_the_command_line(cluster):
    node = cluster.nodes[0]
    node.call("ACL", "SETUSER", "ann", "on", ">horse", ">exact\n", "+@all", "~*")

    def lockstep(command, *words, **variables):
        code, *printed = run(lockstep_path(), command, "--addr", f"{HOST}:{node.port}", *words, env=os.environ | variables)
        return code, "".join(printed)

    for password in ("horse\n", "horse\r\n", "exact\n"):
        expect_equal(lockstep("cli", "ACL", "WHOAMI", LOCKSTEP_USER="ann", LOCKSTEP_PASSWORD=password)[0], 0, repr(password))
    for password, cause in (("\ufeffhorse", "a byte order mark"), ("horse ", "a blank"), ("'horse'", "quotes")):
        code, text = lockstep("cli", "PING", LOCKSTEP_USER="ann", LOCKSTEP_PASSWORD=password)
        expect(code != 0 and "The password has " + cause in text and "horse" not in text, "%r: %s", password, text)
    with Redis(cluster) as redis:
        with redis.client() as client:
            client.call("CONFIG", "SET", "requirepass", "horse")
        code, text = lockstep("import", "--from", f"{HOST}:{redis.port}", REDISCLI_AUTH="horse\r")
        expect(code != 0 and "The password has a line break" in text, "%s", text)


@test
def saved_certificates():
    with scratch() as folder:
        for words in (["init", folder], ["add", folder, 1, HOST]):
            code, _, text = run(lockstep_path(), "cert", *words)
            expect_equal(code, 0, text)
        files = {"--tls-cert-file": "node-1.crt", "--tls-key-file": "node-1.key", "--tls-ca-cert-file": "ca.crt"}
        flags = [word for flag, name in files.items() for word in (flag, folder / name)]
        for name in files.values():
            pem = (folder / name).read_text()
            for encoding in ("utf-16", "utf-8-sig"):
                (folder / name).write_text(pem, encoding=encoding, newline="\r\n")
                code, _, text = run(lockstepd_path(), "--check-config", "--tls-port", 7380, *flags)
                expect(name + ": it is in UTF-16" in text if encoding == "utf-16" else code == 0, "%s: %s", name, text)
