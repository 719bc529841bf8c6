"""Creates a file that makes every process that opens it for writing wait, until standard input closes."""
import fcntl
import os
import signal
import sys
import time

signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGIO])
path = sys.argv[1]
# The file gets its name only once it is leased, and only while the node is not writing a file of that name itself.
draft = path + ".leased"
fcntl.fcntl(os.open(draft, os.O_RDONLY | os.O_CREAT, 0o644), fcntl.F_SETLEASE, fcntl.F_RDLCK)
while True:
    try:
        os.link(draft, path)
        break
    except FileExistsError:
        time.sleep(0.01)
os.unlink(draft)
print("held", flush=True)
signal.sigwait([signal.SIGIO])
print("blocking", flush=True)
sys.stdin.read()
