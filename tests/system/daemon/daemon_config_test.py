"""Flags, environment and file: what beats what, and what is said about mistakes."""

import os
import re
import subprocess
import tomllib

import pytest

from cell import binary

USAGE, CONFIGURATION = 2, 78


def holdfastd(*args, **env):
    """Runs holdfastd, which is to end by itself."""
    clean = {k: v for k, v in os.environ.items()
             if not k.startswith(("HOLDFASTD_", "XDG_", "RUNTIME_DIRECTORY"))}
    return subprocess.run([str(binary("daemon/holdfastd")), *args], env={**clean, **env},
                          capture_output=True, text=True, timeout=30, check=False)


def effective(*args, **env):
    """The configuration in effect, read back from --check-config."""
    done = holdfastd("--check-config", *args, **env)
    assert done.returncode == 0, done.stderr
    return tomllib.loads(done.stdout)


@pytest.fixture
def config_file(tmp_path):
    def write(text):
        path = tmp_path / "holdfastd.toml"
        path.write_text(text)
        return str(path)
    return write


def test_a_flag_beats_the_environment_which_beats_the_file(config_file):
    path = config_file('name = "file"\nheartbeat = "20ms"\nlog-level = "warn"\n')
    got = effective("--config", path, "--name", "flag",
                    HOLDFASTD_NAME="environment", HOLDFASTD_HEARTBEAT="30ms")
    assert (got["name"], got["heartbeat"], got["log-level"]) == ("flag", "30ms", "warn")


# What the manual says.
DEFAULTS = {
    "id": 1, "name": "node-1", "heartbeat": "50ms", "election": "500ms", "log-slots": 100_000,
    "log-bytes": 64 * 1024 * 1024, "scrub-interval": "6h", "log-level": "info",
    "log-format": "text", "http-api": True, "max-connections": 20_000,
    "node-names": ["holdfast-node"], "key-may-be-readable": False,
}
# As written, and as --check-config has it.
SETTINGS = {
    "id": ("7", 7), "name": ("n", "n"), "data-dir": ("/d", "/d"), "listen": ("h:1", ["h:1"]),
    "advertise": ("h:2", "h:2"), "cluster": ("1=h:3", ["1=h:3"]), "join": ("h:4", ["h:4"]),
    "http": ("h:5", "h:5"), "heartbeat": ("70ms", "70ms"), "election": ("2s", "2s"),
    "log-slots": ("5000", 5000), "log-bytes": ("9000000", 9_000_000),
    "scrub-interval": ("1h", "1h"), "log-level": ("debug", "debug"), "log-format": ("json", "json"),
    "http-api": ("false", False), "http-hosts": ("A.b,c.d", ["a.b", "c.d"]),
    "max-connections": ("9", 9), "node-names": ("n,uri:spiffe://a/b", ["n", "uri:spiffe://a/b"]),
}


def test_what_is_not_said_is_as_the_manual_has_it():
    got = effective()
    assert {key: got[key] for key in DEFAULTS} == DEFAULTS


@pytest.mark.parametrize("key", SETTINGS)
def test_each_setting_is_a_flag_a_variable_and_a_key(config_file, key):
    text, value = SETTINGS[key]
    in_file = text if isinstance(value, int) else f'"{text}"'
    assert effective(f"--{key}", text)[key] == value
    assert effective(**{"HOLDFASTD_" + key.upper().replace("-", "_"): text})[key] == value
    assert effective("--config", config_file(f"{key} = {in_file}\n"))[key] == value


def test_a_switch_is_a_flag_without_a_value(config_file):
    key = "key-may-be-readable"
    assert effective(f"--{key}", "--id", "2")[key] is True
    assert effective(HOLDFASTD_KEY_MAY_BE_READABLE="1")[key] is True
    assert effective("--config", config_file(f"{key} = true"))[key] is True
    assert effective(f"--{key}=false", "--config", config_file(f"{key} = true"))[key] is False


def test_relative_paths_in_the_file_begin_at_its_directory(config_file, tmp_path):
    got = effective("--config", config_file('data-dir = "d"\nkey = "k"\nlisten = "unix:s"\n'),
                    "--cert", "c")
    assert (got["data-dir"], got["key"]) == (f"{tmp_path}/d", f"{tmp_path}/k")
    assert (got["listen"], got["cert"]) == ([f"unix:{tmp_path}/s"], "c")


def test_what_check_config_prints_is_a_file_with_the_same_effect(config_file):
    args = ["--id", "2", "--cluster", "1=a:7420,2=b:7420,3=[::1]:7420", "--name", 'a "b" \\ c',
            "--listen", "0.0.0.0:7420", "--listen", "unix:/tmp/x.sock", "--election", "1.5s"]
    printed = holdfastd("--check-config", *args).stdout
    assert holdfastd("--check-config", "--config", config_file(printed)).stdout == printed
    got = tomllib.loads(printed)
    assert got["listen"] == ["0.0.0.0:7420", "unix:/tmp/x.sock"]
    assert got["cluster"] == ["1=a:7420", "2=b:7420", "3=[::1]:7420"]
    assert got["advertise"] == "b:7420"
    assert got["election"] == "1500ms"


def test_join_overrules_the_cluster_of_the_file_and_never_the_other_way(config_file):
    path = config_file('id = 2\ncluster = "1=a:1,2=b:1,3=c:1"\n')
    got = effective("--config", path, "--id", "4", "--listen", "b:1", "--join", "a:1")
    assert got["join"] == ["a:1"] and "cluster" not in got
    path = config_file('join = "a:1"\n')
    done = holdfastd("--check-config", "--config", path, "--cluster", "1=b:1")
    assert done.returncode == CONFIGURATION and "to join, remove --cluster" in done.stderr


@pytest.mark.parametrize("tls", ["off", "required"])
def test_the_text_of_a_key_is_never_printed(tls):
    done = holdfastd("--check-config", "--tls", tls, HOLDFASTD_KEY="-----BEGIN\nsecret")
    assert "secret" not in done.stdout + done.stderr and "isn't shown" in done.stderr


def test_the_environment_can_name_the_file(config_file):
    assert effective(HOLDFASTD_CONFIG=config_file("id = 7\n"))["id"] == 7


def test_an_empty_variable_counts_as_not_set():
    assert effective(HOLDFASTD_NAME="")["name"] == "node-1"
    assert "HOLDFASTD_CLUSTER is empty" in holdfastd("--check-config", HOLDFASTD_CLUSTER="").stderr


def test_http_is_served_only_where_it_is_said(config_file):
    assert "http" not in effective()
    assert effective("--http", "[::1]:7430")["http"] == "[::1]:7430"
    assert effective(HOLDFASTD_HTTP="a:1")["http"] == "a:1"
    assert effective("--config", config_file('http = "0.0.0.0:9"'))["http"] == "0.0.0.0:9"


def test_lists_may_be_one_string_with_commas(config_file):
    got = effective("--config", config_file('listen = "127.0.0.1:1, 127.0.0.1:2"\n'))
    assert got["listen"] == ["127.0.0.1:1", "127.0.0.1:2"]
    assert effective(HOLDFASTD_LISTEN="h:1,unix:/x")["listen"] == ["h:1", "unix:/x"]


def test_settings_are_read_as_people_and_machines_write_them(config_file):
    path = config_file('id = "2"\nlog-level = "WARN"\ndata-dir = "~/locks"\n')
    got = effective("--config", path, HOME="/home/ann",
                    HOLDFASTD_CLUSTER=" 1=a:7441,\r\n\t2=b:7441 ,\n3=c:7441\n",
                    HOLDFASTD_SERVICE_HOST="10.0.0.1", HOLDFASTD_SERVICE_PORT_RPC="7441",
                    HOLDFASTD_PORT="tcp://10.0.0.1:7441", HOLDFASTD_PORT_7441_TCP_PROTO="tcp")
    assert (got["id"], got["log-level"], got["data-dir"]) == (2, "warn", "/home/ann/locks")
    assert got["cluster"] == ["1=a:7441", "2=b:7441", "3=c:7441"]


@pytest.mark.parametrize("args, said", [
    (["--join", "http://lock1:7441"], "without a scheme, such as lock1:7441"),
    (["--listen", "unix:/" + "deep/" * 30], "at most 107 bytes"),
    (["--cluster", "1=0.0.0.0:7441"], "nobody can dial"),
    (["--advertise", "[::]:7441"], "nobody can dial"),
    (["--join", "fd00::1:7441"], "goes in brackets"),
])
def test_an_address_that_cannot_work_is_answered_with_what_to_write(args, said):
    done = holdfastd("--check-config", *args)
    assert done.returncode in (USAGE, CONFIGURATION) and said in done.stderr, done


def test_what_works_and_is_hardly_meant_gets_a_warning(config_file):
    path = config_file('election = "500"\ndata-dir = "/of/the/file"\n')
    done = holdfastd("--check-config", "--config", path, "--data-dir", "/of/the/flag")
    assert done.returncode == 0
    assert "means 500 seconds; if milliseconds are meant, write 500ms" in done.stderr
    assert "is not used: --data-dir overrules it" in done.stderr


def test_an_empty_text_is_no_list():
    # It was taken for a list without elements: a daemon that listens nowhere, and says so nowhere.
    done = holdfastd("--check-config", "--listen", "")
    assert done.returncode == USAGE
    assert '--listen: "" is not an address' in done.stderr


def test_a_value_that_is_not_utf8_is_refused():
    # --check-config printed another path than the one in effect, and took it from the file.
    done = holdfastd("--check-config", "--listen", "unix:/tmp/\udcff")
    assert done.returncode == USAGE
    assert "--listen: is not valid UTF-8" in done.stderr


def test_without_arguments_it_is_a_cell_of_one_on_a_socket_and_loopback():
    got = effective(XDG_RUNTIME_DIR="/xdg", XDG_STATE_HOME="/state", HOME="/home/x")
    root = os.geteuid() == 0
    socket = "/run/holdfast/holdfast.sock" if root else "/xdg/holdfast/holdfast.sock"
    assert got["listen"] == ["unix:" + socket, "127.0.0.1:7420"]
    assert got["data-dir"] == ("/var/lib/holdfast" if root else "/state/holdfast")
    assert got["cluster"] == ["1=127.0.0.1:7420"]
    assert (got["heartbeat"], got["election"]) == ("50ms", "500ms")


def test_the_socket_is_in_the_directory_that_systemd_made():
    got = effective(RUNTIME_DIRECTORY="/run/holdfast-a:/run/other")
    assert got["listen"][0] == "unix:/run/holdfast-a/holdfast.sock"


def test_a_member_listens_on_its_own_address_only():
    got = effective("--id", "3", "--cluster", "1=a:1,2=b:2,3=c:3")
    assert got["listen"] == ["c:3"] and got["advertise"] == "c:3"


@pytest.mark.parametrize("args, advertised", [
    (["--join", "lock1:1", "--listen", "0.0.0.0:7420", "--advertise", "lock4:7420"], "lock4:7420"),
    (["--join", "lock1:1", "--listen", "0.0.0.0:7420,10.0.0.4:7421"], "10.0.0.4:7421"),
    (["--join", "lock1:1", "--listen", "unix:/x,127.0.0.1:1,lock4:7420"], "lock4:7420"),
    (["--join", "127.0.0.1:1", "--listen", "127.0.0.1:7421"], "127.0.0.1:7421"),
    (["--join", "localhost:1"], "127.0.0.1:7420"),
])
def test_who_joins_is_known_where_others_reach_it(args, advertised):
    assert effective("--id", "4", *args)["advertise"] == advertised


@pytest.mark.parametrize("args, said", [
    (["--lisen", "x"], "did you mean --listen?"),
    (["--bogus"], "unknown flag --bogus\n"),
    (["--join", "a"], "--join: \"a\" is not an address: the port is missing"),
    (["--http", "a:0"], "'a:0' is not HOST:PORT"),
    (["--http", "unix:/x"], "'unix:/x' is not HOST:PORT"),
    (["--http", "7430"], "--http: \"7430\" is not an address: the port is missing"),
    (["serve"], "'serve': holdfastd takes flags only"),
    (["--id"], "a flag takes one value"),
    (["--id", "1", "--id", "2"], "a flag takes one value; only --listen may be repeated"),
    (["--id", "zero"], "--id: 'zero' is not a whole number from 1 to"),
    (["--id", "0"], "--id: '0' is not a whole number from 1 to"),
    (["--id", "9223372036854775808"], "'9223372036854775808' is not a whole number"),
    (["--cluster", "18446744073709551615=a:1"], "'18446744073709551615=a:1' is not ID=HOST:PORT"),
    (["--cluster", "1=a:0"], "--cluster: nobody can dial 'a:0'"),
    (["--advertise", "a:0"], "--advertise: nobody can dial 'a:0'"),
    (["--listen", "127.0.0.1:0"], "--listen: '127.0.0.1:0' has no port"),
    (["--listen", "here"], "--listen: \"here\" is not an address"),
    (["--listen", "127.0.0.1:99999"], "the port is a number from 0 to 65535"),
    (["--listen", "unix:"], "the path is missing"),
    (["--listen", "unix:/" + "x" * 200], "the path is too long"),
    (["--advertise", "0.0.0.0:7420"], "--advertise: nobody can dial '0.0.0.0:7420'"),
    (["--heartbeat", "50x"], "--heartbeat: '50x' is not a duration"),
    (["--election", "soon"], "--election: 'soon' is not a duration"),
    (["--scrub-interval", "1ms"], "from 1s to 720h"),
    (["--log-level", "loud"], "trace, debug, info, warn, error"),
    (["--log-format", "xml"], "text, json"),
    (["--cluster", "1=a:1,b:2,3=c:3"], "'b:2' is not ID=HOST:PORT"),
    (["--http-api", "maybe"], "'maybe' is not one of false, true"),
    (["--http-hosts", "a.b:7420"], "without a scheme, a port"),
    (["--node-names", ""], "--node-names: a name must not be empty"),
    (["--max-connections", "0"], "is not a whole number from 1"),
    (["--config", ""], "--config: must not be empty"),
    (["--name", ""], "--name: must not be empty"),
])
def test_a_command_line_that_is_not_understood_is_a_usage_error(args, said):
    done = holdfastd("--check-config", *args)
    assert done.returncode == USAGE and said in done.stderr and done.stdout == ""


@pytest.mark.parametrize("args, said", [
    (["--cluster", "1=a:1,2=b:2"], "1, 3 or 5"),
    (["--cluster", "1=a:1,2=b:2,3=c:3,4=d:4"], "1, 3 or 5"),
    (["--cluster", ",".join(f"{i}=h:{i}" for i in range(1, 8))], "1, 3 or 5"),
    (["--cluster", "1=a:1,1=b:2,3=c:3"], "node 1 is in the list twice"),
    (["--cluster", "1=a:1,2=a:1,3=c:3"], "a:1 is in the list twice"),
    (["--id", "4", "--cluster", "1=a:1,2=b:2,3=c:3"], "node 4, which this is (--id), is not in"),
    (["--heartbeat", "200ms"], "800ms"),
    # Where the cell's nodes would look for it, each would find itself.
    (["--join", "10.0.0.1:1", "--listen", "0.0.0.0:7420"], "--advertise"),
    (["--join", "10.0.0.1:1", "--listen", "[::]:7420"], "--advertise"),
    (["--join", "127.0.0.1:1", "--listen", "0:7420"], "--advertise"),
    (["--join", "127.0.0.1:1", "--listen", "unix:/x"], "--advertise"),
    (["--join", "10.0.0.1:1", "--listen", "127.0.0.1:7420"], "--advertise"),
    (["--config", "/nonexistent/x.toml"], "can't be read: No such file"),
    (["--config", "/"], "/: can't be read"),
])
def test_what_does_not_fit_together_is_a_configuration_error(args, said):
    done = holdfastd("--check-config", *args)
    assert done.returncode == CONFIGURATION and said in done.stderr


def test_by_default_nobody_elsewhere_reaches_it_so_it_joins_nobody_there(tmp_path):
    done = holdfastd("--join", "10.0.0.1:1", "--data-dir", str(tmp_path / "data"))
    assert done.returncode == CONFIGURATION and "--advertise HOST:PORT" in done.stderr


@pytest.mark.parametrize("text, line, said", [
    ('id = 1\n\ndata_dir = "/x"\n', 3, "did you mean 'data-dir'?"),
    ('nmae = "x"\n', 1, "did you mean 'name'?"),
    ('id = "one"\n', 1, "whole number"),
    ('\nheartbeat = 50\n', 2, "duration in quotes"),
    ('name = 5\n', 1, "string in quotes"),
    ('listen = [1]\n', 1, "list of strings"),
    ('id = 1\nlog-level = "loud"\n', 2, "trace, debug"),
    ('id = 1\n[cluster]\n1 = "a:1"\n', 2, "cluster"),
    ('id = 1\nid = 2\n', 2, "id"),
    ('id = \n', 1, "not valid TOML"),
])
def test_a_mistake_in_the_file_is_told_with_its_line(config_file, text, line, said):
    path = config_file(text)
    done = holdfastd("--check-config", "--config", path)
    assert done.returncode == CONFIGURATION
    assert f"{path}:{line}: " in done.stderr and said in done.stderr


def test_all_mistakes_are_told_at_once(config_file):
    path = config_file('id = "x"\nnmae = "y"\n')
    done = holdfastd("--check-config", "--config", path, "--cluster", "1=a:1,2=b:2",
                     HOLDFASTD_LISTN="z")
    assert done.returncode == CONFIGURATION
    for said in (f"{path}:1:", f"{path}:2:", "HOLDFASTD_LISTN", "HOLDFASTD_LISTEN", "--cluster"):
        assert said in done.stderr


def test_help_and_version_go_to_stdout():
    for flag in ("--help", "-h"):
        done = holdfastd(flag)
        assert done.returncode == 0 and "--data-dir" in done.stdout and done.stderr == ""
        assert "--join" in done.stdout and "--http" in done.stdout
    done = holdfastd("--version")
    assert done.returncode == 0 and done.stdout.startswith("holdfastd ")


def test_help_is_wrapped_and_names_values_plainly():
    text = holdfastd("--help").stdout
    assert max(map(len, text.splitlines())) <= 80
    values = dict(re.findall(r"^  (--[a-z-]+)((?: \S+)*)", text, re.MULTILINE))
    assert [values[flag] for flag in ("--lost", "--id", "--listen", "--check-config")] == [
        " ID,...", " N", " HOST:PORT|unix:PATH", ""]
    assert ("--name NAME This node's name, for people (default node-ID) --data-dir DIR Where the "
            "cell's state lives (default /var/lib/holdfast as root, else $XDG_STATE_HOME/holdfast)"
            ) in " ".join(text.split())
