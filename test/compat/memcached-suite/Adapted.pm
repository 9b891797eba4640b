# Loaded before each of memcached's tests, to adapt it to this store.
package Adapted;
use strict;
use MemcachedTest ();
use Socket qw(MSG_DONTWAIT MSG_PEEK);

no warnings 'redefine';

# Only memcached's debug build can move its clock (debugtime), so sleep instead, with a margin
# because clocks that count whole seconds lag by up to one.
*MemcachedTest::mem_move_time = sub { select undef, undef, undef, $_[1] + 1.5 };

# A test reuses its connection while that has a peer. This store keeps a closed connection half-open
# for a while, so that the last reply arrives; reconnect in that case.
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
