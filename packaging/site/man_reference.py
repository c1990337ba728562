"""A manual page as a page of the site, by mandoc."""

import html
import pathlib
import re
import subprocess

HEADING = re.compile(r'<h\d class="(Sh|Ss)"[^>]*>(.*?)</h\d>', re.S)


def options_in(body: str) -> list[str]:
    """The long options and the variables that a section defines, for the index and the search."""
    terms = "".join(re.findall(r"<dt.*?</dt>", body, re.S))
    return sorted(set(re.findall(r">(--[\w-]+|HOLDFAST\w+)<", terms)))


def page(source: pathlib.Path) -> str:
    def link(match: re.Match[str]) -> str:
        file = f"{match[1]}.{match[2]}"
        name = f"{match[1]}({match[2]})"
        return f'<a href="{file}.html">{name}</a>' if source.with_name(file).exists() else name

    text = subprocess.check_output(["mandoc", "-Thtml", "-Ofragment", source], encoding="utf-8")
    text = re.sub(r"</?section[^>]*>", "", text[:text.rindex("</section>")])
    text = re.sub(r'<a class="Xr"[^>]*>(.*?)\((\d)\)</a>', link, text)
    text = re.sub(r'<span class="Pa">([a-z/]+)\.md</span>', r'<a href="../\1.html">\1.md</a>',
                  text)
    # Headings become Markdown, so that the table of contents and the search know them.
    lines = [f"# {source.stem}({source.suffix[1:]})"]
    parts = HEADING.split(text)[1:]
    for kind, heading, body in zip(parts[::3], parts[1::3], parts[2::3]):
        title = " ".join(html.unescape(re.sub(r"<[^>]*>", "", heading)).split())
        anchor = re.findall(r'href="#(.*?)"', heading)[0]
        lines += [f"```{{index}} {option}\n```" for option in options_in(body)]
        lines += [f"## {title.capitalize()}" if kind == "Sh" else f"### {title}",
                  f'```{{raw}} html\n<div class="mandoc" id="{anchor}">{body}</div>\n```']
    return "\n\n".join(lines)
