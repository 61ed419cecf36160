# The servers, and how many of them a node drain may evict.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: quorate
spec:
  serviceName: quorate-servers
  replicas: 3
  # The first server can't become ready alone. Updates still go one by one.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: quorate
  template:
    metadata:
      labels:
        app.kubernetes.io/name: quorate
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: quorate
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: quorate
      securityContext:
        runAsNonRoot: true
        runAsUser: 100
        runAsGroup: 1000
        fsGroup: 1000
        # Otherwise each start would open the private files to the group.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: quorate
          image: quorate
          args: [agent, "-bind=$(POD_IP)"]
          env:
            - name: POD_IP
              valueFrom:
                fieldRef: {fieldPath: status.podIP}
            - name: QUORATE_INIT_SECRET
              valueFrom:
                secretKeyRef: {name: quorate, key: QUORATE_INIT_SECRET}
            # Only a server that has lost its volume needs this.
            - name: QUORATE_JOIN_TOKEN
              valueFrom:
                secretKeyRef: {name: quorate-replacement, key: token, optional: true}
            # The volume belongs to root, so only a directory in it can be private.
            - name: CONSUL_DATA_DIR
              value: /consul/data/quorate
          ports:
            - {name: server, containerPort: 8300}
            - {name: gossip-tcp, containerPort: 8301}
            - {name: gossip-udp, containerPort: 8301, protocol: UDP}
            - {name: https, containerPort: 8501}
            - {name: dns-tcp, containerPort: 8600}
            - {name: dns-udp, containerPort: 8600, protocol: UDP}
          # Ten minutes to load a large state.
          startupProbe:
            httpGet: {scheme: HTTPS, port: https, path: /v1/status/leader}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 300
          # This also passes without a leader: a restart would not bring one back.
          livenessProbe:
            httpGet: {scheme: HTTPS, port: https, path: /v1/status/leader}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {scheme: HTTPS, port: https, path: /v1/status/raft-health}
            periodSeconds: 3
            timeoutSeconds: 3
          lifecycle:
            # Keep serving until the nodes have taken this pod out of the Service.
            preStop:
              exec:
                command: [sleep, "5"]
          # No limits: throttling causes elections, and all servers would run out of memory together.
          resources:
            requests: {cpu: 250m, memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - {name: data, mountPath: /consul/data}
            - {name: config, mountPath: /consul/config, readOnly: true}
      volumes:
        - name: config
          configMap: {name: quorate}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: quorate
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: quorate
