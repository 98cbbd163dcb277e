"""The variables that configure a client without endpoints. The command line reads the same."""

import os
from collections.abc import Mapping

from ._errors import Invalid

ENDPOINTS = "KUNCI_ENDPOINTS"

_ENDPOINTS_DEFAULT = "127.0.0.1:7400"
# No variable of a group is read if an option of that group is given.
_GROUPS = (
    {"ca": "KUNCI_CA_FILE"},
    {"certificate": "KUNCI_CERT_FILE", "key": "KUNCI_KEY_FILE"},
    {"access_token_file": "KUNCI_ACCESS_TOKEN_FILE", "access_token": "KUNCI_ACCESS_TOKEN"},
    {"best_effort": "KUNCI_BEST_EFFORT"},
)
_SWITCH = {"1": True, "true": True, "0": False, "false": False}


def endpoints() -> str:
    return os.environ.get(ENDPOINTS) or _ENDPOINTS_DEFAULT


def is_token_withheld() -> bool:
    """Says whether the command line around this program keeps its access token to itself."""
    return bool(os.environ.get("KUNCI_ACCESS_WITHHELD"))


def variables_for(options: Mapping[str, object]) -> dict[str, str]:
    """Returns the name of the variable for each option that is left to the environment."""
    return {
        option: variable
        for group in _GROUPS
        if all(options.get(option) is None for option in group)
        for option, variable in group.items()
    }


def read(variables: Mapping[str, str]) -> dict[str, object]:
    """Returns the options that these variables set. An empty variable is unset."""
    texts = {option: text for option, name in variables.items() if (text := os.environ.get(name))}
    found: dict[str, object] = dict(texts)
    if "access_token_file" in found:
        found.pop("access_token", None)
    if switch := texts.get("best_effort"):
        if switch not in _SWITCH:
            raise Invalid(f"{variables['best_effort']} is {switch!r}: expected 1, true, 0 or false")
        found["best_effort"] = _SWITCH[switch]
    return found
