# Loaded before a test of memcached's, for what it has to do otherwise here.
package Adapted;
use strict;
use MemcachedTest ();
use Socket qw(MSG_DONTWAIT MSG_PEEK);

no warnings 'redefine';

# Only memcached's debug build can move its clock (debugtime); here a test waits instead,
# and a bit longer, because clocks that count whole seconds are late by up to one.
*MemcachedTest::mem_move_time = sub { select undef, undef, undef, $_[1] + 1.5 };

# A test goes on with its connection while that has a peer. This store's servers still
# listen for a while after they have ended one, so that their last reply arrives.
my $sock = \&Memcached::Handle::sock;
*Memcached::Handle::sock = sub {
    my ($self) = @_;
    my $next = '';
    my $is_over = $self->{conn}
        && defined recv($self->{conn}, $next, 1, MSG_PEEK | MSG_DONTWAIT)
        && $next eq '';
    return $is_over ? $self->new_sock : $sock->($self);
};

1;
