"""Limits the CPU time of processes, with cgroups of version 1 or 2."""

import os
from pathlib import Path

from fixture.waiting import poll

PERIOD_MICROSECONDS = 100_000
VERSION_1 = Path("/sys/fs/cgroup/cpu")
IS_VERSION_1 = (VERSION_1 / "cpu.cfs_quota_us").exists()
ROOT = VERSION_1 if IS_VERSION_1 else VERSION_1.parent


class CPULimits:
    """A cgroup for each process. The processes must end before the block does."""

    def __init__(self):
        self._groups = {}

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for group in self._groups.values():
            poll(lambda group=group: not (group / "cgroup.procs").read_text(), 10)
            group.rmdir()

    def set(self, process, percent):
        """Gives a process this share of a core, or with None as much as it can use."""
        group = self._groups.get(process.pid) or self._add(process.pid)
        quota = PERIOD_MICROSECONDS * percent // 100 if percent else None
        if IS_VERSION_1:
            (group / "cpu.cfs_quota_us").write_text(str(quota or -1))
        else:
            (group / "cpu.max").write_text(f"{quota or 'max'} {PERIOD_MICROSECONDS}")

    def _add(self, pid):
        group = ROOT / f"parley-scale-{os.getpid()}-{pid}"
        group.mkdir()
        self._groups[pid] = group
        # Other work on the machine must not take the nodes' quotas.
        (group / ("cpu.shares" if IS_VERSION_1 else "cpu.weight")).write_text("10000")
        (group / "cgroup.procs").write_text(str(pid))
        return group
