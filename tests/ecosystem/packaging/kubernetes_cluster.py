"""A real Kubernetes cluster of one machine, on an EngineHost. It needs no image registry."""

import io
import json
import secrets
import tarfile

from cell import ROOT
from engine_host import ADDRESS, UNPACKED_ROOT, EngineHost

PROGRAMS = ROOT / "build/tools/kubernetes/bin"
API = f"https://{ADDRESS}:6443"
POD_NETWORK, SERVICE_NETWORK = "10.201.0.0/16", "10.202.0.0/16"
SANDBOX_IMAGE = "localhost/sandbox:1"
VOLUMES = 20  # each can be claimed once
# The kubelet insists on these values, so it is shown files that contain them.
KERNEL_SETTINGS = {"kernel/keys/root_maxbytes": 25_000_000, "kernel/keys/root_maxkeys": 1_000_000,
                   "kernel/panic": 10, "kernel/panic_on_oops": 1,
                   "vm/overcommit_memory": 1, "vm/panic_on_oom": 0}


def write_sandbox_image(image, target):
    """A pod's sandbox only has to sleep, which any image with BusyBox can do."""
    with tarfile.open(image) as source, tarfile.open(target, "w") as archive:
        (manifest,) = json.load(source.extractfile("manifest.json"))
        config = json.load(source.extractfile(manifest["Config"]))
        config["config"] = {"Entrypoint": ["/usr/bin/sleep", "86400"]}
        for layer in manifest["Layers"]:
            archive.addfile(source.getmember(layer), source.extractfile(layer))
        manifest.update(Config="config.json", RepoTags=[SANDBOX_IMAGE])
        for name, value in (("config.json", config), ("manifest.json", [manifest])):
            entry, content = tarfile.TarInfo(name), json.dumps(value).encode()
            entry.size = len(content)
            archive.addfile(entry, io.BytesIO(content))


class Cluster(EngineHost):
    def start_kubernetes(self, image):
        self.env["PATH"] = f"{PROGRAMS}:{self.env['PATH']}"
        self.env["KUBECONFIG"] = str(self.directory / "kubeconfig")
        self._start_api_server()
        self._start_runtime(image)
        self.wait_until("kubectl", "get", "--raw=/readyz")
        common = ["--kubeconfig=kubeconfig", "--leader-elect=false", "--secure-port=0"]
        self.start("kube-scheduler", *common)
        self.start("kube-controller-manager", *common)
        self._start_kubelet()
        self._start_services()
        self.create(*(self._volume(f"volume-{number}") for number in range(VOLUMES)))
        self.wait_until("kubectl", "wait", "node/engine", "--for=condition=Ready")

    def kubectl(self, *arguments):
        return self.run("kubectl", *arguments)

    def get(self, *arguments):
        return json.loads(self.kubectl("get", "--output=json", *arguments))

    def create(self, *objects):
        listed = {"apiVersion": "v1", "kind": "List", "items": objects}
        self.kubectl("create", "-f", self.write("objects.json", listed))

    def load(self, image):
        self.run("ctr", "--namespace=k8s.io", "images", "import", image)

    def add_volume(self, name, claim):
        """Adds an empty volume that only this claim can bind. Returns its directory."""
        volume = self._volume(name)
        volume["spec"]["claimRef"] = claim
        self.create(volume)
        return volume["spec"]["local"]["path"]

    def add_slow_link(self, rate):
        """Returns the prefix for commands that reach the API server at that rate."""
        shape = f"root tbf rate {rate} burst 32kb latency 100ms"
        self.run("sh", "-ec", f"""
            ip netns add laptop
            ip link add name uplink up master engine0 type veth peer name eth0 netns laptop
            ip -n laptop address add {ADDRESS.removesuffix(".1")}.2/24 dev eth0
            ip -n laptop link set eth0 up
            tc qdisc add dev uplink {shape}
            tc -n laptop qdisc add dev eth0 {shape}""")
        return "nsenter --net=/run/netns/laptop"

    def write(self, name, content):
        """Writes a string as it is, and any other value as JSON. Returns the path."""
        path = self.directory / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(content if isinstance(content, str) else json.dumps(content))
        return path

    def _start_api_server(self):
        # alice has only the rights that a test gives her.
        tokens = {"test": secrets.token_hex(), "alice": secrets.token_hex()}
        users = f"{tokens['test']},test,test,system:masters\n{tokens['alice']},alice,alice\n"
        self.run("openssl", "req", "-x509", "-noenc", "-subj", "/CN=kubernetes", "-out", "api.crt",
                 "-keyout", "api.key", "-addext", f"subjectAltName=IP:{ADDRESS}")
        self.write("kubeconfig", {
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "users": [{"name": name, "user": {"token": token}} for name, token in tokens.items()],
            "clusters": [{"name": "test",
                          "cluster": {"server": API, "certificate-authority": "api.crt"}}],
            "contexts": [{"name": name, "context": {"cluster": "test", "user": name}}
                         for name in tokens]})
        self.start("etcd", "--data-dir=/run/etcd")
        self.start("kube-apiserver", "--etcd-servers=http://localhost:2379",
                   f"--advertise-address={ADDRESS}", f"--service-account-issuer={API}",
                   f"--service-cluster-ip-range={SERVICE_NETWORK}",
                   "--service-account-key-file=api.key", "--tls-cert-file=api.crt",
                   "--service-account-signing-key-file=api.key", "--tls-private-key-file=api.key",
                   "--authorization-mode=RBAC", "--token-auth-file", self.write("users.csv", users))

    def _start_runtime(self, image):
        network = self.write("cni/test.conflist", {
            "cniVersion": "1.0.0", "name": "test", "plugins": [{
                "type": "bridge", "isDefaultGateway": True, "hairpinMode": True,
                "ipam": {"type": "host-local", "subnet": POD_NETWORK}}]})
        self.start("containerd", "--config", self.write("containerd.toml", f"""
            version = 2
            [plugins."io.containerd.grpc.v1.cri"]
            cni.bin_dir = "{UNPACKED_ROOT}/usr/lib/cni"
            cni.conf_dir = "{network.parent}"
            disable_apparmor = true
            restrict_oom_score_adj = true
            sandbox_image = "{SANDBOX_IMAGE}"
            """))
        write_sandbox_image(image, self.directory / "sandbox.tar")
        self.wait_until("ctr", "version")
        self.load("sandbox.tar")
        self.load(image)

    def _start_kubelet(self):
        for name, value in KERNEL_SETTINGS.items():
            self.run("mount", "--bind", self.write(f"sysctl/{name}", value), f"/proc/sys/{name}")
        config = self.write("kubelet.json", {
            "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration",
            "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
            "authorization": {"mode": "AlwaysAllow"},
            "clusterDNS": [ADDRESS], "clusterDomain": "cluster.local",
            "failSwapOn": False, "oomScoreAdj": 0, "protectKernelDefaults": True,
            "volumePluginDir": "/run/volume-plugins",
            # A nearly full disk must cause neither evictions nor the removal of images.
            "evictionHard": {"memory.available": "1Mi"}, "imageGCHighThresholdPercent": 100})
        self.start("kubelet", "--kubeconfig=kubeconfig", "--config", config, "--node-ip", ADDRESS)

    def _start_services(self):
        self.run("ip", "route", "add", SERVICE_NETWORK, "dev", "engine0")
        self.start("kube-proxy", "--kubeconfig=kubeconfig", f"--cluster-cidr={POD_NETWORK}",
                   "--conntrack-max-per-core=0", "--oom-score-adj=0")
        # The template stands in for the upstream server.
        self.start("coredns", "-conf", self.write("Corefile", """
            cluster.local {
              cache 30
              kubernetes {
                kubeconfig kubeconfig test
                ttl 30
              }
            }
            . {
              template ANY ANY {
                rcode NXDOMAIN
              }
            }
            """))

    def _volume(self, name):
        path = self.directory / "volumes" / name
        (path / "lost+found").mkdir(parents=True)
        here = {"key": "kubernetes.io/hostname", "operator": "In", "values": ["engine"]}
        affinity = {"required": {"nodeSelectorTerms": [{"matchExpressions": [here]}]}}
        return {"apiVersion": "v1", "kind": "PersistentVolume",
                "metadata": {"name": name},
                "spec": {"accessModes": ["ReadWriteOnce"], "capacity": {"storage": "2Gi"},
                         "local": {"path": str(path)}, "nodeAffinity": affinity}}
