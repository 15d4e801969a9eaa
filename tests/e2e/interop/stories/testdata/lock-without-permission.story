members 1                                => ok
m1 protect                               => ok
m1 login app                             => ok
m1 hold mutex 8                          => ok
m1 login root                            => ok
m1 forbid                                => ok
/advance?by=12s                          => ok
m1 held                                  => failed: the session has ended; keys: 0
