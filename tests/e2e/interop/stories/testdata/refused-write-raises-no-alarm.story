members 3                                => ok
m1 fill                                  => failed: ResourceExhausted: etcdserver: mvcc: database space exceeded
/advance?by=500ms                        => ok
m1 clear                                 => ok
/compact                                 => ok
/advance?by=500ms                        => ok
/defrag?member=1                         => ok
/disarm                                  => ok
m1 attach                                => failed: NotFound: etcdserver: requested lease not found
/advance?by=500ms                        => ok
m1 alarms                                => []
