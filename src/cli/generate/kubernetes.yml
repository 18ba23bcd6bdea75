# Raft Server on Kubernetes: kubectl apply -f THIS_FILE
#
# Clients connect to ${name}-client.${namespace}.svc:7001, or in Sentinel mode to port 7301.
# `raft-server generate dockerfile` describes the image.
#
# A pod whose volume is lost rejoins by itself. To add servers, apply this file with a higher
# --replicas. To remove the last one, first run `raft-server member remove`.
${security_notes}apiVersion: v1
kind: ConfigMap
metadata:
  # Each release has its own, because the pods that an upgrade has not reached yet would refuse a
  # new setting when they restart. Delete the previous one when the upgrade is complete.
  name: ${config_map}
  namespace: ${namespace}
data:
  cluster.toml: |
${config}
---
# Gives each pod its host name. A pod needs it in order to become ready.
apiVersion: v1
kind: Service
metadata:
  name: ${name}
  namespace: ${namespace}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: raft-server
    app.kubernetes.io/instance: ${name}
  ports:
    - name: client
      port: 7001
    - name: peer
      port: 7101
    - name: http
      port: 7201
    - name: sentinel
      port: 7301
---
# Sends all connections of a pod to one server that is ready. A program whose connections reach
# different servers can miss a message.
apiVersion: v1
kind: Service
metadata:
  name: ${name}-client
  namespace: ${namespace}
spec:
  sessionAffinity: ClientIP
  selector:
    app.kubernetes.io/name: raft-server
    app.kubernetes.io/instance: ${name}
  ports:
    - name: client
      port: 7001
    - name: sentinel
      port: 7301
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: ${name}
  namespace: ${namespace}
spec:
  maxUnavailable: ${max_unavailable}
  selector:
    matchLabels:
      app.kubernetes.io/name: raft-server
      app.kubernetes.io/instance: ${name}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: ${name}
  namespace: ${namespace}
spec:
  serviceName: ${name}
  replicas: ${replicas}
  # No pod is ready before the cluster is founded, and that takes all of them.
  #
  # With this policy, a rolling update restarts a pod even while a lower one is down, which can cost
  # the majority. So set updateStrategy.rollingUpdate.partition to the number of pods before you
  # apply a change, and lower it by one whenever `raft-server status --wait-ready 300` succeeds in
  # a pod. "Upgrade on Kubernetes" in the manual has the commands.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: raft-server
      app.kubernetes.io/instance: ${name}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: raft-server
        app.kubernetes.io/instance: ${name}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 15
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: raft-server
                    app.kubernetes.io/instance: ${name}
      containers:
        - name: raft-server
          image: ${image}
          command: ["raft-server", "serve", "--bootstrap"]
          env:
            - name: RAFT_SERVER_CONFIG
              value: /etc/raft-server/cluster.toml
            - name: RAFT_SERVER_DATA
              value: /var/lib/raft-server
            - name: RAFT_SERVER_LOG_FORMAT
              value: json
          ports:
            - name: client
              containerPort: 7001
            - name: peer
              containerPort: 7101
            - name: http
              containerPort: 7201
            - name: sentinel
              containerPort: 7301
          livenessProbe:
            httpGet:
              path: /livez
              port: 7201
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet:
              path: /readyz
              port: 7201
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 2
          resources:
            requests:
              cpu: 500m
              memory: "${memory}"
            # Keys and values may use a third of this, and half from 2Gi.
            limits:
              memory: "${memory}"
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: ["ALL"]
          volumeMounts:
            - name: config
              mountPath: /etc/raft-server
              readOnly: true
            - name: data
              mountPath: /var/lib/raft-server${backup_mount}
            # A volume of the kind emptyDir would make `kubectl drain` refuse the pod. Files in /tmp
            # outlast the pod and take space from its data, so delete them after use.
            - name: data
              mountPath: /tmp
              subPath: .tmp
      volumes:
        - name: config
          projected:
            defaultMode: 288 # 0440
            sources:
              - configMap:
                  name: ${config_map}
${secret}  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: ["ReadWriteOnce"]
        resources:
          requests:
            storage: "${storage}"${backup_claim}
