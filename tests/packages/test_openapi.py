"""The OpenAPI file is valid, and a real node takes and answers exactly what it describes."""

import json
import re
from collections.abc import Iterator
from http.client import HTTPConnection, HTTPResponse
from typing import Any

import pytest
import yaml
from jsonschema import Draft202012Validator
from openapi_spec_validator import validate
from waymark.fixtures import Cluster

from programs import PATIENCE_SECONDS, ROOT

FILE = yaml.safe_load((ROOT / "docs/reference/openapi.yaml").read_text())
SCHEMAS = FILE["components"]["schemas"]
JSON = "application/json"
RECORD: dict[str, object] = {"key": "ann", "value": "tea", "headers": [{"key": "a", "value": None}], "timestamp_ms": 7}
BINARY: dict[str, object] = {
    "key_base64": "/w==",
    "value_base64": "/g==",
    "headers": [{"key": "a", "value_base64": "/Q=="}],
}


def closed(schema: Any) -> Any:
    """Makes a schema refuse fields that it lacks. The file itself lets answers gain fields."""
    if isinstance(schema, list):
        return [closed(part) for part in schema]
    if not isinstance(schema, dict):
        return schema
    parts = {name: part if name == "allOf" else closed(part) for name, part in schema.items()}
    return parts | {"unevaluatedProperties": False} if "$ref" in parts else parts


def validator(schema: dict[str, Any]) -> Draft202012Validator:
    return Draft202012Validator(closed(schema) | {"components": {"schemas": closed(SCHEMAS)}})


def request_schema(path: str) -> Any:
    return FILE["paths"][path]["post"]["requestBody"]["content"][JSON]["schema"]


class Node:
    """Checks each answer against the file."""

    def __init__(self, url: str) -> None:
        self.address = url.removeprefix("http://").partition("/")[0]
        self.connections: list[HTTPConnection] = []

    def send(self, path: str, body: object, *headers: tuple[str, str]) -> HTTPResponse:
        self.connections.append(connection := HTTPConnection(self.address, timeout=PATIENCE_SECONDS))
        method, text = ("GET", None) if body is None else ("POST", json.dumps(body))
        connection.request(method, path, text, {"Content-Type": JSON, **dict(headers)})
        return connection.getresponse()

    def line(self, path: str, response: HTTPResponse) -> Any:
        (operation,) = FILE["paths"][path].values()
        described = operation["responses"].get(str(response.status)) or operation["responses"]["default"]
        answer = json.loads(response.readline())
        if "$ref" in described:
            described = FILE["components"]["responses"][described["$ref"].rpartition("/")[2]]
            assert re.search(rf"\| {response.status} \|.*{answer['code']}", described["description"]), answer
        validator(described["content"][response.headers["Content-Type"]]["schema"]).validate(answer)
        return answer

    def call(self, path: str, body: object, status: int = 200, *headers: tuple[str, str]) -> Any:
        if body is not None:
            validator(request_schema(path)).validate(body)
        response = self.send(path, body, *headers)
        answer = self.line(path, response)
        assert response.status == status, answer
        return answer


@pytest.fixture
def http(waymark_cluster: Cluster) -> Iterator[Node]:
    waymark_cluster.run("topic", "create", "jobs", "--partitions", "1")
    waymark_cluster.run("group", "alter", "workers", "--set", "share.auto.offset.reset=earliest")
    node = Node(waymark_cluster.http_url)
    yield node
    for connection in node.connections:
        connection.close()


def test_the_file_is_valid() -> None:
    validate(FILE)


def test_the_node_has_the_files_routes_and_fields(http: Node) -> None:
    assert http.call("/health", None) == {"ready": True}
    assert set(re.findall(r"/v1/\w+|/health", http.send("/", {}).read().decode())) == FILE["paths"].keys()
    for path in FILE["paths"].keys() - {"/health"}:
        # The refusal of an unknown field lists the known ones.
        message = http.line(path, http.send(path, {"misspelt": 1}))["message"]
        fields = SCHEMAS[request_schema(path)["$ref"].rpartition("/")[2]]["properties"]
        assert set(re.findall(r"`(\w+)`", message)) == {"misspelt", *fields}


def test_writing_and_reading(http: Node) -> None:
    ticket = http.call("/v1/ticket", {"topic": "jobs"})["ticket"]
    request = {"topic": "jobs", "ticket": ticket, "records": [RECORD, BINARY]}
    for is_retry in (False, True):
        placements = http.call("/v1/publish", request | {"retry": is_retry})["placements"]
        assert placements == [{"partition": 0, "offset": offset, "duplicate": is_retry} for offset in (0, 1)]
    page = http.call("/v1/read", {"topic": "jobs", "max_records": 2})
    assert all(given.items() <= read.items() for given, read in zip([RECORD, BINARY], page["records"], strict=True))

    tail = http.send("/v1/tail", {"topic": "jobs", "cursor": page["cursor"]})
    assert http.line("/v1/tail", tail)["records"] == []
    ticket = http.call("/v1/ticket", {"writer": "one"})["ticket"]
    http.call("/v1/transact", {"ticket": ticket, "records": [{"topic": "jobs", "value": None}], "consumed": []})
    while not (records := http.line("/v1/tail", tail)["records"]):
        pass
    assert [record["value"] for record in records] == [None]


def test_a_queue(http: Node) -> None:
    outcomes = ("accept", "release", "reject", "renew")
    assert "ticket" not in http.call("/v1/publish", {"topic": "jobs", "records": [RECORD] * len(outcomes)})
    jobs = http.call("/v1/take", {"topic": "jobs", "group": "workers", "max_records": 4, "wait_ms": 30_000})
    ack_ids = [job["ack_id"] for job in jobs["records"]]
    settled = http.call("/v1/settle", {outcome: [it] for outcome, it in zip(outcomes, ack_ids, strict=True)})
    assert sorted(settled["confirmed"]) == sorted(ack_ids)
    assert http.call("/v1/settle", {"accept": ack_ids[:1]}) == {"confirmed": [], "unconfirmed": ack_ids[:1]}


def test_errors(http: Node, waymark_cluster: Cluster) -> None:
    http.call("/v1/read", {"topic": "missing"}, 404)
    http.call("/v1/read", {"topic": "jobs", "cursor": "damaged"}, 400)
    http.call("/v1/read", {"topic": "jobs"}, 403, ("Origin", "null"))
    http.call("/v1/read", {"topic": "jobs"}, 415, ("Content-Type", "text/plain"))
    http.call("/v1/read", None, 405)
    http.call("/v1/publish", {"topic": "jobs", "records": [{"value": "a" * (2 << 20)}]}, 413)
    replaced, _ = (http.call("/v1/ticket", {"writer": "one"})["ticket"] for _ in range(2))
    http.call("/v1/transact", {"ticket": replaced, "records": [{"topic": "jobs", "value": "tea"}]}, 412)

    tail = http.send("/v1/tail", {"topic": "jobs", "from_latest": True})
    waymark_cluster.run("topic", "delete", "jobs")
    while "code" not in (line := http.line("/v1/tail", tail)):
        pass
    assert (line["code"], tail.read()) == ("NOT_FOUND", b"")


@pytest.mark.parametrize(
    ("path", "body"),
    [
        ("/v1/ticket", {"topic": "jobs", "writer": "one"}),
        ("/v1/publish", {"topic": "jobs", "records": []}),
        ("/v1/publish", {"topic": "jobs", "records": [{"topic": "jobs"}]}),
        ("/v1/publish", {"topic": "jobs", "records": [{"value": 1}]}),
        ("/v1/take", {"topic": "jobs"}),
        ("/v1/take", {"topic": "jobs", "group": "workers", "max_records": 1001}),
        ("/v1/read", {"topic": "jobs", "wait_ms": 60_001}),
        ("/v1/read", {"topic": "jobs", "max_records": 10_001}),
    ],
)
def test_the_node_refuses_what_the_file_does(http: Node, path: str, body: object) -> None:
    assert not validator(request_schema(path)).is_valid(body)
    assert http.line(path, http.send(path, body))["code"] == "INVALID_ARGUMENT"
