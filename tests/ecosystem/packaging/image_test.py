"""The image, made of the tested build: alone, and as compose.yaml starts it."""

import contextlib
import pathlib

import pytest
import yaml  # type: ignore[import]

from cell import ROOT, wait_for
from containers import ALONE, SOCKET_ONLY, Container, Image
from network import Network
from tools import PYTHON, run, build_under_test

pytestmark = pytest.mark.needs("namespaces", "networks")


@pytest.fixture(name="image", scope="module")
def fixture_image(tmp_path_factory):
    directory = tmp_path_factory.mktemp("image")
    run("meson", "install", "-C", build_under_test(), "--no-rebuild", "--strip", "--destdir",
        directory / "installed")
    run(PYTHON, "-B", ROOT / "packaging/make_image.py", directory / "installed",
        directory / "image.tar")
    return Image(directory / "image.tar", directory)


def documents(name):
    return list(yaml.safe_load_all((ROOT / "packaging" / name).read_text(encoding="utf-8")))


def test_without_settings_it_starts_no_cell(image, tmp_path):
    # The shell keeps the container alive, which could otherwise exit before it is found.
    with Container(image, tmp_path, ALONE, command=["sleep", "600"]) as container:
        refused = container.exec("busybox", "timeout", "60", *image.config["Cmd"])
    assert refused.returncode == 78
    assert all(f"`{setting}`" in refused.stdout for setting in ("cluster", "join", "tls"))


def test_a_single_node_on_its_socket_opens_no_port_for_clients(image, tmp_path):
    with Container(image, tmp_path, ALONE, environment=SOCKET_ONLY) as container:
        container.check_main_job()
        assert container.exec("lockctl", "status", "--check").returncode == 0
        ports = container.exec("busybox", "netstat", "-ltn").stdout
        assert ":7430 " in ports and ":7420 " not in ports


def test_alone_it_serves_without_root_reaps_orphans_and_ends_by_its_signal(image, tmp_path):
    settings = {"HOLDFASTD_CLUSTER": "1=localhost:7420", "HOLDFASTD_TLS": "off"}
    with Container(image, tmp_path, ALONE, environment=settings) as container:
        container.check_main_job()
        assert container.exec("id", "-un").stdout == "holdfast\n"
        if pathlib.Path("/proc/net/if_inet6").exists():
            assert container.exec("lockctl", "--endpoints", "[::1]:7420", "ls").returncode == 0
            page = container.exec("wget", "-qYoff", "-O-", "http://[::1]:7430/livez")
            assert page.returncode == 0
        backup = container.exec("sh", "-c", "export TMPDIR=$PWD; lockctl snapshot save - | "
                                            "lockctl snapshot inspect -")
        assert backup.returncode == 0, backup.stdout
        assert "Read-only" in container.exec("mkdir", "/tmp/folder").stdout
        orphan = container.exec("sh", "-c", "sleep 600 >/dev/null 2>&1 & echo $!").stdout.strip()
        assert container.exec("kill", orphan).returncode == 0
        wait_for(lambda: container.exec("ls", f"/proc/{orphan}").returncode != 0, "a zombie stays")
        assert container.stop() == 0


def check_cell_of_three(image, directory, nodes):
    """`nodes`: host name -> (command, environment)."""
    with Network("a", "b", "c") as network, contextlib.ExitStack() as stack:
        places = dict(zip(nodes, "abc", strict=True))
        hosts = "".join(f"{network.address(place)} {name}\n" for name, place in places.items())
        first, *others = [
            stack.enter_context(
                Container(image, directory / name, network.enter(place), hosts, *nodes[name]))
            for name, place in places.items()]
        for container in (first, *others):
            container.check_main_job()
        assert [container.stop() for container in others] == [0, 0]
        wait_for(lambda: not first.is_healthy(), "healthy without a majority", interval=0.1)


def test_the_services_of_the_compose_file_are_a_cell(image, tmp_path):
    services = documents("compose.yaml")[0]["services"]
    for name, service in services.items():
        assert service["healthcheck"]["test"] == image.config["Healthcheck"]["Test"]
        assert service["volumes"] == [f"{name}:{path}" for path in image.config["Volumes"]]
    check_cell_of_three(image, tmp_path, {name: (service["command"], service["environment"])
                                          for name, service in services.items()})


def test_the_stateful_set_has_the_user_ports_and_volume_of_the_image(image):
    pod = documents("statefulset.yaml")[2]["spec"]["template"]["spec"]
    (container,) = pod["containers"]
    assert "{runAsUser}:{runAsGroup}".format(**pod["securityContext"]) == image.config["User"]
    assert {f"{port['containerPort']}/tcp" for port in container["ports"]} == set(
        image.config["ExposedPorts"])
    assert [mount["mountPath"] for mount in container["volumeMounts"]] == [*image.config["Volumes"]]
