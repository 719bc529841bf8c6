"""The scripted node, and a connection to it."""

from collections.abc import Iterator

import pytest
from scripted_node import ScriptedNode

import waymark


@pytest.fixture
def node() -> Iterator[ScriptedNode]:
    scripted = ScriptedNode()
    yield scripted
    scripted.server.stop(None).wait()


@pytest.fixture
def app(node: ScriptedNode) -> Iterator[waymark.App]:
    with waymark.connect(node.address) as connected:
        yield connected
