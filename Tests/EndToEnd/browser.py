#!/usr/bin/env python3
"""A browser for tests, driven line by line.

Each line of standard input is a word and what belongs to it; each is answered by one line.

  go URL          opens a page
  size WIDTH      as wide as this, and a phone if that is narrow
  downloads DIR   saves downloads in this directory
  zone NAME       sets the time zone
  screenshot FILE saves the whole page as a PNG
  insecure        accepts any TLS certificate
  do JS           does it, and tells what it gives as JSON
  until JS        waits until it is true; "not in time" after 15 seconds
  console         what was complained of since the last time, as a JSON list

Expressions may use all(selector), text(selector), which is that of all that match, and click(selector).
"""
import base64
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time

HELPERS = """
const all = (selector) => [...document.querySelectorAll(selector)];
const text = (selector) => all(selector).map((element) => element.textContent).join("\\n");
const click = (selector) => { all(selector)[0].dispatchEvent(new MouseEvent("click", { bubbles: true })); return true; };
"""


class Browser:
    def __init__(self):
        self.folder = tempfile.mkdtemp(prefix="browser.")
        to_browser, self.output = os.pipe()
        self.input, from_browser = os.pipe()
        # The browser speaks its DevTools protocol on descriptors 3 and 4.
        command = ["bash", "-c", f'exec "$0" "$@" 3<&{to_browser} 4>&{from_browser}', "chromium", "--headless=new",
                   "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--no-first-run",
                   "--disable-background-networking", "--disable-component-update", "--remote-debugging-pipe",
                   f"--user-data-dir={self.folder}", "about:blank"]
        self.process = subprocess.Popen(command, pass_fds=[to_browser, from_browser], stdin=subprocess.DEVNULL,
                                        stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        os.close(to_browser)
        os.close(from_browser)
        self.rest = b""
        self.number = 0
        self.session = None
        self.complaints = []
        pages = self.call("Target.getTargets")["targetInfos"]
        page = next(target for target in pages if target["type"] == "page")
        self.session = self.call("Target.attachToTarget", targetId=page["targetId"], flatten=True)["sessionId"]
        for domain in ["Runtime", "Log", "Page"]:
            self.call(f"{domain}.enable")

    def call(self, method, **parameters):
        self.number += 1
        message = {"id": self.number, "method": method, "params": parameters}
        if self.session:
            message["sessionId"] = self.session
        os.write(self.output, json.dumps(message).encode() + b"\0")
        while True:
            answer = self.read()
            if answer.get("id") == self.number:
                if "error" in answer:
                    raise RuntimeError(answer["error"]["message"])
                return answer["result"]
            self.note(answer.get("method"), answer.get("params", {}))

    def read(self):
        while b"\0" not in self.rest:
            data = os.read(self.input, 1 << 20)
            if not data:
                sys.exit("the browser has ended")
            self.rest += data
        message, self.rest = self.rest.split(b"\0", 1)
        return json.loads(message)

    def note(self, method, event):
        if method == "Runtime.exceptionThrown":
            details = event["exceptionDetails"]
            self.complaints.append(details.get("exception", {}).get("description", details["text"]))
        elif method == "Runtime.consoleAPICalled" and event["type"] in ("error", "warning", "assert"):
            self.complaints.append(" ".join(str(part.get("value")) for part in event["args"]))
        elif method == "Log.entryAdded" and event["entry"]["level"] in ("error", "warning"):
            entry = event["entry"]
            self.complaints.append(f"{entry['source']}: {entry['text']} {entry.get('url', '')}")

    def evaluate(self, code):
        answer = self.call("Runtime.evaluate", expression=f"(async () => {{{HELPERS}; return ({code}); }})()",
                           awaitPromise=True, returnByValue=True)
        if "exceptionDetails" in answer:  # as when an element is not there yet
            return None
        return answer["result"].get("value")

    def obey(self, word, rest):
        if word == "go":
            self.call("Page.navigate", url=rest)
        elif word == "size":
            width = int(rest)
            self.call("Emulation.setDeviceMetricsOverride", width=width, height=800, deviceScaleFactor=1,
                      mobile=width < 600)
        elif word == "downloads":
            self.call("Browser.setDownloadBehavior", behavior="allow", downloadPath=rest)
        elif word == "zone":
            self.call("Emulation.setTimezoneOverride", timezoneId=rest)
        elif word == "screenshot":
            with open(rest, "wb") as file:
                file.write(base64.b64decode(self.call("Page.captureScreenshot", captureBeyondViewport=True)["data"]))
        elif word == "insecure":
            self.call("Security.setIgnoreCertificateErrors", ignore=True)
        elif word == "do":
            return json.dumps(self.evaluate(rest))
        elif word == "until":
            end = time.monotonic() + 15
            while time.monotonic() < end:
                try:
                    if self.evaluate(f"Boolean({rest})"):
                        return "true"
                except RuntimeError as error:
                    # A navigation aborts the evaluation; the next one runs in the new page.
                    if not any(text in str(error) for text in ("navigated or closed", "context was destroyed")):
                        raise
                time.sleep(0.05)
            return "not in time"
        elif word == "console":
            self.evaluate("true")
            complaints, self.complaints = self.complaints, []
            return json.dumps(complaints)
        return "true"

    def end(self):
        self.process.terminate()
        self.process.wait()
        while os.path.exists(self.folder):  # its other processes write there until they have ended, too
            shutil.rmtree(self.folder, ignore_errors=True)
            time.sleep(0.05)


browser = Browser()
try:
    for line in sys.stdin:
        word, _, rest = line.rstrip("\n").partition(" ")
        print(browser.obey(word, rest), flush=True)
finally:
    browser.end()
