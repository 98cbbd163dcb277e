"""Constraints on calls that the OpenAPI document can't express."""

import re

import schemathesis

WAIT_MS_MAX = 20
PERMITS_MAX = 1_000_000
NUMBER_MAX = 2**64 - 1
HOST = re.compile(r"^([A-Za-z0-9._-]{1,253}|\[[0-9a-f:.]+\])(?=:)")


def as_digits(value):
    """To a schema 30.0 is a whole number. kunci takes digits only, so that no number is ever rounded."""
    if isinstance(value, dict):
        return {key: as_digits(part) for key, part in value.items()}
    if isinstance(value, list):
        return [as_digits(part) for part in value]
    return int(value) if isinstance(value, float) and value.is_integer() else value


@schemathesis.hook
def before_call(context, case, kwargs):
    """A wait that is as long as it may be would hold each acquire for 20 s."""
    if isinstance(case.body, (dict, list)):
        case.body = as_digits(case.body)
    if isinstance(case.body, dict):
        wait = case.body.get("waitTimeoutMs")
        if type(wait) is int and WAIT_MS_MAX < wait <= NUMBER_MAX:
            case.body["waitTimeoutMs"] = WAIT_MS_MAX
        # No schema can say that `permits` is at most `permitsOf`.
        count, total = case.body.get("permits"), case.body.get("permitsOf")
        if type(count) is int and type(total) is int and 1 <= total < count <= PERMITS_MAX:
            case.body["permits"], case.body["permitsOf"] = total, count
        # Nor that a range of slots ascends.
        if isinstance(slots := case.body.get("slots"), str) and re.fullmatch("[0-9]{1,4}-[0-9]{1,4}", slots):
            case.body["slots"] = "-".join(sorted(slots.split("-"), key=int))
        # After a maintenance block of everything, no acquire would be granted any more.
        if case.path == "/closures/{id}" and case.body.get("prefix") == "":
            case.body["prefix"] = "closed/"
        # From then on the node would refuse all other calls. tests/root/system/server/access.rs tries each in that mode.
        if case.body.get("mode") == "required":
            case.body["mode"] = "trial"
        # The node connects to the peer that it is to add, and a test must reach no other machine.
        if isinstance(case.body.get("peer"), str):
            case.body["peer"] = HOST.sub("127.0.0.99", case.body["peer"])
    # A stream is read until its first event, and nothing happens meanwhile: so it asks for those that there are.
    if case.path == "/events" and isinstance(case.query, dict):
        case.query.setdefault("after", 0)
        if isinstance(case.query.get("prefix"), str):
            case.query["prefix"] = ""
