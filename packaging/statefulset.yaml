# A cell of three nodes. Set `image` to your registry's copy, and follow docs/kubernetes.md, which
# also covers updates, scaling and recovery. Changing `replicas` alone doesn't resize the cell.
#
# Clients in any namespace list holdfast-N.holdfast.NAMESPACE.svc:7420 for each pod.
#
# Empty pods don't start until HOLDFASTD_TLS is set. `kubectl holdfast install` uncomments the lines
# that are marked for TLS, or sets it to "off" if you pass --no-tls.
apiVersion: v1
kind: Service
metadata:
  name: holdfast
  labels: {app.kubernetes.io/name: holdfast}
spec:
  clusterIP: None
  # A node is ready only after it has found the others by these names.
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: holdfast}
  ports:
    - {name: rpc, port: 7420}
    - {name: metrics, port: 7430}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: holdfast
  labels: {app.kubernetes.io/name: holdfast}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: holdfast}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: holdfast
  labels: {app.kubernetes.io/name: holdfast}
spec:
  serviceName: holdfast
  replicas: 3
  # No node is ready alone, so all start together.
  podManagementPolicy: Parallel
  # With Parallel, a rolling update would delete a pod while another is down: no majority.
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels: {app.kubernetes.io/name: holdfast}
  template:
    metadata:
      labels: {app.kubernetes.io/name: holdfast}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # A leader gives itself 20 s to hand over.
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          # Preferred, so that it also starts on one machine. In production, require it.
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app.kubernetes.io/name: holdfast}
      containers:
        - name: holdfastd
          image: localhost/holdfast:0.10.0
          workingDir: /var/lib/holdfast    # must be the mountPath of the volume
          # Pods count from 0, nodes from 1. Kubernetes turns $$ into $.
          args:
            - sh
            - -c
            - |
              [ -z "$MAINTENANCE" ] || exec sleep 86400
              # A copied volume would connect to the original cell, and displace one of its voters.
              # `read` fails if a crash or a full disk has left the line incomplete.
              if [ ! -e namespace ] || ! read -r recorded <namespace; then
                echo "$NAMESPACE" >namespace || echo "can't record the namespace on the volume" >&2
              elif [ "$recorded" != "$NAMESPACE" ]; then
                echo "this volume belongs to a cell in the namespace $recorded." \
                  "To restore this copy as a separate cell, run" \
                  "'kubectl holdfast recover -n $NAMESPACE --longest-ttl TTL'." \
                  "After a deliberate move, delete the StatefulSet in $recorded, wait until its" \
                  "pods are gone, and then run the same command." \
                  "With TLS, first reissue the certificate for $NAMESPACE. See kubernetes.md" >&2
                exit 78
              fi
              pod=${POD_NAME##*-}
              eval "id=\${ID_OF_POD_$pod:-}"
              if [ -z "$id" ] && ! echo "$HOLDFASTD_CLUSTER" | grep -qF "$POD_NAME."; then
                echo "set ID_OF_POD_$pod in the ConfigMap holdfast-ids: see kubernetes.md" >&2
                exit 78
              fi
              suffix=holdfast.$NAMESPACE.svc:7420
              set -- --id "${id:-$$((pod + 1))}" --name "$POD_NAME" --advertise "$POD_NAME.$suffix"
              # Any assigned ID means that the cell exists, so empty pods must not bootstrap one.
              if env | grep -q ^ID_OF_POD_; then
                set -- "$@" --join "holdfast-0.$suffix,holdfast-1.$suffix,holdfast-2.$suffix"
              fi
              exec holdfastd "$@"
          # ID_OF_POD_N is the node ID of pod N. With MAINTENANCE, pods start without the daemon.
          envFrom:
            - configMapRef: {name: holdfast-ids, optional: true}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - name: NAMESPACE
              valueFrom:
                fieldRef: {fieldPath: metadata.namespace}
            # The names by which plain HTTP may ask. Change cluster.local if your domain differs.
            - name: HOLDFASTD_HTTP_HOSTS
              value: >-
                holdfast.$(NAMESPACE),
                holdfast.$(NAMESPACE).svc,
                holdfast.$(NAMESPACE).svc.cluster.local,
                holdfast-client.$(NAMESPACE),
                holdfast-client.$(NAMESPACE).svc,
                holdfast-client.$(NAMESPACE).svc.cluster.local,
                $(POD_NAME).holdfast,
                $(POD_NAME).holdfast.$(NAMESPACE),
                $(POD_NAME).holdfast.$(NAMESPACE).svc,
                $(POD_NAME).holdfast.$(NAMESPACE).svc.cluster.local
            # The list for bootstrap. Leave it unchanged when you resize the cell.
            - name: HOLDFASTD_CLUSTER
              value: >-
                1=holdfast-0.holdfast.$(NAMESPACE).svc:7420,
                2=holdfast-1.holdfast.$(NAMESPACE).svc:7420,
                3=holdfast-2.holdfast.$(NAMESPACE).svc:7420
            #tls - {name: HOLDFASTD_TLS, value: required}
            #tls - {name: HOLDFASTD_CACERT, value: /tls/ca.crt}
            #tls - {name: HOLDFASTD_CERT, value: /tls/tls.crt}
            #tls - {name: HOLDFASTD_KEY, value: /tls/tls.key}
            #tls - {name: HOLDFASTD_KEY_MAY_BE_READABLE, value: "true"}
          ports:
            - {name: rpc, containerPort: 7420}  # also the HTTP API
            - {name: metrics, containerPort: 7430}
          # A start checks all of the databases before it listens.
          startupProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 2
          # No limit on the processor: a throttled leader misses its heartbeats.
          resources:
            requests: {cpu: 100m, memory: 128Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/holdfast}
            #tls - {name: tls, mountPath: /tls, readOnly: true}
      #tls volumes:
      #tls   - {name: tls, secret: {secretName: holdfast-tls}}
  # Kubernetes refuses a change of these, or of the selector, whose labels it gives to the claims.
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 2Gi}
---
# For clients: only the pods that are ready.
apiVersion: v1
kind: Service
metadata:
  name: holdfast-client
  labels: {app.kubernetes.io/name: holdfast}
spec:
  selector: {app.kubernetes.io/name: holdfast}
  ports:
    - {name: api, port: 7420}
