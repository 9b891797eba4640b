# Sessions in ActiveSupport's memcached store. See maintenance.test.ts for the protocol.
require "logger"
require "active_support"
require "active_support/core_ext/integer/time"
require "dalli"

USERS = 10

config = ActiveSupport::OrderedOptions.new
def config.session_store(*) = nil
eval(ENV.fetch("SETTINGS"))
Dalli.logger = Logger.new($stderr)
cache = ActiveSupport::Cache.lookup_store(*config.cache_store)
$stdout.sync = true
USERS.times { |user| cache.write("_session_id:#{user}", 0) }
puts "ready"
visits = logouts = errors = longest = 0
loop do
  began = Process.clock_gettime(Process::CLOCK_MONOTONIC)
  key = "_session_id:#{visits % USERS}"
  # The store reports an error as a miss or as a failed write.
  logouts += 1 unless cache.read(key)
  errors += 1 unless cache.write(key, visits)
  visits += 1
  longest = [longest, Process.clock_gettime(Process::CLOCK_MONOTONIC) - began].max
  next unless IO.select([$stdin], nil, nil, 0.02)
  puts "#{$stdin.gets.strip}: #{visits} #{logouts} #{errors} #{(1000 * longest).round}"
  visits = logouts = errors = longest = 0
end
