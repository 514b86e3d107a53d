# Sidekiq as a relay and as its worker: see ../run.sh.
require "sidekiq"

sentinels = ENV["SENTINELS"].split.map { |address| address.split(":") }.map { |host, port| { host: host, port: port.to_i } }
# Sentinel
redis = { url: "redis://mymaster", sentinels: sentinels, role: :master }
Sidekiq.configure_server { |config| config.redis = redis }
Sidekiq.configure_client { |config| config.redis = redis }

class Note
  include Sidekiq::Worker

  def perform(number)
    sleep 0.02
    File.write(ENV["NOTES"], "#{number}\n", mode: "a")
  end
end

unless Sidekiq.server?
  $stdout.sync = true
  $stdin.each_line do |line|
    Note.perform_async(line.to_i)
    puts line
  rescue Redis::BaseError => error
    puts "-#{error.message}"
  end
end
