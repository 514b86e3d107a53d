"""Headless Chromium, driven by chromedriver over the WebDriver protocol. Standard library only."""

import base64
import contextlib
import http.client
import json
import os
import shutil
import subprocess
import tempfile

# Without these, the browser asks hosts of its maker for updates at every start.
FLAGS = ["--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
         "--disable-component-update", "--disable-sync", "--hide-scrollbars", "--force-color-profile=srgb"]
ELEMENT = "element-6066-11e4-a52e-4f735466cecf" # the key that the protocol prescribes


def chromium_path():
    return os.environ.get("LOCKSTEP_CHROMIUM") or shutil.which("chromium")


def missing():
    """What is not installed, or None."""
    if chromium_path() is None:
        return "chromium"
    return None if shutil.which("chromedriver") else "chromedriver"


class BrowserError(Exception):
    pass


class Browser:
    """One window with one page."""

    def __init__(self, width=1280, height=900, dark=False, keys=()):
        """`keys`: SHA-256 of public keys, as base64. A server that has one needs no other certificate."""
        self.profile = tempfile.mkdtemp(prefix="lockstep-browser-")
        self.port = self._start_driver()
        flags = FLAGS + ["--user-data-dir=" + self.profile]
        if keys:
            flags.append("--ignore-certificate-errors-spki-list=" + ",".join(keys))
        if os.geteuid() == 0:
            flags.append("--no-sandbox") # as root, Chromium does not start without it
        options = {"binary": chromium_path(), "args": flags}
        answer = self._call("POST", "/session", {"capabilities": {"alwaysMatch": {
            "browserName": "chrome", "goog:chromeOptions": options, "goog:loggingPrefs": {"browser": "ALL"}}}})
        self.session = "/session/" + answer["sessionId"]
        self.resize(width, height)
        self.set_dark(dark)

    def __enter__(self):
        return self

    def __exit__(self, _kind, error, _traceback):
        try:
            if isinstance(error, Exception):
                with contextlib.suppress(BrowserError, OSError):
                    error.add_note(f"the page: {self.text()!r}\nthe browser's errors: {self.complaints()}")
            self._call("DELETE", self.session)
        finally:
            self.driver.terminate()
            self.driver.wait()
            self.driver.stdout.close()
            shutil.rmtree(self.profile, ignore_errors=True)

    def _start_driver(self):
        """Returns its port. It ends if another program takes the port that it has chosen: then it gets another try."""
        said = ""
        for _ in range(5):
            self.driver = subprocess.Popen([shutil.which("chromedriver"), "--port=0"], stdout=subprocess.PIPE, text=True)
            for line in self.driver.stdout:
                said += line
                if "started successfully on port" in line:
                    return int(line.rstrip(".\n").rsplit(" ", 1)[1])
            self.driver.wait()
            self.driver.stdout.close()
        shutil.rmtree(self.profile, ignore_errors=True)
        raise BrowserError("chromedriver did not start:\n" + said)

    def _call(self, method, path, body=None):
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=120)
        try:
            connection.request(method, path, None if body is None else json.dumps(body))
            value = json.loads(connection.getresponse().read())["value"]
        finally:
            connection.close()
        if isinstance(value, dict) and "error" in value:
            raise BrowserError("%s: %s" % (value["error"], value["message"].split("\n")[0]))
        return value

    def _devtools(self, command, **parameters):
        return self._call("POST", self.session + "/goog/cdp/execute", {"cmd": command, "params": parameters})

    def resize(self, width, height):
        """A narrow page is that of a phone."""
        self._devtools("Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=1,
                       mobile=width < 600)

    def set_dark(self, dark):
        self._devtools("Emulation.setEmulatedMedia",
                       features=[{"name": "prefers-color-scheme", "value": "dark" if dark else "light"}])

    def open(self, url):
        self._call("POST", self.session + "/url", {"url": url})

    def run(self, script, *args):
        """The value that the script returns."""
        return self._call("POST", self.session + "/execute/sync", {"script": script, "args": list(args)})

    def text(self):
        return self.run("return document.body.innerText")

    def _find(self, css):
        return self._call("POST", self.session + "/element", {"using": "css selector", "value": css})[ELEMENT]

    def click(self, css):
        self._call("POST", "%s/element/%s/click" % (self.session, self._find(css)), {})

    def type(self, css, text):
        self._call("POST", "%s/element/%s/value" % (self.session, self._find(css)), {"text": text})

    def complaints(self):
        """Errors in the browser's console since the last call, such as violations of the page's policy."""
        entries = self._call("POST", self.session + "/se/log", {"type": "browser"})
        return [entry["message"] for entry in entries if entry["level"] == "SEVERE"]

    def screenshot(self, path, whole=True):
        """A PNG file of the whole page, or of what is visible."""
        image = self._devtools("Page.captureScreenshot", format="png", captureBeyondViewport=whole)
        with open(path, "wb") as file:
            file.write(base64.b64decode(image["data"]))
