"""The checks that keep a command from starting an open cell, or pods that can't run."""

import contextlib
import shlex

from .cluster import NAME, TLS, TLS_SECRET, Container, pod_name
from .console import Failure, say
from .deployment import Deployment

BACKUP_IDENTITY = "backup"  # of backup-cronjob.yaml's certificate
BACKUP_SECRET = "holdfast-backup-tls"
# As in docs/kubernetes.md.
CREATE_SECRETS = """\
( set -e; ns={namespace}; keys=~/holdfast-keys/{context}/$ns; mkdir -p -m 700 "$keys"
secret() {{
  {kubectl} create secret generic $1 \\
    --from-file={{ca.crt="$keys"/ca.crt,tls.crt="$keys"/$2.crt,tls.key="$keys"/$2.key}} \\
    --dry-run=client -o yaml | {kubectl} apply -f -
}}
[ -e "$keys"/ca.crt ] || lockctl cert ca --out "$keys"
lockctl cert node --out "$keys" \\
  {{holdfast-{{0..4}}.holdfast,holdfast,holdfast-client}}{{,.$ns{{,.svc{{,.cluster.local}}}}}}
secret holdfast-tls node-holdfast-0.holdfast
lockctl cert client {backup} --out "$keys"; secret holdfast-backup-tls {backup} )"""


def require_secret(deployment: Deployment, alternative: str = "") -> None:
    kubectl = deployment.kubectl
    if kubectl.get("secret", TLS_SECRET):
        return
    say("These Bash commands create the certificates and their Secrets. They also create a CA, "
        "unless their directory `keys` has one. Keep its ca.key private. For a cell that is "
        "restored or moved from elsewhere, first copy the original ca.crt and ca.key there, or its "
        "clients are locked out.")
    for line in CREATE_SECRETS.format(kubectl=shlex.join(["kubectl", *kubectl.options]),
                                      context=shlex.quote(kubectl.context),
                                      namespace=shlex.quote(kubectl.namespace),
                                      backup=BACKUP_IDENTITY).splitlines():
        say(f"  {line}")
    raise Failure(f"the namespace {kubectl.namespace} has no Secret {TLS_SECRET}. Create it as "
                  f"shown above, and run the command again{alternative}")


def describe_rules_off(deployment: Deployment) -> str:
    """Continues a sentence that says that the rules are off."""
    lockctl = f"kubectl exec -n {deployment.kubectl.namespace} {pod_name(0)} -- lockctl"
    return ("so every client with a certificate is an administrator. Give each client a rule with "
            f"`acl set`, and then run `{lockctl} acl set {BACKUP_IDENTITY} '' admin` and "
            f"`{lockctl} acl enable`")


def notes_on_rules(deployment: Deployment, container: Container, enforces_rules: bool,
                   source: str) -> list[str]:
    if enforces_rules or container.is_plaintext:
        return []
    return [f"WARNING: access rules are off in {source}, and will be off in the new cell, "
            f"{describe_rules_off(deployment)}."]


def has_backup_secret(deployment: Deployment) -> bool:
    """False if the user may not read it."""
    with contextlib.suppress(Failure):
        return deployment.kubectl.get("secret", BACKUP_SECRET) is not None
    return False


def require_setting_for_empty_pod(deployment: Deployment, index: int) -> None:
    if deployment.cluster.require_stateful_set().container.lacks_tls_setting:
        raise Failure(
            f"the StatefulSet {NAME} doesn't set {TLS}, without which an empty pod can't start. "
            'To stay without TLS, set it to "off" in '
            f"{deployment.manifest.path}, and apply that with `kubectl apply`. Then delete the pod "
            f"{pod_name(index)} if it has exited, and run the command again")
