# Dalli. See ../proxy.test.ts for the protocol.
require 'dalli'
require 'json'

address, prefix = ARGV
$stdout.sync = true
# The default of 1 s is too short for a failover on a busy machine.
client = Dalli::Client.new(address, socket_timeout: 5)
client.set(prefix, '0', 0, raw: true)
now_ms = -> { Process.clock_gettime(Process::CLOCK_MONOTONIC, :millisecond) }
rounds, errors, slowest_ms = 0, [], 0
until IO.select([$stdin], nil, nil, 0.01)
  began = now_ms.call
  rounds += 1
  begin
    client.set("#{prefix}-value", rounds)
    got = [client.incr(prefix), client.get("#{prefix}-value")]
    raise "round #{rounds}: #{got}" unless got == [rounds, rounds]
  rescue StandardError => e
    errors << e.inspect
  end
  slowest_ms = [slowest_ms, now_ms.call - began].max
  puts 'ready' if rounds == 20
end
puts JSON.generate(rounds: rounds, errors: errors.first(3), slowestMs: slowest_ms)
