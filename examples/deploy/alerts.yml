# Alerts for Prometheus. `critical` means that requests are failing, or soon will; `warning` needs
# attention the same day. The remedies are in docs/guides/troubleshoot.md, and for each problem code
# in docs/reference/status.md#problems.

groups:
  - name: raftcached
    rules:
      - alert: RaftcachedNoLeader
        expr: max by (cluster) (raftcached_has_leader) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: 'Cluster {{ $labels.cluster }} has no leader: all requests fail'
          description: '`raftcached status` shows which servers to start.'

      - alert: RaftcachedShardNoLeader
        expr: max by (cluster, shard) (raftcached_balancer_shard_has_leader) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: 'No load balancer can reach a leader of shard {{ $labels.shard }} of cluster {{ $labels.cluster }}'
          description: 'Requests for its keys fail, unless the servers can reach a leader. `raftcached shards` shows why.'

      # Covers what the other rules do not: lost servers, certificates, migrations, and shards
      # that cannot reach each other.
      - alert: RaftcachedProblem
        expr: max by (cluster, code, severity) (raftcached_problems) > 0
        for: 5m
        annotations:
          summary: 'Cluster {{ $labels.cluster }} has the problem {{ $labels.code }}'
          description: '`raftcached status` has the details; docs/reference/status.md lists the codes.'

      - alert: RaftcachedNoServer
        expr: max by (cluster) (up{job="raftcached"}) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'No server of cluster {{ $labels.cluster }} answers'
          description: 'Either all are down, or Prometheus cannot reach their HTTP ports.'

      - alert: RaftcachedServerDown
        expr: up{job="raftcached"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: 'Server {{ $labels.instance }} does not answer'
          description: 'Restart it. If its disk is lost, start it with an empty data directory.'

      # Also covers a server that no load balancer knows, because its --lb is wrong.
      - alert: RaftcachedServerOutside
        expr: raftcached_has_leader == 0 and on (cluster) raftcached_leader == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Server {{ $labels.instance }} is running, but follows no leader'
          description: 'It cannot join the cluster, or has lost contact with it. Read its log.'

      - alert: RaftcachedServerNotJoined
        expr: max by (cluster) (raftcached_balancer_unjoined_servers) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'A running server cannot join cluster {{ $labels.cluster }}'
          description: '`raftcached status` names the server and the reason.'

      - alert: RaftcachedMemberSilent
        expr: raftcached_member_up == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: 'The leader {{ $labels.instance }} cannot reach member {{ $labels.member }}'
          description: 'Restart that server, or check the network between the two.'

      - alert: RaftcachedFewVoters
        # A sole voter that is its cluster's only target is a single server, which is healthy.
        expr: >-
          min by (cluster) (raftcached_voters and raftcached_leader == 1) < 3
          unless on (cluster)
          (raftcached_voters == 1 and on (cluster) count by (cluster) (up{job=~"raftcached.*"}) == 1)
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'Cluster {{ $labels.cluster }} has {{ $value }} voters: it cannot tolerate a failure'
          description: 'Start another server, with an empty data directory.'

      - alert: RaftcachedLeaderChanges
        expr: max by (cluster) (increase(raftcached_leader_changes_total[15m])) > 4
        labels: { severity: warning }
        annotations:
          summary: 'Cluster {{ $labels.cluster }} changed its leader {{ $value | humanize }} times in 15 minutes'
          description: 'The usual causes are slow disks, a slow network or CPU starvation.'

      - alert: RaftcachedMemberBehind
        expr: raftcached_member_behind_entries > 1000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Member {{ $labels.member }} is {{ $value | humanize }} entries behind'
          description: 'It would be slow to take over as leader. Its disk or its network is too slow.'

      - alert: RaftcachedMemoryLow
        # A full cache is healthy.
        expr: raftcached_memory_unevictable_bytes / raftcached_memory_limit_bytes > 0.7
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Kept items use {{ $value | humanizePercentage }} of the memory limit of server {{ $labels.instance }}'
          description: 'At the limit, writes are rejected or kept items are evicted, as `raftcached config when-full` says. Raise --memory-limit on all servers.'

      - alert: RaftcachedKeptEvictions
        expr: max by (cluster) (increase(raftcached_kept_evictions_total[1h])) > 0
        labels: { severity: warning }
        annotations:
          summary: 'Cluster {{ $labels.cluster }} evicts its least used kept items'
          description: 'Idle users may be logged out. Raise --memory-limit on all servers, or give sessions a shorter lifetime.'

      - alert: RaftcachedDiskLow
        # The log counts as free space, because each snapshot compacts it.
        expr: >-
          raftcached_disk_free_bytes < raftcached_disk_warning_bytes
          unless raftcached_disk_free_bytes + raftcached_log_bytes >= raftcached_disk_warning_bytes
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The disk of server {{ $labels.instance }} has {{ $value | humanize1024 }}B left'
          description: 'Writes are rejected once only the reserved space is left. Free some space, or move the data to a larger disk.'

      - alert: RaftcachedFull
        expr: sum by (cluster, reason) (rate(raftcached_refused_total{reason=~"memory|disk"}[5m])) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'Cluster {{ $labels.cluster }} rejects writes: out of {{ $labels.reason }}'
          description: 'Deletes still work. Raise --memory-limit on all servers, or free some disk space.'

      - alert: RaftcachedRefusals
        expr: sum by (cluster, reason) (rate(raftcached_refused_total{reason=~"no_leader|outcome_unknown"}[5m])) > 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Cluster {{ $labels.cluster }} rejects {{ $value | humanize }} requests per second: {{ $labels.reason }}'
          description: 'The error replies give the reason, and `raftcached status` shows the problem.'

      - alert: RaftcachedSlowDisk
        expr: >-
          histogram_quantile(0.99, sum by (cluster, instance, le)
          (rate(raftcached_log_sync_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'The p99 fsync latency of server {{ $labels.instance }} is {{ $value | humanizeDuration }}'
          description: 'Every write waits for an fsync. Check whether the disk is shared or failing.'

      - alert: RaftcachedConnections
        expr: memcached_current_connections{job="raftcached"} / memcached_max_connections > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Server {{ $labels.instance }} has {{ $value | humanizePercentage }} of its maximum connections'
          description: 'Connections over the limit are rejected. Raise --max-connections, or look for clients that leak them.'

      # Allows for daily backups. RaftcachedProblem reports a failed or stopped schedule sooner.
      - alert: RaftcachedBackupOld
        expr: min by (cluster) (raftcached_backup_age_seconds) > 26 * 3600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The last good backup of cluster {{ $labels.cluster }} is {{ $value | humanizeDuration }} old'
          description: 'Check the job that runs `raftcached backup`, and read its log.'

      - alert: RaftcachedVersions
        expr: count by (cluster) (count by (cluster, version) (raftcached_build_info{job="raftcached"})) > 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: 'Servers of cluster {{ $labels.cluster }} have different versions'
          description: 'An upgrade is incomplete. New features are unavailable until it finishes.'

      - alert: RaftcachedBalancerBlind
        expr: >-
          raftcached_balancer_has_leader == 0 and on (cluster) raftcached_leader == 1
          unless on (instance) raftcached_balancer_shard_has_leader
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: 'Load balancer {{ $labels.instance }} cannot reach the leader, although there is one'
          description: 'List all load balancers in --lb on every server, and check whether a firewall drops UDP.'

      - alert: RaftcachedBalancerDown
        expr: up{job="raftcached-lb"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: 'Load balancer {{ $labels.instance }} does not answer'
          description: 'Reads and writes continue, but clients need it to discover servers.'

      - alert: RaftcachedProxyDown
        expr: up{job="raftcached-proxy"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'Proxy {{ $labels.instance }} does not answer'
          description: 'Its clients get no replies. Restart it.'

      - alert: RaftcachedProxyNotReady
        expr: raftcached_proxy_ready == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'Proxy {{ $labels.instance }} cannot reach a leader'
          description: 'Requests of its clients fail. Its /readyz gives the reason.'

      - alert: RaftcachedProxyErrors
        expr: sum by (cluster, instance) (rate(raftcached_proxy_errors_total[5m])) > 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Proxy {{ $labels.instance }} fails {{ $value | humanize }} requests per second'
          description: 'The error replies give the reason. Check that it can reach the servers of every shard.'
