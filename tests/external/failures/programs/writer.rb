# frozen_string_literal: true

# Writes with redis-rb or redis-client until it is killed. workload.py gives it its settings as JSON.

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
  sleep 0.5
  client.call('SET', 'ruby', 'x')
  puts 'ok'
rescue StandardError => e
  puts e.inspect
end
