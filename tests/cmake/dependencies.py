"""How CMake gets the pinned libraries, and what it does without the optional ones. Downloads come from a server on loopback.

usage: dependencies.py CMAKE GENERATOR
"""

import functools
import hashlib
import http.server
import io
import os
import subprocess
import sys
import tarfile
import tempfile
import threading
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
CMAKE, GENERATOR = sys.argv[1:3]
SOURCES = {"src/a.c": b"int a;\n", "src/a.h": b"extern int a;\n"}
PROJECT = """
cmake_minimum_required(VERSION 4.4)
project(trial NONE)
set(PIN_toy_VERSION 1.0)
set(PIN_toy_URL %s/v1.0.tar.gz)
set(PIN_toy_FILES src/*.[ch])
set(PIN_toy_SHA256 %s)
include("%s/cmake/sources.cmake")
lockstep_sources(toy directory)
"""


def pack(path, files):
    with tarfile.open(path, "w:gz") as archive:
        for name, content in files.items():
            entry = tarfile.TarInfo("toy-1.0/" + name)
            entry.size = len(content)
            archive.addfile(entry, io.BytesIO(content))


class Site(http.server.SimpleHTTPRequestHandler):
    def log_request(self, *unused):
        self.server.requests.append(self.path)

    def log_error(self, *unused):
        pass


class Dependencies(unittest.TestCase):
    def setUp(self):
        self.dir = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="with space ")))
        self.site, self.local = self.dir / "site", self.dir / "local"
        self.site.mkdir()
        self.local.mkdir()
        server = self.enterContext(http.server.HTTPServer(("127.0.0.1", 0), functools.partial(Site, directory=self.site)))
        self.requests = server.requests = []
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        self.addCleanup(server.shutdown)
        self.url = "http://127.0.0.1:%d" % server.server_port
        sums = "".join("%s  %s\n" % (hashlib.sha256(content).hexdigest(), name) for name, content in SOURCES.items())
        (self.dir / "CMakeLists.txt").write_text(PROJECT % (self.url, hashlib.sha256(sums.encode()).hexdigest(), ROOT))

    def configure(self, *options, source=None, error=None):
        """Returns CMake's output. pkg-config looks at the files of `install` first."""
        path = "%s:%s" % (self.local, os.environ.get("PKG_CONFIG_PATH", ""))
        done = subprocess.run([CMAKE, "-G", GENERATOR, "-S", source or self.dir, "-B", self.dir / "build",
                               "-DLOCKSTEP_SOURCES=%s" % self.local, *options], capture_output=True, text=True, check=False,
                              env=dict(os.environ, PKG_CONFIG_PATH=path, no_proxy="127.0.0.1"))
        output = " ".join((done.stdout + done.stderr).split())
        self.assertEqual(done.returncode != 0, error is not None, output)
        self.assertIn(error or "", output)
        return output

    def install(self, name, version):
        (self.local / (name + ".pc")).write_text("Name: %s\nDescription: fake\nVersion: %s\n" % (name, version))

    def expect_sources(self):
        [folder] = (self.dir / "build/sources").iterdir()
        self.assertEqual({str(path.relative_to(folder)): path.read_bytes() for path in folder.rglob("*.*")}, SOURCES)

    def test_downloads_once_and_keeps_only_verified_files(self):
        pack(self.site / "v1.0.tar.gz", SOURCES | {"stdio.h": b"not pinned"})
        self.configure()
        self.configure()
        self.expect_sources()
        self.assertEqual(self.requests, ["/v1.0.tar.gz"])

    def test_a_mirror_replaces_upstream(self):
        pack(self.site / "toy-1.0.tar.gz", SOURCES)
        self.configure("-DLOCKSTEP_MIRROR=%s/" % self.url)
        self.expect_sources()

    def test_a_pin_may_list_several_checksums(self) -> None:
        project = self.dir / "CMakeLists.txt"
        project.write_text(project.read_text().replace("PIN_toy_SHA256", "PIN_toy_SHA256 " + "0" * 64))
        pack(self.site / "v1.0.tar.gz", SOURCES)
        self.configure()
        self.expect_sources()

    def test_the_advice_after_a_failed_download_works(self):
        self.configure(error="save it as %s/toy-1.0.tar.gz" % self.local)
        pack(self.local / "toy-1.0.tar.gz", SOURCES)
        self.configure()
        self.expect_sources()
        self.assertEqual(len(self.requests), 1)

    def test_other_sources_are_refused_and_not_kept(self):
        for archive in (self.site / "v1.0.tar.gz", self.local / "toy-1.0.tar.gz"):
            for files in (SOURCES | {"src/a.c": b"changed"}, SOURCES | {"src/b.c": b""}, {"README": b""}):
                pack(archive, files)
                self.configure(error="is not toy 1.0")
            pack(archive, SOURCES | {"../../outside": b""})
            self.configure(error="paths that leave its directory")
            archive.write_text("<html>Please log in</html>")
            self.configure(error="is not a complete archive")
        pack(self.local / "toy-1.0.tar.gz", SOURCES)
        self.configure()
        self.expect_sources()

    def test_installed_libraries_of_other_versions_are_not_used(self):
        configure = functools.partial(self.configure, "-DBUILD_TESTING=OFF", "-DLOCKSTEP_MIRROR=" + self.url, source=ROOT)
        for version in ("0.15.0", "0.22.2"):
            self.install("raft", version)
            configure(error="Can't download %s/raft-0.22.1.tar.gz" % self.url)
        self.install("raft", "0.22.1")
        self.install("lua5.1-cjson", "2.1.0.14")
        self.install("rdkafka", "1.9.2")
        output = configure(error="Can't download %s/lua-5.1.5.tar.gz" % self.url)
        self.assertIn("libraft 0.22.1: using the installed one", output)
        self.assertIn("lockstep-sync is not built", output)


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1])
