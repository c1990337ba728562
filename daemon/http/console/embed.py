#!/usr/bin/env python3
"""embed.py OUTPUT FILE...: writes the C++ source behind console_files.h."""

import pathlib
import sys

TYPES = {".html": "text/html", ".css": "text/css", ".js": "text/javascript",
         ".svg": "image/svg+xml"}
SOURCE = """#include "daemon/http/console/console_files.h"

namespace holdfast::daemon {

const ConsoleFile* find_console_file(std::string_view path) {
  static constexpr ConsoleFile kFiles[] = {%s};
  for (const ConsoleFile& file : kFiles) {
    if (file.path == path) return &file;
  }
  return nullptr;
}

}
"""


def entry(file: pathlib.Path) -> str:
    path = "/" + file.name.removesuffix("index.html")
    text = file.read_text(encoding="utf-8")
    return f'{{"{path}", "{TYPES[file.suffix]}; charset=utf-8", R"embedded({text})embedded"}}'


if __name__ == "__main__":
    output, *files = map(pathlib.Path, sys.argv[1:])
    output.write_text(SOURCE % ",\n".join(map(entry, files)), encoding="utf-8")
