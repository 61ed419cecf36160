"""A browser tab. It notes every script error, breach of the content security policy and request to a different host."""

import contextlib
import os
import pathlib
import shutil
import time

from cluster import ROOT, SECONDS_MAX, eventually
from playwright.sync_api import expect, sync_playwright

DESKTOP, PHONE = {"width": 1280, "height": 760}, {"width": 375, "height": 760}
expect.set_options(timeout=SECONDS_MAX * 1000)


@contextlib.contextmanager
def chromium():
    with sync_playwright() as playwright:
        yield playwright.chromium.launch(executable_path=shutil.which("chromium"), args=["--disable-gpu", "--disable-quic"])


class Tab:
    def __init__(self, browser, address, ui="/ui/east/"):
        self.base, self.allowed = address + ui, [address + "/", "blob:"]
        self.page = browser.new_page(viewport=DESKTOP, reduced_motion="reduce")
        self.page.set_default_timeout(SECONDS_MAX * 1000)
        self.main, self.dialog = self.page.locator("main"), self.page.locator("dialog")
        self.faults, self.requests = [], []
        self.page.on("pageerror", lambda error: self.faults.append(error.stack))
        self.page.on("console", self._note)
        self.page.on("request", lambda request: self.requests.append(request.url))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.page.close()
        self.check()

    def _note(self, message):
        if message.type == "error" and not message.text.startswith("Failed to load resource"):
            self.faults.append(message.text)

    def check(self):
        faults = self.faults + [url for url in self.requests if not url.startswith(tuple(self.allowed)) or ROOT in url]
        self.faults, self.requests = [], []
        assert not faults, faults

    def load(self, path):
        self.page.goto(self.base + path)

    def open(self, path):
        """Goes there as the browser's history does, which is faster than loading."""
        self.page.evaluate("to => { history.pushState(null, '', to); dispatchEvent(new Event('popstate')) }", self.base + path)

    def log_in(self, secret=ROOT):
        self.load("login")
        self.fill("Token", secret)
        self.click("Log in")
        self.sees("Overview of")

    def sees(self, text):
        expect(self.main).to_contain_text(text)

    def lacks(self, text):
        expect(self.main).not_to_contain_text(text)

    def asks(self, text):
        expect(self.dialog).to_contain_text(text)

    def row(self, text):
        return self.main.locator("tbody tr, .list > li", has_text=text)

    def keeps_the_time_of(self, problem):
        """The home page says since when a problem exists, and not just since it was loaded."""

        def since():
            self.load("")
            return self.row(problem).first.locator(".since").inner_text()

        def is_older_than_the_page():
            first, began = since(), time.monotonic()
            # Times are shown in whole seconds.
            eventually(lambda: time.monotonic() > began + 1)
            return "since" in first and since() == first

        eventually(is_older_than_the_page)

    def click(self, name, within=None):
        (within or self.main).get_by_role("button", name=name, exact=True).click()

    def follow(self, name):
        self.main.get_by_role("link", name=name, exact=True).first.click()

    def field(self, label):
        return self.page.get_by_label(label, exact=True).and_(self.page.locator("input, textarea, select"))

    def fill(self, label, text):
        self.field(label).fill(text)

    def confirm(self, verb):
        self.click(verb, self.dialog)
        expect(self.dialog).to_have_count(0)

    def command(self):
        """The command of the dialog's plan."""
        expect(self.dialog.locator("button.primary")).to_be_enabled()
        return self.dialog.get_by_label("Text to copy").input_value()

    def downloaded(self):
        with self.page.expect_download() as download:
            self.confirm("Download")
        return download.value.path()

    def is_accessible(self, *rules):
        if not self.page.evaluate("'axe' in window"):
            self.page.evaluate(pathlib.Path(os.environ["AXE"]).read_text())
        options = {"resultTypes": ["violations"], "preload": False} | ({"runOnly": list(rules)} if rules else {})
        found = self.page.evaluate("async options => (await axe.run(options)).violations", options)
        assert not found, [(it["id"], it["nodes"][0]["html"], it["nodes"][0]["failureSummary"]) for it in found]
