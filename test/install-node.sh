#!/bin/sh
# Prints the directory with `node` of a major version, by default the one that we ship. Unless that is the
# current Node.js, it installs conda-forge's build once.
set -eu
major=${1:-$(cat "$(dirname "$0")/../.node-version")}
case $(node --version) in "v$major."*) exec node --print 'path.dirname(process.execPath)' ;; esac
prefix=${XDG_CACHE_HOME:-$HOME/.cache}/raftcached/node-$major
if [ ! -x "$prefix/bin/node" ]; then
  if ! command -v micromamba >/dev/null; then
    echo "Node.js $major is needed: run this with that version, or install micromamba" >&2
    exit 1
  fi
  micromamba create --yes --quiet --prefix "$prefix" --override-channels --channel conda-forge "nodejs=$major" >&2
fi
echo "$prefix/bin"
