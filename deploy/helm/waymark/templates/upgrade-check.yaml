{{- /*
Refuses to upgrade a cluster that is not healthy. Kubernetes restarts the last pod first, also while another pod is down, and that
takes the majority away. A rollback has no such hook, because it is the cure for an upgrade that left a pod down.

IsUpgrade keeps the job from tools that apply the output of `helm template`, which would run it before any node exists. The value is
missing after `--reuse-values` with an older chart, so only false turns the check off.
*/}}
{{- if and .Release.IsUpgrade (ne (toString .Values.upgradeCheck) "false") }}
{{- include "waymark.keepNodes" . }}
{{- /* The job calls the nodes as they run now, so it takes their certificate and not that of the new values. */}}
{{- $installed := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name | dig "spec" "template" "spec" dict }}
{{- include "waymark.keepPeers" (list . $installed) }}
{{- $tls := dict }}
{{- range $installed.volumes }}
{{- if and (eq .name "tls") (contains (printf "%s-profile" $.Release.Name) (toJson .)) }}
{{- $tls = . }}
{{- end }}
{{- end }}
{{- $name := .Release.Name }}
{{- $addresses := list }}
{{- range $id := untilStep 1 (add1 .Values.nodes | int) 1 }}
{{- $addresses = append $addresses (printf "%s-%d.%s-nodes.%s.svc:7001" $name $id $name $.Release.Namespace) }}
{{- end }}
{{- /* A job's name has at most 63 characters. */}}
{{- if gt (len $name) 30 }}
{{- $name = printf "%s-%s" (trunc 21 $name) (sha256sum $name | trunc 8) }}
{{- end }}
apiVersion: batch/v1
kind: Job
metadata:
  # Helm prints the name of a failed hook, so the name says how to override it.
  name: {{ $name }}-health-check-skip-with--no-hooks
  annotations:
    helm.sh/hook: pre-upgrade
    # A failed job stays, because its log lists the cluster's problems.
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  # A pod that cannot start fails the job within Helm's default timeout of five minutes.
  activeDeadlineSeconds: 270
  # `helm uninstall` does not remove hooks.
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      # Not the labels of a node, which the services, the disruption budget and the anti-affinity select.
      labels:
        app.kubernetes.io/name: waymark-upgrade-check
        app.kubernetes.io/instance: {{ .Release.Name }}
    spec:
      restartPolicy: Never
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        {{- if $tls }}
        fsGroup: 10001
        {{- end }}
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: health
          # The new image, so that one that cannot be pulled stops the upgrade before any node does.
          image: {{ include "waymark.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          # Every release has these flags. Any node can answer, so it does not matter which one is down.
          args: [cluster, health, --wait, 1m, --bootstrap, {{ join "," $addresses | quote }}]
          resources:
            requests:
              cpu: 100m
              memory: 64Mi
            limits:
              memory: 256Mi
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities:
              drop: [ALL]
      {{- with $tls }}
          env:
            - name: WAYMARK_PROFILE
              value: /etc/waymark/tls/profile.properties
          volumeMounts:
            - name: tls
              mountPath: /etc/waymark/tls
              readOnly: true
      volumes:
        - {{ toJson . }}
      {{- end }}
{{- end }}
