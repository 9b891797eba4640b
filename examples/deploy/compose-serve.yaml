# In place of a memcached service: only the image and the volume are new. Build the image first:
#
#     docker build --file examples/deploy/Dockerfile --tag raftcached .

services:
  memcached:
    image: raftcached
    # Keep the prefix of your framework's sessions; this one is that of Rails.
    command: ['memcached', '-m', '256', '--keep', '_session_id:', '--cache-mode', '--when-full', 'evict']
    volumes: ['memcached:/data']
    mem_limit: 640m
    restart: unless-stopped
    # The server writes a snapshot on shutdown.
    stop_grace_period: 1m

volumes:
  memcached:
