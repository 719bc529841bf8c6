"""Creates a topic, appends, reads, commits and works in a share group, on whatever node it is given.

Usage: client.py HOST:PORT [CA CERTIFICATE KEY | CA USER:PASSWORD]
"""
import base64
import sys
from pathlib import Path

import grpc
from grpc_status import rpc_status
from waymark.v1 import groups_pb2 as groups, share_pb2 as share, share_pb2_grpc
from waymark.v1 import offsets_pb2 as offsets, offsets_pb2_grpc, records_pb2 as records, records_pb2_grpc
from waymark.v1 import topics_pb2 as topics, topics_pb2_grpc, types_pb2 as types

match sys.argv[2:]:
    case [ca, certificate, key]:
        files = [Path(file).read_bytes() for file in (ca, key, certificate)]
        channel = grpc.secure_channel(sys.argv[1], grpc.ssl_channel_credentials(*files))
    case [ca, login]:
        header = ("authorization", "Basic " + base64.b64encode(login.encode()).decode())
        password = grpc.metadata_call_credentials(lambda _, send: send([header], None))
        tls = grpc.ssl_channel_credentials(Path(ca).read_bytes())
        channel = grpc.secure_channel(sys.argv[1], grpc.composite_channel_credentials(tls, password))
    case _:
        channel = grpc.insecure_channel(sys.argv[1])
name = "from-python-" + sys.argv[1].rpartition(":")[2]
topic = types.TopicRef(name=name)
created = topics_pb2_grpc.TopicServiceStub(channel).CreateTopics(
    topics.CreateTopicsRequest(topics=[topics.NewTopic(name=name, partitions=3)]))
assert not created.results[0].HasField("failure"), created
log = records_pb2_grpc.RecordServiceStub(channel)
sent = [records.LogRecord(key=b"key%d" % i, value=b"value%d" % i) for i in range(10)]
appended = log.Append(records.AppendRequest(topic=topic, partition=1, records=sent))
assert not appended.HasField("failure") and not appended.appended[0].HasField("failure"), appended
read = log.Read(records.ReadRequest(topic=topic, partition=1, offset=0))
assert [(r.offset, r.key, r.value) for r in read.records] == [(i, r.key, r.value) for i, r in enumerate(sent)], read
table = offsets_pb2_grpc.OffsetServiceStub(channel)
committed = table.CommitOffsets(offsets.CommitOffsetsRequest(
    group_id="python", offsets=[offsets.OffsetCommit(topic=topic, partition=1, offset=read.next_offset)]))
assert not committed.HasField("failure") and not committed.results[0].HasField("failure"), committed
found = table.FetchOffsets(offsets.FetchOffsetsRequest(
    group_id="python", partitions=[types.PartitionRef(topic=topic, partition=1)]))
assert found.offsets[0].offset == 10, found
queue = share_pb2_grpc.ShareServiceStub(channel)
queue.AlterGroupConfigs(share.AlterGroupConfigsRequest(group_id=name, changes=[
    topics.ConfigChange(key="share.auto.offset.reset", op=topics.CONFIG_OP_SET, value="earliest")]))
queue.Heartbeat(share.ShareHeartbeatRequest(
    group_id=name, member_id="one", step=share.MEMBERSHIP_STEP_JOIN, subscription=groups.Subscription(topics=[name])))
received = queue.Receive(share.ReceiveRequest(
    group_id=name, member_id="one", max_wait_ms=20_000, partitions=[types.PartitionRef(topic=topic, partition=1)]))
jobs = [locked.record for locked in received.partitions[0].records]
assert jobs == list(read.records), received
done = [share.Acknowledgement(first_offset=job.offset, acknowledge_type=share.ACKNOWLEDGE_TYPE_ACCEPT) for job in jobs]
settled = queue.Settle(share.SettleRequest(
    group_id=name, member_id="one", settlements=[share.Settlement(topic=topic, partition=1, acknowledgements=done)]))
assert not settled.results[0].HasField("failure"), settled
try:
    table.FetchOffsets(offsets.FetchOffsetsRequest(group_id=""))
    sys.exit("a call without a group was answered")
except grpc.RpcError as error:
    status = rpc_status.from_call(error)
    assert [detail.TypeName() for detail in status.details] == ["waymark.v1.Failure"], status
print("read", len(read.records), "records, committed offset", found.offsets[0].offset)
