members 3                                => ok
/kill/1                                  => ok
m2 put b 1                               => failed: Unavailable: etcdserver: request timed out
m2 get                                   => revision 1:
