"""The cluster of the test that is running, which keeps the code under test away from the developer's own."""

from dataclasses import dataclass

from .errors import WaymarkError
from .settings import Settings


@dataclass(frozen=True, eq=False)
class RunningTest:
    # None while other fixtures of the test are set up before the cluster, or torn down after it.
    address: str | None
    # What the commands in the developer's shell would connect to.
    own_address: str


current: RunningTest | None = None


def settings_for(settings: Settings, created_in: RunningTest | None) -> Settings:
    """`connect` may have read the environment before this test: when a module was imported, or in an earlier test."""
    if current is None:
        return settings
    is_outdated = settings.is_address_implied and created_in is not current
    if not is_outdated and not _hosts(settings.address) & _hosts(current.own_address):
        return settings
    if settings.is_address_implied and current.address:
        return Settings(current.address, retry_seconds=settings.retry_seconds)
    advice = "call connect() without an address" if current.address else "let this fixture request waymark_cluster"
    why = f"this test has a cluster of its own, so it must not use the one at {settings.address}"
    raise WaymarkError("FAILED_PRECONDITION", f"{why}: {advice}")


def _hosts(addresses: str) -> set[str]:
    return {address.strip().replace("localhost:", "127.0.0.1:") for address in addresses.split(",")}
