# A job that runs once, although Kubernetes may start it twice, or several Kubernetes clusters each start it.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: report
spec:
  # The command below repeats these two values, so a patch that changes them must change it too.
  schedule: &schedule "0 2 * * *"
  # In a zone with daylight saving, Kubernetes skips a time that the change leaves out.
  timeZone: &zone Etc/UTC
  jobTemplate:
    spec:
      # The first pod and six retries are the seven --attempts below.
      backoffLimit: 6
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
              command: [/usr/bin/kunci, exec, jobs/report, --cron, *schedule, --tz, *zone, --attempts=7, --]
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
