"""The image, made of the tested build: alone, and as compose.yaml and statefulset.yaml start it."""

import contextlib
import pathlib
import re

import pytest
import yaml  # type: ignore[import]

from cell import ROOT, wait_for
from containers import ALONE, Container, Image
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


def test_alone_it_serves_without_root_reaps_orphans_and_ends_by_its_signal(image, tmp_path):
    with Container(image, tmp_path, ALONE) as container:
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


def check_cell_of_three(image, directory, nodes, as_node_4=None, http_hosts=()):
    """`nodes`: host name -> (command, environment). With the environment `as_node_4`, the second
    one then comes back without its volume. The first one answers to `http_hosts`."""
    with Network("a", "b", "c") as network, contextlib.ExitStack() as stack:
        places = dict(zip(nodes, "abc", strict=True))
        hosts = "".join(f"{network.address(place)} {name}\n" for name, place in places.items())
        first, *others = [
            stack.enter_context(
                Container(image, directory / name, network.enter(place), hosts, *nodes[name]))
            for name, place in places.items()]
        for container in (first, *others):
            container.check_main_job()
        for host in http_hosts:
            asked = first.exec("wget", "-qYoff", "-O-", "--header", f"Host: {host}:7420",
                               "http://127.0.0.1:7420/v1/whoami")
            assert asked.returncode == 0, host
        if as_node_4:
            name = list(nodes)[1]
            assert others[0].stop() == 0
            wait_for(lambda: first.exec("lockctl", "member", "remove", "2").returncode == 0,
                     "node 2 isn't removed", 60, 0.2)
            added = first.exec("lockctl", "--timeout", "60s", "member", "add", f"4={name}:7420")
            assert added.returncode == 0, added.stdout
            command, environment = nodes[name]
            others[0] = stack.enter_context(Container(
                image, directory / "new", network.enter("b"), hosts, command,
                environment | as_node_4))
            others[0].wait_healthy()
            wait_for(lambda: first.exec("lockctl", "member", "promote", "4").returncode == 0,
                     others[0].log.read_text, 60, 0.2)
        assert [container.stop() for container in others] == [0, 0]
        wait_for(lambda: not first.is_healthy(), "healthy without a majority", interval=0.1)


def test_the_services_of_the_compose_file_are_a_cell(image, tmp_path):
    services = documents("compose.yaml")[0]["services"]
    for name, service in services.items():
        assert service["healthcheck"]["test"] == image.config["Healthcheck"]["Test"]
        assert service["volumes"] == [f"{name}:{path}" for path in image.config["Volumes"]]
    check_cell_of_three(image, tmp_path, {name: (service["command"], service["environment"])
                                          for name, service in services.items()})


def environment_of(container, pod, namespace):
    """As Kubernetes makes it: $(NAME) stands for an earlier variable."""
    fields, made = {"metadata.name": pod, "metadata.namespace": namespace}, {}
    for each in container["env"]:
        value = each.get("value") or fields[each["valueFrom"]["fieldRef"]["fieldPath"]]
        made[each["name"]] = re.sub(r"\$\((\w+)\)", lambda found: made[found[1]], value)
    return made


def test_all_objects_have_the_label_and_what_is_immutable_stays_as_released():
    label = {"app.kubernetes.io/name": "holdfast"}
    objects = documents("statefulset.yaml")
    assert all(each["metadata"]["labels"] == label for each in objects)
    spec = objects[2]["spec"]
    assert spec["selector"] == {"matchLabels": label}
    assert [claim["metadata"] for claim in spec["volumeClaimTemplates"]] == [{"name": "data"}]


def test_the_pods_of_the_stateful_set_are_a_cell(image, tmp_path):
    service, _, stateful_set, for_clients = documents("statefulset.yaml")
    spec = stateful_set["spec"]
    pod = spec["template"]["spec"]
    (container,) = pod["containers"]
    # Without these two, each pod would wait for another one to be ready.
    assert service["spec"]["publishNotReadyAddresses"] and spec["podManagementPolicy"] == "Parallel"
    assert spec["updateStrategy"] == {"type": "OnDelete"}  # it would ignore a pod that is down
    assert spec["serviceName"] == service["metadata"]["name"]
    assert "{runAsUser}:{runAsGroup}".format(**pod["securityContext"]) == image.config["User"]
    assert {f"{port['containerPort']}/tcp" for port in container["ports"]} == set(
        image.config["ExposedPorts"])
    assert [mount["mountPath"] for mount in container["volumeMounts"]] == [*image.config["Volumes"]]
    command = [argument.replace("$$", "$") for argument in container["args"]]
    names = [f"{stateful_set['metadata']['name']}-{n}" for n in range(spec["replicas"])]
    assert "publishNotReadyAddresses" not in for_clients["spec"]
    assert for_clients["spec"]["selector"] == spec["selector"]["matchLabels"]
    hosts = [f"{name}.locks{domain}" for domain in ("", ".svc", ".svc.cluster.local")
             for name in ("holdfast", for_clients["metadata"]["name"], "holdfast-0.holdfast")]
    check_cell_of_three(image, tmp_path, {
        f"{name}.{spec['serviceName']}": (command, environment_of(container, name, "locks"))
        for name in names}, as_node_4={"ID_OF_POD_1": "4"}, http_hosts=hosts)
