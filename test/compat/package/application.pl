#!/usr/bin/perl
# An application for the guest, which has only Perl.
#
#   application.pl write    stores a new session every 300 ms, and logs each outcome with its time
#   application.pl fill N   stores N older sessions
#   application.pl lost     prints "KEY BEGAN ENDED" for each acknowledged session that is missing
use strict;
use IO::Socket::INET;

my $log = '/var/log/application';
my ($command, $count) = @ARGV;

# Unix milliseconds. Time::HiRes is not part of perl-base.
sub now {
  my $time = pack 'qq', 0, 0;
  syscall 96, $time, 0;
  my ($seconds, $microseconds) = unpack 'qq', $time;
  return $seconds * 1000 + int($microseconds / 1000);
}
sub key { sprintf '_session_id:%032x', $_[0] }
sub server { IO::Socket::INET->new('127.0.0.1:11211') }
sub request { "set $_[0] 0 86400 " . length($_[0]) . "\r\n$_[0]\r\n" }

$SIG{PIPE} = 'IGNORE';
open my $out, '>>', $log or die;
$out->autoflush(1);
if ($command eq 'write') {
  for (;; select undef, undef, undef, 0.3) {
    my $began = now;
    my ($key, $server) = (key($began), server);
    print $server request($key) if $server;
    my $outcome = !$server ? 'refused' : <$server> eq "STORED\r\n" ? 'stored' : 'failed';
    print $out "$outcome $key $began ", now, "\n";
  }
} elsif ($command eq 'fill') {
  my $server = server or die;
  for my $key (map { key($_) } 1 .. $count) {
    print $server request($key);
    print $out "stored $key 0 0\n" if <$server> eq "STORED\r\n";
  }
} else {
  open my $in, '<', $log or die;
  my @stored = map { /^stored (\S+) (\d+) (\d+)$/ ? [$1, $2, $3] : () } <$in>;
  my $server = server or die;
  while (my @batch = splice @stored, 0, 200) {
    print $server 'get ', join(' ', map { $_->[0] } @batch), "\r\n";
    my %found;
    while ((my $line = <$server> // die) ne "END\r\n") { $found{$1} = <$server> if $line =~ /^VALUE (\S+)/ }
    print "@$_\n" for grep { $found{$_->[0]} ne "$_->[0]\r\n" } @batch;
  }
}
