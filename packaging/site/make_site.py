"""make_site.py DIRECTORY: builds the manual as a site there, by Sphinx. Any warning is an error.

The pages link to files of the repository, so that they work there too. This script follows those
links, and makes a page of each file: of openapi.json the HTTP reference, of an example a listing.
The lists of docs/README.md give the navigation.
"""

import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable

import cpp_reference
import http_reference
import man_reference
import metrics_reference
import python_reference

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parents[1]
# The path of a source -> the name of its page, and what makes that page of it.
GENERATED: dict[str, tuple[str, Callable[[pathlib.Path], str]]] = {
    "bindings/cpp/include/holdfast/holdfast.h": ("cpp", cpp_reference.page),
    "bindings/python/holdfast/__init__.py": ("python", python_reference.page),
    "bindings/python/holdfast/aio.py": ("python-aio", python_reference.page),
    "bindings/python/holdfast/testing.py": ("python-testing", python_reference.page),
    "daemon/http/openapi.json": ("http", http_reference.page),
    "daemon/watch/metrics.cc": ("metrics", metrics_reference.page),
    **{f"man/{file.name}": (file.name, man_reference.page) for file in ROOT.glob("man/*.[1-8]")},
}
RENAMED = {"README.md": "index.md", "docs/README.md": "contents.md",
           "ARCHITECTURE.md": "internals/architecture.md", "CHANGELOG.md": "changelog.md",
           "CONTRIBUTING.md": "internals/contributing.md"}
IMAGES = (".png", ".svg")
CODE_OR_LINK = re.compile(r"^ *```.*?^ *```|`[^`]*`|\]\((?![a-z]+:)(?P<path>[^)#\s]+)", re.M | re.S)


def place_of(source: str) -> str:
    """The path among Sphinx's sources for a file of the repository."""
    if source in GENERATED:
        return f"reference/{GENERATED[source][0]}.md"
    place = RENAMED.get(source, source.removeprefix("docs/"))
    return place if place.endswith((".md", *IMAGES)) else place + ".md"


def target_of(source: str, link: str) -> str:
    target = os.path.normpath(os.path.join(os.path.dirname(source), link))
    if target.startswith(("../", "/")) or not (ROOT / target).is_file():
        sys.exit(f"{source}: the link {link} leads to no file of the repository")
    return target


def read_navigation() -> dict[str, dict[str, str]]:
    """Heading -> source -> title, from the links under each heading of docs/README.md."""
    parts = (ROOT / "docs/README.md").read_text(encoding="utf-8").split("\n## ")[1:]
    return {part.partition("\n")[0]: {target_of("docs/README.md", link): title
                                      for title, link in re.findall(r"\[(.*?)\]\((.*?)\)", part)}
            for part in parts}


def toctree(caption: str, titles: dict[str, str]) -> str:
    entries = "".join(f"{title} <{place_of(source)}>\n" for source, title in titles.items())
    return f"\n```{{toctree}}\n:hidden:\n:caption: {caption}\n\n{entries}```\n"


def page_of(source: str, sources: list[str]) -> str:
    """Also appends the targets of the page's links to `sources`, if they are new."""
    def relink(match: re.Match[str]) -> str:
        if not match["path"]:
            return match[0]
        target = target_of(source, match["path"])
        if target not in sources:
            sources.append(target)
        return "](" + os.path.relpath(place_of(target), os.path.dirname(place_of(source)) or ".")

    if source in GENERATED:
        return GENERATED[source][1](ROOT / source)
    text = (ROOT / source).read_text(encoding="utf-8")
    if source.endswith(".md"):
        return CODE_OR_LINK.sub(relink, text)
    language = {".py": "python", ".yml": "yaml"}.get(os.path.splitext(source)[1], "")
    return f"# {os.path.basename(source)}\n\n````{language}\n{text}\n````\n"


def write_pages(directory: pathlib.Path) -> None:
    navigation = {"Start": {"docs/README.md": "All pages"}, **read_navigation()}
    sources = ["README.md", *(str(file.relative_to(ROOT)) for file in ROOT.glob("docs/**/*.md"))]
    for source in sources:
        file = directory / place_of(source)
        file.parent.mkdir(parents=True, exist_ok=True)
        if source.endswith(IMAGES):
            shutil.copy(ROOT / source, file)
            continue
        text = page_of(source, sources)
        if source == "README.md":
            text += "".join(toctree(*part) for part in navigation.items())
        elif not any(source in part for part in navigation.values()):
            if source.startswith("docs/"):
                sys.exit(f"docs/README.md doesn't list {source}")
            text = "---\norphan: true\nnosearch: true\n---\n" + text
        file.write_text(text, encoding="utf-8")


def main(site: str) -> int:
    with tempfile.TemporaryDirectory() as directory:
        scratch = pathlib.Path(directory)
        write_pages(scratch / "pages")
        cpp_reference.run_doxygen(ROOT / "bindings/cpp/include/holdfast", scratch)
        return subprocess.call(
            [sys.executable, "-B", "-m", "sphinx", "-q", "-W", "--keep-going", "-c", HERE,
             "-D", f"breathe_projects.holdfast={scratch}/xml", "-d", scratch / "doctrees",
             scratch / "pages", site], env={**os.environ, "LC_ALL": "C.UTF-8"})


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]) if len(sys.argv) == 2 else __doc__)
