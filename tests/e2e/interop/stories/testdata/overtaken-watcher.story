members 1                                => ok
m1 put a 1                               => revision 2
m1 put b 2                               => revision 3
/hold                                    => ok
m1 watch 2                               => ok
/compact                                 => ok
/release                                 => ok
m1 events                                => [failed: cancelled, compacted: true]
