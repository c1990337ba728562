"""Runs the commands of docs/kubernetes.md on a Cluster, and inspects the cell that they manage."""

import contextlib
import json
import re
import shutil
import time

import yaml  # type: ignore[import]

from cell import ROOT, wait_for
from tools import build_under_test

PAGE = "docs/kubernetes.md"
HOLDERS = 20


def block(heading, index=0, page=ROOT / PAGE):
    """A code block, counted from that heading. Its dated backup is renamed to cell.hf."""
    _, rest = page.read_text(encoding="utf-8").split(f"# {heading}\n")
    code = re.findall(r"^```\w+\n(.*?)^```$", rest, re.MULTILINE | re.DOTALL)[index]
    return re.sub(r"\b(cell|fetched)-(\$\(date [^)]*\)|[\d-]+)\.hf", "cell.hf", code)


def address_of(pod, namespace="locks"):
    return f"holdfast-{pod}.holdfast.{namespace}.svc:7420"


class Guide:
    def __init__(self, cluster, has_tls):
        self.cluster, self.has_tls = cluster, has_tls
        self.directory = cluster.directory / "packaging"
        self.switch_to(ROOT)
        cluster.env["PATH"] = f"{build_under_test()}/bindings/cli:{cluster.env['PATH']}"
        for namespace in ("locks", "apps"):
            cluster.kubectl("create", "namespace", namespace)
            cluster.kubectl("label", "namespace", namespace,
                            "pod-security.kubernetes.io/enforce=restricted")

    def switch_to(self, source):
        """Follows the page of that source tree from now on, with its unedited manifests."""
        self.page = source / PAGE
        shutil.copytree(source / "packaging", self.directory, dirs_exist_ok=True)

    def shell(self, script, status=0):
        """Runs the script after the page's definitions, and confirms every question."""
        definitions = block("Running on Kubernetes", page=self.page)
        begun = time.monotonic()
        done = self.cluster.attempt(
            "bash", "-ec", f"exec < <(yes)\n{{ {definitions} }} >/dev/null\n{script}",
            cwd=self.directory, timeout=900)
        print(f"$ {script}", done.stdout, f"({time.monotonic() - begun:.0f} s)", sep="\n",
              flush=True)
        assert done.returncode == status
        return done.stdout

    def follow(self, heading, index=0, replacing=None):
        script = block(heading, index, self.page)
        if replacing:
            assert replacing[0] in script
            script = script.replace(*replacing)
        return self.shell(script)

    def deploy(self):
        if self.has_tls:
            self.follow("Create the certificates")
            assert self.follow("Deploy a cell").endswith("hi\n")
            self.follow("Connect clients", 1)
        else:
            self.follow("Deploy without TLS")

    def voters(self):
        members = json.loads(self.shell("ctl -o json members 2>/dev/null"))["members"]
        return {each["id"]: each["address"] for each in members if each["voter"]}

    def pod_ids(self):
        pods = self.cluster.get("pods", "-l", "app.kubernetes.io/name=holdfast")["items"]
        return {pod["metadata"]["uid"] for pod in pods}

    def claim_ids(self):
        claims = self.cluster.get("pvc", "-l", "app.kubernetes.io/name=holdfast")["items"]
        return {claim["metadata"]["name"]: claim["metadata"]["uid"] for claim in claims}

    def check_changes_nothing(self, script, status=0):
        """Returns the script's output."""
        def state():
            files = {path.name: path.read_bytes() for path in self.directory.glob("*.*")}
            settings = {each["metadata"]["name"]: each["metadata"]["resourceVersion"]
                        for each in self.cluster.get("configmaps,secrets")["items"]}
            return (self.pod_ids(), self.claim_ids(), self.voters(), files, settings,
                    self.cluster.get("statefulset/holdfast")["spec"])
        before = state()
        output = self.shell(script, status)
        assert state() == before
        return output

    def check_agreement(self, voters):
        """Each pod is the voter with the ID at its position in `voters`, and is ready."""
        assert self.voters() == {node: address_of(pod) for pod, node in enumerate(voters)}
        assert len(self.claim_ids()) == len(voters)
        # lockctl can't reach a new pod while a DNS cache has its old address.
        wait_for(lambda: "warning" not in self.shell("kubectl holdfast status"),
                 "the status has warnings", 120, 5)

    def metrics(self, pod):
        return self.cluster.attempt("kubectl", "exec", f"holdfast-{pod}", "--", "wget", "-qO-",
                                    "127.0.0.1:7430/metrics").stdout

    def leader(self):
        (pod,) = wait_for(lambda: [n for n in range(3) if "_is_leader 1\n" in self.metrics(n)],
                          "no pod leads", 120, 1)
        return f"holdfast-{pod}"

    def wait_until_running(self, *pods):
        for pod in pods:
            self.cluster.wait_until("kubectl", "exec", f"holdfast-{pod}", "--", "true")

    def wait_for_log(self, pod, words, namespace="locks"):
        """Returns the lines that have these words."""
        command = ["sh", "-c", f"kubectl logs -n {namespace} holdfast-{pod} | grep '{words}'"]
        self.cluster.wait_until(*command)
        return self.cluster.run(*command)

    def lose_volumes(self, *pods):
        before = self.pod_ids()
        self.cluster.kubectl("delete", "--wait=false", "--interactive=false", *(
            f"{kind}holdfast-{pod}" for kind in ("pvc/data-", "pod/") for pod in pods))
        wait_for(lambda: len(self.pod_ids() - before) == len(pods), "no new pods", 180, 1)

    def run_job(self, namespace, name):
        """Runs a CronJob now, and returns its output."""
        self.shell(f"kubectl -n {namespace} create job now --from=cronjob/{name}\n"
                   f"kubectl -n {namespace} wait job/now --for=condition=Complete --timeout=3m")
        return self.cluster.kubectl("-n", namespace, "logs", "job/now")

    def start_client(self, name, manifests, script):
        """Runs the script in the namespace apps, in the pod of that directory's example job."""
        example = yaml.safe_load((manifests / "example-cronjob.yaml").read_text())
        spec = example["spec"]["jobTemplate"]["spec"]["template"]["spec"]
        spec["containers"][0]["command"] = ["sh", "-c", script]
        self.cluster.create({"apiVersion": "v1", "kind": "Pod", "spec": spec,
                             "metadata": {"name": name, "namespace": "apps"}})

    @contextlib.contextmanager
    def holders(self, ttl="10s", must_keep_locks=True):
        """Clients in another namespace, like the example job, hold locks. Yields their log."""
        self.start_client("holders", self.directory, "".join(
            f"(lockctl run --ttl {ttl} reports/{n} -- sh -c 'echo HELD; exec sleep 9999'; "
            "echo LOST) & " for n in range(HOLDERS)) + "wait")

        def output():
            return self.cluster.attempt("kubectl", "-n", "apps", "logs", "--timestamps",
                                        "holders").stdout

        wait_for(lambda: output().count("HELD") == HOLDERS, output, 180, 1)
        yield output
        if must_keep_locks:
            assert "LOST" not in output(), output()
            assert self.shell("ctl ls").count("reports/") == HOLDERS
