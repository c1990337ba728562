# Daily backups of the cell of statefulset.yaml, for its namespace. See docs/kubernetes.md.
# The job uses TLS if the Secret holdfast-backup-tls exists.
#
# Don't give these objects the cell's label, by which its Services and its PodDisruptionBudget
# select pods.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: holdfast-backup
  labels: {app.kubernetes.io/name: holdfast-backup}
spec:
  accessModes: [ReadWriteOnce]
  # It needs space for eight copies of a node's state.db.
  resources:
    requests: {storage: 2Gi}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: holdfast-backup
  labels: {app.kubernetes.io/name: holdfast-backup}
spec:
  schedule: "0 3 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      activeDeadlineSeconds: 3600
      template:
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          enableServiceLinks: false
          securityContext:
            runAsNonRoot: true
            fsGroup: 65532
            seccompProfile: {type: RuntimeDefault}
          containers:
            - name: backup
              # Use Holdfast's image, whose entrypoint runs `args`.
              image: localhost/holdfast:0.10.0
              # A failed backup leaves last week's file in place. Kubernetes turns $$ into $.
              args:
                - sh
                - -c
                - |
                  if [ -e /tls/ca.crt ]; then
                    export HOLDFAST_CACERT=/tls/ca.crt HOLDFAST_CERT=/tls/tls.crt
                    export HOLDFAST_KEY=/tls/tls.key
                  fi
                  exec lockctl --timeout 1m snapshot save "/backup/cell-$$(date +%a).hf"
              env:
                - {name: HOLDFAST_ENDPOINTS, value: "holdfast:7420"}
                - {name: HOLDFAST_KEY_MAY_BE_READABLE, value: "true"}
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: {drop: [ALL]}
              volumeMounts:
                - {name: backup, mountPath: /backup}
                - {name: tls, mountPath: /tls, readOnly: true}
          volumes:
            - {name: backup, persistentVolumeClaim: {claimName: holdfast-backup}}
            - {name: tls, secret: {secretName: holdfast-backup-tls, optional: true}}
