---
# Whoever reaches the client or the peer port can read and write all keys. The kubelet's probes are
# exempt from every policy.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: ${name}
  namespace: ${namespace}
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: raft-server
      app.kubernetes.io/instance: ${name}
  policyTypes: ["Ingress"]
  ingress:
    # The servers.
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: raft-server
              app.kubernetes.io/instance: ${name}
      ports:
        - port: 7001
        - port: 7101
        - port: 7201
    # Clients: the pods of this namespace that have this label.
    - from:
        - podSelector:
            matchLabels:
              ${name}-client: "true"
      ports:
        - port: 7001
        - port: 7301
    # Prometheus: the pods of any namespace that have this label. They get no keys or values.
    - from:
        - namespaceSelector: {}
          podSelector:
            matchLabels:
              ${name}-metrics: "true"
      ports:
        - port: 7201
