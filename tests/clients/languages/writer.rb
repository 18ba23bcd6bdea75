# frozen_string_literal: true

# Writes with redis-rb or redis-client until it is killed. failover.py describes its argument and
# its output.

require 'json'

task = JSON.parse(ARGV.fetch(0), symbolize_names: true)
options = { sentinels: task[:servers], role: :master, timeout: task[:timeout_ms] / 1000.0 }
if task[:client] == 'redis-client'
  require 'redis-client'
  client = RedisClient.sentinel(name: 'mymaster', **options).new_client
else
  require 'redis'
  client = Redis.new(url: 'redis://mymaster', **options)
end

$stdout.sync = true
loop do
  sleep 0.02
  client.call('SET', 'ruby', 'x')
  puts client.call('INFO', 'server')[/tcp_port:(\d+)/, 1]
rescue StandardError => e
  puts e.inspect
end
