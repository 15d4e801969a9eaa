members 3                                => ok
m1 load 7                                => ok
m1 large                                 => failed: ResourceExhausted: etcdserver: mvcc: database space exceeded
m1 clear                                 => ok
/compact                                 => ok
/advance?by=500ms                        => ok
/defrag?member=1                         => ok
/disarm                                  => ok
/advance?by=500ms                        => ok
m1 large                                 => ok
/advance?by=500ms                        => ok
m1 alarms                                => [NOSPACE]
