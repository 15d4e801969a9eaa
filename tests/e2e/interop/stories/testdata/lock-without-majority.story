members 3                                => ok
m1 hold election 8 roaming               => ok
/kill/2                                  => ok
/kill/3                                  => ok
/advance?by=14s                          => ok
/start/2                                 => ok
/start/3                                 => ok
/lead/1                                  => ok
/advance?by=12s                          => ok
m1 held                                  => failed: the session has ended; keys: 0
