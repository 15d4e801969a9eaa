# Starts the etcd program $2 as kubeadm does on a control plane node, with the certificates in the directory $3. Then replaces it with the
# static pod $1, which must take over its data. The directory $4 contains the image, and $5 is the architecture.
programs=$4/linux/$5
ip address add 10.0.0.1/32 dev lo
for path in etc var/lib; do # changes to the directories that kubeadm uses stay in memory
	mkdir -p "$path/upper" "$path/work"
	mount -t overlay overlay -o "lowerdir=/$path,upperdir=$path/upper,workdir=$path/work" "/$path"
done
mkdir -p /etc/kubernetes/pki
cp -R "$3" /etc/kubernetes/pki/etcd
cd /etc/kubernetes/pki/etcd
ctl() { "$programs/upkeepctl" --endpoints https://127.0.0.1:2379 --cacert ca.crt --cert server.crt --key server.key "$@"; }

"$2" --name=n1 --data-dir=/var/lib/etcd \
	--initial-cluster=n1=https://10.0.0.1:2380 --initial-advertise-peer-urls=https://10.0.0.1:2380 \
	--listen-peer-urls=https://10.0.0.1:2380 --advertise-client-urls=https://10.0.0.1:2379 \
	--listen-client-urls=https://127.0.0.1:2379,https://10.0.0.1:2379 --listen-metrics-urls=http://127.0.0.1:2381 \
	--client-cert-auth=true --trusted-ca-file=ca.crt --cert-file=server.crt --key-file=server.key \
	--peer-client-cert-auth=true --peer-trusted-ca-file=ca.crt --peer-cert-file=peer.crt --peer-key-file=peer.key \
	--experimental-initial-corrupt-check=true --experimental-watch-progress-notify-interval=5s --snapshot-count=10000 \
	> /run/etcd.log 2>&1 &
etcd=$!
until ctl endpoint health; do
	kill -0 $etcd || { cat /run/etcd.log; exit 1; }
	sleep 0.5
done
ctl put /registry/before etcd
kill $etcd
wait $etcd || true

engine build --format docker --tag upkeep "$4"
sed -e 's/NODE/n1/' -e 's/ADDRESS/10.0.0.1/' -e 's/IMAGE/localhost\/upkeep:latest/' "$1" > /run/etcd.yaml
engine kube play /run/etcd.yaml
until curl --silent --fail http://127.0.0.1:2381/readyz; do sleep 0.5; done
curl --silent --fail http://127.0.0.1:2381/livez
test "$(ctl get /registry/before --print-value-only)" = etcd
ctl put /registry/after upkeep
engine pod stop etcd
