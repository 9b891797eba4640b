# promtool test rules alerts-test.yml
#
# The cluster main starts healthy, and small has only two servers. At minute 10 main's leader fails,
# and another is elected a second later. At minute 30 that one fails too, and quorum is lost.
# Servers a, b and c are main's; d and e are small's.

rule_files: [alerts.yml]
evaluation_interval: 15s

tests:
  - name: servers that die
    interval: 1m
    input_series:
      - { series: 'up{job="raftcached", cluster="main", instance="a"}', values: '1x9 0x50' }
      - { series: 'up{job="raftcached", cluster="main", instance="b"}', values: '1x29 0x30' }
      - { series: 'up{job="raftcached", cluster="main", instance="c"}', values: '1x59' }
      - { series: 'raftcached_has_leader{cluster="main", instance="a"}', values: '1x9 stale' }
      - { series: 'raftcached_has_leader{cluster="main", instance="b"}', values: '1x29 stale' }
      - { series: 'raftcached_has_leader{cluster="main", instance="c"}', values: '1x29 0x30' }
      - { series: 'raftcached_leader{cluster="main", instance="a"}', values: '1x9 stale' }
      - { series: 'raftcached_leader{cluster="main", instance="b"}', values: '0x9 1x19 stale' }
      - { series: 'raftcached_leader{cluster="main", instance="c"}', values: '0x59' }
      - { series: 'raftcached_voters{cluster="main", instance="a"}', values: '3x9 stale' }
      - { series: 'raftcached_voters{cluster="main", instance="b"}', values: '3x29 stale' }
      - { series: 'raftcached_voters{cluster="main", instance="c"}', values: '3x59' }
      - { series: 'raftcached_member_up{cluster="main", instance="b", member="1a"}', values: '_x9 0x19 stale' }
      - { series: 'raftcached_has_leader{cluster="small", instance="d"}', values: '1x59' }
      - { series: 'raftcached_leader{cluster="small", instance="d"}', values: '1x59' }
      - { series: 'raftcached_voters{cluster="small", instance="d"}', values: '2x59' }
    alert_rule_test:
      - { alertname: RaftcachedServerDown, eval_time: 9m }
      - { alertname: RaftcachedMemberSilent, eval_time: 9m }
      - alertname: RaftcachedServerDown
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: raftcached, cluster: main, instance: a }
            exp_annotations:
              summary: 'Server a does not answer'
              description: 'Restart it. If its disk is lost, start it with an empty data directory.'
      - alertname: RaftcachedMemberSilent
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, cluster: main, instance: b, member: 1a }
            exp_annotations:
              summary: 'The leader b cannot reach member 1a'
              description: 'Restart that server, or check the network between the two.'
      - { alertname: RaftcachedNoLeader, eval_time: 29m }
      - alertname: RaftcachedNoLeader
        eval_time: 32m
        exp_alerts:
          - exp_labels: { severity: critical, cluster: main }
            exp_annotations:
              summary: 'Cluster main has no leader: all requests fail'
              description: '`raftcached status` shows which servers to start.'
      - { alertname: RaftcachedNoServer, eval_time: 55m }
      - alertname: RaftcachedFewVoters
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, cluster: small }
            exp_annotations:
              summary: 'Cluster small has 2 voters: it cannot tolerate a failure'
              description: 'Start another server, with an empty data directory.'

  - name: one voter is too few for a cluster, but not for a single server
    interval: 1m
    input_series:
      - { series: 'up{job="raftcached", cluster="single", instance="a"}', values: '1x20' }
      - { series: 'raftcached_leader{cluster="single", instance="a"}', values: '1x20' }
      - { series: 'raftcached_voters{cluster="single", instance="a"}', values: '1x20' }
      - { series: 'up{job="raftcached", cluster="pair", instance="b"}', values: '1x20' }
      - { series: 'up{job="raftcached", cluster="pair", instance="c"}', values: '0x20' }
      - { series: 'raftcached_leader{cluster="pair", instance="b"}', values: '1x20' }
      - { series: 'raftcached_voters{cluster="pair", instance="b"}', values: '1x20' }
    alert_rule_test:
      - alertname: RaftcachedFewVoters
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, cluster: pair }
            exp_annotations:
              summary: 'Cluster pair has 1 voters: it cannot tolerate a failure'
              description: 'Start another server, with an empty data directory.'

  - name: a shard without a leader
    interval: 1m
    input_series:
      - { series: 'raftcached_leader{cluster="main", instance="a"}', values: '1x20' }
      - { series: 'raftcached_has_leader{cluster="main", instance="a"}', values: '1x20' }
      - { series: 'raftcached_has_leader{cluster="main", instance="b"}', values: '0x20' }
      - { series: 'raftcached_balancer_has_leader{cluster="main", instance="l"}', values: '0x20' }
      - { series: 'raftcached_balancer_shard_has_leader{cluster="main", instance="l", shard="0"}', values: '1x20' }
      - { series: 'raftcached_balancer_shard_has_leader{cluster="main", instance="l", shard="1"}', values: '0x20' }
    alert_rule_test:
      - { alertname: RaftcachedNoLeader, eval_time: 10m }
      - { alertname: RaftcachedBalancerBlind, eval_time: 10m }
      - alertname: RaftcachedShardNoLeader
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: critical, cluster: main, shard: 1 }
            exp_annotations:
              summary: 'No load balancer can reach a leader of shard 1 of cluster main'
              description: 'Requests for its keys fail, unless the servers can reach a leader. `raftcached shards` shows why.'

  - name: a problem that the diagnosis names
    interval: 1m
    input_series:
      - { series: 'raftcached_problems{cluster="main", instance="a", code="certificateExpiring", severity="warning"}', values: '1x20' }
      - { series: 'raftcached_problems{cluster="main", instance="a", code="noLeader", severity="critical"}', values: '0x20' }
    alert_rule_test:
      - { alertname: RaftcachedProblem, eval_time: 4m }
      - alertname: RaftcachedProblem
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, cluster: main, code: certificateExpiring }
            exp_annotations:
              summary: 'Cluster main has the problem certificateExpiring'
              description: '`raftcached status` has the details; docs/reference/status.md lists the codes.'

  - name: what runs out
    interval: 1m
    input_series:
      - { series: 'raftcached_memory_unevictable_bytes{cluster="main", instance="a"}', values: '0+50x20' }
      - { series: 'raftcached_memory_limit_bytes{cluster="main", instance="a"}', values: '1000x20' }
      - { series: 'raftcached_memory_bytes{cluster="main", instance="cache"}', values: '1000x20' }
      - { series: 'raftcached_memory_unevictable_bytes{cluster="main", instance="cache"}', values: '100x20' }
      - { series: 'raftcached_memory_limit_bytes{cluster="main", instance="cache"}', values: '1000x20' }
      - { series: 'raftcached_disk_free_bytes{cluster="main", instance="a"}', values: '3221225472x20' }
      - { series: 'raftcached_disk_warning_bytes{cluster="main", instance="a"}', values: '4294967296x20' }
      - { series: 'raftcached_disk_free_bytes{cluster="main", instance="b"}', values: '5368709120x20' }
      - { series: 'raftcached_disk_warning_bytes{cluster="main", instance="b"}', values: '4294967296x20' }
      - { series: 'raftcached_disk_free_bytes{cluster="main", instance="small"}', values: '524288000x20' }
      - { series: 'raftcached_disk_warning_bytes{cluster="main", instance="small"}', values: '536870912x20' }
      - { series: 'raftcached_log_bytes{cluster="main", instance="small"}', values: '1000x20' }
      - { series: 'raftcached_log_bytes{cluster="main", instance="a"}', values: '1000x20' }
      - { series: 'raftcached_disk_free_bytes{cluster="main", instance="cache"}', values: '3221225472x20' }
      - { series: 'raftcached_disk_warning_bytes{cluster="main", instance="cache"}', values: '4294967296x20' }
      - { series: 'raftcached_log_bytes{cluster="main", instance="cache"}', values: '1800000000x20' }
      - { series: 'raftcached_refused_total{cluster="main", instance="a", reason="memory"}', values: '0x10 60+60x10' }
      - { series: 'raftcached_refused_total{cluster="main", instance="a", reason="no_leader"}', values: '0x10 60+60x10' }
      - { series: 'raftcached_refused_total{cluster="main", instance="a", reason="other"}', values: '0+60x20' }
      - { series: 'raftcached_refused_total{cluster="main", instance="b", reason="disk"}', values: '7x20' }
      - { series: 'memcached_current_connections{job="raftcached", cluster="main", instance="a"}', values: '9000x20' }
      - { series: 'memcached_max_connections{job="raftcached", cluster="main", instance="a"}', values: '10000x20' }
    alert_rule_test:
      - { alertname: RaftcachedMemoryLow, eval_time: 15m }
      - alertname: RaftcachedMemoryLow
        eval_time: 23m
        exp_alerts:
          - exp_labels: { severity: warning, cluster: main, instance: a }
            exp_annotations:
              summary: 'Kept items use 100% of the memory limit of server a'
              description: 'At the limit, writes are rejected or kept items are evicted, as `raftcached config when-full` says. Raise --memory-limit on all servers.'
      - alertname: RaftcachedDiskLow
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, cluster: main, instance: a }
            exp_annotations:
              summary: 'The disk of server a has 3GiB left'
              description: 'Writes are rejected once only the reserved space is left. Free some space, or move the data to a larger disk.'
          - exp_labels: { severity: warning, cluster: main, instance: small }
            exp_annotations:
              summary: 'The disk of server small has 500MiB left'
              description: 'Writes are rejected once only the reserved space is left. Free some space, or move the data to a larger disk.'
      - { alertname: RaftcachedFull, eval_time: 9m }
      - alertname: RaftcachedFull
        eval_time: 16m
        exp_alerts:
          - exp_labels: { severity: critical, cluster: main, reason: memory }
            exp_annotations:
              summary: 'Cluster main rejects writes: out of memory'
              description: 'Deletes still work. Raise --memory-limit on all servers, or free some disk space.'
      - alertname: RaftcachedRefusals
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, cluster: main, reason: no_leader }
            exp_annotations:
              summary: 'Cluster main rejects 1 requests per second: no_leader'
              description: 'The error replies give the reason, and `raftcached status` shows the problem.'
      - alertname: RaftcachedConnections
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, job: raftcached, cluster: main, instance: a }
            exp_annotations:
              summary: 'Server a has 90% of its maximum connections'
              description: 'Connections over the limit are rejected. Raise --max-connections, or look for clients that leak them.'

  - name: what is slow, or differs
    interval: 1m
    input_series:
      - { series: 'raftcached_log_sync_seconds_bucket{cluster="main", instance="a", le="0.1"}', values: '0+90x90' }
      - { series: 'raftcached_log_sync_seconds_bucket{cluster="main", instance="a", le="0.2"}', values: '0+100x90' }
      - { series: 'raftcached_log_sync_seconds_bucket{cluster="main", instance="a", le="+Inf"}', values: '0+100x90' }
      - { series: 'raftcached_log_sync_seconds_bucket{cluster="main", instance="b", le="0.1"}', values: '0+100x90' }
      - { series: 'raftcached_log_sync_seconds_bucket{cluster="main", instance="b", le="0.2"}', values: '0+100x90' }
      - { series: 'raftcached_log_sync_seconds_bucket{cluster="main", instance="b", le="+Inf"}', values: '0+100x90' }
      - { series: 'raftcached_member_behind_entries{cluster="main", instance="a", member="2b"}', values: '25000x90' }
      - { series: 'raftcached_member_behind_entries{cluster="main", instance="a", member="3c"}', values: '12x90' }
      - { series: 'raftcached_leader_changes_total{cluster="main", instance="a"}', values: '1x40 1+1x50' }
      - { series: 'raftcached_build_info{job="raftcached", cluster="main", instance="a", version="0.1.0"}', values: '1x90' }
      - { series: 'raftcached_build_info{job="raftcached", cluster="main", instance="b", version="0.2.0"}', values: '1x90' }
      - { series: 'raftcached_leader{cluster="main", instance="a"}', values: '1x90' }
      - { series: 'raftcached_balancer_has_leader{cluster="main", instance="l"}', values: '0x90' }
      - { series: 'up{job="raftcached-lb", cluster="main", instance="m"}', values: '0x90' }
    alert_rule_test:
      - alertname: RaftcachedSlowDisk
        eval_time: 30m
        exp_alerts:
          - exp_labels: { severity: warning, cluster: main, instance: a }
            exp_annotations:
              summary: 'The p99 fsync latency of server a is 190ms'
              description: 'Every write waits for an fsync. Check whether the disk is shared or failing.'
      - alertname: RaftcachedMemberBehind
        eval_time: 30m
        exp_alerts:
          - exp_labels: { severity: warning, cluster: main, instance: a, member: 2b }
            exp_annotations:
              summary: 'Member 2b is 25k entries behind'
              description: 'It would be slow to take over as leader. Its disk or its network is too slow.'
      - { alertname: RaftcachedLeaderChanges, eval_time: 40m }
      - alertname: RaftcachedLeaderChanges
        eval_time: 70m
        exp_alerts:
          - exp_labels: { severity: warning, cluster: main }
            exp_annotations:
              summary: 'Cluster main changed its leader 15 times in 15 minutes'
              description: 'The usual causes are slow disks, a slow network or CPU starvation.'
      - alertname: RaftcachedVersions
        eval_time: 70m
        exp_alerts:
          - exp_labels: { severity: warning, cluster: main }
            exp_annotations:
              summary: 'Servers of cluster main have different versions'
              description: 'An upgrade is incomplete. New features are unavailable until it finishes.'
      - alertname: RaftcachedBalancerBlind
        eval_time: 30m
        exp_alerts:
          - exp_labels: { severity: warning, cluster: main, instance: l }
            exp_annotations:
              summary: 'Load balancer l cannot reach the leader, although there is one'
              description: 'List all load balancers in --lb on every server, and check whether a firewall drops UDP.'
      - alertname: RaftcachedBalancerDown
        eval_time: 30m
        exp_alerts:
          - exp_labels: { severity: warning, job: raftcached-lb, cluster: main, instance: m }
            exp_annotations:
              summary: 'Load balancer m does not answer'
              description: 'Reads and writes continue, but clients need it to discover servers.'

  - name: backups that stop, and a follower that missed the latest
    interval: 1m
    input_series:
      - { series: 'raftcached_backup_age_seconds{cluster="main", instance="a"}', values: '93000+60x30' }
      - { series: 'raftcached_backup_age_seconds{cluster="small", instance="d"}', values: '0+60x30' }
      - { series: 'raftcached_backup_age_seconds{cluster="small", instance="e"}', values: '99000+60x30' }
    alert_rule_test:
      - { alertname: RaftcachedBackupOld, eval_time: 10m }
      - alertname: RaftcachedBackupOld
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, cluster: main }
            exp_annotations:
              summary: 'The last good backup of cluster main is 1d 2h 10m 0s old'
              description: 'Check the job that runs `raftcached backup`, and read its log.'

  - name: a server that cannot join, and proxies that fail
    interval: 1m
    input_series:
      - { series: 'raftcached_leader{cluster="main", instance="a"}', values: '1x20' }
      - { series: 'raftcached_has_leader{cluster="main", instance="a"}', values: '1x20' }
      - { series: 'raftcached_has_leader{cluster="main", instance="b"}', values: '0x20' }
      - { series: 'raftcached_balancer_unjoined_servers{cluster="main", instance="l"}', values: '1x20' }
      - { series: 'up{job="raftcached-proxy", cluster="main", instance="p"}', values: '0x20' }
      - { series: 'raftcached_proxy_ready{cluster="main", instance="q"}', values: '0x20' }
      - { series: 'raftcached_proxy_ready{cluster="main", instance="r"}', values: '1x20' }
      - { series: 'raftcached_proxy_errors_total{cluster="main", instance="r", reason="definite"}', values: '0+60x20' }
    alert_rule_test:
      - alertname: RaftcachedServerOutside
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, cluster: main, instance: b }
            exp_annotations:
              summary: 'Server b is running, but follows no leader'
              description: 'It cannot join the cluster, or has lost contact with it. Read its log.'
      - alertname: RaftcachedServerNotJoined
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, cluster: main }
            exp_annotations:
              summary: 'A running server cannot join cluster main'
              description: '`raftcached status` names the server and the reason.'
      - alertname: RaftcachedProxyDown
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: critical, job: raftcached-proxy, cluster: main, instance: p }
            exp_annotations:
              summary: 'Proxy p does not answer'
              description: 'Its clients get no replies. Restart it.'
      - alertname: RaftcachedProxyNotReady
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: critical, cluster: main, instance: q }
            exp_annotations:
              summary: 'Proxy q cannot reach a leader'
              description: 'Requests of its clients fail. Its /readyz gives the reason.'
      - alertname: RaftcachedProxyErrors
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, cluster: main, instance: r }
            exp_annotations:
              summary: 'Proxy r fails 1 requests per second'
              description: 'The error replies give the reason. Check that it can reach the servers of every shard.'

  - name: kept items are evicted
    interval: 1m
    input_series:
      - { series: 'raftcached_kept_evictions_total{cluster="main", instance="a"}', values: '0x10 1+1x10' }
    alert_rule_test:
      - { alertname: RaftcachedKeptEvictions, eval_time: 9m }
      - alertname: RaftcachedKeptEvictions
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, cluster: main }
            exp_annotations:
              summary: 'Cluster main evicts its least used kept items'
              description: 'Idle users may be logged out. Raise --memory-limit on all servers, or give sessions a shorter lifetime.'
