members 3                                => ok
m1 grant 600                             => TTL 600
/cut/1                                   => ok
m1 ttl                                   => granted 600, keys []
