"""Delays packets in a router's namespace, also without netem: delay_line.py HOST OTHER=SECONDS...

Each packet between HOST and OTHER passes a TUN device, and comes out of it so much later. Prints a
line when that has begun. The delay ends with this process.
"""

import fcntl
import heapq
import os
import select
import socket
import struct
import subprocess
import sys
import time

TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 0x1, 0x1000


def main(host: str, delays: dict[str, float]) -> None:
    tun = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(tun, TUNSETIFF, struct.pack("16sH22x", b"delay", IFF_TUN | IFF_NO_PI))
    subprocess.run(["sysctl", "-q", "-w", *(f"net.ipv4.conf.{name}.rp_filter=0" for name in
                                            os.listdir("/proc/sys/net/ipv4/conf"))], check=True)
    subprocess.run(["ip", "-batch", "-"], text=True, check=True, input=(
        "link set delay up\n"
        "route add default dev delay table 100\n"
        "rule add pref 1 iif delay lookup main\n"
        f"rule add pref 2 from {host} lookup 100\n"
        f"rule add pref 3 to {host} lookup 100\n"))
    print("ready", flush=True)
    queue: list[tuple[float, bytes]] = []
    while True:
        wait = max(queue[0][0] - time.monotonic(), 0) if queue else None
        if select.select([tun], [], [], wait)[0]:
            packet = os.read(tun, 65536)
            delay = sum(delays.get(socket.inet_ntoa(packet[at:at + 4]), 0) for at in (12, 16))
            heapq.heappush(queue, (time.monotonic() + delay, packet))
        while queue and queue[0][0] <= time.monotonic():
            os.write(tun, heapq.heappop(queue)[1])


if __name__ == "__main__":
    main(sys.argv[1], {other: float(seconds) for other, seconds in
                       (argument.split("=") for argument in sys.argv[2:])})
