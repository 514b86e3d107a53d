// gomemcache against HOST PORT: see ../../memcached_clients.py.
package main

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"time"

	"github.com/bradfitz/gomemcache/memcache"
)

func same[T comparable](got, wanted T) {
	if got != wanted {
		panic(fmt.Sprintf("got %v, not %v", got, wanted))
	}
}

func must[T any](value T, err error) T {
	same(err, nil)
	return value
}

func main() {
	client := memcache.New(net.JoinHostPort(os.Args[1], os.Args[2]))
	client.Timeout = 30 * time.Second // the default of 500 ms is too short for a busy machine
	if authority := os.Getenv("SMOKE_CACERT"); authority != "" {
		own := must(tls.LoadX509KeyPair(os.Getenv("SMOKE_CERT"), os.Getenv("SMOKE_KEY")))
		config := &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{own}}
		config.RootCAs.AppendCertsFromPEM(must(os.ReadFile(authority)))
		client.DialContext = (&tls.Dialer{Config: config}).DialContext
	}

	var keys []string
	for i := range uint32(40) {
		keys = append(keys, fmt.Sprint("item:", i))
		same(client.Set(&memcache.Item{Key: keys[i], Value: []byte(keys[i]), Flags: ^i, Expiration: 600}), nil)
	}
	same(client.Add(&memcache.Item{Key: "counter", Value: []byte("9")}), nil)
	same(client.Add(&memcache.Item{Key: "counter"}), memcache.ErrNotStored)
	same(must(client.Increment("counter", 2)), 11)
	counter := must(client.Get("counter"))
	same(client.Touch("item:1", 900), nil)
	same(client.Touch("absent", 900), memcache.ErrCacheMiss)
	same(client.Ping(), nil) // sends "version"

	fmt.Println("stored")
	must(fmt.Scanln())

	items := must(client.GetMulti(append(keys, "absent")))
	same(len(items), len(keys))
	for i, key := range keys {
		same(string(items[key].Value), key)
		same(items[key].Flags, ^uint32(i))
	}
	same(client.CompareAndSwap(counter), nil)
	same(client.CompareAndSwap(counter), memcache.ErrCASConflict)
	same(must(client.Decrement("counter", 20)), 0)
	same(string(must(client.GetAndTouch("item:2", 900)).Value), "item:2")
	same(client.Delete("counter"), nil)
	same(client.Delete("counter"), memcache.ErrCacheMiss)
	same(client.FlushAll(), nil)
	same(len(must(client.GetMulti(keys))), 0)
}
