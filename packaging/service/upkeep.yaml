# The settings of the service upkeep. The keys are the names of the flags that upkeep(1) describes.
# Beside this file, only the flags and environment variables that Upkeep adds to etcd's take effect.
#
#   upkeep config --config-file /etc/upkeep/upkeep.yaml    shows the resulting configuration
#   systemctl restart upkeep                               applies a change

data-dir: /var/lib/upkeep

# Without changes, this is a cluster of one member for programs on this machine. In a cluster of three, each member has its own
# name and address, and all have the same initial-cluster. Set them before the first start, because a member that has
# run alone stays alone:
#
#name: m1
#listen-client-urls: http://10.0.0.1:2379,http://127.0.0.1:2379
#advertise-client-urls: http://10.0.0.1:2379
#listen-peer-urls: http://10.0.0.1:2380
#initial-advertise-peer-urls: http://10.0.0.1:2380
#initial-cluster: m1=http://10.0.0.1:2380,m2=http://10.0.0.2:2380,m3=http://10.0.0.3:2380

# The user upkeep must be able to read the certificates. With certificates, the URLs above must start with https.
#
#client-transport-security:
#  cert-file: /etc/upkeep/member.crt
#  key-file: /etc/upkeep/member.key
#  trusted-ca-file: /etc/upkeep/ca.crt
#peer-transport-security:
#  cert-file: /etc/upkeep/member.crt
#  key-file: /etc/upkeep/member.key
#  trusted-ca-file: /etc/upkeep/ca.crt

# How much history to keep: a number of hours, or a duration such as 30m. 0 keeps all of it.
#
#auto-compaction-retention: "1"
