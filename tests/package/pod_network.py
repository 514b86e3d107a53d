"""Stands in for a network plug-in, kube-proxy and the cluster's DNS. The test's own network namespace routes between those
of the pods. Network policies are not enforced."""

import collections
import ipaddress
import socket
import struct

from isolation import shell

Family = collections.namedtuple("Family", "gateway pods api_service services nft socket record_type")
IPV4 = Family("10.244.0.1", "10.244.128.0/17", "10.96.0.1", "10.96.0.0/16", "ip", socket.AF_INET, 1)
IPV6 = Family("fd00:244::1", "fd00:244:1::/112", "fd00:96::1", "fd00:96::/112", "ip6", socket.AF_INET6, 28)
# Without duplicate address detection, an address works at once.
FORWARD = {IPV4: "echo 1 >/proc/sys/net/ipv4/ip_forward",
           IPV6: "cd /proc/sys/net/ipv6/conf; echo 1 >all/forwarding; echo 0 >default/accept_dad"}
DOMAIN = "svc.cluster.local"
# Masquerading lets a pod reach itself through a Service.
RULES = """flush ruleset
table %s services {
    chain endpoints {
        %s
    }
    chain from_pods { type nat hook prerouting priority -100; jump endpoints; }
    chain from_tests { type nat hook output priority -100; jump endpoints; }
    chain leaving { type nat hook postrouting priority 100; ct status dnat masquerade; }
}"""
CLASS_IN, AUTHORITATIVE_ANSWER, NXDOMAIN, NAME_OF_QUESTION = 1, 0x8480, 3, 0xC00C  # RFC 1035, section 4.1


def forwarding_rules(family, service, endpoints):
    for port in service["spec"].get("ports", []):
        targets = ["%s . %d" % (endpoint["addresses"][0], ports[port.get("name", "")])
                   for endpoint, ports in endpoints if port.get("name", "") in ports]
        if targets:
            yield "%s daddr %s tcp dport %d dnat to numgen random mod %d map { %s }" % (
                family.nft, service["spec"]["clusterIP"], port["port"], len(targets),
                ", ".join("%d : %s" % pair for pair in enumerate(sorted(targets))))


class Network:
    """Only for a process of isolation.py: it replaces the resolver's configuration and the packet filter."""

    def __init__(self, directory, family):
        self.family, self.addresses, self.names, self.rules = family, ipaddress.ip_network(family.pods).hosts(), {}, None
        (directory / "resolv.conf").write_text(self.resolv_conf("default"))
        # The Services' addresses are local, so one without endpoints refuses connections.
        shell('ip link set lo up; ip address add "$1" dev lo; ip route add local "$2" dev lo\n'
              'mount --bind "$3" /etc/resolv.conf; ' + FORWARD[family],
              family.gateway, family.services, directory / "resolv.conf")

    def resolv_conf(self, namespace):
        return f"search {namespace}.{DOMAIN} {DOMAIN} cluster.local\nnameserver {self.family.gateway}\noptions ndots:5\n"

    def new_address(self):
        return str(next(self.addresses))

    def connect(self, pid, address):
        """Links the network namespace of that process, until it ends."""
        if self.family == IPV6:
            shell('nsenter --net --target "$1" sh -c "echo 0 >/proc/sys/net/ipv6/conf/default/accept_dad"', pid)
        shell('ip link add "pod$1" up type veth peer name eth0 netns "$1"; ip address add "$3" peer "$2" dev "pod$1"\n'
              'printf "%s\\n" "link set lo up" "link set eth0 up" "address add $2 peer $3 dev eth0" '
              '"route add default via $3 dev eth0 onlink" | nsenter --net --target "$1" ip -batch -',
              pid, address, self.family.gateway)

    def update(self, services, slices):
        """Derives the names and the forwarding rules from all Services and EndpointSlices."""
        ready, names, rules = collections.defaultdict(list), {}, []
        for piece in slices:
            ports = {port["name"]: port["port"] for port in piece["ports"] or []}
            ready[piece["metadata"]["labels"]["kubernetes.io/service-name"], piece["metadata"]["namespace"]] += [
                (endpoint, ports) for endpoint in piece["endpoints"] or [] if endpoint["conditions"]["ready"]]
        for service in services:
            key = service["metadata"]["name"], service["metadata"]["namespace"]
            name = ".".join([*key, DOMAIN])
            if service["spec"]["clusterIP"] == "None":
                names[name] = [endpoint["addresses"][0] for endpoint, _ in ready[key]]
                names |= {f"{endpoint['hostname']}.{name}": endpoint["addresses"]
                          for endpoint, _ in ready[key] if "hostname" in endpoint}
            else:
                names[name] = [service["spec"]["clusterIP"]]
                rules += forwarding_rules(self.family, service, ready[key])
        if rules != self.rules:
            shell('echo "$1" | nft -f -', RULES % (self.family.nft, "\n".join(rules)))
        self.names, self.rules = names, rules

    def serve_names(self):
        with socket.socket(self.family.socket, socket.SOCK_DGRAM) as server:
            server.bind((self.family.gateway, 53))
            while True:
                query, client = server.recvfrom(4096)
                try:
                    server.sendto(self._answer(query), client)
                except OSError:
                    continue  # the pod has ended, and its route with it

    def _answer(self, query):
        labels, rest = [], query[12:]
        while length := rest[0]:
            labels.append(rest[1:length + 1])
            rest = rest[length + 1:]
        question = query[12:len(query) - len(rest) + 5]
        addresses = self.names.get(b".".join(labels).decode().lower(), [])
        packed = [socket.inet_pton(self.family.socket, address) for address in addresses]
        records = [struct.pack("!HHHIH", NAME_OF_QUESTION, self.family.record_type, CLASS_IN, 0, len(address)) + address
                   for address in packed if int.from_bytes(rest[1:3], "big") == self.family.record_type]
        flags = AUTHORITATIVE_ANSWER | (0 if addresses else NXDOMAIN)
        return struct.pack("!2sHHH4x", query, flags, 1, len(records)) + question + b"".join(records)
