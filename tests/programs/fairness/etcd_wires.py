"""Connections for etcd's gRPC and its JSON gateway."""

import json
import posixpath
from base64 import b64encode
from collections import deque
from collections.abc import Mapping
from functools import cache, lru_cache
from typing import Any

import grpc
from aetcd.rpc import rpc_pb2
from google.protobuf import descriptor_pb2, json_format, message_factory
from google.protobuf.message import Message
from rows import Data, Step
from servers import HOST
from wires import Answer, Connection, Http

# Each service's path in the gateway, and its methods.
SERVICES = {
    "etcdserverpb.KV": ("kv", "Range Put DeleteRange Txn"),
    "etcdserverpb.Watch": ("", "Watch"),
    "etcdserverpb.Lease": ("lease", "LeaseGrant LeaseRevoke LeaseKeepAlive LeaseTimeToLive LeaseLeases"),
    "v3lockpb.Lock": ("lock", "Lock Unlock"),
    "v3electionpb.Election": ("election", "Campaign Proclaim Leader Observe Resign"),
    "etcdserverpb.Maintenance": ("maintenance", "Alarm Status"),
    "etcdserverpb.Cluster": ("cluster", "MemberList"),
    "etcdserverpb.Auth": ("auth", "Authenticate"),
}
# Each method's paths in gRPC and in the gateway.
PATHS = {
    method: (f"/{service}/{method}", posixpath.join("/v3", path, method.removeprefix("Lease").replace("Member", "Member/").lower()))
    for service, (path, methods) in SERVICES.items()
    for method in methods.split()
}
DECODED_BYTES_MAX = 1000
BYTES_FIELDS = ("key", "range_end", "value", "name")
STREAMS = ("Watch", "Observe", "LeaseKeepAlive")
# Each channel gets a socket of its own.
OPTIONS = [("grpc.use_local_subchannel_pool", 1), ("grpc.enable_http_proxy", 0), ("grpc.max_receive_message_length", -1)]
# aetcd lacks the messages of locks and elections. Their fields are numbered in this order.
QUEUE_MESSAGES = {
    "LeaderKey": "name key rev lease",
    "LockRequest": "name lease",
    "UnlockRequest": "key",
    "CampaignRequest": "name lease value",
    "CampaignResponse": "header leader",
    "ProclaimRequest": "leader value",
    "ResignRequest": "leader",
    "LeaderRequest": "name",
    "ObserveRequest": "name",
    **{f"{method}Response": "header" for method in ("Lock", "Unlock", "Proclaim", "Resign", "Leader", "Observe")},
}


@cache
def queue_messages() -> dict[str, type[Message]]:
    file = descriptor_pb2.FileDescriptorProto(name="queue.proto", syntax="proto3")
    for name, fields in QUEUE_MESSAGES.items():
        message = file.message_type.add(name=name)
        for number, field in enumerate(fields.split(), 1):
            if field == "leader":
                message.field.add(name=field, number=number, type="TYPE_MESSAGE", type_name=".LeaderKey")
            else:
                message.field.add(name=field, number=number, type="TYPE_INT64" if field in ("rev", "lease") else "TYPE_BYTES")
    return message_factory.GetMessages([file])


def message_type(name: str) -> type[Message]:
    return queue_messages().get(name) or getattr(rpc_pb2, name)


def with_base64(data: Data) -> Any:
    if isinstance(data, Mapping):
        return {key: b64encode(str(item).encode()).decode() if key in BYTES_FIELDS else with_base64(item) for key, item in data.items()}
    return [with_base64(item) for item in data] if isinstance(data, list | tuple) else data


@lru_cache(maxsize=4096)
def decoded(method: str, response: bytes) -> str:
    message = message_type(f"{method}Response").FromString(response)
    return json.dumps(json_format.MessageToDict(message, preserving_proto_field_name=True), separators=(",", ":"))


class Gateway(Http):
    def encode(self, step: Step, request: Data) -> list[bytes]:
        body = "\n".join(map(json.dumps, with_base64(request)))
        return super().encode(step, [f"POST {PATHS[step.calls[0]][1]}", "", body])


class Grpc(Connection):
    """A step's depth is the number of its concurrent calls."""

    def __init__(self, port: int, token: str, session_ms: int) -> None:
        super().__init__(port, token, session_ms)
        # gRPC's types don't allow for calls that pass plain bytes.
        self.channel: Any = grpc.aio.insecure_channel(f"ipv4:{HOST}:{port}", OPTIONS)
        self.calls: deque[Any] = deque()

    async def open(self) -> None:
        await self.channel.channel_ready()

    def encode(self, step: Step, request: Data) -> list[bytes]:
        kind = message_type(f"{step.calls[0]}Request")
        return [json_format.ParseDict(message, kind()).SerializeToString() for message in with_base64(request)]

    async def send(self, step: Step, messages: list[bytes]) -> None:
        self.cancel()
        path, metadata = PATHS[step.calls[0]][0], (("token", self.token),) if self.token else ()
        if step.calls[0] in STREAMS:
            self.calls.append(self.channel.stream_stream(path)(iter(messages), metadata=metadata))
        else:
            self.calls.extend(self.channel.unary_unary(path)(messages[0], metadata=metadata) for _ in range(step.depth))

    async def receive(self, step: Step) -> Answer:
        try:
            if step.calls[0] in STREAMS:
                response, size = await self.read_stream(step.size)
            else:
                response = await self.calls.popleft()
                size = len(response)
        except grpc.aio.AioRpcError as error:
            if step.request is None:
                raise EOFError(error.details()) from error
            return f"{error.code().name} {error.details()}", 0
        return f"200 {decoded(step.calls[0], response) if size <= DECODED_BYTES_MAX else ''}", size

    async def read_stream(self, least_bytes: int) -> tuple[bytes, int]:
        size = 0
        while isinstance(response := await self.calls[0].read(), bytes):
            size += len(response)
            if size >= least_bytes:
                return response, size
        raise EOFError("the node ended the stream")

    def cancel(self) -> None:
        while self.calls:
            self.calls.pop().cancel()

    async def close(self) -> None:
        self.cancel()
        await self.channel.close(None)
