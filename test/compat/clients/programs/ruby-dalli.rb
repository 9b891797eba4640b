# The Ruby gem dalli, which speaks the binary protocol. See failover.mjs for the failover checks.
require 'dalli'

RECOVERED = 20
RECOVERY_S = 30
PAUSE_S = 0.01
WAITING_PAUSE_S = 0.05
KEYS_A_READ = 50

ADDRESS, PREFIX = ARGV
$stdout.sync = true
Dalli.logger.level = Logger::ERROR

# By default it retries a failed server after 30 s, and resends a request after 1 s, which would
# apply an increment twice.
CLIENT = Dalli::Client.new(ADDRESS, namespace: PREFIX, down_retry_delay: 1, socket_timeout: 10)

def is(got, want)
  return if got == want

  raise "line #{caller_locations(1, 1).first.lineno}: #{got.inspect[0, 200]} instead of #{want.inspect[0, 200]}"
end

def refused(reason)
  yield
rescue Dalli::DalliError => e
  raise unless e.message.include?(reason)
else
  raise "no error: #{reason}"
end

def heard(line)
  is($stdin.gets&.chomp, line)
end

def until_gone(name)
  300.times do
    return if CLIENT.get(name).nil?

    sleep 0.05
  end
  raise 'an item with an expiry of a second is still there'
end

def done?
  !!yield
rescue Dalli::DalliError
  false
end

def failover
  stored = {}
  failed_sets = increments = failed_increments = in_a_row = 0
  settled_at = nil
  CLIENT.set('counter', 0, 0, raw: true)
  (0..).each do |n|
    break if settled_at && in_a_row >= RECOVERED

    is_set = done? { CLIENT.set("n#{n}", "value #{n}") }
    is_set ? stored["n#{n}"] = "value #{n}" : failed_sets += 1
    is_incremented = done? { CLIENT.incr('counter') }
    is_incremented ? increments += 1 : failed_increments += 1
    in_a_row = is_set && is_incremented ? in_a_row + 1 : 0
    if n == RECOVERED
      puts 'ready'
      heard('write')
      puts 'writing'
    end
    if settled_at
      raise 'the library did not recover' if Time.now - settled_at > RECOVERY_S

      sleep PAUSE_S
    elsif $stdin.wait_readable(n > RECOVERED ? WAITING_PAUSE_S : PAUSE_S)
      heard('settled')
      settled_at = Time.now
      in_a_row = 0
    end
  end
  stored.each_slice(KEYS_A_READ) { |part| is(CLIENT.get_multi(part.map(&:first)), part.to_h) }
  count = CLIENT.get('counter').to_i
  raise "counter #{count}" unless count.between?(increments, increments + failed_increments)

  puts "kept #{stored.size + increments}, #{failed_sets + failed_increments} failed"
  heard('flush')
end

values = {
  'string' => "a value with \r\n in it",
  'unicode' => 'Grüße, 世界 🌍',
  'number' => 42.5,
  'structure' => { 'nested' => [1, 'two', nil] },
  'binary' => (0..255).to_a.pack('C*'),
  'empty' => '',
  'large' => Random.new(1).bytes(900_000),
  'compressed' => 'x' * 2_000_000,
  'Schlüssel-世界' => 'a unicode key',
  'k' * 300 => 'a key that it shortens',
}
values.each do |name, value|
  is(!!CLIENT.set(name, value), true)
  is(CLIENT.get(name), value)
end
is(CLIENT.get('missing'), nil)
is(CLIENT.get_multi('string', 'missing', 'number'), values.slice('string', 'number'))
CLIENT.multi { 200.times { |n| CLIENT.set("many#{n}", n) } }
is(CLIENT.get_multi((0...200).map { |n| "many#{n}" }).values.sum, 19_900)
is(CLIENT.fetch('fetched') { 'computed' }, 'computed')
is(CLIENT.fetch('fetched') { 'not again' }, 'computed')

is(!!CLIENT.add('a', 'middle', 0, raw: true), true)
is(CLIENT.add('a', 'x'), false)
is(!!CLIENT.replace('a', 'MIDDLE', 0, raw: true), true)
is(CLIENT.replace('missing', 'x'), 0) # It returns the miss's CAS unique.
is(CLIENT.append('a', ' end'), true)
is(CLIENT.prepend('a', 'begin '), true)
is(CLIENT.append('missing', 'x'), false)
is(CLIENT.get('a'), 'begin MIDDLE end')

is(!!CLIENT.cas('a') { |value| value.sub('MIDDLE', 'swapped') }, true)
is(CLIENT.cas('missing') { 'x' }, nil)
value, cas = CLIENT.get_cas('a')
is(value, 'begin swapped end')
is(!!CLIENT.set_cas('a', 'again', cas), true)
is(CLIENT.set_cas('a', 'too late', cas), false)
is(CLIENT.delete_cas('a', cas), false)
is(CLIENT.get('a'), 'again')

CLIENT.set('count', 10, 0, raw: true)
is(CLIENT.incr('count', 5), 15)
is(CLIENT.decr('count', 20), 0)
is(CLIENT.incr('missing'), nil)
is(CLIENT.incr('created', 1, 0, 7), 7)
is(CLIENT.incr('created', 1, 0, 7), 8)
refused('non-numeric') { CLIENT.incr('a') }

is(CLIENT.delete('a'), true)
is(!!CLIENT.delete('a'), false)

CLIENT.set('short', 'x', 1)
CLIENT.set('touched', 'x')
is(CLIENT.touch('touched', 100), true)
is(CLIENT.touch('missing', 1), nil)
is(CLIENT.gat('touched', 1), 'x')
is(CLIENT.gat('missing', 1), nil)
until_gone('short')
until_gone('touched')

refused('over max size') { CLIENT.set('huge', Random.new(2).bytes(1_100_000)) }
is(CLIENT.get('string'), values['string'])

version = CLIENT.version[ADDRESS]
is(version.match?(/\A\d+\.\d+\.\d+\z/), true)
is(CLIENT.stats[ADDRESS]['version'], version)

failover

is(CLIENT.flush, [true])
is(CLIENT.get('string'), nil)
CLIENT.set('string', 'again')
is(CLIENT.get('string'), 'again')
CLIENT.close
puts 'done'
