"""Makes every process that opens a file for writing wait, until standard input closes."""
import fcntl
import os
import signal
import sys

signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGIO])
fcntl.fcntl(os.open(sys.argv[1], os.O_RDONLY | os.O_CREAT, 0o644), fcntl.F_SETLEASE, fcntl.F_RDLCK)
print("held", flush=True)
signal.sigwait([signal.SIGIO])
print("blocking", flush=True)
sys.stdin.read()
