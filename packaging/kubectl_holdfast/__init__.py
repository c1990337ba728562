"""The modules of `kubectl holdfast`.

A command compares the cell and the cluster with its goal, and returns a Plan of the steps that are
still missing. Resuming therefore needs no code of its own: the same command finds fewer steps.
What can't be observed afterwards, such as which claim belonged to a removed member, is written to
the journal before it is needed.

Each module imports only those above it:

    console       errors, and output that is safe for a terminal
    waiting       retries with a time limit
    files         replaces a local file atomically
    backup_file   reads a backup's cell, age and revision
    transfer      the input and output of `kubectl exec`
    kubectl       runs kubectl in one context and namespace
    holders       compares the old cell's leases with --longest-ttl
    lease         lets only one changing command run at a time
    plan          steps, and the confirmation before them
    cluster       the StatefulSet, its pods and claims, and holdfast-ids
    manifest      the user's statefulset.yaml
    journal       the ConfigMap that records unfinished commands
    cell          runs lockctl in the pods
    volume        the shell scripts that read and write a pod's volume
    diagnosis     evidence that a volume is lost, and advice for a cell without a leader
    deployment    all of the above for one cell, as the commands receive it
    outlook       the cell's state and the next command, after a failure
    tls           the checks of the TLS setting and of its Secret
    rollout       replaces the pods for `update`
    membership    the steps that `scale` and `replace` share
    maintenance   the steps that `restore` and `abort` share
    preflight     the checks before a cell is stopped
    sources       what `restore` and `recover` create a cell from
    commands/     one module for each command; `restore` includes `recover`
    cli           the command line
"""
