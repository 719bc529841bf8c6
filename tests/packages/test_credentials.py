"""Both packages log in at a secured cluster with a certificate, a password and a token."""

import json
import os
import subprocess
import sys
import time
from pathlib import Path

import jwt
from cryptography.hazmat.primitives.asymmetric import ec

from programs import PATIENCE_SECONDS, Command, compiled_typescript, run
from secured_cluster import secured_cluster

ISSUER = "https://id.example.com"
PYTHON = """
import waymark
app = waymark.connect()
app.publish("orders", value="tea")
app.subscribe("orders", group="billing").close()
"""
JAVASCRIPT = """
import { connect } from 'waymark';
const app = connect();
await app.publish('orders', 'tea');
await (await app.subscribe('orders', { group: 'billing' })).close();
"""


def issue_token(folder: Path, user: str) -> dict[str, str]:
    """Writes the file `token`, and returns the variables with which nodes accept it."""
    key = ec.generate_private_key(ec.SECP256R1())
    public = jwt.algorithms.ECAlgorithm.to_jwk(key.public_key(), as_dict=True) | {"kid": "1", "alg": "ES256"}
    (folder / "keys").write_text(json.dumps({"keys": [public]}))
    claims = {"iss": ISSUER, "aud": "waymark", "sub": user, "exp": int(time.time()) + 3600}
    (folder / "token").write_text(jwt.encode(claims, key, "ES256", {"kid": "1"}) + "\n")
    settings = {"ISSUER": ISSUER, "AUDIENCE": "waymark", "JWKS_URL": (folder / "keys").as_uri()}
    return {f"WAYMARK_AUTH_OIDC_{name}": value for name, value in settings.items()}


def test_each_credential_logs_in_and_a_wrong_one_is_named(tmp_path: Path) -> None:
    script = compiled_typescript() / "login.js"
    script.write_text(JAVASCRIPT)
    programs: list[Command] = [[sys.executable, "-c", PYTHON], ["node", script]]
    with secured_cluster(tmp_path, issue_token(tmp_path, "ann")) as cluster:
        cluster.run("topic create orders")
        cluster.run("acl allow ann read,write --topic orders")
        cluster.run("acl allow ann read --group billing")
        run(["waymark", "cert", "user", cluster.certs, "ann"])
        errors = {
            str(cluster.certs / "user-ann/profile.properties"): "",
            cluster.profile("with-password", cluster.add_user("ann")): "",
            cluster.profile("with-token", "sasl.oauthbearer.token.location=token"): "",
            cluster.profile("wrong-password", "sasl.username=ann\nsasl.password=wrong"): "UNAUTHENTICATED",
            cluster.profile("no-rights", cluster.add_user("bob")): "PERMISSION_DENIED",
        }
        address = f"localhost:{cluster.ports[2]['client']}"
        for profile, error in errors.items():
            variables = {**os.environ, "WAYMARK_BOOTSTRAP": address, "WAYMARK_PROFILE": profile}
            for program in programs:
                ran = subprocess.run(program, env=variables, capture_output=True, text=True, timeout=PATIENCE_SECONDS)
                assert error in ran.stderr and (ran.returncode == 0) == (not error), f"{profile}: {ran.stderr}"
        assert cluster.run("consume orders --exit-at-end").split() == ["tea"] * 6
