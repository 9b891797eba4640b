# The Rails client of settings.test.ts, which describes the protocol.
require 'active_support'
require 'active_support/cache'

_software, port, settings = ARGV
$stdout.sync = true
store = ActiveSupport::Cache.lookup_store(:mem_cache_store, "127.0.0.1:#{port}", **eval("{#{settings}}"))
store.write('user', 'alice')
puts 'ready'
$stdin.each_line do |line|
  puts "#{line.strip} #{store.read('user') == 'alice' ? 'hit' : 'failed'}"
end
