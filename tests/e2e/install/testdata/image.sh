# Follows the instructions of the Containerfile in the directory $1, for the architecture $2, without a container engine. Then runs the
# result like a container: as the user of the image, with only the files of the image, and in a separate network.
# Must be run in an empty directory.
instruction() { sed -n "s/^$1 //p" "$image/Containerfile"; }
words() { tr -d '[]",'; } # converts a JSON list to words
image=$1

instruction COPY | sed "s/\${TARGETARCH}/$2/" | while read -r first second third; do
	case $first in
	--chown=*) owner=${first#--chown=} from=$second to=root$third ;;
	*) owner=0:0 from=$first to=root$second ;;
	esac
	mkdir -p "$to"
	cp -R "$image/$from." "$to"
	(cd "$image/$from" && find . -mindepth 1) | (cd "$to" && xargs chown "$owner")
done
user=$(instruction USER)
chroot=$(command -v chroot)
container() { env -i "$(instruction ENV)" "$chroot" --userspec="$user" root "$@"; }
grep -q "BEGIN CERTIFICATE" root/etc/ssl/certs/ca-certificates.crt
echo 127.0.0.1 localhost > root/etc/hosts # container engines create this file

ip link set lo up
container $(instruction ENTRYPOINT | words) $(instruction CMD | words) > log 2>&1 &
member=$!
until container $(instruction HEALTHCHECK | sed 's/.* CMD //' | words); do
	kill -0 $member || { cat log; exit 1; }
	sleep 1
done
container /usr/bin/upkeepctl put greeting hello
test "$(stat -c %u:%g root/data/member)" = "$user"
container /usr/bin/upkeepctl snapshot save /data/saved.db
gzip root/data/saved.db
container /usr/bin/upkeepctl snapshot status /data/saved.db.gz # needs /tmp
kill $member
wait $member || test $? = 143 # ended by SIGTERM
