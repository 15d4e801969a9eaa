members 3                                => ok
m3 hold mutex 8 roaming                  => ok
/cut/3                                   => ok
/advance?by=12s                          => ok
/heal                                    => ok
/advance?by=12s                          => ok
m1 held                                  => the session continues; keys: 1
