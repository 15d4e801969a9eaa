members 3                                => ok
/pause/1                                 => ok
m2 health                                => failed: 503 Service Unavailable
/resume/1                                => ok
