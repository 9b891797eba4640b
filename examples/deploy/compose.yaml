# Three servers, a load balancer and a proxy on one machine. In this folder:
#
#     docker compose up --detach --build
#     docker compose exec lb raftcached status
#
# Memcached clients connect to the proxy, at port 11211 (HTTP: 12211).
# The load balancer has the ports 5002 and 8000 (HTTP), the servers 7001 to 7003 and 8001 to 8003
# (HTTP). The machine itself reaches them at 127.0.0.1, other containers of this network at
# `raftcached`. Both work because the processes share one network namespace and advertise 0.0.0.0,
# which clients replace with the host that they connected to. Peer ports are bound to the
# namespace's loopback interface, which is unreachable from outside.

x-container: &container
  image: raftcached
  # Also restarts after a reboot. To remove a server, stop its container first, and
  # then use `raftcached remove`: otherwise it rejoins.
  restart: unless-stopped
  # A server writes a snapshot on shutdown.
  stop_grace_period: 5m
  cap_drop: [ALL]
  security_opt: ['no-new-privileges:true']
  read_only: true

x-process: &process
  <<: *container
  pull_policy: never # the service `raftcached` builds the image
  network_mode: service:raftcached
  ulimits:
    nofile: 65536

x-server: &server
  <<: *process
  # Items may use under a third of this memory.
  mem_limit: 2g

x-health: &health
  interval: 10s
  timeout: 5s
  retries: 3
  start_period: 1m

services:
  # Only holds the network namespace, so that the other containers can restart independently.
  raftcached:
    <<: *container
    build:
      context: ../..
      dockerfile: examples/deploy/Dockerfile
    entrypoint: [sleep, infinity]
    init: true
    healthcheck:
      disable: true
    ports:
      - '127.0.0.1:5002:5002'
      - '127.0.0.1:7001-7003:7001-7003'
      - '127.0.0.1:8000-8003:8000-8003'
      - '127.0.0.1:11211:11211'
      - '127.0.0.1:12211:12211'

  proxy:
    <<: *process
    command: proxy --cip 0.0.0.0 --lb 127.0.0.1:5002 --http-host raftcached
    healthcheck:
      <<: *health
      test:
        - CMD
        - node
        - --eval
        - "fetch('http://127.0.0.1:12211/readyz').then(({ ok }) => process.exit(ok ? 0 : 1))"

  lb:
    <<: *process
    command: addlb --cip 0.0.0.0 --data /data --http-host raftcached
    healthcheck:
      <<: *health
      test:
        - CMD
        - node
        - --eval
        - "fetch('http://127.0.0.1:8000/livez').then(({ ok }) => process.exit(ok ? 0 : 1))"
    volumes: ['lb:/data']

  srv1:
    <<: *server
    command: >-
      addsrv --cip 0.0.0.0 --advertise-cip 0.0.0.0 --cport 7001 --sport 6001
      --data /data --http-host raftcached
    healthcheck:
      <<: *health
      test:
        - CMD
        - node
        - --eval
        - "fetch('http://127.0.0.1:8001/readyz').then(({ ok }) => process.exit(ok ? 0 : 1))"
    volumes: ['srv1:/data']

  srv2:
    <<: *server
    command: >-
      addsrv --cip 0.0.0.0 --advertise-cip 0.0.0.0 --cport 7002 --sport 6002
      --data /data --http-host raftcached
    healthcheck:
      <<: *health
      test:
        - CMD
        - node
        - --eval
        - "fetch('http://127.0.0.1:8002/readyz').then(({ ok }) => process.exit(ok ? 0 : 1))"
    volumes: ['srv2:/data']

  srv3:
    <<: *server
    command: >-
      addsrv --cip 0.0.0.0 --advertise-cip 0.0.0.0 --cport 7003 --sport 6003
      --data /data --http-host raftcached
    healthcheck:
      <<: *health
      test:
        - CMD
        - node
        - --eval
        - "fetch('http://127.0.0.1:8003/readyz').then(({ ok }) => process.exit(ok ? 0 : 1))"
    volumes: ['srv3:/data']

volumes:
  lb:
  srv1:
  srv2:
  srv3:
