"""Sphinx's settings for the manual. make_site.py prepares the pages."""

import pathlib
import re
from typing import Any

from pygments.lexers import TextLexer  # type: ignore[import]

ROOT = pathlib.Path(__file__).resolve().parents[2]

project = "Holdfast"
version = re.findall(r" version: '(.*?)'", (ROOT / "meson.build").read_text(encoding="utf-8"))[0]
extensions = ["breathe", "myst_parser", "sphinx_rtd_theme"]

default_role = "code"
highlight_language = "none"
myst_heading_anchors = 4
smartquotes = False  # they would make a dash of an option's hyphens
toc_object_entries_show_parents = "hide"

breathe_default_project = "holdfast"
breathe_show_include = False
cpp_index_common_prefix = ["holdfast::"]

html_theme = "sphinx_rtd_theme"
html_title = f"Holdfast {version}"
html_copy_source = False
html_show_copyright = False
html_show_search_summary = False  # it fetches the pages, which a browser forbids without a server
html_static_path = ["manual.css", "search.js"]
html_js_files = ["search.js"]
html_css_files = ["manual.css"]


def keep_anchors(_app: Any, document: Any, _page: str) -> None:
    """Alerts link to #no_leader, as in the repository. Sphinx alone would have only #no-leader."""
    for section in document.findall(lambda node: node.tagname == "section"):
        anchor = re.sub(r"[^\w -]", "", section[0].astext().lower()).replace(" ", "-")
        if document.ids.setdefault(anchor, section) is section and anchor not in section["ids"]:
            section["ids"].append(anchor)


def setup(app: Any) -> None:
    app.add_object_type("metric", "metric")
    app.connect("doctree-resolved", keep_anchors)
    for language in "crontab", "haproxy":
        app.add_lexer(language, TextLexer)
