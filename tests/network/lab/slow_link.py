"""Carries a host's packets in user space, so that slow start and QUIC meet a real delay.

usage: slow_link.py NEAR FAR SECONDS      delays each direction by half of this round-trip time
       slow_link.py NEAR FAR PID...       counts round trips, and prints the count for each line of input

To count, the link holds all packets until every process in the network namespaces of those processes sleeps. It
then lets one side speak. A busy machine therefore takes longer, but gets the same count.
"""

import os
import select
import socket
import struct
import sys
import time
from collections import deque
from pathlib import Path

ALL_PROTOCOLS = 3
BUFFER_BYTES = 16 << 20
# QUIC's acknowledgements are shorter than this.
UDP_PAYLOAD_BYTES_MIN = 48
QUIET_SAMPLES = 6


def open_cable(name):
    cable = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(ALL_PROTOCOLS))
    cable.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, BUFFER_BYTES)
    cable.bind((name, 0))
    cable.setblocking(False)
    return cable


def waiting_frames(cable):
    frames = []
    while select.select([cable], [], [], 0)[0]:
        frames.append(cable.recv(2048))
    return frames


def delay(near, far, round_trip):
    queue = deque()
    while True:
        wait = max(0, queue[0][0] - time.monotonic()) if queue else None
        ready = select.select([near, far, sys.stdin], [], [], wait)[0]
        if sys.stdin in ready:
            return

        for cable in ready:
            due = time.monotonic() + round_trip / 2
            queue.extend((due, far if cable is near else near, frame) for frame in waiting_frames(cable))
        while queue and queue[0][0] <= time.monotonic():
            _, cable, frame = queue.popleft()
            cable.send(frame)


def is_answer(frame):
    """Returns whether a frame has data or accepts a connection, unlike a mere acknowledgement."""
    if frame[12:14] != b"\x08\x00":
        return False

    (length,) = struct.unpack_from("!H", frame, 16)
    segment = frame[34 : 14 + length]
    if frame[23] == socket.IPPROTO_TCP:
        return len(segment) > 4 * (segment[12] >> 4) or bool(segment[13] & 2)
    return frame[23] == socket.IPPROTO_UDP and len(segment) - 8 >= UDP_PAYLOAD_BYTES_MIN


def is_busy(namespaces):
    for process in Path("/proc").glob("[0-9]*"):
        try:
            if os.readlink(process / "ns/net") in namespaces:
                threads = (thread.read_text() for thread in process.glob("task/*/stat"))
                if any(thread.rpartition(") ")[2][0] in "RD" for thread in threads):
                    return True
        except OSError:
            # The process has ended, or belongs to someone else.
            continue
    return False


def pass_on(source, target, namespaces):
    """Delivers the frames that one side has sent by the time that both sides sleep."""
    quiet = 0
    while quiet < QUIET_SAMPLES:
        time.sleep(0.002)
        quiet = 0 if is_busy(namespaces) else quiet + 1

    frames = waiting_frames(source)
    for frame in frames:
        target.send(frame)
    return frames


def count(near, far, namespaces):
    round_trips = 0
    while True:
        if sys.stdin in select.select([near, far, sys.stdin], [], [])[0]:
            if not sys.stdin.readline():
                return
            print(round_trips, flush=True)

        pass_on(near, far, namespaces)
        round_trips += any(map(is_answer, pass_on(far, near, namespaces)))


if __name__ == "__main__":
    cables = map(open_cable, sys.argv[1:3])
    if "." in sys.argv[3]:
        delay(*cables, float(sys.argv[3]))
    else:
        count(*cables, {os.readlink(f"/proc/{pid}/ns/net") for pid in sys.argv[3:]})
