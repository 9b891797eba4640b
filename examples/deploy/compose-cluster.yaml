# Three members that form a cluster by themselves. Build the image first (see the Dockerfile), then:
#
#     docker compose --file compose-cluster.yaml up --detach --wait
#
# Give each application one member's name and port 11211. On several machines, also publish port 6001
# for TCP and UDP, list the machines in RAFTCACHED_PEERS, and set RAFTCACHED_SIP to the machine's address.

x-member: &member
  image: raftcached
  # Keep the prefix of your framework's sessions; this one is that of Rails.
  command: ['memcached', '-m', '256', '--keep', '_session_id:', '--cache-mode', '--when-full', 'evict']
  environment:
    RAFTCACHED_PEERS: cache1,cache2,cache3
    RAFTCACHED_CLUSTER_KEY: /cluster/key
  depends_on:
    key: { condition: service_completed_successfully }
  mem_limit: 640m
  restart: unless-stopped
  # A server writes a snapshot on shutdown.
  stop_grace_period: 1m

services:
  # Creates the key that encrypts the traffic between the members.
  key:
    image: raftcached
    command: ['sh', '-c', 'test -s /cluster/key || raftcached keygen /cluster/key']
    volumes: ['cluster:/cluster']
  cache1:
    <<: *member
    volumes: ['cache1:/data', 'cluster:/cluster:ro']
  cache2:
    <<: *member
    volumes: ['cache2:/data', 'cluster:/cluster:ro']
  cache3:
    <<: *member
    volumes: ['cache3:/data', 'cluster:/cluster:ro']

volumes:
  cache1:
  cache2:
  cache3:
  # Apart from the data, so that a member with a lost volume joins again.
  cluster:
