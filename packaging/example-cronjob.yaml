# A client in any namespace: a job that runs while it holds a lock. See docs/kubernetes.md.
# For TLS, create the Secret report-tls, and uncomment the lines that are marked for it.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: report
spec:
  schedule: "0 4 * * *"
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          securityContext:
            runAsNonRoot: true
            seccompProfile: {type: RuntimeDefault}
          containers:
            - name: report
              # Use an image that contains both lockctl and your program.
              image: localhost/holdfast:0.10.0
              # Not `args`: the image's ENTRYPOINT would then run instead, without the lock.
              # The long TTL keeps a brief outage of the cell from killing the job.
              command: [lockctl, run, --ttl, 10m, reports/daily, --, echo, reporting]
              # Without a CPU request, a busy machine can starve the renewals.
              resources:
                requests: {cpu: 100m}
              env:
                - {name: CELL_NAMESPACE, value: locks}
                - name: HOLDFAST_ENDPOINTS
                  value: "holdfast-0.holdfast.$(CELL_NAMESPACE).svc:7420,\
                    holdfast-1.holdfast.$(CELL_NAMESPACE).svc:7420,\
                    holdfast-2.holdfast.$(CELL_NAMESPACE).svc:7420"
                #tls - {name: HOLDFAST_CACERT, value: /tls/ca.crt}
                #tls - {name: HOLDFAST_CERT, value: /tls/tls.crt}
                #tls - {name: HOLDFAST_KEY, value: /tls/tls.key}
                #tls - {name: HOLDFAST_KEY_MAY_BE_READABLE, value: "true"}
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: {drop: [ALL]}
              #tls volumeMounts:
              #tls   - {name: tls, mountPath: /tls, readOnly: true}
          #tls volumes:
          #tls   - {name: tls, secret: {secretName: report-tls}}
