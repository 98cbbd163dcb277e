"""Names of earlier releases. They cause no warning, because a program may treat one as an error."""

from collections.abc import Mapping
from datetime import timedelta
from typing import Literal, TypedDict


class _DeprecatedClientOptions(TypedDict, total=False):
    patience: float | timedelta
    """Deprecated: use `retry_timeout`, which overrides it."""


def retry_timeout_key(options: Mapping[str, object]) -> Literal["retry_timeout", "patience"]:
    """Returns the name under which the options may have a retry timeout."""
    return "retry_timeout" if "retry_timeout" in options else "patience"
