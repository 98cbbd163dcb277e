"""The sections and the code of the README."""

import re

from support import SDK

README = (SDK / "README.md").read_text(encoding="utf-8")


def section(title: str) -> str:
    return README.split(f"\n## {title}\n")[1].split("\n## ")[0]


def blocks_of(text: str, language: str) -> list[str]:
    return re.findall(rf"^```{language}\n(.*?)^```", text, re.DOTALL | re.MULTILINE)


def code_of(text: str) -> str:
    return "\n".join(blocks_of(text, "python"))
