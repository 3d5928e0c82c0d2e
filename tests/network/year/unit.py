"""Runs a command of the shipped systemd unit with that unit's umask, privileges, system calls and sockets.

usage: unit.py ASSIZE ExecStart [FAMILY]...    The kernel seems to lack these address families.

systemd itself needs a control group of the real machine. Its mounts and its limits are therefore not applied.
"""

import ctypes
import errno
import os
import socket
import subprocess
import sys
from collections import defaultdict
from pathlib import Path

ALLOW, FAIL, EQUAL = 0x7FFF0000, 0x50000, 4
seccomp = ctypes.CDLL("libseccomp.so.2")
seccomp.seccomp_init.restype = ctypes.c_void_p


class Comparison(ctypes.Structure):
    _fields_ = [("argument", ctypes.c_uint), ("operator", ctypes.c_int), ("a", ctypes.c_uint64), ("b", ctypes.c_uint64)]


def calls(name):
    if not name.startswith("@"):
        return {name}
    lines = subprocess.check_output(["systemd-analyze", "syscall-filter", name], text=True).splitlines()[1:]
    return {call for line in lines if line.strip() and "#" not in line for call in calls(line.strip())}


def load(default, action, rules):
    """Each rule has a system call, and the value of its first argument or None."""
    context = ctypes.c_void_p(seccomp.seccomp_init(default))
    for name, value in rules:
        if (number := seccomp.seccomp_syscall_resolve_name(name.encode())) >= 0:
            comparison = ctypes.byref(Comparison(0, EQUAL, value or 0, 0))
            assert seccomp.seccomp_rule_add_array(context, action, number, value is not None, comparison) == 0
    assert seccomp.seccomp_load(context) == 0


assize, command, *lacking = sys.argv[1:]
unit = defaultdict(list)
for line in (Path(__file__).resolve().parents[3] / "docs/assize@.service").read_text().splitlines():
    key, _, value = line.partition("=")
    unit[key] += value.split()

allowed = {call for name in unit["SystemCallFilter"] for call in calls(name)}
if unit["RestrictNamespaces"] == ["yes"]:
    allowed -= {"unshare", "setns"}
families = {getattr(socket, name) for name in unit["RestrictAddressFamilies"] if name not in lacking}

os.umask(int(unit["UMask"][0], 8))
load(ALLOW, FAIL | errno.EAFNOSUPPORT, [("socket", family) for family in range(64) if family not in families])
load(FAIL | getattr(errno, unit["SystemCallErrorNumber"][0]), ALLOW, [(call, None) for call in allowed])
os.execvp("setpriv", ["setpriv", "--no-new-privs", "--bounding-set=-all", assize, *unit[command][1:]])
