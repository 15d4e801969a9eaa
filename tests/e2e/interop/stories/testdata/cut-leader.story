members 3                                => ok
/cut/1                                   => ok
m3 json alarms                           => failed: Unavailable: etcdserver: request timed out
