# A static pod that replaces the etcd which kubeadm runs on a control plane node. The kubelet starts the pods in
# /etc/kubernetes/manifests. Replace NODE with the name of the node, ADDRESS with its IP address, and IMAGE with an image of Upkeep.
apiVersion: v1
kind: Pod
metadata:
  name: etcd
  namespace: kube-system
  labels: {component: etcd, tier: control-plane}
  annotations:
    kubeadm.kubernetes.io/etcd.advertise-client-urls: https://ADDRESS:2379
spec:
  hostNetwork: true
  priorityClassName: system-node-critical
  securityContext:
    runAsUser: 0 # owns the data and the keys that kubeadm has created
    seccompProfile: {type: RuntimeDefault}
  containers:
    - name: etcd
      image: IMAGE
      imagePullPolicy: IfNotPresent
      command:
        - upkeep
        - --name=NODE
        - --data-dir=/var/lib/etcd
        - --initial-cluster=NODE=https://ADDRESS:2380
        - --initial-advertise-peer-urls=https://ADDRESS:2380
        - --listen-peer-urls=https://ADDRESS:2380
        - --advertise-client-urls=https://ADDRESS:2379
        - --listen-client-urls=https://127.0.0.1:2379,https://ADDRESS:2379
        - --listen-metrics-urls=http://127.0.0.1:2381
        - --client-cert-auth
        - --trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt
        - --cert-file=/etc/kubernetes/pki/etcd/server.crt
        - --key-file=/etc/kubernetes/pki/etcd/server.key
        - --peer-client-cert-auth
        - --peer-trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt
        - --peer-cert-file=/etc/kubernetes/pki/etcd/peer.crt
        - --peer-key-file=/etc/kubernetes/pki/etcd/peer.key
        - --feature-gates=InitialCorruptCheck=true
        - --watch-progress-notify-interval=5s
      startupProbe:
        httpGet: {host: 127.0.0.1, port: 2381, path: /readyz}
        periodSeconds: 10
        timeoutSeconds: 15
        failureThreshold: 180 # after a crash, the start reads the whole database
      readinessProbe:
        httpGet: {host: 127.0.0.1, port: 2381, path: /readyz}
        periodSeconds: 1
        timeoutSeconds: 15
        failureThreshold: 3
      livenessProbe:
        httpGet: {host: 127.0.0.1, port: 2381, path: /livez}
        periodSeconds: 10
        timeoutSeconds: 15
        failureThreshold: 8
      resources:
        requests: {cpu: 100m, memory: 100Mi}
      volumeMounts:
        - {name: data, mountPath: /var/lib/etcd}
        - {name: certificates, mountPath: /etc/kubernetes/pki/etcd, readOnly: true}
  volumes:
    - name: data
      hostPath: {path: /var/lib/etcd, type: DirectoryOrCreate}
    - name: certificates
      hostPath: {path: /etc/kubernetes/pki/etcd, type: Directory}
