package control

import (
	"context"
	"fmt"
	"net"
)

// MemcachedPort is for the workload that gives its nodes `memcached-port`.
const MemcachedPort = "11211"

// DialMemcached opens a bare connection to `memcached-port`.
func (n *Node) DialMemcached(ctx context.Context) (net.Conn, error) {
	return n.clientOptions(0).Dialer(ctx, "tcp", fmt.Sprintf("%s:%s", nodeAddress(n.Index), MemcachedPort))
}
