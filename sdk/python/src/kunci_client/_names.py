"""Validates names and addresses. Invalid text is refused, never rewritten."""

import base64
import os
import re
import unicodedata
from collections.abc import Iterable
from itertools import islice, pairwise

from ._errors import Invalid

RESOURCE_BYTES_MAX = 256
ID_BYTES_MAX = 128
METADATA_BYTES_MAX = 1_024

RESOURCES_MAX = 16
POOL_MAX = 256
_REQUEST_ID_BYTES = 16
_SECRET_BYTES = 16
_CONTROL_OR_SURROGATE = re.compile(r"[\x00-\x1f\x7f-\x9f\ud800-\udfff]")
_ADDRESS = re.compile(r"(?:\[([0-9a-fA-F:.]+)\]|([\w.-]{1,253})):(\d{1,5})", re.ASCII)
_URL = re.compile(r"http(s)?://([^/@?#]+)/?", re.IGNORECASE)
_EXPECTED = "expected host:port, such as 127.0.0.1:7400 or [::1]:7400"


def wrong_type(what: str, found: object, expected: str) -> TypeError:
    """Returns the error for an argument. It names the type alone, as the value may be a secret."""
    return TypeError(f"{what} is of type {type(found).__name__}: expected {expected}")


def check_name(what: str, text: str, bytes_max: int) -> str:
    """Returns a resource name, an owner or a request id, or raises `Invalid`."""
    if not isinstance(text, str):
        raise wrong_type(what, text, "a str")
    if found := _CONTROL_OR_SURROGATE.search(text):
        raise Invalid(f"{what} has the character {found[0]!r} at index {found.start()}: remove it")
    if not 1 <= (size := len(text.encode())) <= bytes_max:
        raise Invalid(f"{what} has {size} bytes: expected 1 to {bytes_max}")
    if text != text.strip():
        raise Invalid(f"{what} begins or ends with white space: remove it")
    if not text.isascii() and not unicodedata.is_normalized("NFC", text):
        raise Invalid(f"{what} isn't in NFC: pass it through unicodedata.normalize('NFC', ...)")
    return text


def check_text(what: str, text: str, bytes_max: int) -> str:
    """Returns metadata or a prefix, which may be any UTF-8, or raises `Invalid`."""
    if not isinstance(text, str):
        raise wrong_type(what, text, "a str")
    try:
        size = len(text.encode())
    except UnicodeEncodeError as error:
        raise Invalid(f"{what} has a surrogate at index {error.start}: remove it") from None
    if size > bytes_max:
        raise Invalid(f"{what} has {size} bytes: expected at most {bytes_max}")
    return text


def check_prefix(text: str) -> str:
    return check_text("the prefix", text, RESOURCE_BYTES_MAX)


def check_resource(text: str) -> str:
    return check_name("the resource name", text, RESOURCE_BYTES_MAX)


def check_resources(resources: Iterable[str], most: int) -> tuple[str, ...]:
    """Returns the names of one request in their order, or raises `Invalid`."""
    if isinstance(resources, str):
        raise TypeError("resources is one string: expected a collection of names")
    if isinstance(resources, bytes) or not _is_iterable(resources):
        raise wrong_type("resources", resources, "a collection of names")
    # The order of code points is the order of their UTF-8 bytes.
    names = sorted(map(check_resource, islice(resources, most + 1)))
    if not 1 <= len(names) <= most:
        found = f"more than {most}" if names else "no"
        raise Invalid(f"found {found} resources: expected 1 to {most}")
    for name, following in pairwise(names):
        if name == following:
            raise Invalid(f"found the resource {name!r} twice: name each one once")
    return tuple(names)


def _is_iterable(given: object) -> bool:
    return isinstance(given, Iterable) or hasattr(given, "__getitem__")


def new_request_id() -> str:
    return os.urandom(_REQUEST_ID_BYTES).hex()


def new_secret() -> str:
    return base64.urlsafe_b64encode(os.urandom(_SECRET_BYTES)).rstrip(b"=").decode()


def is_address(text: str) -> bool:
    try:
        split_address(text)
    except Invalid:
        return False
    return True


def split_address(address: str) -> tuple[str, int]:
    """Returns the host and the port, or raises `Invalid`."""
    if "://" in address or "@" in address:
        # A URL may hold a password, so it isn't repeated.
        raise Invalid(
            f"an endpoint is a URL, and this library locks over the native protocol: {_EXPECTED}"
        )
    found = _ADDRESS.fullmatch(address)
    if found is None or not 0 < int(found[3]) < 1 << 16:
        raise Invalid(f"{address!r} isn't an address: {_EXPECTED}")
    return found[1] or found[2], int(found[3])


def check_endpoints(endpoints: str | Iterable[str], *, has_tls: bool) -> list[str]:
    """Returns the distinct addresses in their order, or raises `Invalid`."""
    if isinstance(endpoints, bytes) or not _is_iterable(endpoints):
        raise wrong_type("endpoints", endpoints, 'a str such as "host:7400", or a list of them')
    given: list[str] = []
    for each in [endpoints] if isinstance(endpoints, str) else endpoints:
        if not isinstance(each, str):
            raise wrong_type("an endpoint", each, 'a str such as "host:7400"')
        given += each.split(",")
    bare = (_without_scheme(text.strip(), has_tls) for text in given)
    # A list that a script made often ends in a comma.
    addresses = list(dict.fromkeys(filter(None, bare)))
    if not addresses:
        raise Invalid(f"found no endpoint: {_EXPECTED}")
    for address in addresses:
        split_address(address)
    return addresses


def _without_scheme(text: str, has_tls: bool) -> str:
    if (url := _URL.fullmatch(text)) is None:
        return text.removesuffix("/")
    if url[1] and not has_tls:
        raise Invalid("https:// needs TLS: name the cluster's authority with the option ca")
    return url[2]
