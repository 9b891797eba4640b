#!/usr/bin/perl
# An application for the guest, which has only Perl.
#
#   application.pl write     logs users in and out and reads their sessions, and logs each outcome with its time
#   application.pl fill N    stores N older sessions
#   application.pl pages N   stores N pages of 20 kB
#   application.pl lost      prints "KEY BEGAN ENDED" for each acknowledged login or logout that was ever found undone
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
sub request { "set $_[0] 0 86400 2000\r\n" . pack('A2000', $_[0]) . "\r\n" }

$SIG{PIPE} = 'IGNORE';
open my $out, '>>', $log or die;
$out->autoflush(1);

# The last acknowledged write of each key, and those that a read has contradicted.
my (%last, @undone);
sub note {
  my ($outcome, $key, @times) = @_;
  if ($outcome eq 'undone') { push @undone, "$key @times" }
  elsif ($outcome eq 'stored' || $outcome eq 'deleted') { $last{$key} = [$outcome, @times] }
  elsif ($outcome eq 'deleting') { delete $last{$key} }
}
sub record { note @_; print $out "@_\n" }
sub replay { open my $in, '<', $log or die; /^\w+ \S+ \d+ \d+\n/ && note split while <$in> }
sub ask {
  my $server = server or record('refused', '-', 0, 0), return '';
  print $server $_[0];
  return <$server> // '';
}

if ($command eq 'write') {
  replay;
  my @keys = keys %last;
  for (;; select undef, undef, undef, 0.03) {
    my $began = now;
    my $key = key $began;
    record ask(request $key) eq "STORED\r\n" ? 'stored' : 'failed', $key, $began, now;
    push @keys, $key;
    $key = $keys[rand @keys];
    my ($outcome, @times) = @{$last{$key} or next};
    record 'undone', $key, @times if ask("mg $key\r\n") eq ($outcome eq 'stored' ? "EN\r\n" : "HD\r\n");
    next if $outcome ne 'stored' || rand() > 0.8;
    record 'deleting', $key, 0, 0;
    $began = now;
    record 'deleted', $key, $began, now if ask("delete $key\r\n") eq "DELETED\r\n";
  }
} elsif ($command eq 'fill') {
  my $server = server or die;
  for my $key (map { key($_) } 1 .. $count) {
    print $server request($key);
    record 'stored', $key, 0, 0 if <$server> eq "STORED\r\n";
  }
} elsif ($command eq 'pages') {
  my $server = server or die;
  # A full memcached would otherwise evict old sessions for new ones.
  my @spare = map { key(2**31 + $_) } 1 .. 800;
  print $server request($_) and scalar <$server> for @spare;
  syswrite $server, "set page$_ 0 0 20000\r\n" . 'x' x 20000 . "\r\n" and scalar <$server> for 1 .. $count;
  print $server "delete $_\r\n" and scalar <$server> for @spare;
} else {
  replay;
  my %before = %last;
  my @keys = keys %before;
  my $server = server or die;
  my %found;
  while (my @batch = splice @keys, 0, 100) {
    print $server "get @batch\r\n";
    while ((my $line = <$server> // die) ne "END\r\n") { $found{$1} = index(<$server>, $1) == 0 if $line =~ /^VALUE (\S+)/ }
  }
  # A user may have logged out meanwhile.
  @undone = ();
  replay;
  for my $key (grep { $last{$_} && $last{$_}[0] eq $before{$_}[0] } keys %before) {
    my ($outcome, @times) = @{$last{$key}};
    push @undone, "$key @times" if $outcome eq 'stored' xor $found{$key};
  }
  print "$_\n" for @undone;
}
