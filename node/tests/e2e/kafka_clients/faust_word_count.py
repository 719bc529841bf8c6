"""A program on Faust with a table. word_count.rs describes its arguments."""

import logging
import sys
from collections.abc import AsyncIterable

import faust

address, source, target, folder = sys.argv[1:]
nodes = address.split(",")
app = faust.App(
    "word-count",
    broker=[f"kafka://{node}" for node in nodes],
    datadir=folder,
    key_serializer="raw",
    value_serializer="raw",
    topic_partitions=2,
    topic_replication_factor=len(nodes),
    web_enabled=False,
)
counts = app.Table("counts", default=int, key_type=str, value_type=int)
output = app.topic(target)


async def count(words: AsyncIterable[bytes]) -> None:
    async for word in words:
        counts[word.decode()] += 1
        await output.send(key=word, value=b"%d" % counts[word.decode()])


app.agent(app.topic(source))(count)
# The tests parse standard output.
sys.stdout = sys.stderr
faust.Worker(app, loglevel=logging.INFO, redirect_stdouts=False).execute_from_commandline()
