members 1                                => ok
m1 grant 600                             => TTL 600
m1 put a 1                               => revision 2
m1 put b 2                               => revision 3
m1 attach                                => revision 4
m1 delete b                              => deleted 1
m1 revoke                                => ok
m1 counts                                => etcd_debugging_mvcc_keys_total 1, etcd_mvcc_delete_total 2
