members 1                                => ok
m1 fill                                  => failed: ResourceExhausted: etcdserver: mvcc: database space exceeded
m1 size                                  => ~4184 KiB
