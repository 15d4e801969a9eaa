members 1                                => ok
m1 load 3                                => ok
m1 stall                                 => ok
m1 json briefly defragment               => failed: no answer
m1 finish                                => ok
m1 get                                   => revision 4:
