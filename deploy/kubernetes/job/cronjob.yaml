# A job that runs once, although Kubernetes may start it twice, or several Kubernetes clusters each start it.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: report
spec:
  schedule: "0 2 * * *"
  # In a zone with daylight saving, a run can be skipped or started twice.
  timeZone: Etc/UTC
  startingDeadlineSeconds: 120
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          enableServiceLinks: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            runAsGroup: 65532
            fsGroup: 65532
            fsGroupChangePolicy: OnRootMismatch
            seccompProfile: { type: RuntimeDefault }
          containers:
            - name: report
              # Your image, with kunci in it: see the Dockerfile beside this file.
              image: report:1
              # --every is the period of the schedule above.
              command: [/usr/bin/kunci, exec, jobs/report, --every=1d, --]
              args: [/usr/bin/printenv, KUNCI_FENCING_TOKEN]
              env:
                - { name: KUNCI_ENDPOINTS, value: "kunci.kunci.svc:7400" }
                - { name: KUNCI_CA_FILE, value: /etc/kunci/ca.pem }
                - { name: KUNCI_ACCESS_TOKEN_FILE, value: /etc/kunci/report.token }
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: { drop: [ALL] }
              volumeMounts:
                - { name: kunci, mountPath: /etc/kunci, readOnly: true }
          volumes:
            - name: kunci
              secret: { secretName: report-kunci, defaultMode: 0440 }
