#!/usr/bin/python3
"""Linters over all sources: clang-format, shellcheck, eslint, flake8, mypy; and clang-tidy.

Usage: lint.py [--clang-tidy BUILD-DIRECTORY] [--write] [FILE...]

What older files had when this began is in lint.txt and clang_tidy.txt, as `PATH CODE COUNT`, or
`PATH` alone where nothing is looked at: that much may stay, and nothing may come. So the answer
needs no history, and is the same in a shallow clone. --write takes what is there now for allowed.

mypy checks the source, and not the tests. A linter that aborts fails the run.

clang-tidy is slow. So it looks only at the files whose code has changed since the previous
release; at all of them in a tree without that history. What it said of a file is remembered by the
file's content, as ccache does it with objects.
"""

import argparse
import collections
import concurrent.futures
import hashlib
import json
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import sys
from collections.abc import Iterator

import tidy

ROOT = pathlib.Path(__file__).resolve().parents[2]
CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME", pathlib.Path.home() / ".cache")) / (
    "holdfast-lint")
COMPLAINT = re.compile(r"^([^\s:][^:\n]*):(\d+):(?:\d+:)? (?!note)(.*)$", re.MULTILINE)
SCRIPT = re.compile(r"#!.*\b(python3|bash|sh)\b")
KINDS = {".cc": "cpp", ".h": "cpp", ".py": "python3", ".js": "js", ".mjs": "js", ".sh": "sh"}
PYTHON_PATH = ("bindings/python", "packaging", "packaging/portable", "packaging/site",
               "packaging/wheel")
TESTS = ("tests/", "debian/tests/")

Complaint = collections.namedtuple("Complaint", "path line code text")


class Aborted(Exception):
    """A tool didn't finish its work, so the absence of complaints proves nothing."""


def code_of(text):
    """'E501 line too long' and '... [bugprone-x,-warnings-as-errors]' begin or end with it."""
    last = re.search(r"\[([\w.-]+)[^\]]*\]$", text)
    return last[1] if last else text.split()[0]


def complaints_in(output, directory=""):
    """What a linter printed, with paths below the root."""
    for path, line, text in COMPLAINT.findall(output):
        path = os.path.relpath(os.path.normpath(os.path.join(ROOT, directory, path)), ROOT)
        yield Complaint(path, int(line), code_of(text), text)


def run(*command, complains_with=None, **options):
    """All that it printed. Raises Aborted unless it exits with 0, or prints a complaint and exits
    with the status `complains_with`. That status alone isn't enough: a crash often has it too."""
    name = " ".join(map(str, command[:3]))
    try:
        done = subprocess.run(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, cwd=ROOT, check=False, **options)
    except OSError as error:
        raise Aborted(f"`{name} ...` could not be started: {error}") from error
    has_complained = done.returncode == complains_with and COMPLAINT.search(done.stdout)
    if done.returncode != 0 and not has_complained:
        raise Aborted(f"`{name} ...` aborted with status {done.returncode}:\n{done.stdout}")
    return done.stdout


def sources():
    """Our files by language: "cpp", "python3", "js", "bash" and "sh"."""
    found = collections.defaultdict(list)
    for path in tidy.list_files(ROOT):
        if path.startswith(tidy.NOT_OURS) or "/corpus/" in path:
            continue
        kind = KINDS.get(pathlib.PurePath(path).suffix)
        if not kind and (ROOT / path).stat().st_mode & 0o100:
            with open(ROOT / path, encoding="utf-8", errors="replace") as file:
                kind = (SCRIPT.match(file.readline()) or [None, None])[1]
        found[kind].append(path)
    return found


# -- the quick ones --------------------------------------------------------------------------------


def eslint(paths):
    """Only Debian's own Node finds Debian's modules by itself."""
    return complaints_in(run("eslint", "--no-eslintrc", "--no-ignore", "-f", "unix", "--config",
                             pathlib.Path(__file__).with_name("eslint.json"), *paths,
                             complains_with=1,
                             env={**os.environ, "NODE_PATH": "/usr/share/nodejs"}))


def clang_format(paths):
    return complaints_in(run("clang-format", "--dry-run", *paths))


def shellcheck(paths):
    """Notes are not complaints, so they must not change the exit status either."""
    return complaints_in(run("shellcheck", "-f", "gcc", "--severity=warning", *paths,
                             complains_with=1))


def flake8(paths):
    return complaints_in(run("/usr/bin/python3", "-m", "flake8", "--isolated", "--exit-zero",
                             f"--max-line-length={tidy.MAX_COLUMNS}", *paths))


def mypy(paths):
    return complaints_in(run("/usr/bin/python3", "-m", "mypy", "--cache-dir", CACHE / "mypy",
                             "--ignore-missing-imports", "--explicit-package-bases",
                             "--scripts-are-modules", "--namespace-packages", "--no-error-summary",
                             "--disallow-untyped-defs", *paths, complains_with=1,
                             env={**os.environ, "MYPYPATH": ":".join(PYTHON_PATH)}))


def quick(files):
    """Complaints of all linters but clang-tidy."""
    python_source = [path for path in files["python3"] if not path.startswith(TESTS)]
    for linter, paths in ((clang_format, files["cpp"]), (shellcheck, files["bash"] + files["sh"]),
                          (eslint, files["js"]), (flake8, files["python3"]), (mypy, python_source)):
        if paths:
            yield from linter(paths)


# -- clang-tidy ------------------------------------------------------------------------------------


def code_words(source: str) -> list[str]:
    """The words of a C++ file without its line comments, except for directives to clang-tidy."""
    return re.sub(r"""("(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])')|//(?!.*NOLINT).*""", r"\1",
                  source).split()


def changed_since_release(files: list[str]) -> list[str]:
    """Those of the files that the previous release has neither under any name, nor under the same
    name with only other comments."""
    commit = (ROOT / "tests/data/releases.txt").read_text(encoding="utf-8").split()[-2]
    try:
        listed = re.findall(r"blob (\w+)\t(.*)", run("git", "ls-tree", "-r", commit))
    except Aborted:  # the tree lacks that history
        return files
    blobs = {path: blob for blob, path in listed}
    released = set(blobs.values())
    settings, *contents = run("git", "hash-object", ".clang-tidy", *files).split()
    if settings not in released:
        return files

    def has_released_code(file: str) -> bool:
        return file in blobs and (code_words(run("git", "cat-file", "blob", blobs[file]))
                                  == code_words((ROOT / file).read_text(encoding="utf-8")))
    return [file for file, content in zip(files, contents, strict=True)
            if content not in released and not has_released_code(file)]


def thread_per_cpu() -> concurrent.futures.Executor:
    jobs = int(run(ROOT / "packaging/jobs.sh", "--per-cpu", "1"))
    return concurrent.futures.ThreadPoolExecutor(jobs)


class ClangTidy:
    """Looks at files as the build compiles them, several at once where it does so."""

    def __init__(self, build):
        self.build = pathlib.Path(build).resolve()
        version = run("clang-tidy", "--version").splitlines()[0]  # the rest names the processor
        self.salt = (version + (ROOT / ".clang-tidy").read_text("utf-8")).encode()
        self.commands = {}  # path -> arguments of the compiler
        for entry in json.loads((self.build / "compile_commands.json").read_text("utf-8")):
            arguments = shlex.split(entry["command"])
            flags = [word for before, word in zip(arguments, arguments[1:])
                     if word.startswith(("-I", "-D", "-i")) or before == "-include"]
            source = self.build / entry["file"]
            together = "-unity" in entry["file"]
            for path in (re.findall("#include<(.*)>", source.read_text("utf-8")) if together
                         else [source]):
                path = os.path.relpath(os.path.normpath(path), ROOT)
                self.commands.setdefault(path, (flags, entry["file"]))

    def remembered(self, path):
        digest = hashlib.sha256(self.salt + path.encode() + b"\0" + (ROOT / path).read_bytes())
        return CACHE / digest.hexdigest()

    def program_with(self, header):
        """A source file that includes this header, if need be through another one."""
        included = f'#include "{header}"'.replace("bindings/cpp/include/", "")
        users = [path for path in tidy.list_files(ROOT) if path.endswith((".cc", ".h"))
                 and included in (ROOT / path).read_text(encoding="utf-8")]
        return next((path for path in users if path in self.commands),
                    next((self.program_with(path) for path in users if path != header), None))

    def look_at(self, paths):
        """Complaints about files that were compiled in one go, or anything that they include."""
        flags = self.commands[paths[0]][0]
        program = self.build / f"lint-{hashlib.sha256(paths[0].encode()).hexdigest()[:16]}.cpp"
        program.write_text("".join(f'#include "{ROOT / path}"  // NOLINT(bugprone-*)\n'
                                   for path in paths), "utf-8")
        try:
            output = run("clang-tidy", "--quiet", f"--config-file={ROOT / '.clang-tidy'}", program,
                         "--", "-x", "c++", *flags, "-std=c++2b", "-Wno-everything",
                         f"-I{self.build}", f"-working-directory={self.build}", complains_with=1)
        finally:
            program.unlink()
        return list(complaints_in(output, self.build))

    def compile_for_release(self, files: list[str]) -> Iterator[Complaint]:
        """Checks the files with Debian's own compiler, which builds the release files. Parsing the
        headers takes most of the time, so the files of one library share a run."""
        compiler = [*(["ccache"] if shutil.which("ccache") else []), "/usr/bin/g++", "-std=c++23"]

        def check(paths: list[str]) -> str:
            *others, last = paths
            included = [word for path in others for word in ("-include", ROOT / path)]
            return run("env", "-C", self.build, *compiler, "-fsyntax-only", "-w",
                       *self.commands[last][0], *included, ROOT / last, complains_with=1)

        groups = collections.defaultdict(list)
        for path in sorted({re.sub(r"\.h$", ".cc", file) for file in files} & self.commands.keys()):
            groups[self.commands[path][1]].append(path)
        with thread_per_cpu() as pool:
            for output in pool.map(check, groups.values()):
                yield from complaints_in(output, self.build)

    def remember(self, paths, found):
        """What was found about these files; but for those that could not be compiled."""
        if not any(each.code == "clang-diagnostic-error" for each in found):
            for path in paths:
                about = sorted({each for each in found if each.path == path})
                self.remembered(path).write_text(json.dumps(about), encoding="utf-8")

    def complaints(self, files):
        """All about these files, from memory where they have not changed."""
        CACHE.mkdir(parents=True, exist_ok=True)
        groups = collections.defaultdict(dict)  # file -> the program by which it is looked at
        for path in files:
            if self.remembered(path).exists():
                continue
            program = path if path in self.commands else self.program_with(path)
            if program:
                groups[self.commands[program][1]][path] = program
        print(f"clang-tidy: {sum(map(len, groups.values()))} of {len(files)} files are new to it",
              flush=True)
        errors = []
        with thread_per_cpu() as pool:
            looks = {pool.submit(self.look_at, sorted(set(group.values()))): group
                     for group in groups.values()}
            for look in concurrent.futures.as_completed(looks):
                self.remember(looks[look], look.result())
                errors += [each for each in look.result() if each.code == "clang-diagnostic-error"]
        yield from errors
        for path in files:
            if self.remembered(path).exists():
                known = json.loads(self.remembered(path).read_text(encoding="utf-8"))
                yield from map(Complaint._make, known)


# -- what is allowed -------------------------------------------------------------------------------


def read_allowed(path):
    """(path, code) -> how many; (path, "") for a file in which anything may be."""
    rows = [line.split() + ["", "0"] for line in path.read_text(encoding="utf-8").splitlines()]
    return {(row[0], row[1]): int(row[2]) for row in rows}


def judge(complaints, allowed):
    """The complaints of each file and code that has more of them than it may have."""
    by_kind = collections.defaultdict(list)
    for complaint in complaints:
        by_kind[complaint.path, complaint.code].append(complaint)
    for kind, found in sorted(by_kind.items()):
        if len(found) > allowed.get(kind, 0):
            yield from found


def main():
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--clang-tidy", metavar="BUILD-DIRECTORY")
    parser.add_argument("--write", action="store_true")
    parser.add_argument("files", nargs="*", help="for clang-tidy, whatever is allowed there")
    options = parser.parse_args()
    path = pathlib.Path(__file__).with_name("clang_tidy.txt" if options.clang_tidy else "lint.txt")
    allowed = {} if options.files else read_allowed(path)
    if options.clang_tidy:
        os.nice(19)  # other tests, which look at the time, may run beside it
        files = options.files or sources()["cpp"]
        changed = options.files or changed_since_release(files)
        clang_tidy = ClangTidy(options.clang_tidy)
        found = list(clang_tidy.complaints([file for file in (files if options.write else changed)
                                            if (file, "") not in allowed]))
        found += clang_tidy.compile_for_release([file for file in changed if file[:6] != "tests/"])
    else:
        found = list(quick(sources()))
    if options.write:
        counts = collections.Counter((each.path, each.code) for each in found)
        path.write_text("".join(
            [f"{file}\n" for file, code in sorted(allowed) if not code]
            + [f"{file} {code} {count}\n" for (file, code), count in sorted(counts.items())]),
            encoding="utf-8")
        return 0
    bad = list(judge(found, allowed))
    for each in bad:
        print(f"{each.path}:{each.line}: {each.text}")
    return 1 if bad else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except Aborted as aborted:
        sys.exit(f"lint.py: {aborted}")
