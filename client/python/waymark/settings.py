"""Addresses and credentials, from arguments or from the variables and profiles that the commands read."""

import base64
import os
import warnings
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import grpc

FilePath = str | os.PathLike[str]
DEFAULT_ADDRESS = "127.0.0.1:7001"
PROFILE_TEXTS = {"bootstrap.servers": "address", "sasl.username": "user", "sasl.password": "password"}
PROFILE_FILES = {
    "ssl.ca.location": "ca_file",
    "ssl.certificate.location": "certificate_file",
    "ssl.key.location": "key_file",
    "sasl.oauthbearer.token.location": "token_file",
}
# Settings of Kafka's Java client, each with what replaces it here.
JAVA_KEYS = {
    "ssl.truststore.location": "ssl.ca.location",
    "ssl.keystore.location": "ssl.certificate.location and ssl.key.location",
    "sasl.jaas.config": "sasl.username and sasl.password",
}


@dataclass(frozen=True)
class Settings:
    address: str = DEFAULT_ADDRESS
    tls: bool = False
    ca_file: FilePath | None = None
    certificate_file: FilePath | None = None
    key_file: FilePath | None = None
    user: str | None = None
    password: str | None = field(default=None, repr=False)
    token: str | Callable[[], str] | None = field(default=None, repr=False)
    token_file: FilePath | None = None
    retry_seconds: float = 120
    # Whether the program has left the address to its environment or its profile.
    is_address_implied: bool = False

    def __post_init__(self) -> None:
        if not all(address.rpartition(":")[2].isdigit() and "/" not in address for address in self.addresses()):
            raise ValueError(f"{self.address!r} is not an address: write HOST:PORT, or several separated by commas")
        if (self.certificate_file is None) != (self.key_file is None):
            raise ValueError("a client certificate needs both certificate_file and key_file")
        if (self.user is None) != (self.password is None):
            raise ValueError("a login needs both user and password")
        if sum(given is not None for given in (self.user, self.token, self.token_file)) > 1:
            raise ValueError("user, token and token_file are different credentials: give one of them")

    def addresses(self) -> list[str]:
        return [address.strip() for address in self.address.split(",")]

    def uses_tls(self) -> bool:
        """Any credential turns TLS on."""
        given = (self.ca_file, self.key_file, self.certificate_file, self.user, self.token, self.token_file)
        return self.tls or any(credential is not None for credential in given)

    def credentials(self) -> grpc.ChannelCredentials | None:
        """Reads the files anew, because certificates get renewed."""
        if not self.uses_tls():
            return None
        files = (self.ca_file, self.key_file, self.certificate_file)
        return grpc.ssl_channel_credentials(*(None if file is None else Path(file).read_bytes() for file in files))

    def metadata(self) -> tuple[tuple[str, str], ...]:
        if self.user is not None:
            return (("authorization", "Basic " + base64.b64encode(f"{self.user}:{self.password}".encode()).decode()),)
        token = self.token() if callable(self.token) else self.token
        if self.token_file is not None:
            token = Path(self.token_file).read_text(encoding="utf-8")
        return () if token is None else (("authorization", f"Bearer {token.strip()}"),)


def resolve(address: str | None, profile: FilePath | None, given: dict[str, Any]) -> Settings:
    """Arguments override the profile. The environment's credential never goes to an address that the program names."""
    given = {**given, "is_address_implied": address is None}
    if address is None:
        address = os.environ.get("WAYMARK_BOOTSTRAP") or None
        profile = profile or os.environ.get("WAYMARK_PROFILE")
    arguments = {name: value for name, value in {"address": address, **given}.items() if value is not None}
    return Settings(**(_read_profile(Path(profile)) if profile else {}) | arguments)


def _read_profile(path: Path) -> dict[str, Any]:
    found: dict[str, Any] = {}
    for number, line in enumerate(path.read_text(encoding="utf-8-sig").split("\n"), 1):
        key, equals, value = (part.strip() for part in line.partition("="))
        if key.startswith(("#", "!")) or not line.strip():
            continue
        # No error quotes a line, which may hold a password.
        if not equals:
            raise ValueError(f"{path}: line {number} is not KEY=VALUE, such as sasl.username=billing")
        if key.startswith("oidc."):
            raise ValueError(f"{path}: only commands log in by oidc.*; set sasl.oauthbearer.token.location instead")
        if key == "security.protocol":
            found["tls"] = value.upper() != "PLAINTEXT"
        elif key in JAVA_KEYS:
            warnings.warn(f"{path}: this package ignores {key}; set {JAVA_KEYS[key]} instead", stacklevel=2)
        elif key in PROFILE_TEXTS:
            found[PROFILE_TEXTS[key]] = value
        elif key in PROFILE_FILES:
            found[PROFILE_FILES[key]] = path.absolute().parent / value
    return found
