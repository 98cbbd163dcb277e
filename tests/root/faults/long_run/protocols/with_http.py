"""Locks over plain HTTP."""

import json
import ssl
import uuid
from http.client import HTTPException, HTTPSConnection
from typing import Any
from urllib.parse import quote

from connection import ACCESS_TOKEN, CA_FILE, TIMEOUT, TTL, Grant, Server

ERRORS = (OSError, HTTPException)
TLS = ssl.create_default_context(cafile=CA_FILE)
HEADERS = {"Authorization": f"Bearer {ACCESS_TOKEN}", "Content-Type": "application/json"}


class Client:
    def __init__(self, server: Server) -> None:
        self.http = HTTPSConnection(server.host, server.port, timeout=TIMEOUT, context=TLS)

    def acquire(self, name: str) -> Grant | None:
        body = {"clientId": "http", "requestId": uuid.uuid4().hex, "leaseDurationMs": TTL * 1000, "waitTimeoutMs": 1000}
        answer = self.call("POST", name, "/acquire", body)
        return Grant(name, answer["fencingToken"], answer["leaseId"]) if answer.get("acquired") else None

    def renew(self, grant: Grant) -> bool:
        return bool(self.call("POST", grant.name, "/renew", {"leaseId": grant.proof}).get("renewed"))

    def release(self, grant: Grant) -> None:
        self.call("DELETE", grant.name, "", {"leaseId": grant.proof})

    def read(self, name: str) -> int:
        return int(self.call("GET", name, "", None).get("fencingToken") or 0)

    def close(self) -> None:
        self.http.close()

    def call(self, method: str, name: str, action: str, body: dict[str, Any] | None) -> dict[str, Any]:
        self.http.request(method, f"/locks/{quote(name, safe='')}{action}", json.dumps(body) if body else None, HEADERS)
        response = self.http.getresponse()
        answer: dict[str, Any] = json.load(response)
        if response.status != 200 and (method == "GET" or response.status != 409):
            raise HTTPException(answer)
        return answer
