"""Resolves the links that lead out of an installed manual, for the archive and the Debian package.

usage: manual_links.py PREFIX/share/doc/holdfast
"""

import re
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
LINKED_PAGES = ("CHANGELOG.md", "SECURITY.md", "bindings/go/README.md", "bindings/java/README.md",
                "bindings/node/README.md")
LINK_INTO_DOCS = re.compile(r"(\]\((?:\.\./)*)docs/")
CODE_OR_LINK = re.compile(r"^ *```.*?^ *```|\[([^][]*)\]\((?![a-z]+:)([^)#\s]+)[^)\s]*\)",
                          re.M | re.S)


def unlink_sources(manual: Path) -> None:
    """The pages also link to files that only the repository has. Those links become its paths."""
    for page in manual.rglob("*.md"):
        def text_for(link: re.Match[str], folder: Path = page.parent) -> str:
            if not link[2] or (folder / link[2]).exists():
                return link[0]
            return f"{link[1]} (`{link[2].replace('../', '')}` in the sources)"

        text = page.read_text(encoding="utf-8")
        page.write_text(CODE_OR_LINK.sub(text_for, text), encoding="utf-8")


def copy_linked_pages(doc_dir: Path) -> None:
    """`doc_dir` mirrors the repository's root, except that `docs` is named `manual`."""
    for name in LINKED_PAGES:
        text = (ROOT / name).read_text(encoding="utf-8")
        copy = doc_dir / name
        copy.parent.mkdir(parents=True, exist_ok=True)
        copy.write_text(LINK_INTO_DOCS.sub(r"\1manual/", text), encoding="utf-8")


if __name__ == "__main__":
    if len(sys.argv) != 2 or not Path(sys.argv[1], "manual").is_dir():
        sys.exit(__doc__)
    copy_linked_pages(Path(sys.argv[1]))
    unlink_sources(Path(sys.argv[1]))
