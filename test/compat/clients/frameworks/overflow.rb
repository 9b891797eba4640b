# ActiveSupport's memcached store, with pages that never expire, and sessions under the keys of
# Rails. See frameworks.test.ts for the protocol.
require "logger"
require "active_support"
require "active_support/core_ext/integer/time"
require "dalli"

PAGE_BYTES = 40_000
PAGES = 120

config = ActiveSupport::OrderedOptions.new
eval(ENV.fetch("SETTINGS"))
CACHE = ActiveSupport::Cache.lookup_store(*config.cache_store)
$stdout.sync = true
$sessions = []
$count = 0

# The store logs an error instead of raising it, and reports a failed write by returning false.
def visit
  number = $count += 1
  return false unless CACHE.write("views/#{number}", Random.bytes(PAGE_BYTES))
  return true unless number % 4 == 0
  return false unless CACHE.write("_session_id:#{number}", { user: number }, expires_in: 2.weeks)
  $sessions << number
end

def visit_all
  PAGES.times { visit or abort "write #{$count} failed" }
end

ActiveSupport::Cache::MemCacheStore.logger = Logger.new($stderr, level: :error)
visit_all
puts "overflowed"
sleep 0.01 while visit
puts "disconnected"
$stdin.gets
sleep 0.05 until CACHE.write("probe", 1)
visit_all
lost = $sessions.reject { |number| CACHE.read("_session_id:#{number}") == { user: number } }
puts "#{$sessions.size} sessions, #{lost.size} lost"
