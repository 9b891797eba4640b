# Alerts for Prometheus. `critical` means that clients are refused, or soon will be; `warning`, that
# somebody should look today. What to do about each is in docs/guides/troubleshoot.md.

groups:
  - name: raftcached
    rules:
      - alert: RaftcachedNoLeader
        expr: max by (cluster) (raftcached_has_leader) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: 'Cluster {{ $labels.cluster }} has no leader: it refuses all requests'
          description: '`store status` says which servers have to be started.'

      - alert: RaftcachedShardNoLeader
        expr: max by (cluster, shard) (raftcached_balancer_shard_has_leader) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: 'No load balancer hears a leader of shard {{ $labels.shard }} of cluster {{ $labels.cluster }}'
          description: 'Requests for its keys are refused, unless servers know one. `store shards` says why.'

      # Covers what the other rules do not: certificates, migrations, and shards that cannot reach each other.
      - alert: RaftcachedProblem
        expr: max by (cluster, code, severity) (raftcached_problems) > 0
        for: 5m
        annotations:
          summary: 'Cluster {{ $labels.cluster }} has the problem {{ $labels.code }}'
          description: '`store status` has the details; docs/reference/status.md lists the codes.'

      - alert: RaftcachedNoServer
        expr: max by (cluster) (up{job="raftcached"}) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'No server of cluster {{ $labels.cluster }} answers'
          description: 'Either all are down, or Prometheus does not reach their HTTP ports.'

      - alert: RaftcachedServerDown
        expr: up{job="raftcached"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: 'Server {{ $labels.instance }} does not answer'
          description: 'Start it again. If its disk is lost, start it with an empty data directory.'

      - alert: RaftcachedMemberSilent
        expr: raftcached_member_up == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: 'The leader {{ $labels.instance }} does not hear member {{ $labels.member }}'
          description: 'Start that server again, or look at the network between the two.'

      - alert: RaftcachedFewVoters
        expr: min by (cluster) (raftcached_voters and raftcached_leader == 1) < 3
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'Cluster {{ $labels.cluster }} has {{ $value }} voters: it survives the death of none'
          description: 'Start another server, with an empty data directory.'

      - alert: RaftcachedLeaderChanges
        expr: max by (cluster) (increase(raftcached_leader_changes_total[15m])) > 4
        labels: { severity: warning }
        annotations:
          summary: 'Cluster {{ $labels.cluster }} changed its leader {{ $value | humanize }} times in 15 minutes'
          description: 'Slow disks, a slow network or too little processor time are the usual causes.'

      - alert: RaftcachedMemberBehind
        expr: raftcached_member_behind_entries > 1000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Member {{ $labels.member }} is {{ $value | humanize }} entries behind'
          description: 'It would take long to take over. Its disk or its network is too slow.'

      - alert: RaftcachedMemoryLow
        expr: raftcached_memory_bytes / raftcached_memory_limit_bytes > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Items take {{ $value | humanizePercentage }} of what server {{ $labels.instance }} has for them'
          description: 'At the limit writes are refused. Raise --memory-limit on all servers.'

      - alert: RaftcachedDiskLow
        expr: raftcached_disk_free_bytes < 2 * raftcached_disk_kept_bytes
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The disk of server {{ $labels.instance }} has {{ $value | humanize1024 }}B left'
          description: 'Writes end when half of that is gone. Make room, or move the data to a larger disk.'

      - alert: RaftcachedFull
        expr: sum by (cluster, reason) (rate(raftcached_refused_total{reason=~"memory|disk"}[5m])) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'Cluster {{ $labels.cluster }} refuses writes: out of {{ $labels.reason }}'
          description: 'Deletes still work. Raise --memory-limit on all servers, or make room on their disks.'

      - alert: RaftcachedRefusals
        expr: sum by (cluster, reason) (rate(raftcached_refused_total{reason=~"no_leader|outcome_unknown"}[5m])) > 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Cluster {{ $labels.cluster }} refuses {{ $value | humanize }} requests a second: {{ $labels.reason }}'
          description: 'The replies to clients have the reason, and `store status` what is wrong.'

      - alert: RaftcachedSlowDisk
        expr: >-
          histogram_quantile(0.99, sum by (cluster, instance, le)
          (rate(raftcached_log_sync_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'One of 100 syncs of server {{ $labels.instance }} takes {{ $value | humanizeDuration }}'
          description: 'Look what else uses that disk, and whether it fails. Each write waits for a sync.'

      - alert: RaftcachedConnections
        expr: memcached_current_connections{job="raftcached"} / memcached_max_connections > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Server {{ $labels.instance }} has {{ $value | humanizePercentage }} of the connections it takes'
          description: 'More will be refused. Raise --max-connections, or look for clients that leak them.'

      - alert: RaftcachedVersions
        expr: count by (cluster) (count by (cluster, version) (raftcached_build_info{job="raftcached"})) > 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: 'Servers of cluster {{ $labels.cluster }} have different versions'
          description: 'An upgrade stopped half way: until it is complete, what is new is refused.'

      - alert: RaftcachedBalancerBlind
        expr: >-
          raftcached_balancer_has_leader == 0 and on (cluster) raftcached_leader == 1
          unless on (instance) raftcached_balancer_shard_has_leader
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: 'Load balancer {{ $labels.instance }} hears no leader, although there is one'
          description: 'Give the servers all load balancers in --lb, and look whether a firewall drops UDP.'

      - alert: RaftcachedBalancerDown
        expr: up{job="raftcached-lb"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: 'Load balancer {{ $labels.instance }} does not answer'
          description: 'Reads and writes go on. Clients that look for a server need it.'
