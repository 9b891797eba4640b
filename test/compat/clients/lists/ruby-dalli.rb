# The Ruby gem dalli, with several servers: ../lists.ts says what it prints.
require 'dalli'
require 'English'
require 'json'

addresses, settings = ARGV
Dalli.logger.level = Logger::FATAL
$stdout.sync = true
client = Dalli::Client.new(addresses.split(','), JSON.parse(settings, symbolize_names: true))
(0..).each do |n|
  begun = Time.now
  key = "#{$PID}-#{n % 100}"
  is_done =
    begin
      client.set(key, n) && client.get(key) == n
    rescue Dalli::DalliError
      false
    end
  puts [(begun.to_f * 1000).to_i, ((Time.now - begun) * 1000).to_i, is_done ? 1 : 0].join(' ')
  sleep 0.01
end
