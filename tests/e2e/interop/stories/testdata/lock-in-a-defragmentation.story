members 3                                => ok
m1 load 3                                => ok
m2 hold mutex 8 roaming                  => ok
m2 stall                                 => ok
m2 briefly defragment                    => failed: no answer
/advance?by=12s                          => ok
m1 finish                                => ok
m1 held                                  => failed: the session has ended; keys: 0
