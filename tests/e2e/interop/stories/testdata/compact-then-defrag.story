members 1                                => ok
m1 churn                                 => ok
m1 compact                               => ok
/defrag?member=1                         => ok
m1 size                                  => ~2520 KiB
