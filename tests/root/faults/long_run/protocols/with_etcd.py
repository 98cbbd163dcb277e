"""Locks and counts with python-etcd3. A lock is a key with a lease, and a counter is a key's version."""

import etcd3
import grpc
from connection import ACCESS_TOKEN, CA_FILE, TIMEOUT, TTL, Grant, Server

ERRORS = (etcd3.exceptions.Etcd3Exception, grpc.RpcError)


class Client:
    def __init__(self, server: Server) -> None:
        secured = {"ca_cert": CA_FILE, "user": "worker", "password": ACCESS_TOKEN} if server.is_kunci else {}
        # Otherwise gRPC shares a connection, and its pause after a failure, with earlier clients.
        options = [("grpc.use_local_subchannel_pool", 1), ("grpc.enable_http_proxy", 0)]
        self.etcd = etcd3.client(server.host, server.port, timeout=TIMEOUT, grpc_options=options, **secured)

    def acquire(self, name: str) -> Grant | None:
        if self.read(name):
            return None
        lease, steps = self.etcd.lease(TTL), self.etcd.transactions
        is_granted, results = self.etcd.transaction([steps.create(name) == 0], [steps.put(name, "", lease), steps.get(name)], [])
        return Grant(name, results[1][0][1].create_revision, str(lease.id)) if is_granted else None

    def renew(self, grant: Grant) -> bool:
        return any(answer.TTL >= TTL for answer in list(self.etcd.refresh_lease(int(grant.proof))))

    def release(self, grant: Grant) -> None:
        self.etcd.revoke_lease(int(grant.proof))

    def read(self, name: str) -> int:
        _, key = self.etcd.get(name)
        return int(key.version) if key else 0

    def add(self, name: str) -> int:
        return int(self.etcd.put(name, "", prev_kv=True).prev_kv.version) + 1

    def close(self) -> None:
        self.etcd.close()
