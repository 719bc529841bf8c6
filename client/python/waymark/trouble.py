"""Says early why calls keep failing, because their retries would otherwise look like a program that hangs."""

import logging
import time

from .errors import WaymarkError

LOGGER = logging.getLogger("waymark")
# An election is over by then.
FIRST_WARNING_SECONDS = 3
WARNING_INTERVAL_SECONDS = 30
# The first entry whose words occur in gRPC's message, in lower case, gives the cause.
CAUSES = (
    (("connection refused",), "nothing listens there: check that a node runs, and that this is its client port"),
    (("dns resolution", "errors resolving"), "the host name is unknown"),
    (("certificate_verify_failed",), "the node's certificate is not trusted: set ca_file"),
    (("not in peer certificate", "hostname verification"), "the node's certificate does not name this host"),
    (("failed to create security handshaker",), "the client's certificate or key is unusable, or they do not match"),
    (
        ("unwrap failed (tsi_data_corrupted)",),
        "the node has probably rejected this client's certificate as expired, revoked or untrusted: see the node's log",
    ),
    (("http1.x",), "this port speaks HTTP/1.1: use the node's client port"),
    (("deadline exceeded", "received nothing"), "it does not respond: it may be frozen, or behind a firewall"),
)
CLOSED = ("socket closed", "connection reset", "end of tcp", "handshake", "wrong_version", "failed to connect")


def printable(text: str) -> str:
    """A node's message may quote a name that a user has chosen."""
    return "".join(letter if letter.isprintable() else ascii(letter)[1:-1] for letter in text)


def likely_cause(error: WaymarkError, uses_tls: bool) -> str:
    message = error.message.lower()
    if cause := next((cause for words, cause in CAUSES if any(word in message for word in words)), None):
        return cause
    if any(word in message for word in CLOSED):
        mismatch = "does not use TLS" if uses_tls else "requires TLS (set tls=True or ca_file)"
        return f"the node probably {mismatch}, or this is not its client port"
    return "check `waymark cluster health`"


class Trouble:
    """The unbroken series of failed attempts on one connection."""

    def __init__(self) -> None:
        # The last failure, with its address and likely cause.
        self.latest: WaymarkError | None = None
        self._warn_at = 0.0

    def note_success(self) -> None:
        self.latest = None

    def note_failure(self, error: WaymarkError, address: str, uses_tls: bool, began: float) -> None:
        if self.latest is None:
            self._warn_at = max(self._warn_at, began + FIRST_WARNING_SECONDS)
        self.latest = WaymarkError(error.code, f"{address}: {likely_cause(error, uses_tls)} ({error.message})")
        if time.monotonic() >= self._warn_at:
            self._warn_at = time.monotonic() + WARNING_INTERVAL_SECONDS
            LOGGER.warning("cannot use the cluster at %s; still trying", printable(self.latest.message))
