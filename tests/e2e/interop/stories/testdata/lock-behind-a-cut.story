members 3                                => ok
m2 hold mutex 8                          => ok
/cut/2                                   => ok
/advance?by=12s                          => ok
/heal                                    => ok
m1 held                                  => failed: the session has ended; keys: 0
