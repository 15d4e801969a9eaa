# Creates the data that docs/console.md shows. To try it yourself, start `upkeep` in an empty directory, and run this script in another terminal.
upkeepctl put greeting hello
upkeepctl put greeting 'hello, world'
upkeepctl del nothing
upkeepctl del greeting
upkeepctl put greeting hi
for n in 1 2 3; do
	head -c 4000 /dev/zero | upkeepctl put /registry/pods/shop/web-$n
	for renewal in 1 2 3 4; do
		head -c 400 /dev/zero | upkeepctl put /registry/leases/kube-node-lease/node-$n
	done
done
upkeepctl put /app/lock me --lease "$(upkeepctl lease grant 3600 | cut -d ' ' -f 2)"
upkeepctl watch /app/ --prefix >/dev/null 2>&1 &
