# frozen_string_literal: true

# Writes with redis-rb or redis-client until it is killed. workload.py gives it its settings as JSON.

require 'json'

task = JSON.parse(ARGV.fetch(0), symbolize_names: true)
options = { sentinels: task[:servers], role: :master }
options[:timeout] = task[:timeout_ms] / 1000.0 if task[:timeout_ms].positive?
if task[:client] == 'redis-client'
  require 'redis-client'
  client = RedisClient.sentinel(name: 'mymaster', **options).new_client
else
  require 'redis'
  client = Redis.new(url: 'redis://mymaster', **options)
end

$stdout.sync = true
(0..).each do |number|
  sleep Integer(ENV.fetch('WRITER_INTERVAL_MS')) / 1000.0
  client.call('RPUSH', ENV.fetch('WRITER_KEY'), number)
  puts "ok #{number}"
rescue StandardError => e
  puts "error: #{e.inspect}"
end
