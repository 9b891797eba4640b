# Clears ActiveSupport's cache among other requests. See cache-mode.test.ts for the protocol.
require "logger"
require "active_support"
require "active_support/core_ext/integer/time"
require "dalli"

config = ActiveSupport::OrderedOptions.new
eval(ENV.fetch("SETTINGS"))
store, address, options = config.cache_store
cache = ActiveSupport::Cache.lookup_store(store, address, options.merge(socket_timeout: 10))
ActiveSupport::Cache::MemCacheStore.logger = Logger.new($stderr, level: :error)
$stdout.sync = true

pages = Array.new(20) { |number| "views/#{number}" }
count = 0
old_count = 0
until IO.select([$stdin], nil, nil, 0)
  pages.each { |page| cache.write(page, "old") or abort "a page was not stored" }
  cache.write("_session_id:#{count}", count, expires_in: 2.weeks) or abort "a session was not stored"
  cache.clear or abort "the cache was not cleared"
  old_count += cache.read_multi(*pages).size
  puts "clearing" if (count += 1) == 1
end
lost = (0...count).reject { |number| cache.read("_session_id:#{number}") == number }
puts "#{count} clears, #{old_count} old pages, #{lost.size} sessions lost"
