# plack.pl HTTP_PORT PORT: Plack::Middleware::Session, beside a cache whose keys end like its IDs.
use strict;
use Cache::Memcached;
use Digest::SHA 'sha1_hex';
use HTTP::Server::PSGI;
use Plack::Middleware::Session;
use Plack::Session::Store::Cache;

my ($http_port, $port) = @ARGV;
my $cache = Cache::Memcached->new(servers => ["127.0.0.1:$port"]);
my $site = sub {
    my ($path, $user, $session) = @{ +shift }{qw(PATH_INFO QUERY_STRING psgix.session)};
    if ($path eq '/login') {
        $session->{user} = $user;
        $cache->set('page:' . sha1_hex($user), 'page', 3600);
    }
    return [200, [], [$session->{user} // '']];
};
my $store = Plack::Session::Store::Cache->new(cache => $cache);
HTTP::Server::PSGI->new(host => '127.0.0.1', port => $http_port)
    ->run(Plack::Middleware::Session->wrap($site, store => $store));
