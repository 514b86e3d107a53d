# Ruby's redis gem as a relay: see ../run.sh.
require "redis"

mode, key, *addresses = ARGV
sentinels = addresses.map { |address| address.split(":") }.map { |host, port| { host: host, port: port.to_i } }
nodes = addresses.map { |address| "redis://#{address}" }
url = nodes.first
case mode
when "sentinel"
  # Sentinel
  client = Redis.new(url: "redis://mymaster", sentinels: sentinels, role: :master, reconnect_attempts: 0, timeout: 2)
when "cluster"
  # Cluster mode
  client = Redis.new(cluster: nodes, reconnect_attempts: 0)
else
  # Load balancer
  client = Redis.new(url: url, reconnect_attempts: 0)
end

$stdout.sync = true
$stdin.each_line do
  puts client.incr(key)
rescue Redis::BaseError => error
  puts "-#{error.message.tr("\n", " ")}"
end
