"""Builds the reference with pdoc, in the directory that the argument names."""

import sys
from pathlib import Path

import pdoc


def main() -> None:
    """Writes a page for each public module."""
    directory = Path(sys.argv[1])
    pdoc.render.configure(docformat="google", search=False)
    names = ("kunci_client", "kunci_client.testing")
    modules = {name: pdoc.doc.Module.from_name(name) for name in names}
    for name, module in modules.items():
        for cls in module.classes:
            # pdoc leaves out what a class inherits from a private base: most of a held lock.
            cls.own_members = [
                member
                for member in cls.members.values()
                if member.taken_from[0].startswith("kunci_client")
            ]
            cls.inherited_members = {}
        page = directory / f"{name.replace('.', '/')}.html"
        page.parent.mkdir(parents=True, exist_ok=True)
        page.write_text(pdoc.render.html_module(module, modules), encoding="utf-8")
    (directory / "index.html").write_text(pdoc.render.html_index(modules), encoding="utf-8")


if __name__ == "__main__":
    main()
