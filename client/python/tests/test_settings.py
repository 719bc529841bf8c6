"""Where addresses and credentials come from."""

from pathlib import Path
from typing import Any

import pytest

from waymark.settings import Settings, resolve


def test_the_environment_holds_only_without_an_address(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    profile = tmp_path / "profile"
    lines = ["\ufeff# ours", "bootstrap.servers = a:1, b:2", "ssl.ca.location=ca.crt", "linger.ms=5", ""]
    profile.write_bytes("\r\n".join([*lines, "sasl.username=ann", "sasl.password=a=b#c"]).encode())
    monkeypatch.setenv("WAYMARK_PROFILE", str(profile))
    monkeypatch.setenv("WAYMARK_BOOTSTRAP", "")
    settings = resolve(None, None, {})
    assert (settings.addresses(), settings.ca_file) == (["a:1", "b:2"], tmp_path / "ca.crt")
    assert settings.metadata() == (("authorization", "Basic YW5uOmE9YiNj"),)
    assert "a=b#c" not in repr(settings)
    monkeypatch.setenv("WAYMARK_BOOTSTRAP", "c:3")
    assert resolve(None, None, {}).address == "c:3"
    assert resolve("d:4", None, {}) == Settings("d:4")


def test_a_token_turns_tls_on_and_is_read_for_each_attempt(tmp_path: Path) -> None:
    file = tmp_path / "token"
    settings = Settings(token_file=file)
    for token in ("first", "second"):
        file.write_text(token + "\n")
        assert settings.metadata() == (("authorization", f"Bearer {token}"),)
    assert Settings(token=lambda: "third").metadata() == (("authorization", "Bearer third"),)
    assert settings.credentials() is not None
    assert Settings().credentials() is None


@pytest.mark.parametrize(
    ("given", "cure"),
    [
        ({"address": "http://a:1"}, "HOST:PORT"),
        ({"address": "a"}, "HOST:PORT"),
        ({"user": "ann"}, "both user and password"),
        ({"key_file": "tls.key"}, "both certificate_file"),
        ({"user": "ann", "password": "a", "token": "b"}, "give one"),
    ],
)
def test_a_slip_names_its_cure(given: dict[str, Any], cure: str) -> None:
    with pytest.raises(ValueError, match=cure):
        Settings(**given)


@pytest.mark.parametrize(("line", "cure"), [("sasl.password: hunter2", "line 1"), ("oidc.issuer=a", "token.location")])
def test_a_bad_profile_is_never_quoted(tmp_path: Path, line: str, cure: str) -> None:
    (tmp_path / "profile").write_text(line)
    with pytest.raises(ValueError, match=cure) as error:
        resolve("a:1", tmp_path / "profile", {})
    assert "hunter2" not in str(error.value)


def test_a_java_setting_is_not_ignored_silently(tmp_path: Path) -> None:
    (tmp_path / "profile").write_text("ssl.truststore.location=ca.pem")
    with pytest.warns(UserWarning, match="set ssl.ca.location instead"):
        resolve("a:1", tmp_path / "profile", {})
