"""FileFence: files that are renamed and replaced, several users, forks, older programs."""

import contextlib
import fcntl
import os
import pathlib
import struct
import subprocess
import tempfile

import pytest

import holdfast
from cell import wait_for

ATTRIBUTE = "user.holdfast.fence"
SERVICE, COLLEAGUE, GROUP = 61001, 61002, 61003  # ids that belong to nobody
as_root = pytest.mark.needs("other users")


@pytest.fixture(name="file")
def fixture_file():
    """A file in a directory that other users can reach, which pytest's own is not."""
    with tempfile.TemporaryDirectory() as directory:
        os.chmod(directory, 0o755)
        file = pathlib.Path(directory) / "data"
        file.write_text("old")
        yield file


@pytest.fixture(name="attributes")
def fixture_attributes(file):
    try:
        os.setxattr(file, "user.origin", b"test")
    except OSError:
        pytest.skip("the file system of temporary files has no extended attributes")


@contextlib.contextmanager
def user(uid, *groups):
    before = os.getgroups(), os.getegid()
    os.setgroups(groups)
    os.setegid(uid)
    os.seteuid(uid)
    try:
        yield
    finally:
        os.seteuid(0)
        os.setgroups(before[0])
        os.setegid(before[1])


def admits(file, token):
    try:
        with holdfast.FileFence(file).admit("a", token):
            return True
    except holdfast.Fenced:
        return False


def edit(file):
    subprocess.run(["sed", "-i", "s/old/new/", file], check=True)


def write_and_rename(file):
    file.with_suffix(".new").write_text("new")
    file.with_suffix(".new").replace(file)


def rotate(file):
    file.rename(file.with_suffix(".1"))


def waiters(file):
    inode = f":{file.stat().st_ino} "
    return [line for line in pathlib.Path("/proc/locks").read_text().splitlines()
            if " -> " in line and inode in line]


def is_locked(file):
    with open(file) as opened:
        try:
            fcntl.flock(opened, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
    return False


# -- other programs replace the file ---------------------------------------------------------------


@pytest.mark.parametrize("change", [edit, write_and_rename, rotate, os.unlink])
def test_marks_outlive_the_file(file, change):
    assert admits(file, 20)
    change(file)
    before = set(file.parent.iterdir())
    assert not admits(file, 10)
    with pytest.raises(holdfast.Fenced):
        holdfast.FileFence(file).replace("a", 10, b"late")
    assert set(file.parent.iterdir()) == before
    assert admits(file, 20)


def test_a_writer_that_renames_a_new_file_into_place_is_still_alone(file, threads):
    with holdfast.FileFence(file).admit("a", 5):
        write_and_rename(file)
        newer = threads(lambda: [holdfast.FileFence(file).admit("a", 6), file.read_text()][1])
        wait_for(lambda: newer.done() or waiters(file.with_suffix(".fence")), "the other one waits")
        file.write_text("five")
    assert newer.result(30) == "five"


def test_all_names_of_a_file_have_the_same_marks(file, attributes):
    assert admits(file, 20)
    os.link(file, file.with_name("link"))
    assert not admits(file.with_name("link"), 10)
    assert not admits(file.rename(file.with_name("moved")), 10)


def test_a_link_to_a_file_that_is_not_there_yet_guards_that_file(file):
    file.unlink()
    file.with_name("link").symlink_to("data")
    holdfast.FileFence(file.with_name("link")).replace("a", 20, b"new")
    assert file.read_text() == "new" and not admits(file, 10)


def test_a_relative_path_stays_where_it_was(file, tmp_path, monkeypatch):
    monkeypatch.chdir(file.parent)
    fence = holdfast.FileFence("new")
    monkeypatch.chdir(tmp_path)
    fence.admit("a", 20)
    assert not admits(file.with_name("new"), 10)


def test_a_name_that_leaves_no_room_for_a_suffix_has_marks_too(file, attributes):
    for length in (249, 255):
        assert admits(file.with_name("n" * length), 20)
        assert not admits(file.with_name("n" * length), 10)


def test_marks_never_grow_beyond_what_can_be_read(file):
    assert admits(file, 20)
    with pytest.raises(holdfast.ResourceExhausted, match="1 MiB"):
        holdfast.FileFence(file).admit("n" * 2 ** 20, 1)
    assert admits(file, 21)


# -- older programs, which keep marks in the attribute ---------------------------------------------


@pytest.mark.parametrize("token", [10, 20])
def test_marks_on_the_file_are_taken_over_also_by_a_call_that_raises_none(file, attributes, token):
    os.setxattr(file, ATTRIBUTE, b"exclusive 20 a\n")
    assert admits(file, token) == (token == 20)
    write_and_rename(file)
    assert not admits(file, 19)


def test_an_older_program_and_a_new_one_take_turns_and_see_each_others_marks(file, threads):
    sidecar = file.with_suffix(".fence")
    with holdfast.FileFence(file).admit("a", 5):
        assert is_locked(file) and sidecar.read_text() == "exclusive 5 a\n"
    with open(file) as older:
        fcntl.flock(older, fcntl.LOCK_EX)
        waiting = threads(admits, file, 6)
        wait_for(lambda: waiters(file), "the new program waits")
        file.with_name("data.fence.new").write_text("exclusive 7 a\n")
        file.with_name("data.fence.new").replace(sidecar)
    assert waiting.result(30) is False


# -- several users ---------------------------------------------------------------------------------


@as_root
def test_replace_keeps_owner_group_and_mode(file):
    os.chown(file, SERVICE, GROUP)
    file.chmod(0o2750)
    holdfast.FileFence(file).replace("a", 5, b"new")
    now = file.stat()
    assert (now.st_uid, now.st_gid, now.st_mode & 0o7777) == (SERVICE, GROUP, 0o2750)


@as_root
def test_replace_keeps_the_access_list_and_the_attributes(file, attributes):
    # Version 2, then tag, rights and id of: the owner, one more user, the group, the mask, others.
    entries = [(1, 6, -1), (2, 6, SERVICE), (4, 0, -1), (16, 6, -1), (32, 0, -1)]
    acl = struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries)
    try:
        os.setxattr(file, "system.posix_acl_access", acl)
    except OSError:
        pytest.skip("the file system of temporary files has no access lists")
    holdfast.FileFence(file).replace("a", 5, b"new")
    assert os.getxattr(file, "user.origin") == b"test"
    with user(SERVICE):
        assert admits(file, 6)


@as_root
def test_a_member_of_the_group_replaces_the_file_and_keeps_the_group(file):
    for path, mode in ((file.parent, 0o770), (file, 0o660)):
        os.chown(path, SERVICE, GROUP)
        path.chmod(mode)
    with user(COLLEAGUE, GROUP):
        holdfast.FileFence(file).replace("a", 5, b"new")
    assert file.stat().st_gid == GROUP
    with user(SERVICE, GROUP):
        assert admits(file, 6) and not admits(file, 5)


@as_root
@pytest.mark.parametrize("directory_mode", [0o755, 0o777, 0o1777])
def test_a_service_goes_on_after_root_made_the_marks_of_its_file(file, directory_mode):
    file.parent.chmod(directory_mode)
    os.chown(file, SERVICE, SERVICE)
    file.chmod(0o600)
    umask = os.umask(0o077)
    try:
        assert admits(file, 5)
    finally:
        os.umask(umask)
    with user(SERVICE):
        assert admits(file, 20)
    write_and_rename(file)
    assert not admits(file, 10)
    assert {path.name for path in file.parent.iterdir()} == {"data", "data.fence"}


@as_root
def test_a_user_who_may_write_only_the_file_keeps_the_marks_on_it(file, attributes):
    os.chown(file, SERVICE, SERVICE)
    with user(SERVICE):
        assert admits(file, 20) and not admits(file, 10)
        with pytest.raises(holdfast.PermissionDenied, match="data.fence"):
            holdfast.FileFence(file, marks="sidecar").admit("a", 21)


# -- forks -----------------------------------------------------------------------------------------


@pytest.mark.parametrize("end", ["sys.exit()", "raise KeyError", "os._exit(0)", "pass"])
def test_a_child_that_ends_leaves_its_parent_admitted(python, file, end):
    process = python(f"""
import os, sys, holdfast
with holdfast.FileFence({str(file)!r}).admit("a", 5):
    if os.fork() == 0:
        {end}
    else:
        os.wait()
        print("the child has ended", flush=True)
        input()
""", stdin=subprocess.PIPE)
    assert process.stdout.readline() == "the child has ended\n"
    assert is_locked(file) and is_locked(file.with_suffix(".fence"))


def test_a_child_does_not_keep_the_admission_of_a_parent_that_was_killed(python, file, threads):
    process = python(f"""
import os, sys, holdfast
admission = holdfast.FileFence({str(file)!r}).admit("a", 5)
if os.fork() == 0:
    try:
        with admission:
            print("admitted", flush=True)
    except holdfast.Forked:
        print("not admitted", flush=True)
sys.stdin.read()
""", stdin=subprocess.PIPE)
    assert process.stdout.readline() == "not admitted\n"
    process.kill()
    assert threads(admits, file, 6).result(30)


def test_an_admission_that_has_ended_guards_no_second_block(file):
    with holdfast.FileFence(file).admit("a", 5) as admission:
        pass
    with pytest.raises(holdfast.InvalidArgument, match="admit"):
        admission.__enter__()


def test_replace_takes_bytes_of_any_kind_and_no_text(file):
    holdfast.FileFence(file).replace("a", 5, bytearray(b"new"))
    with pytest.raises(holdfast.InvalidArgument, match="encode"):
        holdfast.FileFence(file).replace("a", 5, "text")
    assert file.read_text() == "new"
