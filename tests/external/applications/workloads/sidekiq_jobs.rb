# frozen_string_literal: true

# Sidekiq through Sentinel, with the manual's settings. Its workers take jobs with BRPOP.
require 'sidekiq'

JOBS = Integer(ENV.fetch('WORKLOAD_JOBS'))
HAS_FAULTS = ENV.key?('WORKLOAD_HAS_FAULTS')
STALL_SECONDS = 40

sentinels = ENV.fetch('WORKLOAD_PORTS').split(',').map { |port| { host: '127.0.0.1', port: Integer(port) } }
redis = { url: "redis://mymaster/#{ENV.fetch('WORKLOAD_DATABASE')}", name: 'mymaster', sentinels: sentinels,
          role: :master }
Redis.silence_deprecations = true
Sidekiq.logger.level = Logger::ERROR
Sidekiq.configure_server { |config| config.redis = redis }
Sidekiq.configure_client { |config| config.redis = redis }

# Notes outside the cluster that it has run.
class Note
  include Sidekiq::Worker

  def perform(number)
    sleep 0.1 if HAS_FAULTS # so that the backlog outlasts several kills
    File.write('completed', "#{number}\n", mode: 'a')
  end
end

# Returns when the cluster has acknowledged the job.
def send_job(number)
  Note.perform_async(number)
rescue Redis::BaseError
  raise unless HAS_FAULTS

  sleep 0.05
  retry
end

def completed
  File.readlines('completed', mode: 'a+').map(&:to_i)
end

# Sidekiq exits if a server dies while it starts, so it is started again, as a supervisor would.
def start_worker
  Thread.new { loop { system('sidekiq', '--require', __FILE__, '--concurrency', '25') } }
end

# Returns the jobs that have not run when the workers stop making progress.
def wait_for_jobs
  missing = (0...JOBS).to_a
  deadline = Time.now + STALL_SECONDS
  while missing.any? && Time.now < deadline
    sleep 0.2
    still_missing = missing - completed
    deadline = Time.now + STALL_SECONDS if still_missing != missing
    missing = still_missing
  end
  missing
end

unless Sidekiq.server?
  start_worker # run.py ends it
  JOBS.times { |number| send_job(number) }
  lost = wait_for_jobs
  abort "lost: #{lost}" if lost.any?
  repeated = completed.size - JOBS
  puts "#{repeated} repeated runs"
  exit(HAS_FAULTS || repeated.zero?)
end
