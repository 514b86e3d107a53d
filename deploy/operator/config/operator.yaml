apiVersion: apps/v1
kind: Deployment
metadata: {name: lockstep-operator}
spec:
  replicas: 1
  selector:
    matchLabels: {app.kubernetes.io/name: lockstep-operator, app.kubernetes.io/component: controller}
  template:
    metadata:
      labels: {app.kubernetes.io/name: lockstep-operator, app.kubernetes.io/component: controller}
    spec:
      serviceAccountName: lockstep-operator
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 7379
        runAsGroup: 7379
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: operator
          image: lockstep-operator
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
          ports:
            - {name: metrics, containerPort: 8080}
            - {name: probe, containerPort: 8081}
          livenessProbe:
            httpGet: {path: /healthz, port: probe}
            timeoutSeconds: 5
          resources:
            requests: {cpu: 50m, memory: 128Mi}
            limits: {memory: 512Mi}
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: tmp # for the certificates of a cluster, during a pass
          emptyDir: {medium: Memory, sizeLimit: 16Mi}
