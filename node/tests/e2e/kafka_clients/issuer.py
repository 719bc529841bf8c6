"""An OIDC issuer for the tests: issuer.py steps ADDRESS. steps.rs describes how steps are given.

GET /keys returns the published keys. POST /KEY returns a short-lived token that this key has signed, as for the grant
client_credentials. Its subject is the client's id, and its audience the scope that was asked for.
"""

import base64
import json
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs

import jwt
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from jwt.algorithms import ECAlgorithm, RSAAlgorithm

ADDRESS = sys.argv[2]
SHORT_LIFE = 10
KEYS: dict[str, rsa.RSAPrivateKey | ec.EllipticCurvePrivateKey] = {
    "rsa": rsa.generate_private_key(65537, 2048),
    **{name: ec.generate_private_key(ec.SECP256R1()) for name in ("ec", "next", "foreign")},
}
PUBLISHED = ["rsa", "ec"]


def public(name: str) -> dict[str, object]:
    key = KEYS[name].public_key()
    parts = RSAAlgorithm.to_jwk(key, True) if isinstance(key, rsa.RSAPublicKey) else ECAlgorithm.to_jwk(key, True)
    return {**parts, "kid": name, "use": "sig"}


def token(key: str, kid: str = "", life: int | str = 600, **claims: str) -> str:
    """The key "none" signs nothing."""
    now, algorithm = int(time.time()), {"rsa": "RS256", "none": "none"}.get(key, "ES256")
    usual = {"iss": f"http://{ADDRESS}", "aud": "waymark", "iat": now, "exp": now + int(life)}
    return jwt.encode(usual | claims, KEYS.get(key, ""), algorithm, {"kid": kid or key})


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.answer({"keys": [public(name) for name in PUBLISHED]})

    def do_POST(self) -> None:
        form = parse_qs(self.rfile.read(int(self.headers["Content-Length"])).decode())
        client = base64.b64decode(self.headers["Authorization"].split()[1]).decode().split(":")[0]
        issued = token(self.path[1:], life=SHORT_LIFE, sub=client, aud=form["scope"][0])
        self.answer({"access_token": issued, "token_type": "Bearer", "expires_in": SHORT_LIFE})

    def answer(self, document: object) -> None:
        body = json.dumps(document).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


host, port = ADDRESS.split(":")
threading.Thread(target=ThreadingHTTPServer((host, int(port)), Handler).serve_forever, daemon=True).start()
for line in sys.stdin:
    match line.split():
        case ["token", key, *changes]:
            print(token(key, **dict(change.split("=", 1) for change in changes)), flush=True)
        case ["publish", *names]:
            PUBLISHED[:] = names
            print("done", flush=True)
