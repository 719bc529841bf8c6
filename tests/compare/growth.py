"""Defines the row in which a cluster grows from three nodes to five under load."""

import time

from .clusters import Cluster, Figures, Waymark
from .faults import Load
from .long_run import SETTINGS
from .processes import run, wait_until
from .rows import VALUE_BYTES, Row, saturate

NEW_NODES = (4, 5)
TOPIC = "growing"
READERS = 2
# Retention keeps so much of each partition, which bounds what the moves copy.
RETAINED_BYTES = 128 << 20
# The load before the growth lasts so many times --secs, after a warm-up. By default, the nodes are already freeing the
# space of deleted segments when the warm-up ends, so that the growth is the only difference between the two periods.
WARM_UP_FACTOR, CALM_FACTOR = 10, 6
MOST_MINUTES = 15


def grow(cluster: Cluster, secs: float) -> Figures:
    assert isinstance(cluster, Waymark)
    mb_per_second = saturate(cluster, secs, topic="bulk")["mb_per_second"] / 2
    cluster.discard()
    cluster.settings = SETTINGS
    cluster.prepare()
    options = {"topic": TOPIC, "linger": "5ms", "readers": READERS}
    options |= {"secs": CALM_FACTOR * secs, "warm_up": f"{WARM_UP_FACTOR * secs}s"}
    options |= {"rate": round(mb_per_second * 1e6 / VALUE_BYTES), "retention_bytes": RETAINED_BYTES}
    load = Load(cluster.driver_command("follow", options), cluster.folder)
    began = time.monotonic()
    for node in NEW_NODES:
        cluster.join(node)
    wait_until("the new nodes are active", lambda: load.has_ended() or cluster.active_nodes() >= set(NEW_NODES))
    run(cluster.operator("balance", "--wait", f"{MOST_MINUTES}m"), 61 * MOST_MINUTES)
    seconds = time.monotonic() - began
    load.process.terminate()
    result = load.figures()
    latencies = {
        f"grow-{event}-{period}": result[f"{event}_p99_ms_{period}"]
        for event in ("acknowledged", "delivered")
        for period in ("before", "during")
    }
    longest_wait = result["acknowledged_max_ms_during"]
    return {"grow-rate": mb_per_second, "grow-seconds": seconds, "grow-wait": longest_wait, **latencies}


STAGES = ((Row("grow", grow, includes_kafka=False),),)
NAMES = [row.name for stage in STAGES for row in stage]
