apiVersion: v2
name: raftcached
description: A replicated store for the sessions and the cache of any memcached client
type: application
# The release workflow sets the version, and the default of `image`.
version: 0.0.0
keywords: [memcached, sessions, cache, raft]
