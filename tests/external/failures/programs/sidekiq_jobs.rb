# frozen_string_literal: true

# A Sidekiq worker, with a producer in one of its threads.
require 'sidekiq'
require './sidekiq_settings'

$stdout.sync = true
Redis.silence_deprecations = true
Sidekiq.logger.level = Logger::ERROR

# Reports that it has run.
class Note
  include Sidekiq::Worker

  def perform(number)
    print "ok #{number}\n"
  end
end

Thread.new do
  (0..).each do |number|
    sleep 1
    Note.perform_async(number)
    print "queued #{number}\n"
  rescue StandardError => e
    print "producer: #{e.inspect}\n"
  end
end
