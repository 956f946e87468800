apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata:
  name: {{ .Values.driverName | quote }}
  labels: {{- include "cairn-csi.labels" . | nindent 4 }}
spec:
  # Attaching gives a node access, and detaching is the fence.
  attachRequired: true
  podInfoOnMount: false
  fsGroupPolicy: File
  volumeLifecycleModes: [Persistent]
