"""The package's errors, and which of them are worth another attempt."""

import grpc


class WaymarkError(Exception):
    """A failure. `code` is the name of its gRPC status, such as "NOT_FOUND"."""

    def __init__(self, code: str, message: str) -> None:
        super().__init__(code, message)
        self.code = code
        self.message = message

    def __str__(self) -> str:
        return f"{self.code}: {self.message}"


class OutcomeUnknown(WaymarkError):
    """A write or a commit may have taken effect. `code` is that of the last attempt."""


def from_status(status: grpc.RpcError) -> WaymarkError:
    return WaymarkError(status.code().name, status.details() or "")


def is_retriable(error: WaymarkError) -> bool:
    # A proxy that loses its node resets the call, which gRPC reports with one of the last three codes.
    is_reset = error.code == "INTERNAL" and "RST_STREAM" in error.message
    return error.code in ("UNAVAILABLE", "DEADLINE_EXCEEDED", "CANCELLED", "UNKNOWN") or is_reset
