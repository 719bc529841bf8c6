"""Makes calls, and repeats them on new connections until they succeed or their time is over."""

import random
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TypeVar

import grpc
from google.protobuf.message import Message

from .errors import OutcomeUnknown, WaymarkError, from_status, is_retriable
from .settings import Settings
from .v1 import apps_pb2

SERVICE = "/waymark.v1.AppService/"
ATTEMPT_SECONDS = 30
FIRST_PAUSE_SECONDS = 0.05
LONGEST_PAUSE_SECONDS = 1
CHANNEL_OPTIONS = [
    ("grpc.max_receive_message_length", 33 << 20),
    # Otherwise a new channel shares the old one's connection, and a balancer cannot choose another node.
    ("grpc.use_local_subchannel_pool", 1),
    # As the commands do, ignore the variables that name a proxy for the web.
    ("grpc.enable_http_proxy", 0),
]

Answer = TypeVar("Answer", bound=Message)
Result = TypeVar("Result")


class Connection:
    def __init__(self, settings: Settings) -> None:
        self.settings = settings
        self._lock = threading.RLock()
        self._dials = random.randrange(len(settings.addresses()))
        self._shared: grpc.Channel | None = None
        self._calls: Counter[grpc.Channel] = Counter()

    def dial(self) -> grpc.Channel:
        """Returns a channel with a connection of its own, to the next address."""
        addresses = self.settings.addresses()
        with self._lock:
            self._dials += 1
            address = addresses[self._dials % len(addresses)]
        if credentials := self.settings.credentials():
            return grpc.secure_channel(address, credentials, CHANNEL_OPTIONS)
        return grpc.insecure_channel(address, CHANNEL_OPTIONS)

    def deadline(self) -> float:
        return time.monotonic() + self.settings.retry_seconds

    def retry(self, attempt: Callable[[], Result], deadline: float) -> Result:
        pause = FIRST_PAUSE_SECONDS
        while True:
            try:
                return attempt()
            except WaymarkError as error:
                if not is_retriable(error):
                    raise
                if time.monotonic() + pause >= deadline:
                    advice = f"gave up on {self.settings.address}: check the address, TLS and `waymark cluster health`"
                    raise WaymarkError(error.code, f"{error.message} ({advice})") from None
            time.sleep(pause * random.uniform(0.5, 1))
            pause = min(2 * pause, LONGEST_PAUSE_SECONDS)

    def attempt(self, method: str, request: Message, answer: type[Answer], wait_seconds: float = 0) -> Answer:
        metadata = self.settings.metadata()
        with self._borrow() as channel:
            call = channel.unary_unary(SERVICE + method, type(request).SerializeToString, answer.FromString)
            try:
                result: Answer = call(request, timeout=ATTEMPT_SECONDS + wait_seconds, metadata=metadata)
                return result
            except grpc.RpcError as status:
                error = from_status(status)
                # A new connection also presents a renewed certificate.
                if is_retriable(error) or error.code == "UNAUTHENTICATED":
                    with self._lock:
                        if self._shared is channel:
                            self._shared = None
                raise error from None

    def ticket(self, request: apps_pb2.TicketRequest, deadline: float) -> str:
        return self.retry(lambda: self.attempt("GetTicket", request, apps_pb2.Ticket), deadline).ticket

    def write(self, attempt: Callable[[bool], Result], deadline: float) -> Result:
        """Retries a write, and tells `attempt` whether it is a repeat. A later refusal says nothing about the first."""
        is_in_doubt = False

        def noting_doubt() -> Result:
            nonlocal is_in_doubt
            try:
                return attempt(is_in_doubt)
            except WaymarkError as error:
                is_in_doubt = is_in_doubt or is_retriable(error)
                raise

        try:
            return self.retry(noting_doubt, deadline)
        except Exception as error:
            code, why = (error.code, error.message) if isinstance(error, WaymarkError) else ("UNKNOWN", repr(error))
            # ABORTED holds for all attempts.
            if not is_in_doubt or code == "ABORTED":
                raise
            raise OutcomeUnknown(code, f"the records may be stored, so a new write may repeat them: {why}") from error

    def close(self) -> None:
        with self._lock:
            channel, self._shared = self._shared, None
            if channel and channel not in self._calls:
                channel.close()

    @contextmanager
    def _borrow(self) -> Iterator[grpc.Channel]:
        """Closing a channel cancels its calls, so the last one closes a channel that has been replaced."""
        with self._lock:
            channel = self._shared = self._shared or self.dial()
            self._calls[channel] += 1
        try:
            yield channel
        finally:
            with self._lock:
                self._calls -= Counter([channel])
                if channel not in self._calls and channel is not self._shared:
                    channel.close()
