members 3                                => ok
m1 grant 600                             => TTL 600
/defrag?member=1&by=9m                   => ok
m2 renew                                 => TTL 600
m2 put a 1                               => revision 2
m2 renew                                 => failed: Unavailable: etcdserver: request timed out
