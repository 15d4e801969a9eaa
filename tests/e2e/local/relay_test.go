package local

import (
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// probes prints how the first member answers clients with all kinds of certificates and protocols.
const probes = `
url=$ETCDCTL_ENDPOINTS tls=${ETCDCTL_CERT%/*}
web() {
	curl -s --noproxy '*' --cacert "$tls/ca.crt" --cert "$tls/$1.crt" --key "$tls/$1.key" "${@:3}" $url$2 -D - |
		grep -iE '^HTTP|allow-origin|message|CommonName' || echo no answer
}
json() { web $1 $2/kv/range -d '{"key":"aw=="}' -H 'Origin: http://a.example:80'; }
web client /version --tls-max 1.2
web client /v3/kv/put -X OPTIONS -H 'Origin: http://a.example:80'
web client /v3/kv/put -X OPTIONS -H 'Origin: http://b.example:80'
json client /v3; json client /v3beta
for user in root client; do upkeepctl user add $user:secret; upkeepctl user grant-role $user root; done
upkeepctl auth enable
for name in client console member; do
	json $name /v3
	ETCDCTL_CERT=$tls/$name.crt ETCDCTL_KEY=$tls/$name.key upkeepctl put k v 2>&1 | tail -n 1
done
own=$(upkeep local client a)
for verb in kill start stop start; do
	upkeep local $verb 1
	(: </dev/tcp/127.0.0.1/${url##*:}) 2>/dev/null && echo open || echo refused
	(: </dev/tcp/127.0.0.1/${own##*:}) 2>/dev/null && echo own open || echo own refused
done
upkeepctl get k
`

// TestRelayIsInvisible compares the answers of a member with those through its relay.
func TestRelayIsInvisible(t *testing.T) {
	for name, flags := range map[string]string{
		"strict": "--tls-min-version=TLS1.3 --cors=http://a.example:80", "no gateway": "--enable-grpc-gateway=false",
	} {
		t.Run(name, func(t *testing.T) {
			proc.Needs(t, "curl")
			d := newDeveloper(t)
			d.environ = append(d.environ, "probes="+probes)
			cluster := " --members 1 --tls -- --bcrypt-cost=4 " + flags
			d.run("upkeep local start --base-port $port" + cluster)
			direct := d.run(`eval "$(upkeep local env)"; bash -c "$probes"`,
				"HTTP", "OK", "denied", "\nrefused\nown refused", "\nopen\nown open", "k\nv")
			if relayed := d.run("upkeep local exec" + cluster + ` -- bash -c "$probes"`); relayed != direct {
				t.Errorf("the member answers\n%s\nbut the relay\n%s", direct, relayed)
			}
		})
	}
}

// TestOlderEtcd checks that etcd 3.5 gets its own flags, and room for the next test although it reports no quota.
func TestOlderEtcd(t *testing.T) {
	t.Parallel()
	a := runWith(t, []string{"UPKEEP_ETCD=" + proc.Peer(t, "etcd-3.5")}, "--members=1", "--", "--unsafe-no-fsync",
		"--experimental-compaction-batch-limit", "10", "--quota-backend-bytes=1000000", "--backend-batch-limit=1")
	client, ctx := a.client(t, nil), limited(t)
	var err error
	for err == nil {
		_, err = client.Put(ctx, "k", strings.Repeat("v", 100_000))
	}
	wantError(t, rpctypes.ErrNoSpace)(nil, err)
	a.must(t, "/reset")
	wantError(t, nil)(a.client(t, nil).Put(ctx, "k", strings.Repeat("v", 200_000)))
}
