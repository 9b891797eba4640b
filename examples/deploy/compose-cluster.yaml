# Three members that find each other by a token. Build the image first (see the Dockerfile), then:
#
#     export COMPOSE_FILE=compose-cluster.yaml
#     TOKEN_FILE= docker compose up --detach --wait cache1
#     docker compose exec cache1 raftcached invite --cluster /cluster/token --address cache1
#     docker compose up --detach
#
# The first start has no token, because a token never founds a cluster. Give each application one
# member's name and port 11211. On several machines, also publish port 6001 for TCP and UDP, and set
# RAFTCACHED_SIP to the machine's address.

x-member: &member
  image: raftcached
  # Keep the prefix of your framework's sessions; this one is that of Rails.
  command: ['memcached', '-m', '256', '--keep', '_session_id:', '--cache-mode', '--when-full', 'evict']
  mem_limit: 600m
  restart: unless-stopped
  # A server writes a snapshot on shutdown.
  stop_grace_period: 1m

x-token: &token
  RAFTCACHED_CLUSTER: ${TOKEN_FILE-/cluster/token}

services:
  cache1:
    <<: *member
    environment: { <<: *token, RAFTCACHED_SIP: cache1 }
    volumes: ['cache1:/data', 'cluster:/cluster']
  cache2:
    <<: *member
    environment: { <<: *token, RAFTCACHED_SIP: cache2 }
    volumes: ['cache2:/data', 'cluster:/cluster']
  cache3:
    <<: *member
    environment: { <<: *token, RAFTCACHED_SIP: cache3 }
    volumes: ['cache3:/data', 'cluster:/cluster']

volumes:
  cache1:
  cache2:
  cache3:
  # Apart from the data, so that a member with a lost volume joins again.
  cluster:
