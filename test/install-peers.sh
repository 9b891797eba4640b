#!/bin/sh
# Installs the Debian packages that only some tests and the benchmark use. Without them those
# tests are skipped, and the benchmark leaves them out. With the argument `all`, it also installs what
# only `npm run suite -- all` needs.
set -eu
packages="
  chromium
  curl
  default-jdk-headless
  docker-compose
  etcd-server
  fish
  libapache-session-memcached-perl
  libcache-memcached-fast-perl
  libcache-memcached-perl
  iproute2
  liblemonldap-ng-common-perl
  libmemcached-tools
  libspymemcached-java
  memcached
  mmdebstrap
  netcat-openbsd
  nftables
  nutcracker
  openssl
  php-cli
  php-laravel-framework
  php-memcached
  php-symfony-cache
  php-symfony-lock
  procps
  prometheus
  python3-binary-memcached
  python3-django
  python3-flask-caching
  python3-flask-session
  python3-pylibmc
  python3-pymemcache
  rclone
  redis-server
  ruby
  ruby-actionpack
  ruby-activesupport
  ruby-connection-pool
  ruby-dalli
  systemd
  systemd-container
  tcpdump
  zsh
"

# from_conda NAME PACKAGE...: installs programs that Debian lacks into /opt/raftcached-NAME/bin.
from_conda() {
  prefix=/opt/raftcached-$1
  shift
  [ -d "$prefix/bin" ] ||
    micromamba create --yes --quiet --prefix "$prefix" --override-channels --channel conda-forge "$@" ||
    echo "not root, or no micromamba: tests will be skipped that need one of $*"
}
from_conda helm kubernetes-helm
if [ "${1-}" = all ]; then
  packages="$packages catatonit containernetworking-plugins e2fsprogs lintian qemu-system-x86"
  packages="$packages php-memcache python3-celery"
  packages="$packages libplack-middleware-session-perl python3-beaker python3-cherrypy3"
  packages="$packages php-horde-cache php-horde-hashtable php-horde-memcache php-horde-sessionhandler python3-memcache"
  # Without php-cgi, Roundcube would bring Apache.
  packages="$packages php-cgi roundcube-core roundcube-sqlite3"
  from_conda gitea gitea
  # Docker's own package of containerd conflicts with Debian's.
  command -v containerd >/dev/null || packages="$packages containerd runc"
  from_conda kubernetes kubernetes-server=1.34 kubernetes-client etcd coredns
fi
if dpkg -s $packages >/dev/null 2>&1; then
  exit 0
fi
if [ "$(id -u)" != 0 ] || ! command -v apt-get >/dev/null; then
  echo "not root, or no apt-get: tests will be skipped that need one of" $packages
  exit 0
fi
# Only their programs are wanted: while this file says so, no package starts a service.
policy=/usr/sbin/policy-rc.d
if [ ! -e $policy ]; then
  trap 'rm -f $policy' EXIT
  printf '#!/bin/sh\nexit 101\n' >$policy
  chmod +x $policy
fi
# Roundcube would otherwise create a database in a server of this machine.
echo 'roundcube-core roundcube/dbconfig-install boolean false' | debconf-set-selections
apt-get update -qq && apt-get install -y -qq --no-install-recommends $packages >/dev/null ||
  echo "could not install: tests will be skipped that need one of" $packages
