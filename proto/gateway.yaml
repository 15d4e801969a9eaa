# The HTTP path of each call. `make proto` reads this file, so that the .proto files need no annotations. The paths are those of etcd, except
# for maintenance/compaction, members/list and cluster/status, and for those of the services Operations, Upkeep and Inspect.
type: google.api.Service
config_version: 3
http:
  rules:
    # KV
    - selector: upkeep.etcdserverpb.KV.Range
      post: /v3/kv/range
      body: "*"
    - selector: upkeep.etcdserverpb.KV.Put
      post: /v3/kv/put
      body: "*"
    - selector: upkeep.etcdserverpb.KV.DeleteRange
      post: /v3/kv/deleterange
      body: "*"
    - selector: upkeep.etcdserverpb.KV.Txn
      post: /v3/kv/txn
      body: "*"
    - selector: upkeep.etcdserverpb.KV.Compact
      post: /v3/kv/compaction
      body: "*"
      additional_bindings:
        - post: /v3/maintenance/compaction
          body: "*"
    # Watch
    - selector: upkeep.etcdserverpb.Watch.Watch
      post: /v3/watch
      body: "*"
    # Lease
    - selector: upkeep.etcdserverpb.Lease.LeaseGrant
      post: /v3/lease/grant
      body: "*"
    - selector: upkeep.etcdserverpb.Lease.LeaseRevoke
      post: /v3/lease/revoke
      body: "*"
      additional_bindings:
        - post: /v3/kv/lease/revoke
          body: "*"
    - selector: upkeep.etcdserverpb.Lease.LeaseKeepAlive
      post: /v3/lease/keepalive
      body: "*"
    - selector: upkeep.etcdserverpb.Lease.LeaseTimeToLive
      post: /v3/lease/timetolive
      body: "*"
      additional_bindings:
        - post: /v3/kv/lease/timetolive
          body: "*"
    - selector: upkeep.etcdserverpb.Lease.LeaseLeases
      post: /v3/lease/leases
      body: "*"
      additional_bindings:
        - post: /v3/kv/lease/leases
          body: "*"
    # Cluster
    - selector: upkeep.etcdserverpb.Cluster.MemberAdd
      post: /v3/cluster/member/add
      body: "*"
    - selector: upkeep.etcdserverpb.Cluster.MemberRemove
      post: /v3/cluster/member/remove
      body: "*"
    - selector: upkeep.etcdserverpb.Cluster.MemberUpdate
      post: /v3/cluster/member/update
      body: "*"
    - selector: upkeep.etcdserverpb.Cluster.MemberList
      post: /v3/cluster/member/list
      body: "*"
      additional_bindings:
        - post: /v3/members/list
          body: "*"
        - get: /v3/members/list
    - selector: upkeep.etcdserverpb.Cluster.MemberPromote
      post: /v3/cluster/member/promote
      body: "*"
    # Maintenance
    - selector: upkeep.etcdserverpb.Maintenance.Alarm
      post: /v3/maintenance/alarm
      body: "*"
    - selector: upkeep.etcdserverpb.Maintenance.Status
      post: /v3/maintenance/status
      body: "*"
      additional_bindings:
        - post: /v3/cluster/status
          body: "*"
        - get: /v3/cluster/status
    - selector: upkeep.etcdserverpb.Maintenance.Defragment
      post: /v3/maintenance/defragment
      body: "*"
    - selector: upkeep.etcdserverpb.Maintenance.Hash
      post: /v3/maintenance/hash
      body: "*"
    - selector: upkeep.etcdserverpb.Maintenance.HashKV
      post: /v3/maintenance/hashkv
      body: "*"
    - selector: upkeep.etcdserverpb.Maintenance.Snapshot
      post: /v3/maintenance/snapshot
      body: "*"
    - selector: upkeep.etcdserverpb.Maintenance.MoveLeader
      post: /v3/maintenance/transfer-leadership
      body: "*"
    - selector: upkeep.etcdserverpb.Maintenance.Downgrade
      post: /v3/maintenance/downgrade
      body: "*"
    # Auth
    - selector: upkeep.etcdserverpb.Auth.AuthEnable
      post: /v3/auth/enable
      body: "*"
    - selector: upkeep.etcdserverpb.Auth.AuthDisable
      post: /v3/auth/disable
      body: "*"
    - selector: upkeep.etcdserverpb.Auth.AuthStatus
      post: /v3/auth/status
      body: "*"
    - selector: upkeep.etcdserverpb.Auth.Authenticate
      post: /v3/auth/authenticate
      body: "*"
    - selector: upkeep.etcdserverpb.Auth.UserAdd
      post: /v3/auth/user/add
      body: "*"
    - selector: upkeep.etcdserverpb.Auth.UserGet
      post: /v3/auth/user/get
      body: "*"
    - selector: upkeep.etcdserverpb.Auth.UserList
      post: /v3/auth/user/list
      body: "*"
    - selector: upkeep.etcdserverpb.Auth.UserDelete
      post: /v3/auth/user/delete
      body: "*"
    - selector: upkeep.etcdserverpb.Auth.UserChangePassword
      post: /v3/auth/user/changepw
      body: "*"
    - selector: upkeep.etcdserverpb.Auth.UserGrantRole
      post: /v3/auth/user/grant
      body: "*"
    - selector: upkeep.etcdserverpb.Auth.UserRevokeRole
      post: /v3/auth/user/revoke
      body: "*"
    - selector: upkeep.etcdserverpb.Auth.RoleAdd
      post: /v3/auth/role/add
      body: "*"
    - selector: upkeep.etcdserverpb.Auth.RoleGet
      post: /v3/auth/role/get
      body: "*"
    - selector: upkeep.etcdserverpb.Auth.RoleList
      post: /v3/auth/role/list
      body: "*"
    - selector: upkeep.etcdserverpb.Auth.RoleDelete
      post: /v3/auth/role/delete
      body: "*"
    - selector: upkeep.etcdserverpb.Auth.RoleGrantPermission
      post: /v3/auth/role/grant
      body: "*"
    - selector: upkeep.etcdserverpb.Auth.RoleRevokePermission
      post: /v3/auth/role/revoke
      body: "*"
    # Lock
    - selector: upkeep.v3lockpb.Lock.Lock
      post: /v3/lock/lock
      body: "*"
    - selector: upkeep.v3lockpb.Lock.Unlock
      post: /v3/lock/unlock
      body: "*"
    # Election
    - selector: upkeep.v3electionpb.Election.Campaign
      post: /v3/election/campaign
      body: "*"
    - selector: upkeep.v3electionpb.Election.Proclaim
      post: /v3/election/proclaim
      body: "*"
    - selector: upkeep.v3electionpb.Election.Leader
      post: /v3/election/leader
      body: "*"
    - selector: upkeep.v3electionpb.Election.Observe
      post: /v3/election/observe
      body: "*"
    - selector: upkeep.v3electionpb.Election.Resign
      post: /v3/election/resign
      body: "*"
    # Operations
    - selector: upkeep.gatewaypb.Operations.Defrag
      post: /v3/maintenance/defrag
      body: "*"
    - selector: upkeep.gatewaypb.Operations.SaveSnapshot
      post: /v3/snapshot/save
      body: "*"
    - selector: upkeep.gatewaypb.Operations.RestoreSnapshot
      post: /v3/snapshot/restore
    # Upkeep
    - selector: upkeep.v1.Upkeep.Status
      post: /v3/upkeep/status
      body: "*"
    - selector: upkeep.v1.Upkeep.Plan
      post: /v3/upkeep/plan
      body: "*"
    - selector: upkeep.v1.Upkeep.Run
      post: /v3/upkeep/run
      body: "*"
    - selector: upkeep.v1.Upkeep.Follow
      post: /v3/upkeep/follow
      body: "*"
    - selector: upkeep.v1.Upkeep.Pause
      post: /v3/upkeep/pause
      body: "*"
    - selector: upkeep.v1.Upkeep.Resume
      post: /v3/upkeep/resume
      body: "*"
    - selector: upkeep.v1.Upkeep.History
      post: /v3/upkeep/history
      body: "*"
    - selector: upkeep.v1.Upkeep.GetPolicy
      post: /v3/upkeep/policy/get
      body: "*"
    - selector: upkeep.v1.Upkeep.SetPolicy
      post: /v3/upkeep/policy/set
      body: "*"
    - selector: upkeep.v1.Upkeep.CancelRun
      post: /v3/upkeep/cancel
      body: "*"
    - selector: upkeep.v1.Upkeep.ListBackups
      post: /v3/upkeep/backup/list
      body: "*"
    - selector: upkeep.v1.Upkeep.VerifyBackup
      post: /v3/upkeep/backup/verify
      body: "*"
    - selector: upkeep.v1.Upkeep.Progress
      post: /v3/upkeep/progress
      body: "*"
    - selector: upkeep.v1.Upkeep.SetPlainLog
      post: /v3/upkeep/plain-log
      body: "*"
    - selector: upkeep.v1.Upkeep.Limits
      post: /v3/upkeep/limits
      body: "*"
    - selector: upkeep.v1.Upkeep.SetLimit
      post: /v3/upkeep/limits/set
      body: "*"
    # Inspect
    - selector: upkeep.inspect.v1.Inspect.Key
      post: /v3/inspect/key
      body: "*"
    - selector: upkeep.inspect.v1.Inspect.History
      post: /v3/inspect/history
      body: "*"
    - selector: upkeep.inspect.v1.Inspect.Usage
      post: /v3/inspect/usage
      body: "*"
    - selector: upkeep.inspect.v1.Inspect.Writers
      post: /v3/inspect/writers
      body: "*"
    - selector: upkeep.inspect.v1.Inspect.Times
      post: /v3/inspect/times
      body: "*"
    - selector: upkeep.inspect.v1.Inspect.File
      post: /v3/inspect/file
      body: "*"
    - selector: upkeep.inspect.v1.Inspect.Page
      post: /v3/inspect/page
      body: "*"
    - selector: upkeep.inspect.v1.Inspect.Log
      post: /v3/inspect/log
      body: "*"
    - selector: upkeep.inspect.v1.Inspect.Raft
      post: /v3/inspect/raft
      body: "*"
    - selector: upkeep.inspect.v1.Inspect.Watchers
      post: /v3/inspect/watchers
      body: "*"
    - selector: upkeep.inspect.v1.Inspect.Leases
      post: /v3/inspect/leases
      body: "*"
