# A volume for backups. It is no part of the chart, so that it outlives a release.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: kunci-backup
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: { storage: 8Gi }
