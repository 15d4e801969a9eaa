members 3                                => ok
/kill/1                                  => ok
m2 get                                   => failed: Unavailable: etcdserver: leader changed
