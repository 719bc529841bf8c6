"""A program on Quix Streams with state. word_count.rs describes its arguments."""

import sys

from quixstreams import Application, State


def count(_word: str, state: State) -> str:
    total = state.get("count", 0) + 1
    state.set("count", total)
    return str(total)


address, source, target, folder = sys.argv[1:]
# Only a commit writes to the changelog.
app = Application(address, consumer_group="word-count", auto_offset_reset="earliest", state_dir=folder, commit_every=10)
words = app.dataframe(app.topic(source, value_deserializer="str"))
words.apply(count, stateful=True).to_topic(app.topic(target, value_serializer="str"))
app.run()
