# promtool test rules alerts-test.yml
#
# The cluster main is well at first, and small has only two servers. At minute 10 the leader of main
# dies, and a second later another one leads; at minute 30 the next one dies too, and nobody leads.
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
              description: 'Start it again. If its disk is lost, start it with an empty data directory.'
      - alertname: RaftcachedMemberSilent
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, cluster: main, instance: b, member: 1a }
            exp_annotations:
              summary: 'The leader b does not hear member 1a'
              description: 'Start that server again, or look at the network between the two.'
      - { alertname: RaftcachedNoLeader, eval_time: 29m }
      - alertname: RaftcachedNoLeader
        eval_time: 32m
        exp_alerts:
          - exp_labels: { severity: critical, cluster: main }
            exp_annotations:
              summary: 'Cluster main has no leader: it refuses all requests'
              description: '`store status` says which servers have to be started.'
      - { alertname: RaftcachedNoServer, eval_time: 55m }
      - alertname: RaftcachedFewVoters
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, cluster: small }
            exp_annotations:
              summary: 'Cluster small has 2 voters: it survives the death of none'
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
              summary: 'No load balancer hears a leader of shard 1 of cluster main'
              description: 'Requests for its keys are refused, unless servers know one. `store shards` says why.'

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
              description: '`store status` has the details; docs/reference/status.md lists the codes.'

  - name: what runs out
    interval: 1m
    input_series:
      - { series: 'raftcached_memory_bytes{cluster="main", instance="a"}', values: '0+50x20' }
      - { series: 'raftcached_memory_limit_bytes{cluster="main", instance="a"}', values: '1000x20' }
      - { series: 'raftcached_disk_free_bytes{cluster="main", instance="a"}', values: '3221225472x20' }
      - { series: 'raftcached_disk_kept_bytes{cluster="main", instance="a"}', values: '2147483648x20' }
      - { series: 'raftcached_disk_free_bytes{cluster="main", instance="b"}', values: '5368709120x20' }
      - { series: 'raftcached_disk_kept_bytes{cluster="main", instance="b"}', values: '2147483648x20' }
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
              summary: 'Items take 100% of what server a has for them'
              description: 'At the limit writes are refused. Raise --memory-limit on all servers.'
      - alertname: RaftcachedDiskLow
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, cluster: main, instance: a }
            exp_annotations:
              summary: 'The disk of server a has 3GiB left'
              description: 'Writes end when half of that is gone. Make room, or move the data to a larger disk.'
      - { alertname: RaftcachedFull, eval_time: 9m }
      - alertname: RaftcachedFull
        eval_time: 16m
        exp_alerts:
          - exp_labels: { severity: critical, cluster: main, reason: memory }
            exp_annotations:
              summary: 'Cluster main refuses writes: out of memory'
              description: 'Deletes still work. Raise --memory-limit on all servers, or make room on their disks.'
      - alertname: RaftcachedRefusals
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, cluster: main, reason: no_leader }
            exp_annotations:
              summary: 'Cluster main refuses 1 requests a second: no_leader'
              description: 'The replies to clients have the reason, and `store status` what is wrong.'
      - alertname: RaftcachedConnections
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, job: raftcached, cluster: main, instance: a }
            exp_annotations:
              summary: 'Server a has 90% of the connections it takes'
              description: 'More will be refused. Raise --max-connections, or look for clients that leak them.'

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
              summary: 'One of 100 syncs of server a takes 190ms'
              description: 'Look what else uses that disk, and whether it fails. Each write waits for a sync.'
      - alertname: RaftcachedMemberBehind
        eval_time: 30m
        exp_alerts:
          - exp_labels: { severity: warning, cluster: main, instance: a, member: 2b }
            exp_annotations:
              summary: 'Member 2b is 25k entries behind'
              description: 'It would take long to take over. Its disk or its network is too slow.'
      - { alertname: RaftcachedLeaderChanges, eval_time: 40m }
      - alertname: RaftcachedLeaderChanges
        eval_time: 70m
        exp_alerts:
          - exp_labels: { severity: warning, cluster: main }
            exp_annotations:
              summary: 'Cluster main changed its leader 15 times in 15 minutes'
              description: 'Slow disks, a slow network or too little processor time are the usual causes.'
      - alertname: RaftcachedVersions
        eval_time: 70m
        exp_alerts:
          - exp_labels: { severity: warning, cluster: main }
            exp_annotations:
              summary: 'Servers of cluster main have different versions'
              description: 'An upgrade stopped half way: until it is complete, what is new is refused.'
      - alertname: RaftcachedBalancerBlind
        eval_time: 30m
        exp_alerts:
          - exp_labels: { severity: warning, cluster: main, instance: l }
            exp_annotations:
              summary: 'Load balancer l hears no leader, although there is one'
              description: 'Give the servers all load balancers in --lb, and look whether a firewall drops UDP.'
      - alertname: RaftcachedBalancerDown
        eval_time: 30m
        exp_alerts:
          - exp_labels: { severity: warning, job: raftcached-lb, cluster: main, instance: m }
            exp_annotations:
              summary: 'Load balancer m does not answer'
              description: 'Reads and writes go on. Clients that look for a server need it.'
