"""run.py NAME PYTEST_ARGUMENT...: runs pytest with the output format of ../checks.sh, which .ci/lib.sh reads."""

import os
import sys

import pytest


class Reporter:
    def __init__(self, name):
        self.name = name
        self.passed = 0
        self.failed = 0
        self.skipped = 0

    def log(self, text):
        print(f"{self.name}: {text}", flush=True)

    def fail(self, text):
        self.failed += 1
        self.log(f"FAILED: {text}")

    def pytest_report_teststatus(self, report):
        """Suppresses pytest's progress characters, which would precede the lines."""
        return report.outcome, "", ""

    def pytest_runtest_logreport(self, report):
        if report.failed:
            self.fail(f"{report.head_line}: {cause(report)}")
            print(report.longreprtext, flush=True)
        elif hasattr(report, "wasxfail"):
            self.passed += 1
            self.log(f"expected failure: {report.head_line}: {report.wasxfail} ({cause(report).partition(': ')[2]})")
        elif report.skipped:
            self.skipped += 1
            self.log(f"SKIPPED: {report.longrepr[-1].removeprefix('Skipped: ')}")
        elif report.when == "call":
            self.passed += 1
            self.log(f"ok: {report.head_line} ({report.duration:.1f} s)")

    def pytest_collectreport(self, report):
        if report.failed:
            self.fail(f"{report.nodeid} cannot be loaded\n{report.longreprtext}")


def cause(report):
    crash = getattr(report.longrepr, "reprcrash", None)
    return (crash.message if crash else report.longreprtext).partition("\n")[0]


def main(name, *arguments):
    # Plugins that happen to be installed could reorder or retry tests.
    os.environ["PYTEST_DISABLE_PLUGIN_AUTOLOAD"] = "1"
    reporter = Reporter(name)
    code = pytest.main(["-qq", "--no-summary", *arguments], plugins=[reporter])
    if code != pytest.ExitCode.OK and not reporter.failed:
        reporter.fail(f"pytest ended with {code!r}")
    print(f"{reporter.passed} passed, {reporter.failed} failed, {reporter.skipped} skipped")
    return 1 if reporter.failed else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
