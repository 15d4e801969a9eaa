members 1                                => ok
/defrag?member=1&by=9m                   => ok
m1 json briefly grant 600                => failed: no answer
m1 briefly status                        => failed: no answer
m1 briefly renew                         => failed: no answer
m1 briefly health                        => failed: no answer
m1 metrics                               => etcd_disk_defrag_inflight 1, etcd_server_has_leader 1, etcd_server_quota_backend_bytes 4.194304e+06
m1 json list                             => 1 members
/kill/1                                  => ok
/start/1                                 => ok
m1 status                                => has leader: true, has errors: false
