"""Gives nodes of any kind (cluster.py) a password and certificates, and their tests a way in."""

import contextlib
import os
from unittest import mock

from cluster import HOST, PATIENCE, Client
from test_tls import TlsClient, cert

PASSWORD = "open-sesame"


def secure(node, password=None, authority=None, name=None):
    """Before the node starts. Its client() logs in. With an authority it has the certificate `node-NAME`, which is made if
    it is missing, and speaks only TLS. `password` is for the client alone: give the node its own with a flag."""
    plain_argv = node.argv
    name = f"node-{name or node.id}"
    if authority and not os.path.exists(authority.path(name + ".crt")):
        cert("add", authority.dir, name.removeprefix("node-"), HOST)

    def argv(flags=()):
        tls = ["--tls-port", node.port, "--port", 0, *authority.flags(name)] if authority else []
        return merged(merged(plain_argv(), tls), flags)

    def client(timeout=2 * PATIENCE):
        connection = stranger(node, authority, timeout)
        if password:
            try:
                connection.once("AUTH", password)
            except BaseException:
                connection.close()
                raise
        return connection

    node.argv, node.client = argv, client
    return node


def merged(words, flags):
    """`flags` take the place of those of the same name."""
    flags = list(flags)
    dropped = {i + k for i, word in enumerate(words) if str(word).startswith("--") and word in flags for k in (0, 1)}
    return [word for i, word in enumerate(words) if i not in dropped] + flags


def stranger(node, authority=None, timeout=2 * PATIENCE):
    """A connection that has not logged in."""
    return TlsClient(node.port, authority.context(), timeout=timeout) if authority else Client(node.port, timeout=timeout)


@contextlib.contextmanager
def operator(password=None, authority=None):
    """In the block, `lockstep` has these credentials."""
    variables = {**(authority.environment() if authority else {}), **({"LOCKSTEP_PASSWORD": password} if password else {})}
    with mock.patch.dict(os.environ, variables):
        yield
