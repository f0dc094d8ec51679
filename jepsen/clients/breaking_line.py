"""breaking_line.py SSH...: a connect program for lftp, whose first connection breaks in the way that damages a file.

lftp 4.9.2 must read some answers to its WRITEs together with the connection's end, as it does on a busy machine.
Its retry then writes a later block in place of an earlier one.
"""

import os
import signal
import subprocess
import sys
from pathlib import Path

WRITE = 6
# lftp waits once this many WRITEs have no answer.
WRITES_IN_FLIGHT = 17
LAST_ANSWERS = 5


def read_packet(source):
    head = source.read(4)
    if not head:
        sys.exit("the connection has ended before the upload")
    return head + source.read(int.from_bytes(head))


command = sys.argv[1:]
mark = Path.home() / "has-broken"
if mark.exists():
    os.execvp(command[0], command)
mark.touch()

ssh = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
held = []
while len(held) < WRITES_IN_FLIGHT:
    request = read_packet(sys.stdin.buffer)
    ssh.stdin.write(request)
    ssh.stdin.flush()

    answer = read_packet(ssh.stdout)
    if request[4] == WRITE:
        held.append(answer)
    else:
        os.write(1, answer)
ssh.kill()

# lftp is stopped, so that it finds the answers and the end at once.
lftp = os.getppid()
os.kill(lftp, signal.SIGSTOP)
while ") T " not in Path(f"/proc/{lftp}/stat").read_text():
    os.sched_yield()
os.write(1, b"".join(held[:LAST_ANSWERS]))
os.close(1)
os.kill(lftp, signal.SIGCONT)

# lftp must notice the end by reading, so its further requests must still find a reader.
sys.stdin.buffer.read()
