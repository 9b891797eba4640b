# The Perl module Cache::Memcached, with several servers: ../lists.ts says what it prints.
use strict;
use warnings;
use Cache::Memcached;
use Time::HiRes qw(sleep time);

my ($addresses) = @ARGV;
$| = 1;
my $client = Cache::Memcached->new({ servers => [split /,/, $addresses] });
for (my $n = 0; ; $n++) {
    my $begun = time;
    my $key = "$$-" . $n % 100;
    my $is_done = $client->set($key, $n) && ($client->get($key) // '') eq $n;
    # Otherwise it skips each server that refused a connection for 30 s, and ends up with none.
    $client->forget_dead_hosts unless $is_done;
    printf "%d %d %d\n", $begun * 1000, (time - $begun) * 1000, $is_done ? 1 : 0;
    sleep 0.01;
}
