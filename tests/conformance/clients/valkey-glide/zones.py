"""Reads 100 keys in a zone, each right after a write. Arguments: ZONE HOST:PORT... Fails if a read is stale."""

import sys

from glide_sync import GlideClusterClient, GlideClusterClientConfiguration, Logger, NodeAddress, ReadFrom

Logger.set_logger_config(None, "glide.log")  # by default it logs to the output
zone = sys.argv[1]
nodes = [NodeAddress(host, int(port)) for host, port in (address.split(":") for address in sys.argv[2:])]
# Cluster mode
client = GlideClusterClient.create(GlideClusterClientConfiguration(
    nodes, request_timeout=2000, read_from=ReadFrom.AZ_AFFINITY_REPLICAS_AND_PRIMARY, client_az=zone))

for i in range(100):
    key = f"zones:{i % 10}"
    written = client.incr(key)
    read = client.get(key)
    if read != b"%d" % written:
        sys.exit(f"{key} is {read}, not {written}")
