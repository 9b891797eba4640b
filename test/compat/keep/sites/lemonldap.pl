# lemonldap.pl PORT ACTION ARGUMENT: the sessions of LemonLDAP::NG, without its local cache.
# test/compat/applications runs the whole portal.
use strict;
use Cache::Memcached;
use Lemonldap::NG::Common::Session;

my ($port, $action, $argument) = @ARGV;
my %storage = (
    storageModule        => 'Apache::Session::Memcached',
    storageModuleOptions => {
        Servers        => "127.0.0.1:$port",
        generateModule => 'Lemonldap::NG::Common::Apache::Session::Generate::SHA256',
    },
    kind => 'SSO',
);
my $cache = Cache::Memcached->new(servers => ["127.0.0.1:$port"]);
my @names = map { "menu:$_" } 1 .. 3;

if ($action eq 'login') {
    print Lemonldap::NG::Common::Session->new({%storage, info => {uid => $argument}})->id;
} elsif ($action eq 'user') {
    print +(Lemonldap::NG::Common::Session->new({%storage, id => $argument})->data // {})->{uid};
} elsif ($action eq 'fill') {
    $cache->set($_, 'page') for @names;
} else {
    print scalar keys %{ $cache->get_multi(@names) };
}
