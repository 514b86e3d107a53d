# Rails' cache, and Dalli below it, against HOST PORT: see ../../memcached_clients.py. Dalli 3 speaks the binary protocol,
# and Dalli 5 the meta commands.
require "active_support"
require "active_support/cache"
require "openssl"

def same(got, wanted)
  raise "got #{got.inspect}" unless got.eql?(wanted)
end

address = ARGV.join(":")
options = { socket_timeout: 30, silence_marshal_warning: true } # the default of 1 s is too short for a busy machine
options.update(username: ENV["SMOKE_USER"], password: ENV["SMOKE_PASSWORD"]) if ENV["SMOKE_USER"]
if ENV["SMOKE_CACERT"]
  options[:ssl_context] = OpenSSL::SSL::SSLContext.new
  options[:ssl_context].set_params(ca_file: ENV["SMOKE_CACERT"], key: OpenSSL::PKey.read(File.read(ENV["SMOKE_KEY"])),
                                   cert: OpenSSL::X509::Certificate.new(File.read(ENV["SMOKE_CERT"])))
end
cache = ActiveSupport::Cache.lookup_store(:mem_cache_store, address, **options)
Dalli.logger = Logger.new($stderr, level: :warn)
dalli = Dalli::Client.new(address, options)

values = ["7", 7, :seven, { list: [1.5, nil] }, "long " * 1000]
items = (0...40).to_h { |i| ["item:#{i}", values[i % values.size]] }
cache.write_multi(items, expires_in: 600)
same cache.read_multi(*items.keys, "absent"), items
same cache.write("item:0", "other", unless_exist: true), false
same [cache.increment("counter", 9), cache.increment("counter", 2)], [9, 11]
dalli.quiet { dalli.set("name with spaces é", values) }
_, token = dalli.get_cas("name with spaces é")
same [dalli.touch("item:1", 900), dalli.touch("absent", 900)], [true, nil]
same dalli.version[address][0, 4], "1.6."
same cache.stats[address]["curr_connections"].to_i >= 1, true
same [dalli.fetch_with_lock("once") { 1 }, dalli.fetch_with_lock("once") { 2 }], [1, 1] if Dalli::VERSION >= "5"

puts "stored"
$stdout.flush
$stdin.gets

same cache.read_multi(*items.keys), items
same dalli.get("name with spaces é"), values
same [20, 30].map { |value| !!dalli.set_cas("name with spaces é", value, token) }, [true, false]
same [cache.decrement("counter", 1), cache.read("counter", raw: true)], [10, "10"]
same [cache.delete("counter"), cache.delete("counter")], [true, false]
cache.clear
same cache.read_multi(*items.keys), {}
